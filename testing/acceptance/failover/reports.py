"""Situations from public reports of failovers that went wrong. Each names its issue or pull request on GitHub."""

import contextlib
import threading
import time

import pymysql
from commands import Operator
from databases import IS_MARIADB, IS_MYSQL_8, Database, wait, worded
from pitfalls import AN_HOUR_MS, errant, is_alarmed, last_recovery, make_semi_sync, take_over
from scenarios import at
from stage import ALIAS, ASYNCHRONOUS, Stage, scenario

TOO_MANY_CONNECTIONS = 1040


def session_after(database: Database, *statements: str, user: str = "app") -> pymysql.Connection:
    session = database.connect(user)
    for statement in statements:
        session.query(statement)
    return session


def stop_writing(stage: Stage, primary: Database) -> None:
    """Returns when all servers have the same rows."""
    stage.writers.stop(primary)
    wait(lambda: all(it.ids() == primary.ids() for it in stage.databases), "the replicas catch up")


def take_turns(stage: Stage, *successors: Database) -> None:
    """After each takeover, all others must get a new row."""
    for new in successors:
        take_over(stage, new)
        Operator(stage).leaves({it: new for it in stage.databases if it is not new})


@scenario()
def takeover_meets_locks(stage: Stage, old: Database, new: Database, _: Database) -> None:
    """Percona-Lab/pacemaker-replication-agents#44: `read_only` waits for a long statement and a table lock.

    The statement is not killed: the takeover is refused before any write has paused.
    """
    old.run("CREATE TABLE test.locked (id INT PRIMARY KEY)", "CREATE TABLE test.report (id INT PRIMARY KEY)")
    stage.begin()

    def report() -> None:
        with contextlib.suppress(pymysql.OperationalError):
            session_after(old, "INSERT INTO test.report SELECT SLEEP(3600)")

    threading.Thread(target=report, daemon=True).start()
    sleepers = lambda: [it["Id"] for it in old.read("SHOW PROCESSLIST") if it["State"] == "User sleep"]
    (sleeper,) = wait(sleepers, "the statement runs")
    with session_after(old) as bystander:
        Operator(stage).refuses(f"graceful-master-takeover-auto -alias {ALIAS} -d {new}", "has been writing for")
        bystander.query("INSERT INTO test.locked VALUES (1)")
    assert sleepers() == [sleeper]
    old.run(f"KILL {sleeper}")
    with session_after(old, "LOCK TABLES test.locked WRITE"):
        take_turns(stage, new)
    stage.count(new, may_lose=False)


@scenario()
def takeover_meets_transactions(stage: Stage, old: Database, new: Database, _: Database) -> None:
    """openark/orchestrator#1380: transactions are active. An open one is rolled back; a prepared one can commit."""
    stage.begin()
    prepare = ["XA START 'x'", "INSERT INTO test.t (id) VALUES (-1)", "XA END 'x'", "XA PREPARE 'x'"]
    with session_after(old, *prepare), session_after(old, "BEGIN", "INSERT INTO test.t (id) VALUES (-2)"):
        take_turns(stage, new)
        new.run("XA COMMIT 'x'")
        stage.count(new, may_lose=False)
    assert new.ids() & {-1, -2} == {-1}


@scenario("--max-connections=30")
def connections_exhausted(stage: Stage, old: Database, new: Database, _: Database) -> None:
    """openark/orchestrator#1015: clients hold all connections. A takeover gets by with the reserved one."""
    stage.begin()
    with contextlib.ExitStack() as sessions:
        try:
            while True:
                sessions.enter_context(old.connect("app"))
        except pymysql.OperationalError as error:
            assert error.args[0] == TOO_MANY_CONNECTIONS, error
        stage.stays(old)
        take_turns(stage, new)
    stage.count(new, may_lose=False)


@scenario()
def primary_loses_binlog_tail(stage: Stage, old: Database, *_: Database) -> None:
    """MariaDB/server#3099: it restarts with less than its replicas have, before one is promoted. It must not stay."""
    begun, is_back = stage.directory / "begun", stage.directory / "back"
    hook = f"touch {begun}; while [ ! -e {is_back} ] && kill -0 $PPID; do sleep 0.1; done"
    stage.writers.write(old, 5)
    old.back_up()
    stage.begin(hooks={"pre_failover": [{"args": ["sh", "-c", hook]}]})
    stop_writing(stage, old)
    since = stage.strike(old, old.kill)
    wait(begun.exists, "a recovery begins")
    old.restore()
    old.start()
    wait(lambda: stage.known() == 3, "it answers")
    is_back.touch()
    stage.count(stage.successor(old, since), may_lose=False, apart=(old,))


