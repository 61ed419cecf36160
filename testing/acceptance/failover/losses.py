"""Ways to lose rows without anybody being told."""

import time

from commands import Operator
from databases import FLAVOR, LAX, Database, wait
from pitfalls import findings, is_alarmed, last_recovery, make_semi_sync, take_over
from reports import session_after, stop_writing
from restarts import restart_and_write
from scenarios import at
from stage import ALIAS, ASYNCHRONOUS, IS_LONG, Stage, scenario


@scenario()
def old_primary_restored(stage: Stage, old: Database, *_: Database) -> None:
    """From an older backup. As a replica it would skip all that it wrote since, so it stays out."""
    stage.writers.write(old, 1)
    old.back_up()
    stage.begin()
    stop_writing(stage, old)
    new = stage.kill(old)
    old.restore()
    old.restart("--read-only")
    wait(lambda: "RewoundReplica" in findings(stage), "it is reported")
    stage.writers.first_row(time.monotonic() + 3)
    assert not old.channel() and old.port not in stage.dig("replica")
    assert f"quorate failover rebuild -i {old}" in Operator(stage).attempt("check").stdout
    stage.count(new, may_lose=False, apart=(old,))


@scenario(*LAX)
def primary_restored_while_all_are_down(stage: Stage, old: Database, behind: Database, whole: Database) -> None:
    """It is not made writable, although the replica that answers has no more. The other one replaces it."""
    stage.begin()
    stop_writing(stage, old)
    old.back_up()
    behind.kill()
    stage.writers.write(old, 20)
    wait(lambda: whole.ids() == old.ids(), "the rows are replicated")
    stage.api("POST", f"refresh/{at(old)}")
    whole.kill()
    old.kill()
    old.restore()
    for database in old, behind:
        database.restart("--read-only")
    is_alarmed(stage, "has lost transactions")
    wait(lambda: behind.follows(old) and "RewoundMaster" in findings(stage), "its replica is back")
    since = time.monotonic()
    whole.restart("--read-only")
    stage.count(stage.successor(old, since), may_lose=False, apart=(old,))


@scenario(*LAX)
def primary_restored_within_delay(stage: Stage, old: Database, *_: Database) -> None:
    """It returns writable, without rows that its replicas have."""
    stage.begin(delay="1h")
    stop_writing(stage, old)
    old.back_up()
    stage.writers.write(old, 20)
    stop_writing(stage, old)
    stage.api("POST", f"refresh/{at(old)}")
    since = stage.strike(old, old.kill)
    old.restore()
    old.start()
    stage.count(stage.successor(old, since), may_lose=False, apart=(old,))


@scenario()
def replica_being_reloaded(stage: Stage, old: Database, reloaded: Database, sound: Database) -> None:
    """It has all GTIDs and no rows, and it is the favourite."""
    stage.begin()
    stop_writing(stage, old)
    stage.api("POST", f"register-candidate/{at(reloaded)}/prefer")
    stage.api("POST", f"begin-maintenance/{at(reloaded)}/me/reload")
    reloaded.run("STOP SLAVE", "SET sql_log_bin = 0", "DELETE FROM test.t")
    assert stage.kill(old) is sound
    last_recovery(stage)
    assert reloaded.ids() == set(), "its applier stays stopped"
    stage.count(sound, may_lose=False, apart=(reloaded,))


@scenario()
def delayed_replica_stopped_on_purpose(stage: Stage, first: Database, second: Database, delayed: Database) -> None:
    """It has the only copy of rows that were deleted by mistake. Neither a takeover nor a failover starts it."""
    first.run("CREATE TABLE test.precious (id INT PRIMARY KEY)", "INSERT INTO test.precious VALUES (1)")
    stage.begin()
    delayed.follow(first, "MASTER_DELAY = 1")
    delayed.run("STOP SLAVE SQL_THREAD")
    first.run("DELETE FROM test.precious")

    def is_untouched(source: Database) -> None:
        stage.writers.first_row(time.monotonic() + 3)
        assert delayed.read("SELECT id FROM test.precious") == [{"id": 1}]
        assert [delayed.channel()[name] for name in ["Master_Port", "Slave_SQL_Running"]] == [source.port, "No"]

    take_over(stage, second)
    is_untouched(second)
    stage.api("POST", "ack-all-recoveries?comment=next")
    assert stage.kill(second) is first
    is_untouched(first)
    stage.count(first, apart=(delayed,))


