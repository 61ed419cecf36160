"""Stories for actions.py in which transactions are only in a relay log. None may be lost, skipped or applied twice."""

import contextlib

from databases import IS_MARIADB, Database, wait
from driver import STORIES, Driver, insert, settle, story

mariadb_story = story if IS_MARIADB else lambda *_: lambda function: function


def hold_back(primary: Database, *replicas: Database) -> None:
    """Leaves 100 rows in the relay logs, with both threads stopped."""
    insert(primary, [0])
    settle(primary, *replicas)
    for replica in replicas:
        replica.run("STOP SLAVE SQL_THREAD")
    insert(primary, range(1, 101))
    for replica in replicas:
        wait(lambda: replica.has_received_all(primary), "the rows arrive")
        replica.run("STOP SLAVE")


@contextlib.contextmanager
def blocked(replica: Database):
    """Keeps the applier from inserting."""
    with replica.connect("app") as holder:
        holder.query("BEGIN")
        holder.query("SELECT * FROM test.t LOCK IN SHARE MODE")
        yield


def relay_logs(do: Driver, primary: Database, one: Database, other: Database) -> None:
    insert(primary, [0])
    settle(primary, one, other)
    for replica in one, other:
        replica.run("STOP SLAVE SQL_THREAD")
    insert(primary, range(1, 101))
    wait(lambda: one.has_received_all(primary) and other.has_received_all(primary), "the rows arrive")
    written = do(primary, "Probe")["executed"]
    primary.kill()
    for replica, action in (one, "StartApplier"), (other, "Start"):
        do(replica, "Stop", "")
        assert not do.channel(replica)["is_applier_idle"]
        with replica.connect("app") as holder:
            if replica is one:
                holder.query("BEGIN")
                holder.query("SELECT * FROM test.t LOCK IN SHARE MODE")
            do(replica, action, "")
            if replica is one:
                waits = "SHOW GLOBAL STATUS LIKE 'Innodb_row_lock_current_waits'"
                wait(lambda it=waits: int(one.read(it)[0]["Value"]), "the applier waits")
                channel = do.channel(one)
                assert channel["received"] == written and not channel["is_applier_idle"], channel
                assert channel["applied_position"] != channel["received_position"]
        wait(lambda: do.channel(replica)["is_applier_idle"], "idle")
        assert len(replica.ids()) == 101 and do(replica, "Probe")["executed"] == written
        assert replica.value("SELECT @@relay_log_purge") == 1
    assert do.channel(other)["uses_gtids"]

    for action in ["Reset", ""], ["Reset", ""], ["SetWritable"], ["TryFollowing", other]:
        do(one, *action)
    insert(one, [101])
    primary.start()
    for replica in other, primary:
        for action in ["SetReadOnly"], ["Follow", "", one], ["Follow", "", one], ["Start", ""]:
            do(replica, *action)
        wait(lambda: replica.follows(one), "it follows")
    settle(one, other, primary)
    assert do.channel(primary)["heartbeat_period_ms"] == 1_000 and do.channel(other)["heartbeat_period_ms"] == 30_000
    wait(lambda: do.channel(primary)["heartbeats"] > 0, "a heartbeat")


STORIES["relay_logs"] = relay_logs, ("--slave-parallel-workers=0",)
STORIES["relay_logs_with_workers"] = relay_logs, ("--slave-parallel-workers=4",)


@story()
def start_with_living_source(do: Driver, primary: Database, one: Database, other: Database) -> None:
    hold_back(primary, one, other)
    # The applier gets nothing done before the receiver has connected.
    one.run("SET GLOBAL init_slave = 'DO SLEEP(1)'")
    do(one, "Start", "")
    insert(primary, [101])
    wait(lambda: 101 in one.ids(), "the next row arrives")
    assert one.ids() == primary.ids() and do.channel(one)["uses_gtids"]


@mariadb_story()
def interrupted_detour(do: Driver, primary: Database, one: Database, other: Database) -> None:
    """Whoever comes next ends it, and the operator's settings survive."""
    for replica in one, other:
        change = "CHANGE MASTER TO IGNORE_SERVER_IDS = (7), MASTER_USE_GTID = current_pos"
        replica.run("STOP SLAVE", change, "START SLAVE")
    hold_back(primary, one, other)
    with blocked(one):
        do(one, "StartApplier", "")
        assert "stays stopped" in do.ask(one, "Start", "").get("Err", "") and do.channel(one)["receiver"] == "Stopped"
    do(one, "Start", "")
    do(other, "StartApplier", "")
    settle(primary, one, other)
    wait(lambda: do.channel(other)["is_applier_idle"], "idle")
    do(other, "Stop", "")
    for replica in one, other:
        assert [replica.channel()[it] for it in ["Using_Gtid", "Replicate_Ignore_Server_Ids"]] == ["Current_Pos", "7"]


@mariadb_story("--slave-parallel-workers=2", "--gtid-strict-mode=0")
def workers_and_domains(do: Driver, primary: Database, one: Database, _: Database) -> None:
    primary.run("SET gtid_domain_id = 5", "CREATE TABLE test.u (id INT)", "INSERT INTO test.u VALUES (1)")
    hold_back(primary, one)
    assert "several GTID domains" in do.ask(one, "StartApplier", "").get("Err", "")
    do(one, "Start", "")
    settle(primary, one)
    assert one.value("SELECT COUNT(*) FROM test.u") == 1


@mariadb_story()
def from_position_to_gtids(do: Driver, primary: Database, one: Database, other: Database) -> None:
    """A receiver that connects by position makes `gtid_slave_pos` claim all that has arrived."""
    one.run("STOP SLAVE", "CHANGE MASTER TO MASTER_USE_GTID = no", "START SLAVE")
    hold_back(primary, one)
    one.run("START SLAVE IO_THREAD")
    wait(lambda: one.value("SELECT @@gtid_slave_pos") == primary.value("SELECT @@gtid_binlog_pos"), "it connects")
    assert "position is unknown" in do.ask(one, "Follow", "", other).get("Err", "")
    for action in ["StartApplier", ""], ["Follow", "", other], ["Start", ""]:
        do(one, *action)
    settle(primary, one)


@mariadb_story()
def own_transactions_count(do: Driver, primary: Database, one: Database, other: Database) -> None:
    """A former primary that follows by `current_pos` has applied nothing, and its source has purged its past."""
    insert(primary, [1])
    settle(primary, one, other)
    for replica in one, other:
        replica.run("STOP SLAVE", "FLUSH BINARY LOGS")
    wait(lambda: len(other.run("PURGE BINARY LOGS TO 'bin.000002'", "SHOW BINARY LOGS")) == 1, "logs are purged")
    primary.run(f"CHANGE MASTER TO MASTER_HOST = '127.0.0.1', MASTER_PORT = {one.port}, MASTER_USE_GTID = current_pos")
    for action in ["Follow", "", other], ["Start", ""]:
        do(primary, *action)
    insert(other, [2])
    settle(other, primary)


@story()
def changes_with_lost_source(do: Driver, primary: Database, one: Database, other: Database) -> None:
    """The next leader repeats a `Follow`, and an operator sets a delay."""
    at = do(primary, "Probe")["binlog"]["position"]
    for action in ["Follow", "", primary, at["file"], at["offset"]], ["Start", ""]:
        do(other, *action)
    hold_back(primary, one, other)
    primary.kill()
    do(one, "Follow", "", primary)
    for replica in one, other:
        assert "discard" in do.ask(replica, "Delay", "", 5).get("Err", "")
        do(replica, "StartApplier", "")
        wait(lambda: len(replica.ids()) == 101, "the relay log is applied")