@scenario()
def all_servers_restart(stage: Stage, primary: Database, *replicas: Database) -> None:
    """mariadb-operator/mariadb-operator#263: all reboot. Here they start read-only, with replication stopped."""
    stage.begin()
    for database in *replicas, primary:
        database.kill()
    for database in primary, *replicas:
        database.restart("--read-only", "--skip-slave-start")
    stage.writers.first_row(time.monotonic())
    wait(lambda: stage.known() == 3 and stage.metric("clusters_without_failover") == 1, "it commits alone")
    for replica in replicas:
        stage.api("POST", f"start-replica/{at(replica)}")
    stage.writers.first_row(time.monotonic())
    stage.count(primary, may_lose=False)


@scenario(servers=2)
def semi_sync_pair(stage: Stage, old: Database, new: Database) -> None:
    """signal18/replication-manager#453: the old primary returns as a semi-sync source. The two must swap roles."""
    stage.begin()
    stop_writing(stage, old)
    stage.kill(old)
    options = ["--rpl_semi_sync_master_enabled=1", f"--rpl_semi_sync_master_timeout={AN_HOUR_MS}"]
    old.restart("--read-only", *map(worded, options))
    Operator(stage).leaves({old: new})
    wait(lambda: new.value("SELECT @@rpl_semi_sync_master_enabled"), "the new primary is semi-synchronous")
    stage.writers.first_row(time.monotonic())
    stage.count(new, may_lose=False)


@scenario()
def semi_sync_takeovers(stage: Stage, first: Database, second: Database, third: Database) -> None:
    """yandex/mysync#277: the successor takes writes before a replica has connected, and they wait forever."""
    stage.begin()
    stage.writers.start(*stage.databases * 2)
    take_turns(stage, second, third, first)
    assert [it.value("SELECT @@rpl_semi_sync_master_enabled") for it in stage.databases] == [1, 0, 0]
    stage.count(first, may_lose=False)


@scenario(applies=IS_MYSQL_8)
def two_acknowledgements(stage: Stage, old: Database, new: Database, other: Database) -> None:
    """percona/orchestrator#100: a takeover hangs if each commit waits for two replicas."""
    for database in stage.databases:
        database.run("SET GLOBAL rpl_semi_sync_master_wait_for_slave_count = 2")
    make_semi_sync(old, new, other)
    stage.begin(**ASYNCHRONOUS)
    take_turns(stage, new)
    assert new.value("SELECT @@rpl_semi_sync_master_enabled")
    stage.count(new, may_lose=False)


@scenario(applies=IS_MARIADB)
def domain_for_each_server(stage: Stage, first: Database, second: Database, third: Database) -> None:
    """signal18/replication-manager#266: each has its own GTID domain, and the third or fourth takeover goes wrong."""
    for database in stage.databases:
        database.run(f"SET GLOBAL gtid_domain_id = {database.port}")
    stage.begin()
    take_turns(stage, second, third, first, second)
    assert [errant(stage, first), errant(stage, third)] == ["", ""]
    stage.count(stage.kill(second))


@scenario(applies=IS_MARIADB)
def named_channels(stage: Stage, old: Database, *replicas: Database) -> None:
    """mariadb-operator/mariadb-operator#141: with a named channel and `current_pos`, the old primary misses rows."""
    source = f"MASTER_HOST = '{old.name}', MASTER_USER = 'repl', MASTER_PASSWORD = 'other secret'"
    change = f"CHANGE MASTER 'operator' TO {source}, MASTER_USE_GTID = current_pos"
    for replica in replicas:
        replica.run("STOP SLAVE", "RESET SLAVE ALL", change, "START ALL SLAVES")
    stage.begin()
    stop_writing(stage, old)
    new = stage.kill(old)
    old.restart("--read-only")
    others = tuple(it for it in stage.databases if it is not new)
    stage.count(new, may_lose=False, members=others)
    for other in others:
        channels = [(it["Connection_name"], it["Master_Port"]) for it in other.read("SHOW ALL SLAVES STATUS")]
        assert channels == [("operator", new.port)], f"{other}: {channels}"


@scenario()
def shutdown_with_delayed_replica(stage: Stage, old: Database, delayed: Database, new: Database) -> None:
    """openark/orchestrator#1408: after a clean shutdown, the failover waits for a delayed replica."""
    stage.begin()
    delayed.follow(old, "MASTER_DELAY = 3600")
    wait(lambda: len(new.ids()) > len(delayed.ids()) + 20, "it falls behind")
    before = delayed.ids()
    assert stage.successor(old, stage.strike(old, old.stop)) is new
    wait(lambda: delayed.follows(new), "the delayed replica follows")
    last_recovery(stage)
    assert delayed.channel()["SQL_Delay"] == 3600 and delayed.ids() == before
    delayed.follow(new, "MASTER_DELAY = 0")
    stage.count(new)


