"""Servers that restart with fewer transactions than they had, and some that only seem to."""

import os
import time

from commands import Operator
from databases import IS_MARIADB, LAX, Database, wait
from lib.agents import have_formed
from pitfalls import findings, force, last_recovery
from reports import stop_writing
from scenarios import at
from stage import IS_LONG, Stage, scenario


def restart_and_write(database: Database, count: int, *options: str) -> None:
    """Starts it with as many new rows, which no probe can precede."""
    rows = "".join(f"INSERT INTO test.t (id) VALUES (-{id});\n" for id in range(1, count + 1))
    (database.directory / "init.sql").write_text(rows)
    database.restart(*options, f"--init-file={database.directory}/init.sql")


@scenario(*LAX)
def restored_primary_outwrites_its_loss(stage: Stage, old: Database, *_: Database) -> None:
    """By the first probe it has more GTIDs than ever, but 20 of them stand for different rows."""
    stage.begin(delay="1h")
    stop_writing(stage, old)
    old.back_up()
    stage.writers.write(old, 20)
    stop_writing(stage, old)
    stage.api("POST", f"refresh/{at(old)}")
    since = stage.strike(old, old.kill)
    old.restore()
    restart_and_write(old, 30)
    force(stage)
    stage.count(stage.successor(old, since), may_lose=False, apart=(old,))
    assert last_recovery(stage)["LostTransactions"] >= 20


@scenario(*LAX)
def former_primary_uses_gtids_again(stage: Stage, old: Database, *_: Database) -> None:
    """It returns with the same GTIDs as it had, but the last 20 stand for different rows. It stays out."""
    stage.begin()
    stop_writing(stage, old)
    old.back_up()
    stage.writers.write(old, 20)
    stop_writing(stage, old)
    new = stage.kill(old)
    last_recovery(stage)
    old.restore()
    restart_and_write(old, 20)
    wait(lambda: "ErrantReplica" in findings(stage) and not old.is_writable(), "it is reported and fenced")
    stage.writers.first_row(time.monotonic() + 3)
    assert not old.channel()
    stage.count(new, may_lose=False, apart=(old,))


@scenario(applies=IS_LONG)
def quick_restart_loses_tail(stage: Stage, old: Database, *_: Database) -> None:
    """The last five commits came after the last probe. It returns read-only, and a replica that has them takes over."""
    stage.begin(delay="1h")
    stop_writing(stage, old)
    old.back_up()
    stage.writers.write(old, 5)
    stop_writing(stage, old)
    since = stage.strike(old, old.kill)
    old.restore()
    old.restart("--read-only")
    stage.count(stage.successor(old, since), may_lose=False, apart=(old,))


@scenario(applies=IS_LONG)
def restored_while_quorate_is_down(stage: Stage, old: Database, *_: Database) -> None:
    """No answer from before is left. The replicas' positions show that their rows are from the earlier process."""
    stage.begin()
    stop_writing(stage, old)
    old.back_up()
    stage.writers.write(old, 20)
    stop_writing(stage, old)
    for process in *stage.nodes, old:
        process.kill()
    old.restore()
    restart_and_write(old, 30)
    since = time.monotonic()
    for node in stage.nodes:
        node.start()
    wait(lambda: have_formed(stage.nodes), "Quorate's servers vote")
    force(stage)
    stage.count(stage.successor(old, since), may_lose=False, apart=(old,))


@scenario(applies=IS_LONG)
def site_loses_power(stage: Stage, old: Database, behind: Database, whole: Database) -> None:
    """Quorate goes down too. The primary has lost its tail, and is not opened before the replica with those rows is back."""
    stage.begin()
    stop_writing(stage, old)
    old.back_up()
    behind.run("STOP SLAVE IO_THREAD")
    stage.writers.write(old, 20)
    wait(lambda: whole.ids() == old.ids(), "the rows are replicated")
    for process in *stage.nodes, *stage.databases:
        process.kill()
    old.restore()
    for database in old, behind:
        database.restart("--read-only")
    for node in stage.nodes:
        node.start()
    wait(lambda: f"{whole} may have transactions" in Operator(stage).attempt("check").stdout, "check names the replica")
    since = time.monotonic()
    whole.restart("--read-only")
    stage.count(stage.successor(old, since), may_lose=False, apart=(old,))


@scenario(applies=IS_LONG and IS_MARIADB)
def deleted_domain_is_no_loss(stage: Stage, primary: Database, *replicas: Database) -> None:
    """The replicas still have its GTIDs when the primary restarts."""
    primary.run("SET gtid_domain_id = 7", "CREATE TABLE test.migration (id INT PRIMARY KEY)")
    wait(lambda: all(it.has_received_all(primary) for it in replicas), "the table arrives")
    primary.run("FLUSH BINARY LOGS")
    purge = f"PURGE BINARY LOGS TO '{primary.run('SHOW BINARY LOGS')[-1]['Log_name']}'"
    wait(lambda: len(primary.run(purge, "SHOW BINARY LOGS")) == 1, "the old logs are purged")
    primary.run("FLUSH BINARY LOGS DELETE_DOMAIN_ID = (7)")
    stage.begin(delay="1h")
    primary.stop()
    wait(lambda: "DeadMaster" in findings(stage), "it is missed")
    primary.options += ("--read-only",)
    primary.start()
    stage.writers.first_row(time.monotonic())
    stage.count(primary, may_lose=False)


@scenario(applies=IS_LONG and IS_MARIADB)
def successor_has_gap_in_binlog(stage: Stage, old: Database, crashed: Database, delayed: Database) -> None:
    """A power cut has taken the end of its log. A replica that needs that part would skip it, so it is not moved there."""
    stage.begin()
    stop_writing(stage, old)
    delayed.follow(old, "MASTER_DELAY = 3600")
    log = crashed.run("SHOW BINARY LOGS")[-1]
    stage.writers.write(old, 20)
    wait(lambda: crashed.ids() == old.ids(), "the rows are replicated")
    crashed.stop()
    os.truncate(crashed.directory / "data" / log["Log_name"], log["File_size"])
    # Without it, the server takes its GTID state from the log, as after a crash.
    (crashed.directory / "data/bin.state").unlink()
    crashed.options += ("--read-only",)
    crashed.start()
    stage.writers.write(old, 5)
    wait(lambda: crashed.ids() == old.ids() and stage.known() == 3, "it replicates again")
    stage.wait_until_warm(crashed)
    assert stage.kill(old) is crashed
    assert f"{delayed} can't follow {crashed}: the source has purged" in last_recovery(stage)["Steps"]
    stage.count(crashed, may_lose=False, apart=(delayed,))
