"""Topologies and clients as people have them, on which a failover tool can do harm or fail to act."""

import re
import subprocess
import threading
import time

import manual
import pymysql
from commands import Operator
from databases import CONDA, FLAVOR, IS_MARIADB, IS_MYSQL_8, Database, wait, worded
from scenarios import at
from server import QUORATE_BIN
from stage import ALIAS, ASYNCHRONOUS, Stage, call, scenario

AN_HOUR_MS = 3_600_000


def make_semi_sync(primary: Database, *acknowledging: Database, point: str = "AFTER_SYNC", timeout_ms=AN_HOUR_MS) -> None:
    for database in primary, *acknowledging:
        database.run(f"SET GLOBAL rpl_semi_sync_master_timeout = {timeout_ms}, GLOBAL rpl_semi_sync_master_wait_point = {point}")
    for replica in acknowledging:
        replica.run("SET GLOBAL rpl_semi_sync_slave_enabled = 1")
        replica.follow(primary)
    primary.run("SET GLOBAL rpl_semi_sync_master_enabled = 1")


def findings(stage: Stage) -> list[str]:
    return [name for it in stage.api("GET", "replication-analysis")["Details"] for name in [it["Analysis"], *it["StructureAnalysis"]]]


def last_recovery(stage: Stage, has_failed: bool = False) -> dict:
    """Waits for one that has ended, and adds its steps."""
    ended = lambda: [it for it in stage.api("GET", "audit-recovery") if it["RecoveryEndTimestamp"]]
    recovery = wait(lambda: next((it for it in ended() if it["IsSuccessful"] != has_failed), None), "a recovery ends")
    return recovery | {"Steps": "\n".join(it["Message"] for it in stage.api("GET", f"audit-recovery-steps/{recovery['Id']}"))}


def is_alarmed(stage: Stage, reason: str) -> None:
    """The metric and the check must say that the cluster takes no writes."""
    wait(lambda: stage.metric("clusters_without_writes") == 1, "the metric is 1")
    checked = Operator(stage).attempt("check")
    assert checked.returncode == 2 and reason in checked.stdout.splitlines()[0], checked


def wait_until_seen_read_only(stage: Stage, database: Database) -> None:
    """Until a probe has reached a restarted primary, the alarm says that it does not answer."""
    seen = lambda: stage.api("GET", f"instance/{at(database)}")
    wait(lambda: (it := seen())["IsLastCheckValid"] and it["ReadOnly"], f"{database} answers, and is read-only")


def take_over(stage: Stage, new: Database) -> None:
    stage.api("POST", f"graceful-master-takeover-auto/{ALIAS}/{at(new)}")


def force(stage: Stage) -> None:
    """Waits until a dead or rewound primary is said to need force, and uses that."""
    has_failed = lambda: any(it in findings(stage) for it in ["DeadMaster", "DeadMasterAndSomeReplicas", "RewoundMaster"])
    wait(lambda: has_failed() and "force-master-failover" in str(stage.api("GET", f"check/{ALIAS}")), "it needs force")
    attempt = lambda: call(stage.leader().api, "POST", f"force-master-failover/{ALIAS}")
    status, answer = wait(lambda: "under way" not in str(it := attempt()) and it, "no recovery is under way")
    assert status == 200, answer


def errant(stage: Stage, database: Database) -> str:
    stage.api("POST", f"refresh/{at(database)}")
    return stage.api("GET", f"instance/{at(database)}")["GtidErrant"]


@scenario(servers=2)
def commits_wait_for_replica(stage: Stage, primary: Database, acknowledging: Database) -> None:
    """That locks MariaDB's binary log, and is no reason to replace the primary."""
    stage.begin(stall_timeout="3s", require_semi_sync=["*"])
    stage.writers.start(*[primary] * 5)
    acknowledging.run("STOP SLAVE")
    since = time.monotonic()
    wait(lambda: stage.api("GET", "audit-recovery") or time.monotonic() > since + 8, "a failover would have begun")
    assert stage.api("GET", "audit-recovery") == [] and "LockedSemiSyncMaster" in findings(stage)
    is_alarmed(stage, "waits for a semi-synchronous replica")
    acknowledging.run("START SLAVE")
    stage.writers.first_row(time.monotonic())
    stage.count(primary, may_lose=False)