@scenario("--relay-log-recovery", servers=2)
def both_crash_and_replica_returns_first(stage: Stage, primary: Database, replica: Database) -> None:
    """The acknowledged rows were only in its relay log, which the restart discards. The failover waits."""
    stage.begin()
    stop_writing(stage, primary)
    with session_after(replica, "BEGIN", "SELECT * FROM test.t LOCK IN SHARE MODE"):
        stage.writers.write(primary, 100)
        replica.kill()
        primary.kill()
    replica.restart("--read-only")
    assert f"{replica}, which has restarted" in last_recovery(stage, has_failed=True)["Steps"]
    assert not replica.is_writable()
    primary.start()
    wait(lambda: stage.api("GET", f"active-cluster-recovery/{ALIAS}") == [], "no recovery is under way")
    replica.follow(primary)
    stage.count(primary, may_lose=False)


@scenario(applies=IS_LONG)
def acknowledging_replica_is_reset(stage: Stage, primary: Database, behind: Database, whole: Database) -> None:
    """An operator has begun to promote it by hand. The failover leaves the rest to them."""
    make_semi_sync(primary, whole)
    stage.begin(delay="5s", **ASYNCHRONOUS)
    behind.run("STOP SLAVE IO_THREAD")
    stage.writers.stop(primary)
    stage.writers.write(primary, 20)
    wait(lambda: whole.ids() == primary.ids(), "the rows are replicated")
    primary.kill()
    whole.run("STOP SLAVE", "RESET SLAVE ALL")
    behind.run("START SLAVE IO_THREAD")
    assert f"{whole} no longer replicates" in last_recovery(stage, has_failed=True)["Steps"]
    assert not behind.is_writable()


@scenario()
def loss_found_later(stage: Stage, old: Database, *replicas: Database) -> None:
    """The old primary returns with rows that no probe had seen. They count."""
    stage.begin()
    stop_writing(stage, old)
    new = stage.kill(old)
    last_recovery(stage)
    restart_and_write(old, 5, "--read-only")
    wait(lambda: stage.metric("transactions_lost") == 5, "the metric counts them")
    assert last_recovery(stage)["LostTransactions"] == 5
    stage.count(new, apart=(old,))


@scenario("--event-scheduler=ON", applies=IS_LONG)
def event_disabled_just_before_crash(stage: Stage, old: Database, *replicas: Database) -> None:
    """It would delete rows, and the last probe has still seen it enabled."""
    old.run(*[f"CREATE EVENT test.{name} ON SCHEDULE EVERY 1 HOUR DO DO 1" for name in ("cleanup", "report")])
    stage.begin()
    stop_writing(stage, old)
    # The clock has whole seconds.
    old.run("SET timestamp = UNIX_TIMESTAMP() + 1", "ALTER EVENT test.cleanup DISABLE")
    wait(lambda: all(it.has_received_all(old) for it in replicas), "the change arrives")
    new = stage.kill(old)
    enabled = lambda: [it["Name"] for it in new.read("SHOW EVENTS FROM test") if it["Status"] == "ENABLED"]
    wait(lambda: "report" in enabled(), "the other event is enabled")
    assert enabled() == ["report"]


@scenario(applies=IS_LONG)
def restore_is_accepted(stage: Stage, primary: Database, *_: Database) -> None:
    """By the manual's three commands, without a pause. The replicas go out of service."""
    primary.back_up()
    stage.begin()
    stop_writing(stage, primary)
    for command in "refresh/{}", "begin-maintenance/{}/me/restore":
        stage.api("POST", command.format(at(primary)))
    primary.kill()
    wait(lambda: stage.known() == 2, "it is missed")
    primary.restore()
    primary.restart("--read-only")
    wait(lambda: stage.known() == 3, "it answers")
    for command in "set-writeable", "end-maintenance":
        stage.api("POST", f"{command}/{at(primary)}")
    stage.writers.start(primary)
    stage.stays(primary)
    assert stage.dig("replica") == {primary.port}


@scenario(applies=IS_LONG)
def primary_resets_its_binlog(stage: Stage, primary: Database, *_: Database) -> None:
    """Its replicas show no error, and skip its next transactions."""
    stage.writers.write(primary, 100)
    stage.begin()
    stop_writing(stage, primary)
    primary.run("RESET BINARY LOGS AND GTIDS" if FLAVOR in ("mysql", "mysql-9") else "RESET MASTER")
    stage.writers.write(primary, 10)
    wait(lambda: "ErrantReplica" in findings(stage) and stage.dig("replica") == {primary.port}, "they are out of service")
    assert Operator(stage).attempt(f"graceful-master-takeover-auto -alias {ALIAS}").returncode == 1
    assert primary.is_writable()
