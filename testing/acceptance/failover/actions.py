"""Every probe and action of crates/failover/mysql on real servers, without a Quorate cluster.

    testing/acceptance/failover/run actions [NAME...]

Run it with each FLAVOR after a change to that crate. Each story gets a new primary with two replicas.
"""

import contextlib
import pathlib
import sys
import tempfile
import threading
import time
import traceback

import half_transactions  # noqa: F401 (it registers its story)
import pymysql
import relay_logs  # noqa: F401 (it registers its stories)
from databases import IS_MARIADB, Database, make_template, topology, wait
from driver import STORIES, Driver, insert, settle, story
from server import exit_on_sigterm


def is_alive(session: pymysql.Connection) -> bool:
    with contextlib.suppress(pymysql.Error):
        session.query("DO 0")
        return True
    return False


def in_background(session: pymysql.Connection, statement: str) -> None:
    def run() -> None:
        with contextlib.suppress(pymysql.Error):
            session.query(statement)

    threading.Thread(target=run, daemon=True).start()


@story()
def probes(do: Driver, primary: Database, one: Database, other: Database) -> None:
    insert(primary, [1, 2])
    settle(primary, one)
    seen = do(primary, "Probe")
    assert sorted(seen["replicas"]) == sorted([one.key, other.key]) and seen["own_name"] == primary.key, seen
    wait(lambda: do.channel(one)["is_applier_idle"], "idle")
    assert do.channel(one)["received"] == seen["executed"] != "" and do.channel(one)["heartbeat_period_ms"] == 30_000

    labelled = Driver(DATACENTER_QUERY="SELECT nonsense", ALIAS_QUERY="SELECT 'east'")
    assert labelled(one, "Probe")["labels"]["alias"] == "east"
    assert Driver(DATACENTER_QUERY="DO SLEEP(9)")(one, "Probe")["is_read_only"]
    # MySQL 8 then wants the password itself, encrypted with its key.
    one.run("FLUSH LOCAL PRIVILEGES")
    assert Driver(TLS="off")(one, "Probe")
    assert Driver(TLS="verified").symptom(one) == "Refusing"
    assert do.symptom("nowhere.invalid:3306") == "Untried"

    one.kill()
    one.start()
    assert do.symptom(one) is None, "a dead connection is no dead server"
    one.freeze()
    assert [do.symptom(one), do.symptom(one)] == ["Silent"] * 2
    one.kill()
    assert do.symptom(one) == "Gone"
    other.run("SET sql_log_bin = 0", "REVOKE ALL, GRANT OPTION FROM quorate@'%'")
    assert do.symptom(other) == "Refusing"
    # A session that was closed could free its place after all others are taken.
    held = [primary.connect()]
    held[0].query("SET GLOBAL max_connections = 10")
    with contextlib.suppress(pymysql.Error):
        while True:
            held.append(primary.connect())
    assert Driver().symptom(primary) == "TooManyConnections"


@story()
def heartbeats(do: Driver, primary: Database, one: Database, other: Database) -> None:
    becomes = lambda writes: wait(lambda: do(primary, "Beat")["writes"] == writes, writes)  # noqa: E731
    becomes("Committed")
    assert do(primary, "Probe")["executed"] == "", "the writes are not logged"
    one.run("SET GLOBAL read_only = 0")
    assert [do(one, "Beat")["writes"] for _ in range(20)] == ["Untested"] * 20
    with primary.connect() as backup:
        backup.query("FLUSH TABLES WITH READ LOCK")
        becomes("Blocked")
        # The write that waits must find the server read-only when it goes on.
        before = do(primary, "Probe")["executed"]
        backup.query("SET GLOBAL read_only = 1")
    waiting = "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE INFO LIKE '/* quorate heartbeat%'"
    wait(lambda: primary.value(waiting) == 0, "the write ends")
    assert do(primary, "Probe")["executed"] == before
    do(primary, "SetWritable")
    becomes("Committed")