@scenario()
def thawed_primary_waits_for_replica(stage: Stage, old: Database, *_: Database) -> None:
    """It is fenced all the same, and acknowledges nothing meanwhile."""
    stage.begin()
    stage.writers.start(*[old] * 5)
    new = stage.successor(old, stage.strike(old, old.freeze))
    last_recovery(stage)
    since = time.monotonic()
    old.thaw()
    wait(lambda: not old.is_writable(), "the old primary is read-only", 10)
    stage.seconds["thawed one read-only"] = time.monotonic() - since
    stage.count(new, may_lose=False, apart=(old,))


def gets_other_acknowledgements(stage: Stage, primary: Database, acknowledging: Database, point: str) -> None:
    make_semi_sync(primary, acknowledging, point=point)
    stage.begin(stall_timeout="4s", **ASYNCHRONOUS)
    stage.writers.start(primary, primary, seconds=1)
    acknowledging.kill()
    stage.writers.first_row(time.monotonic())
    stage.count(primary, may_lose=False)


@scenario()
def clients_retry_after_commit(stage: Stage, primary: Database, acknowledging: Database, _: Database) -> None:
    """The binary log grows although nothing is acknowledged."""
    gets_other_acknowledgements(stage, primary, acknowledging, "AFTER_COMMIT")


@scenario()
def clients_retry_after_sync(stage: Stage, primary: Database, acknowledging: Database, _: Database) -> None:
    """The new semi-synchronous replica has the waiting commits already, and never acknowledges them."""
    gets_other_acknowledgements(stage, primary, acknowledging, "AFTER_SYNC")


@scenario()
def replica_written_by_hand(stage: Stage, old: Database, written: Database, other: Database) -> None:
    """No second one is promoted. Force finishes what was begun."""
    stage.begin()
    stage.api("POST", "disable-global-recoveries")
    with stage.resting(old):
        wait(lambda: written.ids() == other.ids() == old.ids(), "the replicas catch up")
        stage.strike(old, old.kill)
    written.run("STOP SLAVE", "SET GLOBAL read_only = 0")
    stage.writers.first_row(time.monotonic())
    # A recovery that begins before the next probe just completes the promotion.
    stage.api("POST", f"refresh/{at(written)}")
    stage.api("POST", "enable-global-recoveries")
    hindrances = lambda: " ".join(it["Hindrance"] for it in stage.api("GET", "replication-analysis")["Details"])
    wait(lambda: other.is_writable() or f"{written} is writable" in hindrances(), "the recovery is blocked")
    assert not other.is_writable()
    wait(lambda: stage.api("GET", f"active-cluster-recovery/{ALIAS}") == [], "no recovery is under way")
    stage.api("POST", f"force-master-takeover/{ALIAS}/{at(written)}")
    stage.count(written, may_lose=False)


@scenario()
def successor_freezes(stage: Stage, old: Database, new: Database, _: Database) -> None:
    """As near as can be to the moment at which it is told to take writes."""
    stage.begin(is_watching=True)
    takeover = threading.Thread(target=call, args=(stage.leader().api, "POST", f"graceful-master-takeover/{ALIAS}/{at(new)}"))
    with new.connect() as session:
        takeover.start()
        while session.query(worded("SHOW SLAVE STATUS")) and takeover.is_alive():
            pass
        new.freeze()
    takeover.join()
    new.thaw()
    row = stage.writers.first_row(time.monotonic() + 2)
    assert len(stage.writers.primaries()) <= 2, "never two at once"
    stage.count(row.database, apart=(old, new))


