"""With the manual's first example, a failover loses no acknowledged row, and a cluster stays writable without replicas."""

import statistics
import time

import pymysql
from commands import Operator
from databases import IS_MARIADB, IS_MYSQL_8, Database, wait
from lib.network import split
from pitfalls import findings, force, last_recovery, make_semi_sync, take_over
from reports import session_after, stop_writing
from scenarios import at
from stage import ALIAS, ASYNCHRONOUS, IS_LONG, QUIET_SECONDS, Stage, scenario

COST_COMMITS = 2000


def waits(primary: Database) -> bool:
    return primary.value("SELECT @@rpl_semi_sync_master_enabled") in (1, "ON")


@scenario()
def cut_off_primary_acknowledges_nothing(stage: Stage, old: Database, *_: Database) -> None:
    """It has no lease, and keeps its clients."""
    stage.begin()
    stage.writers.start(old, old, seconds=1)
    faults = split({old.name}, stage.network.hosts.keys() - {old.name})
    new = stage.successor(old, stage.strike(old, lambda: stage.network.set_faults(faults)))
    # That is beyond the servers' own timeout.
    stage.writers.first_row(time.monotonic() + 12, but=old)
    assert old.is_writable() and stage.writers.primaries() == [old, new]
    stage.network.heal()
    wait(lambda: not old.is_writable(), "it is fenced")
    stage.count(new, apart=(old,))


@scenario(servers=2)
def primary_goes_on_alone(stage: Stage, primary: Database, replica: Database) -> None:
    """Its only replica is then not promoted, and everybody is told beforehand. When that has caught up, it is."""
    stage.begin()
    since = time.monotonic()
    replica.run("STOP SLAVE IO_THREAD")
    stage.seconds["pause"] = stage.writers.first_row(time.monotonic()).acknowledged - since
    wait(lambda: stage.metric("clusters_without_failover") == 1, "the metric is 1")
    wait(lambda: "no-database-failover" in str(stage.leader().get("/v1/operator/doctor")), "the doctor says so")
    assert not waits(primary)
    stage.api("POST", "disable-global-recoveries")
    primary.kill()
    replica.run("START SLAVE IO_THREAD")
    stage.api("POST", "enable-global-recoveries")
    wait(lambda: "could lose some" in str(stage.api("GET", "replication-analysis")), "the failover is refused")
    assert not replica.is_writable()
    primary.restart("--read-only")
    replica.follow(primary)
    stage.writers.first_row(time.monotonic())
    stage.wait_until_protected()
    assert stage.kill(primary) is replica
    stage.count(replica)
    wait(lambda: stage.dig("replica") == {replica.port}, "readers get the new primary")


@scenario(servers=2)
def only_replica_freezes(stage: Stage, primary: Database, replica: Database) -> None:
    stage.begin()
    since = time.monotonic()
    replica.freeze()
    stage.seconds["pause"] = stage.writers.first_row(time.monotonic()).acknowledged - since
    replica.thaw()
    wait(lambda: waits(primary), "commits wait again")
    stage.wait_until_protected()
    stage.count(stage.kill(primary))


@scenario()
def good_replica_restarts(stage: Stage, old: Database, stale: Database, good: Database) -> None:
    """Even an asynchronous cluster waits for it, since the other one is known to lack rows."""
    stage.begin(**ASYNCHRONOUS)
    stop_writing(stage, old)
    stale.run("STOP SLAVE IO_THREAD")
    stage.writers.write(old, 200)
    wait(lambda: good.ids() == old.ids(), "the rows are replicated")
    stage.api("POST", f"refresh/{at(old)}")
    good.stop()
    since = stage.strike(old, old.kill)
    stale.run("START SLAVE IO_THREAD")
    assert "lacks 200 transactions" in last_recovery(stage, has_failed=True)["Steps"]
    good.restart("--read-only")
    stage.count(stage.successor(old, since), may_lose=False)


@scenario()
def all_restart_cleanly(stage: Stage, primary: Database, *replicas: Database) -> None:
    stage.begin()
    for database in *replicas, primary:
        database.stop()
    for database in primary, *replicas:
        database.restart("--read-only")
    stage.writers.first_row(time.monotonic())
    wait(lambda: waits(primary), "commits wait again")
    stage.count(primary)


