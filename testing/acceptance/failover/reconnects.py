"""Scenarios in which replicas connect to their primary again."""

from databases import Database, wait, worded
from pitfalls import AN_HOUR_MS
from stage import Stage, scenario


@scenario(worded("--rpl_semi_sync_slave_enabled=1"), worded(f"--rpl_semi_sync_master_timeout={AN_HOUR_MS}"))
def death_after_reconnect(stage: Stage, primary: Database, *replicas: Database) -> None:
    """The primary's last answer comes while it still has its replicas' old connections. They are no further replicas."""
    primary.run("SET GLOBAL rpl_semi_sync_master_enabled = 1")
    stage.begin()
    # An idle primary notices last that a connection has ended.
    stage.writers.stop(primary)
    path = f"{primary.name}/{primary.port}"
    for replica in replicas * 5:
        replica.run("STOP SLAVE IO_THREAD", "START SLAVE IO_THREAD")
        wait(lambda it=replica: it.follows(primary), "it has reconnected")
        stage.api("POST", f"refresh/{path}")
        count = stage.api("GET", f"instance/{path}")["SemiSyncMasterClients"]
        assert count <= len(replicas), f"{count} replicas acknowledge"
    stage.count(stage.kill(primary), may_lose=False)