@scenario("--event-scheduler=ON")
def privileged_writers(stage: Stage, *databases: Database) -> None:
    """A client with all privileges that reconnects, and a scheduled event. Neither loses a row, there and back."""
    first, second, _ = databases
    first.run(
        "CREATE TABLE test.ticks (id INT AUTO_INCREMENT PRIMARY KEY, server INT)",
        "CREATE DEFINER = admin@localhost EVENT test.tick ON SCHEDULE EVERY 1 SECOND "
        "DO INSERT INTO test.ticks (server) VALUES (@@server_id)",
        "CREATE EVENT test.unused ON SCHEDULE EVERY 1 SECOND DISABLE DO DO 1",
    )
    stage.begin()
    for old, new in (first, second), (second, first):
        stage.writers.start(old, user="admin")
        stage.writers.first_row(time.monotonic())
        before = old.value("SELECT COALESCE(MAX(id), 0) FROM test.ticks")
        take_over(stage, new)
        ticks = f"SELECT COUNT(*) FROM test.ticks WHERE server = {new.port} AND id > {before}"
        wait(lambda old=old, ticks=ticks: old.value(ticks) >= 2, "the event runs on the new primary")
        enabled = "SELECT EVENT_NAME AS name, DEFINER AS definer FROM information_schema.EVENTS WHERE STATUS = 'ENABLED'"
        assert (old.read(enabled), new.read(enabled)) == ([], [{"name": "tick", "definer": "admin@localhost"}])
        assert errant(stage, old) == ""
        stage.writers.stop(old)
        stage.writers.start(old)
    stage.count(first, may_lose=False)


@scenario()
def privileged_writer_on_deposed_primary(stage: Stage, old: Database, *_: Database) -> None:
    """It is refused too, except in maintenance, where a dump can be loaded."""
    stage.begin()
    new = stage.successor(old, stage.strike(old, old.freeze))
    old.thaw()

    def error_of(*statements: str) -> int:
        try:
            old.run(*statements, "UPDATE test.t SET value = 1 WHERE id = 0")
        except pymysql.Error as error:
            return error.args[0]
        return 0

    wait(lambda: error_of() in (1290, 1792), "root can't write")
    stage.api("POST", f"begin-maintenance/{at(old)}/me/rebuild")
    wait(lambda: error_of(*["SET GLOBAL super_read_only = 0"] * (not IS_MARIADB)) == 0, "root can write")
    stage.count(new, apart=(old,))


@scenario()
def replica_locked_out(stage: Stage, old: Database, replica: Database, other: Database) -> None:
    """The primary was seen with rows that nobody else has. A limit forbids the failover, and force says what it costs."""
    stage.begin(loss_max_transactions=100, **ASYNCHRONOUS)
    other.kill()
    stage.writers.stop(old)
    wait(lambda: replica.ids() == old.ids(), "the replica catches up")
    # By default, MySQL gives up after ten tries. A replica that has stopped trying can't confirm the primary's death.
    tries = "" if IS_MARIADB else ", MASTER_RETRY_COUNT = 86400"
    replica.run("STOP SLAVE", f"CHANGE MASTER TO MASTER_USER = 'nobody', MASTER_CONNECT_RETRY = 1{tries}", "START SLAVE")
    stage.writers.write(old, 1000)
    stage.api("POST", f"refresh/{at(old)}")
    stage.strike(old, old.kill)
    assert "lacks 1000 transactions" in last_recovery(stage, has_failed=True)["Steps"] and not replica.is_writable()
    is_alarmed(stage, "does not answer")
    force = lambda: call(stage.leader().api, "POST", f"force-master-failover/{ALIAS}")[1]
    answer = wait(lambda: "under way" not in (it := force())["Message"] and it, "no recovery is under way")
    assert "1000 transactions are lost" in answer["Message"] and answer["Details"]["LostTransactions"] == 1000, answer
    stage.count(replica)


