"""Random faults with the manual's first example. After each, one server is writable and all have every acknowledged row.

Three pools write: through the local port of the manual's route, by DNS, and by the key. Other clients write to whichever server
lets them.

DATABASE_FAULTS is their number, shared among four topologies; without it, nothing here runs. SEED chooses the topologies
and the faults; it is a fresh one by default.
"""

import collections
import contextlib
import os
import random

import local_ports
from databases import worded
from pool import Pool, by_key, by_name
from stage import SCENARIOS, Scenario, Stage
from trial import Trial

FAULTS = int(os.environ.get("DATABASE_FAULTS", "0"))
# Each scenario has a process of its own, which inherits this.
SEED = int(os.environ.setdefault("SEED", str(random.SystemRandom().randrange(2**32))))
TOPOLOGIES = 4
# Four topologies must fit on two cores. The other clients write fifteen times as often.
POOL = {"size": 2, "pause": 0.3}
# What a fourth server may be.
EXTRAS = [None, "replica", "chained replica", "delayed replica"]


def set_up(stage: Stage, extra: str | None) -> None:
    """Servers restart with the options that the manual asks for."""
    primary, middle, *_, last = stage.databases
    for database in stage.databases:
        database.back_up()
        database.options += ("--read-only",)
    if extra == "chained replica":
        last.follow(middle)
    if extra == "delayed replica":
        last.follow(primary, "MASTER_DELAY = 1")


def describe(stage: Stage) -> list[str]:
    """What helps to understand a failure."""
    fields = ["Master_Port", "Slave_IO_Running", "Slave_SQL_Running", "Last_IO_Error", "Last_SQL_Error"]
    servers = [f"{it}: writable: {it.is_writable()}, {[*map(it.channel().get, fields)]}" for it in stage.databases if it.is_up]
    servers += [f"{it} is down\n{it.log_tail()}" for it in stage.databases if not it.is_up]
    recoveries = stage.api("GET", "audit-recovery")[:2]
    steps = [f"> {step['Message']}" for it in recoveries for step in stage.api("GET", f"audit-recovery-steps/{it['Id']}")]
    return [*servers, str(stage.api("GET", "check")), *steps]


def play(stage: Stage, draw: random.Random, extra: str | None, count: int) -> None:
    """Lets this many faults happen to one topology."""
    trial, history = Trial(stage, draw), []
    drawn = f"SEED={SEED}: {extra or 'three servers'}"
    set_up(stage, extra)
    router = local_ports.begin(stage)
    pools = [local_ports.pool_at(stage, router, **POOL)]
    pools += [Pool(stage, lambda find=find: find(stage), **POOL) for find in (by_key, by_name)]
    try:
        with contextlib.ExitStack() as running:
            for pool in pools:
                running.enter_context(pool.running())
            for _ in range(count):
                history.append([])
                trial.strike(history[-1])
                trial.settle()
                for pool in pools:
                    pool.wait_until_at(trial.primary.port)
                trial.check()
    except Exception as error:
        error.add_note("\n".join([drawn, f"after {history}", *describe(stage)]))
        raise
    stage.count(trial.primary)
    kinds = collections.Counter(name for names in history for name in names)
    stage.counts += f"; {len(stage.writers.primaries()) - 1} new primaries, {trial.rebuilt} rebuilt; {drawn}; {dict(kinds)}"


def register(number: int) -> None:
    """Draws a topology, and registers its share."""
    draw = random.Random(SEED * TOPOLOGIES + number)
    extra, count = draw.choice(EXTRAS), len(range(number, FAULTS, TOPOLOGIES))
    options = draw.choice([[], [worded(" slave_parallel_workers=4").replace(" ", "--")]])
    share = lambda stage, *_: play(stage, draw, extra, count)
    SCENARIOS[f"random-faults-{number + 1}"] = Scenario(share, tuple(options), 4 if extra else 3)


for topology in range(min(FAULTS, TOPOLOGIES)):
    register(topology)