@story()
def commits_wait(do: Driver, primary: Database, _: Database, other: Database) -> None:
    primary.run("SET GLOBAL rpl_semi_sync_master_timeout = 1000000, GLOBAL rpl_semi_sync_master_wait_point = AFTER_SYNC")
    do(primary, "SetSemiSyncSource", "true")
    assert do(primary, "Probe")
    clients = [primary.connect("app") for _ in range(4)]
    for number, client in enumerate(clients):
        in_background(client, f"INSERT INTO test.t (id) VALUES ({number})")
        wait(lambda: sum("INSERT" in (it["Info"] or "") for it in primary.run("SHOW PROCESSLIST")) > number, "it waits")
    wait(lambda: any("semi-sync ACK" in (it["State"] or "") for it in primary.run("SHOW PROCESSLIST")), "a commit waits")
    for _ in range(5):
        assert do(primary, "Beat")["semi_sync"]["waiting"] > 0
    stuck = [it for it in primary.run("SHOW PROCESSLIST") if "quorate probe" in (it["Info"] or "")]
    assert len(stuck) <= 1, "probes leave no more threads behind"
    do(other, "SetSemiSyncReplica", "true")
    assert wait(lambda: do(other, "Probe")["semi_sync"]["is_replica_active"], "it acknowledges")
    do(primary, "SetReadOnly", 0)
    assert not primary.is_writable() and primary.value("SELECT @@rpl_semi_sync_master_enabled")


@story()
def frozen_source(do: Driver, primary: Database, one: Database, other: Database) -> None:
    do(primary, "SetSemiSyncSource", "true")
    do(other, "SetSemiSyncReplica", "true")
    wait(lambda: other.follows(primary), "it reconnects")
    insert(primary, [1])
    settle(primary, one, other)
    primary.freeze()
    for replica in one, other:
        for action, state in ("Reconnect", "Connecting"), ("StopReceiver", "Stopped"):
            began = time.monotonic()
            do(replica, action, "")
            took = time.monotonic() - began
            print(f"  {action}{' with semi-sync' * (replica is other)}: {took:.2f} s")
            assert took < 3 and do.channel(replica)["receiver"] == state


@story("--performance-schema=ON", "--performance-schema-instrument=wait/lock/metadata/sql/mdl=ON")
def blockers(do: Driver, primary: Database, one: Database, _: Database) -> None:
    primary.run("CREATE TABLE test.u (id INT PRIMARY KEY)", "INSERT INTO test.u VALUES (1)")
    insert(primary, [1])
    settle(primary, one)
    bystander = one.connect("app")
    bystander.query("BEGIN")
    bystander.query("SELECT * FROM test.u LOCK IN SHARE MODE")
    update = "UPDATE test.t SET value = value + 1"
    for locking, blocked in [
        (["SET sql_log_bin = 0", "BEGIN", update], update),
        (["LOCK TABLES test.t READ"], update),
        (["FLUSH TABLES WITH READ LOCK"], update),
        (["BEGIN", "SELECT * FROM test.t"], "ALTER TABLE test.t ADD more INT"),
    ]:
        holder = one.connect("root" if "FLUSH" in locking[0] or "SET" in locking[0] else "app")
        for statement in locking:
            holder.query(statement)
        primary.run(blocked)
        named, killed = wait(lambda: do(one, "KillBlockers", ""), f"{locking} is named", 5)
        assert f"session {holder.thread_id()} " in named and killed == f"killed session {holder.thread_id()}", (named, killed)
        wait(lambda: do.channel(one)["is_applier_idle"], "the applier goes on")
        assert not is_alive(holder) and is_alive(bystander)


@story()
def clients(do: Driver, primary: Database, one: Database, _: Database) -> None:
    def runs() -> int:
        return primary.value("SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE STATE = 'User sleep'")

    idle, writer = primary.connect("app"), primary.connect("app")
    in_background(writer, "INSERT INTO test.t (id) SELECT SLEEP(60)")
    wait(runs, "the write runs")
    assert len(do(primary, "SetReadOnly", 100)) == 1 and not primary.is_writable() and is_alive(idle)
    assert do(primary, "SetReadOnly", 100) == []
    do(primary, "SetWritable")
    idle.query("LOCK TABLES test.t WRITE")
    do(primary, "SetReadOnly", 0)
    assert not primary.is_writable() and not is_alive(idle)

    idle, reader = primary.connect("app"), primary.connect("app")
    in_background(reader, "SELECT SLEEP(60)")
    wait(runs, "the read runs")
    do(primary, "Kill", reader.thread_id())
    wait(lambda: not runs(), "the read ends")
    do(primary, "KillClients")
    assert not is_alive(idle) and one.follows(primary)
    assert do(primary, "ReviewRequirements") == do(primary, "TryFollowing", one) == []
    one.run("SET sql_log_bin = 0", "REVOKE ALL, GRANT OPTION FROM repl@'%'")
    assert "denied" in do.ask(primary, "TryFollowing", one)["Err"] and primary.read("SHOW SLAVE STATUS") == []