@scenario("--binlog-do-db=test", "--replicate-wild-do-table=test.%")
def only_one_database(stage: Stage, primary: Database, *replicas: Database) -> None:
    """Heartbeats stop no replica, and the same filters everywhere prevent no failover if they are allowed."""
    stage.begin(allow_filters=["*"])
    wait(lambda: primary.read("SHOW DATABASES LIKE 'quorate'") and primary.read("SHOW TABLES FROM quorate"), "a heartbeat")
    Operator(stage).leaves(dict.fromkeys(replicas, primary))
    wait(lambda: findings(stage) == [], "nothing is wrong")
    stage.count(stage.kill(primary))


@scenario()
def only_watching(stage: Stage, primary: Database, *_: Database) -> None:
    """Nothing is written. `check` names what is missing, and its statement mends that."""
    primary.run("REVOKE EVENT ON *.* FROM quorate")
    stage.begin(is_watching=True)
    checked = Operator(stage).attempt(f"check -alias {ALIAS}")
    assert checked.returncode == 1 and "nothing would be promoted: the configuration" in checked.stdout, checked
    assert "SET GLOBAL sync_binlog = 1" in checked.stdout
    primary.run(re.search("On the primary: (.*)", checked.stdout)[1])
    wait(lambda: "problem" not in Operator(stage).attempt("check").stdout, "nothing is missing")
    stage.writers.first_row(time.monotonic() + 3)
    assert primary.read("SHOW DATABASES LIKE 'quorate'") == []


@scenario()
def strict_replication_account(stage: Stage, *databases: Database) -> None:
    """It needs TLS, and may log in only from the databases' hosts. All options go along, there and back."""
    first, second, third = databases
    key, certificate = stage.directory / "key.pem", stage.directory / "certificate.pem"
    command = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=db", "-keyout", key, "-out", certificate]
    subprocess.run(command, check=True, capture_output=True)
    # MySQL 5.7 reads no other form.
    subprocess.run(["openssl", "rsa", "-traditional", "-in", key, "-out", key], check=True, capture_output=True)
    for database in databases:
        database.restart(f"--ssl-key={key}", f"--ssl-cert={certificate}")
        statements = ["SET sql_log_bin = 0", "DROP USER repl"]
        for host in {it.address for it in databases}:
            statements += [f"CREATE USER repl@'{host}' IDENTIFIED BY 'other secret' REQUIRE SSL"]
            statements += [f"GRANT replication slave ON *.* TO repl@'{host}'"]
        database.run(*statements)
    options = ["MASTER_SSL = 1", f"MASTER_SSL_CA = '{certificate}'", "MASTER_HEARTBEAT_PERIOD = 3"]
    options += ["MASTER_COMPRESSION_ALGORITHMS = 'zstd'"] * IS_MYSQL_8
    second.follow(first, *options, "MASTER_CONNECT_RETRY = 7")
    third.follow(first, *options, "MASTER_CONNECT_RETRY = 9")
    stage.begin()
    kept = lambda it: [it.channel()[name] for name in ["Master_SSL_Allowed", "Master_SSL_CA_File", "Connect_Retry"]]
    take_over(stage, second)
    assert first.follows(second) and kept(first) == ["Yes", str(certificate), 7], kept(first)
    take_over(stage, third)
    take_over(stage, first)
    assert [kept(second), kept(third)] == [["Yes", str(certificate), retry] for retry in (7, 9)]
    stage.count(first, may_lose=False)


@scenario(applies=FLAVOR not in ("mysql", "mysql-9"))
def ignored_servers(stage: Stage, old: Database, new: Database, _: Database) -> None:
    """The old primary ignores what its successor did, but not the successor. MySQL 8.4 has no such option with GTIDs."""
    new.follow(old, f"IGNORE_SERVER_IDS = (98, 99, {new.value('SELECT @@server_id')})")
    stage.begin()
    take_over(stage, new)
    assert old.channel()["Replicate_Ignore_Server_Ids"] == "98, 99", old.channel()
    stage.writers.first_row(time.monotonic())
    stage.count(new, may_lose=False)


