"""Scenarios in which replicas connect to their primary again."""

import time

from databases import Database, wait, worded
from pitfalls import AN_HOUR_MS, make_semi_sync
from stage import ASYNCHRONOUS, Stage, scenario


@scenario(worded("--rpl_semi_sync_slave_enabled=1"), worded(f"--rpl_semi_sync_master_timeout={AN_HOUR_MS}"))
def death_after_reconnect(stage: Stage, primary: Database, *replicas: Database) -> None:
    """The primary's last answer comes while it still has its replicas' old connections. They are no further replicas."""
    primary.run("SET GLOBAL rpl_semi_sync_master_enabled = 1")
    stage.begin()
    # An idle primary notices last that a connection has ended.
    stage.writers.stop(primary)
    path = f"{primary.name}/{primary.port}"

    def count() -> int:
        stage.api("POST", f"refresh/{path}")
        acknowledging = int(stage.api("GET", f"instance/{path}")["SemiSyncMasterClients"])
        assert acknowledging <= len(replicas), f"{acknowledging} replicas acknowledge"
        return acknowledging

    # MySQL ends only one old connection for each new one, even if that is ending already. So quick repeats leave some.
    for replica in sorted(replicas * 6, key=str):
        replica.run("STOP SLAVE IO_THREAD", "START SLAVE IO_THREAD")
        wait(lambda it=replica: it.follows(primary), "it has reconnected")
        wait(lambda: count() == len(replicas), "each replica is counted")
    stage.count(stage.kill(primary), may_lose=False)


@scenario()
def replica_added_by_hand(stage: Stage, primary: Database, acknowledging: Database, other: Database) -> None:
    """It has the waiting commits already and never acknowledges them. They go on all the same."""
    make_semi_sync(primary, acknowledging, point="AFTER_SYNC")
    # With this priority, Quorate doesn't add it.
    stage.begin(stall_timeout="4s", labels={"semi_sync_priority_query": "SELECT 0"}, **ASYNCHRONOUS)
    stage.writers.start(primary, primary, seconds=1)
    acknowledging.kill()
    wait(lambda: "LockedSemiSyncMaster" in str(stage.api("GET", "replication-analysis")), "commits wait")
    other.run("SET GLOBAL rpl_semi_sync_slave_enabled = 1", "STOP SLAVE IO_THREAD", "START SLAVE IO_THREAD")
    stage.writers.first_row(time.monotonic())
    stage.count(primary, may_lose=False)
