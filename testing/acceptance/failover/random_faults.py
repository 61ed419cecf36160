"""Random faults on semi-synchronous topologies. After each, one server is writable and has every acknowledged row.

DATABASE_FAULTS is their number, shared among four topologies; without it, nothing here runs. SEED chooses the faults.
"""

import collections
import contextlib
import os
import random
import shutil
import threading
import time
from collections.abc import Callable, Iterator

from databases import Database, wait, worded
from lib.network import split
from pitfalls import AN_HOUR_MS, errant
from scenarios import at
from stage import ALIAS, SCENARIOS, Scenario, Stage, call

FAULTS = int(os.environ.get("DATABASE_FAULTS", "0"))
SEED = int(os.environ.get("SEED", "1"))
TOPOLOGIES = 4
# A fault lasts up to this long: less than it takes to notice, or more.
SECONDS_MAX = 5


class Trial:
    """One topology, and the faults that it can have. Each is undone when its context ends."""

    def __init__(self, stage: Stage, seed: int) -> None:
        self.stage, self.random, self.primary = stage, random.Random(seed), stage.databases[0]
        self.rebuilt = 0

    def replicas(self) -> list[Database]:
        """All but the primary, in a random order."""
        return self.random.sample([it for it in self.stage.databases if it is not self.primary], 2)

    def pause(self, seconds_max: float) -> None:
        """Lets a random time pass. Nothing depends on what happens in it."""
        time.sleep(self.random.uniform(0, seconds_max))

    @contextlib.contextmanager
    def undone(self, fault: Callable[[], object], remedy: Callable[[], object]) -> Iterator[None]:
        """A fault for the time of the context, and a little longer."""
        fault()
        yield
        self.pause(SECONDS_MAX)
        remedy()

    def kill(self, database: Database) -> contextlib.AbstractContextManager:
        """It starts again read-only, as the manual asks."""
        return self.undone(database.kill, database.start)

    def freeze(self, database: Database) -> contextlib.AbstractContextManager:
        """Its clients stay connected."""
        return self.undone(database.freeze, database.thaw)

    def cut_off(self, name: str) -> contextlib.AbstractContextManager:
        """A host keeps only its local clients."""
        network = self.stage.network
        return self.undone(lambda: network.set_faults(split({name}, network.hosts.keys() - {name})), network.heal)

    def stop_replicas(self) -> contextlib.AbstractContextManager:
        """All commits wait."""
        replicas = self.replicas()
        stop, start = (lambda it=it: [replica.read(it) for replica in replicas] for it in ("STOP SLAVE", "START SLAVE"))
        return self.undone(stop, start)

    def take_over(self) -> contextlib.AbstractContextManager:
        """It may fail."""
        path = f"graceful-master-takeover-auto/{ALIAS}/{at(self.replicas()[0])}"
        request = threading.Thread(target=call, args=(self.stage.leader().api, "POST", path))
        return self.undone(request.start, request.join)

    def kill_leader(self) -> contextlib.AbstractContextManager:
        """Quorate's."""
        leader = self.stage.leader()

        def restart() -> None:
            leader.start()
            wait(lambda: call(leader.api, "GET", "leader-check")[0], "its API listens")

        return self.undone(leader.kill, restart)

    def strike(self) -> str:
        """Lets one fault happen, or a second during the first. Returns their names."""
        faults = {
            "primary killed": lambda: self.kill(self.primary),
            "primary frozen": lambda: self.freeze(self.primary),
            "primary's host cut off": lambda: self.cut_off(self.primary.name),
            "replica killed": lambda: self.kill(self.replicas()[0]),
            "replica frozen": lambda: self.freeze(self.replicas()[0]),
            "replicas stopped": self.stop_replicas,
            "takeover": self.take_over,
        }
        name = self.random.choice(list(faults))
        with faults[name]():
            if self.random.random() < 1 / 3:
                self.pause(1)
                with self.kill_leader():
                    return f"{name}, leader killed"
        return name

    def rebuild(self, database: Database, donor: Database) -> None:
        """Replaces its data by a copy of a replica's, as an operator would."""
        database.kill()
        donor.stop()
        shutil.rmtree(database.directory / "data")
        shutil.copytree(donor.directory / "data", database.directory / "data", ignore=shutil.ignore_patterns("auto.cnf"))
        donor.start()
        database.start()
        self.rebuilt += 1

    def settle(self) -> None:
        """Waits until Quorate has put all in order. Only what was never acknowledged may keep a server out."""
        stage = self.stage

        def is_settled() -> bool:
            stage.api("POST", "ack-all-recoveries?comment=next")
            is_busy = stage.api("GET", f"active-cluster-recovery/{ALIAS}")
            writable = [it for it in stage.databases if it.is_writable()]
            if is_busy or [it.key for it in writable] != [stage.published()]:
                return False
            self.primary = writable[0]
            inside, outside = sorted(self.replicas(), key=lambda it: not it.follows(self.primary))
            if inside.follows(self.primary) and not outside.follows(self.primary) and errant(stage, outside):
                self.rebuild(outside, inside)
            return inside.follows(self.primary) and outside.follows(self.primary) and stage.known() == 3

        wait(is_settled, "one server is writable and the others follow it", 90)
        stage.writers.first_row(time.monotonic())

    def check(self) -> None:
        """No acknowledged row is missing, whichever server took it, and the next ones are as safe."""
        missing = {row.id for row in self.stage.writers.rows} - self.primary.ids()
        assert not missing, f"{self.primary} lacks the acknowledged rows {sorted(missing)}"
        semi_sync = self.primary.value("SELECT @@rpl_semi_sync_master_enabled")
        assert semi_sync in (1, "ON"), f"{self.primary} is not semi-synchronous"


def play(stage: Stage, seed: int, count: int) -> None:
    """Lets this many faults happen to one topology."""
    trial, history = Trial(stage, seed), []
    for database in stage.databases:
        database.options += ("--read-only",)
    trial.primary.run("SET GLOBAL rpl_semi_sync_master_enabled = 1")
    stage.begin(recover_read_only=True)
    stage.writers.start(*stage.databases)
    for _ in range(count):
        try:
            history.append(trial.strike())
            trial.settle()
            trial.check()
        except Exception as error:
            servers = [f"{it}: writable: {it.is_writable()}, {it.channel()}" for it in stage.databases if it.is_up]
            recoveries = stage.api("GET", "audit-recovery")[:2]
            steps = [f"> {step['Message']}" for it in recoveries for step in stage.api("GET", f"audit-recovery-steps/{it['Id']}")]
            error.add_note("\n".join([f"after {history}", *servers, str(stage.api("GET", "check")), *steps]))
            raise
    stage.count(trial.primary, may_lose=False)
    kinds = collections.Counter(name for names in history for name in names.split(", "))
    stage.counts += f"; {len(stage.writers.primaries()) - 1} new primaries, {trial.rebuilt} rebuilt; {dict(kinds)}"


def register(number: int) -> None:
    """Registers one topology's share."""
    options = ["slave_enabled=1", f"master_timeout={AN_HOUR_MS}", "master_wait_point=AFTER_SYNC"]
    options = tuple(worded(f"--rpl_semi_sync_{it}") for it in options)
    count = len(range(number, FAULTS, TOPOLOGIES))
    share = lambda stage, *_: play(stage, SEED * TOPOLOGIES + number, count)
    SCENARIOS[f"random-faults-{number + 1}"] = Scenario(share, options, 3)


for topology in range(min(FAULTS, TOPOLOGIES)):
    register(topology)