@scenario(servers=2)
def primary_is_back_before_replica_catches_up(stage: Stage, primary: Database, replica: Database) -> None:
    """The replica needs an hour for a statement, and nobody waits for that."""
    primary.run("CREATE TABLE test.slow (id INT PRIMARY KEY, value INT)", "INSERT INTO test.slow VALUES (1, 1)")
    stage.begin(drain_patience="1h")
    primary.run("SET binlog_format = STATEMENT", f"UPDATE test.slow SET value = SLEEP(IF(@@port = {replica.port}, 3600, 0))")
    stage.writers.first_row(time.monotonic())
    primary.kill()
    wait(lambda: stage.api("GET", f"active-cluster-recovery/{ALIAS}"), "a recovery begins")
    primary.restart("--read-only")
    since = time.monotonic()
    stage.seconds["writable after its start"] = stage.writers.first_row(since).acknowledged - since
    stage.count(primary, apart=(replica,))


@scenario(servers=2)
def primary_and_replica_die(stage: Stage, old: Database, replica: Database) -> None:
    """The replica returns first, and only force promotes it."""
    stage.begin()
    replica.kill()
    stage.writers.first_row(time.monotonic())
    stage.writers.stop(old)
    stage.api("POST", f"refresh/{at(old)}")
    old.kill()
    replica.restart("--read-only")
    wait(lambda: "DeadMaster" in findings(stage), "the primary is found dead")
    assert not replica.is_writable()
    force(stage)
    assert last_recovery(stage)["LostTransactions"] == len({row.id for row in stage.writers.rows if row.database is old} - replica.ids()) > 0


@scenario()
def takeover_keeps_hand_set_semi_sync(stage: Stage, old: Database, new: Database, other: Database) -> None:
    """Only the old primary had the long timeout. A reader of its binary log is disconnected."""
    make_semi_sync(old, new, other)
    new.run("SET GLOBAL rpl_semi_sync_master_timeout = 1000, GLOBAL rpl_semi_sync_master_wait_point = AFTER_COMMIT")
    stage.begin(**ASYNCHRONOUS)
    old.run("CREATE USER capture", "GRANT replication slave ON *.* TO capture")
    reader = pymysql.connect(host=old.address, port=old.port, user="capture")
    reader.query("SET @master_binlog_checksum = @@binlog_checksum, @source_binlog_checksum = @@binlog_checksum, @mariadb_slave_capability = 4")
    binlog_dump = 0x12
    reader._execute_command(binlog_dump, (4).to_bytes(4, "little") + bytes(2) + (77).to_bytes(4, "little") + b"bin.000001")
    readers = lambda: [it for it in old.read("SHOW PROCESSLIST") if it["User"] == "capture" and "Dump" in it["Command"]]
    wait(readers, "it reads")
    take_over(stage, new)
    rules = "SELECT CONCAT(@@rpl_semi_sync_master_timeout, @@rpl_semi_sync_master_wait_point)"
    assert waits(new) and new.value(rules) == old.value(rules)
    wait(lambda: not readers(), "it is disconnected")
    stage.count(new, may_lose=False)


@scenario(applies=IS_LONG and IS_MARIADB)
def privileged_client_stays_on_old_primary(stage: Stage, old: Database, new: Database, _: Database) -> None:
    stage.begin()
    stage.writers.start(old, user="admin")
    take_over(stage, new)
    # In steps, since each wait is limited to 30 s.
    for seconds in 15, 15, QUIET_SECONDS:
        stage.writers.first_row(time.monotonic() + seconds)
    assert stage.writers.primaries() == [old, new]
    stage.count(new)


@scenario()
def second_writer(stage: Stage, old: Database, new: Database, _: Database) -> None:
    """The command is refused, and SQL is undone."""
    stage.begin()
    take_over(stage, new)
    stage.writers.stop(old)
    Operator(stage).refuses(f"set-writeable -i {old}", "is a replica")
    old.run("SET GLOBAL read_only = 0")
    wait(lambda: not old.is_writable(), "it is read-only again")
    stage.count(new)


@scenario(applies=IS_LONG and (IS_MARIADB or IS_MYSQL_8))
def semi_sync_cost(stage: Stage, primary: Database, *_: Database) -> None:
    """Prints the median time of one client's commit, with and without waiting."""
    stage.begin()
    stage.writers.stop()
    for node in stage.nodes:
        node.kill()
    times: dict[int, list[float]] = {0: [], 1: []}
    with session_after(primary) as session:
        for is_on in [1, 0] * 3:
            primary.run(f"SET GLOBAL rpl_semi_sync_master_enabled = {is_on}")
            for _ in range(COST_COMMITS):
                since = time.perf_counter()
                session.query("UPDATE test.t SET value = value + 1 LIMIT 1")
                times[is_on].append(time.perf_counter() - since)
    stage.counts = "a commit takes {:.0f} µs, and {:.0f} µs with semi-sync".format(*(statistics.median(it) * 1e6 for it in times.values()))