@scenario(applies=IS_MYSQL_8)
def options_that_need_gtids(stage: Stage, first: Database, second: Database, _: Database) -> None:
    """They go along too. The address to connect from stays with its host."""
    options = ["GTID_ONLY = 1", "REQUIRE_ROW_FORMAT = 1", "SOURCE_CONNECTION_AUTO_FAILOVER = 1"]
    second.follow(first, *options, f"MASTER_BIND = '{second.address}'")
    stage.begin()
    query = "SELECT CONCAT_WS(' ', GTID_ONLY, SOURCE_CONNECTION_AUTO_FAILOVER, NETWORK_INTERFACE)"
    for old, new, address in (first, second, ""), (second, first, second.address):
        take_over(stage, new)
        kept = old.value(f"{query} FROM performance_schema.replication_connection_configuration")
        assert kept == f"1 1 {address}", kept
    stage.count(first, may_lose=False)


@scenario()
def applier_fails_below_new_source(stage: Stage, primary: Database, middle: Database, replica: Database) -> None:
    """The move is reported as failed, and undone."""
    replica.follow(middle)
    stage.begin()
    stage.writers.stop(primary)
    wait(lambda: replica.ids() == primary.ids(), "the replica catches up")
    middle.run("STOP SLAVE")
    insert = "INSERT INTO test.t (id) VALUES (1000000)"
    replica.run("SET sql_log_bin = 0", insert)
    primary.run(insert)
    Operator(stage).refuses(f"relocate -i {replica} -d {primary}", "its applier has failed")
    wait(lambda: replica.follows(middle), "it is back")


@scenario()
def setup_as_typed(stage: Stage, primary: Database, *_: Database) -> None:
    """The manual's first commands, in a shell on one of Quorate's servers. The primary has started read-only."""
    primary.run("SET GLOBAL read_only = 1")
    (stage.directory / "config/manual.hcl").write_text(manual.example("hcl", "seeds"))
    with (stage.directory / "hosts").open("a") as names:
        names.write("127.0.0.1 localhost\n")
    stage.start_nodes(api={"address": "0.0.0.0"})
    wait(lambda: stage.known() == len(stage.databases), "all database servers are discovered")
    stage.wait_until_protected()
    script = f'quorate() {{ "{QUORATE_BIN}" "$@"; }}\n{manual.example("sh", "export")}'
    ended = subprocess.run(stage.leader().host.command("sh", "-ec", script), capture_output=True, text=True, check=False)
    assert ended.returncode == 0 and f"{primary} takes writes" in ended.stdout and primary.is_writable(), ended


@scenario()
def wrong_replication_password(stage: Stage, primary: Database, replica: Database, _: Database) -> None:
    """A takeover is refused before anything has changed."""
    stage.begin(database={"replication_password": "wrong"})
    Operator(stage).refuses(f"graceful-master-takeover -alias {ALIAS} -d {replica}", "error 1045")
    stage.count(primary, may_lose=False)


@scenario()
def binlogs_purged(stage: Stage, old: Database, purging: Database, behind: Database) -> None:
    """The replica that is behind is not pointed at a source that can't serve it."""
    stage.begin()
    stage.api("POST", f"register-candidate/{at(behind)}/must_not")
    behind.run("STOP SLAVE")
    wait(lambda: len(purging.ids()) > len(behind.ids()) + 5, "it falls behind")
    purging.run("FLUSH LOCAL BINARY LOGS")
    purge = f"PURGE BINARY LOGS TO '{purging.run('SHOW BINARY LOGS')[-1]['Log_name']}'"
    wait(lambda: len(purging.run(purge, "SHOW BINARY LOGS")) == 1, "the logs are purged")
    assert stage.kill(old) is purging
    assert f"{behind} can't follow {purging}: the source has purged" in last_recovery(stage)["Steps"]
    # Meanwhile the other observers report what they had cached before the purge.
    stage.writers.first_row(time.monotonic() + 2)
    assert behind.channel()["Master_Port"] == old.port
    stage.count(purging, apart=(behind,))


