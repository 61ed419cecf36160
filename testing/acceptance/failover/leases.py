"""What leases do while no database fails. partitions.py has the failovers with them."""

import time

from databases import Database, wait
from lib.network import split
from partitions import hold_lease
from stage import QUIET_SECONDS, Stage, scenario


@scenario()
def lease_runs_out_without_quorum(stage: Stage, primary: Database, *_: Database) -> None:
    """What the lease has closed is opened again, and what an operator has closed is not."""
    stage.begin()
    hold_lease(stage, primary)
    a, b, c = (node.name for node in stage.nodes)
    stage.network.set_faults(split({a}, {b, c}) | split({b}, {c}))
    wait(lambda: not primary.is_writable(), "the lease has run out")
    stage.network.heal()
    wait(primary.is_writable, "it takes writes again")
    wait(lambda: stage.living().get(f"/v1/kv/quorate/leases/{primary}")[0]["Flags"] == 0, "the agent has seen that")
    stage.count(primary)
    stage.api("POST", f"set-read-only/{primary.name}/{primary.port}")
    wait(lambda: stage.metric("clusters_without_writes") == 1, "Quorate has seen that")
    deadline = time.monotonic() + QUIET_SECONDS
    wait(lambda: primary.is_writable() or time.monotonic() > deadline, "Quorate has had its time")
    assert not primary.is_writable()


@scenario()
def lease_has_an_unknown_name(stage: Stage, primary: Database, *_: Database) -> None:
    """No recovery would wait for it."""
    stage.begin()
    hold_lease(stage, primary, name=f"{primary.address}:{primary.port}")
    assert "fences no known server" in str(stage.api("GET", "check"))
    wait(lambda: stage.metric("clusters_without_failover") == 1, "the metric is 1")