@scenario()
def backup_on_replica(stage: Stage, old: Database, locked: Database, _: Database) -> None:
    """vitessio/vitess#16997: a replica is taking a backup. The failover need not wait, since the other has it all."""
    stage.begin()
    stop_writing(stage, old)
    with session_after(locked, "FLUSH TABLES WITH READ LOCK", user="admin"):
        stage.writers.write(old, 20)
        wait(lambda: all(it.has_received_all(old) for it in stage.databases[1:]), "the rows arrive")
        new = stage.kill(old)
        since = time.monotonic()
        last_recovery(stage)
        stage.seconds["until the last hooks"] = time.monotonic() - since
    stage.count(new, may_lose=False)


@scenario()
def backup_on_idle_replica(stage: Stage, old: Database, locked: Database, _: Database) -> None:
    """vitessio/vitess#16997 again. No applier waits for the lock, but every write would after a promotion."""
    stage.begin()
    stop_writing(stage, old)
    with session_after(locked, "FLUSH TABLES WITH READ LOCK", user="admin"):
        new = stage.kill(old)
    stage.count(new, may_lose=False)


@scenario()
def half_a_transaction(stage: Stage, old: Database, *replicas: Database) -> None:
    """percona/percona-server#3405: the primary dies while it sends one, and parallel appliers take a minute to stop."""
    die_in_a_transaction(stage, old, *replicas)


def die_in_a_transaction(stage: Stage, old: Database, *replicas: Database) -> None:
    old.run("CREATE TABLE test.large (id BIGINT PRIMARY KEY, filler LONGBLOB)")
    for replica in replicas:
        replica.run("STOP SLAVE", "SET GLOBAL slave_parallel_workers = 4", "START SLAVE")
    stage.begin(loss_max_transactions=1, **ASYNCHRONOUS)
    stop_writing(stage, old)
    start = old.run("SHOW BINARY LOGS")[-1]["File_size"]
    # 20 MB are more than the sockets hold.
    inserts = [f"INSERT INTO test.large VALUES ({id}, REPEAT('x', 20000))" for id in range(1000)]
    with session_after(old, "BEGIN", *inserts) as session:
        for replica in replicas:
            replica.freeze()
        session.query("COMMIT")
    states = lambda: [it["State"] for it in old.read("SHOW PROCESSLIST") if it["User"] == "repl"]
    wait(lambda: sum(it in ("Writing to net", "Sending to client") for it in states()) == 2, "it is being sent")
    stage.api("POST", "disable-global-recoveries")
    old.kill()
    for replica in replicas:
        replica.thaw()
    wait(lambda: all(it.channel()["Read_Master_Log_Pos"] > start for it in replicas), "a part arrives")
    wait(lambda: all(stage.api("GET", f"instance/{at(it)}")["IsLastCheckValid"] for it in replicas), "they answer")
    since = time.monotonic()
    stage.api("POST", "enable-global-recoveries")
    stage.count(stage.successor(old, since), may_lose=False)
    assert [it.value("SELECT COUNT(*) FROM test.large") for it in replicas] == [0, 0]


@scenario()
def two_failovers_without_writes(stage: Stage, first: Database, *replicas: Database) -> None:
    """signal18/replication-manager#172: nothing is written between them, and the former primaries can't rejoin."""
    stage.begin()
    stop_writing(stage, first)
    stage.writers.stop()
    first.kill()
    last_recovery(stage)
    third, second = sorted(replicas, key=Database.is_writable)
    Operator(stage)(f"ack-cluster-recoveries -alias {ALIAS} -reason seen")
    second.kill()
    wait(third.is_writable, "the last one is promoted")
    for old in first, second:
        old.restart("--read-only")
    wait(lambda: first.follows(third) and second.follows(third), "both rejoin")
    stage.writers.write(third, 10)
    stage.count(third, may_lose=False)


@scenario(applies=not IS_MARIADB)
def replica_in_offline_mode(stage: Stage, old: Database, offline: Database, _: Database) -> None:
    """openark/orchestrator#995: it lets Quorate in, but no application or replica. It can't be promoted like that."""
    stage.begin()
    stage.api("POST", f"register-candidate/{at(offline)}/prefer")
    offline.run("SET GLOBAL offline_mode = 1")
    stage.count(stage.kill(old))


@scenario(applies=not IS_MARIADB)
def primary_in_offline_mode(stage: Stage, primary: Database, *_: Database) -> None:
    """openark/orchestrator#995: Quorate's heartbeats succeed, but no application can write."""
    stage.begin()
    primary.run("SET GLOBAL offline_mode = 1")
    is_alarmed(stage, "offline")