@scenario()
def name_vanishes(stage: Stage, old: Database, *_: Database) -> None:
    """As that of a container does when it dies."""
    stage.begin()
    # The name is looked up for each new connection, and the leader has to hear of the result.
    stage.writers.first_row(time.monotonic() + 1)
    names = stage.directory / "hosts"
    names.write_text(re.sub(rf".* {old.name}\n", "", names.read_text()))
    stage.count(stage.kill(old))


@scenario(applies=IS_MARIADB)
def rebuilt_from_dump(stage: Stage, first: Database, second: Database, rebuilt: Database) -> None:
    """It no longer knows that the first primary ever wrote, which does not make that one errant."""
    stage.begin()
    take_over(stage, second)
    stage.writers.first_row(time.monotonic())
    client = lambda program, it: f"{program} --no-defaults -S {it.directory}/socket"
    rebuilt.run("STOP SLAVE", "RESET MASTER")
    dump = f"{client('mariadb-dump', second)} --single-transaction --gtid --master-data --databases test"
    subprocess.run(f"{dump} | {client('mariadb', rebuilt)} --init-command='SET sql_log_bin = 0'", shell=True, check=True)
    rebuilt.follow(second)
    stage.writers.first_row(time.monotonic() + 0.5)
    take_over(stage, rebuilt)
    assert [errant(stage, first), errant(stage, second)] == ["", ""]
    take_over(stage, first)
    stage.count(first, may_lose=False)


@scenario()
def errant_transaction_inherited(stage: Stage, primary: Database, origin: Database, heir: Database) -> None:
    """Both replicas have it, so none may be promoted. That is said beforehand."""
    heir.follow(origin)
    stage.begin()
    origin.run(*["SET gtid_domain_id = 9"] * IS_MARIADB, "CREATE DATABASE astray")
    wait(lambda: heir.read("SHOW DATABASES LIKE 'astray'"), "it spreads")
    heir.follow(primary)
    assert errant(stage, heir) == errant(stage, origin) != ""
    assert "NoPromotableReplicaStructureWarning" in findings(stage)


@scenario()
def primary_restarts_read_only(stage: Stage, old: Database, *replicas: Database) -> None:
    """Its failover is blocked by the last one, so it is made writable again. One that was closed on purpose is not."""
    stage.begin()
    new = stage.kill(old)
    last_recovery(stage)
    new.restart("--read-only")
    stage.writers.first_row(time.monotonic())
    stage.api("POST", f"set-read-only/{at(new)}")
    new.restart()
    wait_until_seen_read_only(stage, new)
    is_alarmed(stage, "is read-only")


@scenario()
def favourite_is_behind(stage: Stage, old: Database, other: Database, favourite: Database) -> None:
    """It catches up, and is promoted. Before that, it was found writable and made read-only."""
    stage.begin()
    stage.writers.stop(favourite)
    favourite.run("SET GLOBAL read_only = 0")
    wait(lambda: not favourite.is_writable(), "it is read-only again")
    stage.writers.start(favourite)
    stage.api("POST", f"register-candidate/{at(favourite)}/prefer")
    favourite.run("STOP SLAVE IO_THREAD")
    wait(lambda: len(other.ids()) > len(favourite.ids()) + 20, "it falls behind")
    assert stage.kill(old) is favourite
    stage.count(favourite)


@scenario(applies=FLAVOR == "mysql")
def last_step_of_upgrade(stage: Stage, old: Database, new: Database, other: Database) -> None:
    """From 8.4 to 9.6. The old primary rejoins when it is upgraded too."""

    def upgrade(database: Database) -> None:
        database.home = CONDA.with_name("mysql-9")
        database.restart(f"--basedir={database.home}", "--read-only")

    for replica in new, other:
        upgrade(replica)
        replica.follow(old)
    stage.begin()
    take_over(stage, new)
    assert other.follows(new) and not old.is_writable() and not old.channel()
    upgrade(old)
    stage.count(new, may_lose=False)