@story()
def channels(do: Driver, primary: Database, one: Database, other: Database) -> None:
    insert(primary, [1])
    settle(primary, one, other)
    at = do(primary, "Probe")["binlog"]["position"]
    do(other, "Follow", "", primary, at["file"], at["offset"])
    for number, replica in enumerate([one, other]):
        for action in "Detach", "Detach":
            do(replica, action, "")
        assert [do.channel(replica)[name] for name in ["source", "detached_from"]] == [None, primary.key]
        insert(primary, [10 + number])
        for action in "Reattach", "Reattach", "Start", "Start":
            do(replica, action, "")
        settle(primary, replica)
        assert do.channel(replica)["uses_gtids"] == (replica is one)
        for seconds in 60, 0:
            do(replica, "Delay", "", seconds)
            wait(lambda: replica.follows(primary) and do.channel(replica)["delay_s"] == seconds, "the delay")
    settle(primary, one, other)

    one.run("SET sql_log_bin = 0", "INSERT INTO test.t (id) VALUES (20)")
    do(one, "SetReadOnly")
    assert "Err" in do.ask(one, "SkipTransaction", "")
    insert(primary, [20, 21])
    wait(lambda: (it := do.channel(one))["applier_error"] and it["applier"] == "Stopped", "the applier stops")
    do(one, "SkipTransaction", "")
    settle(primary, one, other)

    for action in ["Reset", ""], ["Follow", "it's", primary], ["Start", "it's"], ["Reconnect", "it's"]:
        do(other, *action)
    insert(primary, [30])
    settle(primary, other)
    assert do.channel(other)["name"] == "it's"
    do(other, "Reset", "it's")
    assert do(other, "Probe")["channels"] == []


@story()
def errant_transactions(do: Driver, primary: Database, one: Database, other: Database) -> None:
    insert(primary, [1])
    settle(primary, one, other)
    do(one, "RotateBinlog")
    insert(one, [100])
    seen = do(one, "Probe")
    errant = next(it for it in seen["executed"].split(",") if it not in do(primary, "Probe")["executed"])
    for action in ["SetReadOnly"], ["RotateBinlog"]:
        do(one, *action)
    if not IS_MARIADB:
        assert do(one, "Locate", errant) == [seen["binlog"]["position"]["file"]]
    assert "stopped" in do.ask(one, "ForgetTransactions", errant)["Err"]
    for action in ["Follow", "", other], ["ForgetTransactions", errant], ["Start", ""]:
        do(one, *action)
    insert(primary, [2])
    settle(primary, one)
    assert do(one, "Probe")["executed"] == do(primary, "Probe")["executed"]
    if not IS_MARIADB:
        do(primary, "InjectEmpty", errant)
        assert errant in do(primary, "Probe")["executed"]
    do(one, "RotateBinlog")
    last = do(one, "Probe")["binlog"]["position"]["file"]
    wait(lambda: do(one, "PurgeBinlogs", last) == [] and len(one.run("SHOW BINARY LOGS")) == 1, "logs are purged")


def main() -> int:
    """Runs the stories and returns the exit code."""
    names, failed = sys.argv[1:] or list(STORIES), 0
    with tempfile.TemporaryDirectory(prefix="failover-") as work:
        template = make_template(pathlib.Path(work))
        for name in names:
            function, options = STORIES[name]
            try:
                databases = [Database(pathlib.Path(work, name, f"db{n}"), template, *options) for n in range(3)]
                with topology(databases):
                    function(Driver(), *databases)
                print(f"ok: {name}", flush=True)
            except Exception:  # noqa: BLE001
                failed += 1
                print(f"FAILED: {name}\n{traceback.format_exc()}", flush=True)
    print(f"{len(names) - failed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    exit_on_sigterm()
    sys.exit(main())
