"""One topology, and the faults and operators' acts that can happen to it."""

import contextlib
import random
import shutil
import threading
import time
from collections.abc import Callable, Iterator

import pymysql
from databases import IS_MARIADB, Database, wait, worded
from lib.network import split
from scenarios import at
from server import ServerError
from stage import ALIAS, Stage, call

# A fault lasts up to this long: less than it takes to notice, or more.
SECONDS_MAX = 5
# Each look asks every server, or for all rows, and takes the processor from those that are starting.
SETTLING = {"seconds": 90, "interval": 0.4}


class Trial:
    """Each fault is undone when its context ends."""

    def __init__(self, stage: Stage, draw: random.Random) -> None:
        self.stage, self.random, self.primary = stage, draw, stage.databases[0]
        self.rebuilt = 0
        # Those that an operator has emptied, and has yet to load.
        self.emptied: set[Database] = set()

    def others(self) -> list[Database]:
        """All but the primary, in a random order."""
        others = [it for it in self.stage.databases if it is not self.primary]
        return self.random.sample(others, len(others))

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
        """The primary goes on alone."""
        replicas = self.others()
        stop, start = (lambda it=it: [replica.read(it) for replica in replicas] for it in ("STOP SLAVE", "START SLAVE"))
        return self.undone(stop, start)

    def take_over(self) -> contextlib.AbstractContextManager:
        """It may fail."""
        path = f"graceful-master-takeover-auto/{ALIAS}/{at(self.others()[0])}"
        request = threading.Thread(target=call, args=(self.stage.leader().api, "POST", path))
        return self.undone(request.start, request.join)

    def restore_primary(self) -> contextlib.AbstractContextManager:
        """It dies, and after the failover it is restored from a backup that has no rows."""
        old = self.primary
        self.stage.wait_until_warm(*(it for it in self.stage.databases if it is not old))

        def restore() -> None:
            wait(lambda: self.stage.published() not in (old.key, None), "it is replaced")
            old.restore()
            old.start()

        return self.undone(old.kill, restore)

    def kill_leader(self) -> contextlib.AbstractContextManager:
        """Quorate's."""
        leader = self.stage.leader()

        def restart() -> None:
            leader.start()
            wait(lambda: call(leader.api, "GET", "leader-check")[0], "its API listens")

        return self.undone(leader.kill, restart)

    @contextlib.contextmanager
    def maintain(self, replica: Database) -> Iterator[None]:
        """It goes on replicating."""
        self.stage.api("POST", f"begin-maintenance/{at(replica)}/me/work")
        yield
        self.stage.api("POST", f"end-maintenance/{at(replica)}")

    @contextlib.contextmanager
    def stop_applier(self, replica: Database) -> Iterator[None]:
        """It goes on acknowledging commits."""
        replica.run("STOP SLAVE SQL_THREAD")
        yield
        wait(lambda: not self.stage.api("GET", f"active-cluster-recovery/{ALIAS}"), "no recovery is under way")
        if replica.channel():
            wait(lambda: call(self.stage.leader().api, "POST", f"start-replica/{at(replica)}")[0] == 200, "it is started")

    @contextlib.contextmanager
    def reload(self, replica: Database) -> Iterator[None]:
        """It keeps its GTIDs, and has no rows until it is rebuilt."""
        self.stage.api("POST", f"begin-maintenance/{at(replica)}/me/reload")
        replica.run("STOP SLAVE")
        # A later commit proves that some other replica has all that this one has acknowledged.
        self.stage.writers.first_row(time.monotonic())
        wait(lambda: self.try_to_empty(replica), "a former primary lets root write")
        self.emptied.add(replica)
        yield

    def try_to_empty(self, replica: Database) -> bool:
        """Deletes its rows, without logging that."""
        with contextlib.suppress(pymysql.OperationalError):
            replica.run(*["SET GLOBAL super_read_only = 0"] * (not IS_MARIADB), "SET sql_log_bin = 0", "DELETE FROM test.t")
            return True
        return False

    def strike(self, names: list[str]) -> None:
        """Lets one fault happen, maybe while an operator is at work, or with a second. Adds their names to the list."""
        faults = {
            "primary killed": lambda: self.kill(self.primary),
            "primary frozen": lambda: self.freeze(self.primary),
            "primary's host cut off": lambda: self.cut_off(self.primary.name),
            "primary restored": self.restore_primary,
            "replica killed": lambda: self.kill(self.others()[0]),
            "replica frozen": lambda: self.freeze(self.others()[0]),
            "replicas stopped": self.stop_replicas,
            "takeover": self.take_over,
        }
        acts = {"maintenance": self.maintain, "applier stopped": self.stop_applier, "reload": self.reload}
        names.append(self.random.choice(list(faults)))
        with contextlib.ExitStack() as stack:
            if self.random.random() < 1 / 3 and (replica := self.dispensable()):
                names.append(self.random.choice(list(acts)))
                stack.enter_context(acts[names[-1]](replica))
            stack.enter_context(faults[names[0]]())
            if self.random.random() < 1 / 3:
                self.pause(1)
                names.append("leader killed")
                stack.enter_context(self.kill_leader())

    def dispensable(self) -> Database | None:
        """A replica without which there is still one that acknowledges commits."""
        acknowledging = [it for it in self.others() if it.follows(self.primary) and not it.channel()["SQL_Delay"]]
        return acknowledging[0] if len(acknowledging) > 1 else None

    def rebuild(self, database: Database, donor: Database) -> None:
        """Replaces its data by a snapshot of a donor's, as an operator would."""
        if database not in self.emptied:
            self.stage.api("POST", f"begin-maintenance/{at(database)}/me/rebuild")
        database.kill()
        shutil.rmtree(database.directory / "data")
        donor.freeze()
        shutil.copytree(donor.directory / "data", database.directory / "data", ignore=shutil.ignore_patterns("auto.cnf"))
        donor.thaw()
        # MySQL answers before its applier has started, and then STOP SLAVE can miss that thread.
        usual, database.options = database.options, (*database.options, worded("--skip-slave-start"))
        database.start()
        database.options = usual
        if IS_MARIADB:
            database.run("STOP SLAVE", "SET GLOBAL gtid_slave_pos = @@gtid_binlog_pos")
        database.run("STOP SLAVE", "RESET SLAVE ALL")
        database.follow(self.primary)
        is_seen = lambda: not self.is_stuck(database) and self.stage.api("GET", f"instance/{at(database)}")["IsLastCheckValid"]
        self.emptied.discard(database)
        wait(is_seen, "it is sound")
        self.stage.api("POST", f"end-maintenance/{at(database)}")
        self.rebuilt += 1

    def is_stuck(self, database: Database) -> bool:
        """Whether it can't come back by itself. `check` then advises a rebuild."""
        # A server that has just started may miss a probe's timeout.
        refresh = lambda: call(self.stage.leader().api, "POST", f"refresh/{at(database)}")
        try:
            wait(lambda: refresh()[0] == 200, f"{database} answers a probe")
        except ServerError as error:
            error.add_note(f"a further probe says: {refresh()}")
            raise
        (report,) = self.stage.api("GET", f"check/{ALIAS}")["Details"]
        return database in self.emptied or any(f"rebuild -i {database}" in risk for risk in report["Risks"])

    def settle(self) -> None:
        """Waits until Quorate has put all in order, and rebuilds the servers that it has to leave out."""
        stage = self.stage

        def next_step() -> bool | tuple[Database, Database]:
            """True if all is in order; a server to rebuild with its donor; or False while Quorate has more to do."""
            stage.api("POST", "ack-all-recoveries?comment=next")
            is_busy = stage.api("GET", f"active-cluster-recovery/{ALIAS}")
            writable = [it for it in stage.databases if it.is_writable()]
            if is_busy or [it.key for it in writable] != [stage.published()]:
                return False
            self.primary = writable[0]
            inside = [it for it in self.others() if any(map(it.follows, stage.databases)) and not self.is_stuck(it)]
            outside = [it for it in self.others() if it not in inside]
            donor = next((it for it in inside if it.follows(self.primary) and not it.channel()["SQL_Delay"]), None)
            if stuck := next(filter(self.is_stuck, outside), None):
                return stuck, donor or self.primary
            return not outside and stage.known() == len(stage.databases)

        # The operator's work doesn't count against Quorate's time. No server should need it twice.
        rebuilt = set()
        while (step := wait(next_step, "one server is writable and the others follow it", **SETTLING)) is not True:
            assert step[0] not in rebuilt, f"{step[0]} needs a second rebuild"
            rebuilt.add(step[0])
            self.rebuild(*step)
        stage.writers.first_row(time.monotonic())

    def check(self) -> None:
        """No acknowledged row is missing, whichever server took it, and the next ones are as safe."""
        promised = {row.id for row in self.stage.writers.rows}
        missing = promised - self.primary.ids()
        assert not missing, f"{self.primary} lacks the acknowledged rows {sorted(missing)}"
        for replica in self.others():
            wait(lambda it=replica: promised <= it.ids(), f"{replica} has all acknowledged rows", **SETTLING)
        wait(lambda: self.primary.value("SELECT @@rpl_semi_sync_master_enabled") in (1, "ON"), "it is semi-synchronous")
        self.stage.wait_until_protected()
