"""What can happen to commits that wait for a replica, and to those of a primary that goes on alone."""

import concurrent.futures
import contextlib
import threading
import time

import pymysql
from admission import check_says, wait_for_spare_connections
from applications import begin_with_account
from commands import Operator
from databases import IS_MARIADB, Database, wait
from guarantee import waits
from lib.network import split
from pitfalls import last_recovery
from stage import ALIAS, Stage, scenario

CROWD = 40


def waiting_sessions(primary: Database) -> list[int]:
    return [it["Id"] for it in primary.read("SHOW PROCESSLIST") if "semi-sync ACK" in (it["State"] or "")]


@scenario("--sync-binlog=1", "--innodb-flush-log-at-trx-commit=1", servers=2)
def primary_crashes_while_alone(stage: Stage, primary: Database, replica: Database) -> None:
    stage.begin()
    replica.kill()
    for _ in range(3):
        stage.writers.first_row(time.monotonic() + 0.5)
        wait(lambda: not waits(primary), "it commits alone")
        primary.kill()
        primary.restart("--read-only")
    stage.writers.first_row(time.monotonic())
    assert {row.id for row in stage.writers.rows} <= primary.ids()


@scenario()
def primary_waits_for_a_replica_that_died_with_it(stage: Stage, primary: Database, replica: Database, other: Database) -> None:
    """Without sync_binlog = 1, nothing else tells whether a power cut has taken commits."""
    stage.begin()
    primary.kill()
    replica.kill()
    primary.restart("--read-only")
    check_says(stage, f"{replica} may have transactions that it has lost")
    assert not primary.is_writable() and not other.is_writable()
    replica.restart("--read-only")
    stage.writers.first_row(time.monotonic())
    assert {row.id for row in stage.writers.rows} <= primary.ids()


@scenario("--init-rpl-role=SLAVE", applies=IS_MARIADB)
def crash_would_delete_commits(stage: Stage, *_: Database) -> None:
    stage.begin()
    check_says(stage, "restart it without init_rpl_role")
    wait(lambda: stage.metric("clusters_without_failover") == 1, "the metric is 1")


@scenario(applies=IS_MARIADB)
def killed_query_is_counted_as_lost(stage: Stage, old: Database, *_: Database) -> None:
    """Nobody can keep MariaDB from telling that client of success."""
    stage.begin()
    faults = split({old.name}, stage.network.hosts.keys() - {old.name})
    stage.successor(old, stage.strike(old, lambda: stage.network.set_faults(faults)))
    since = time.monotonic()
    old.run(f"KILL QUERY {waiting_sessions(old)[0]}")
    wait(lambda: any(row.database is old and row.acknowledged > since for row in stage.writers.rows), "it is acknowledged")
    stage.network.heal()
    wait(lambda: last_recovery(stage)["LostTransactions"] == 1, "the loss is reported")


@scenario(applies=IS_MARIADB)
def remote_client_waits_for_a_local_one_too(stage: Stage, old: Database, *_: Database) -> None:
    """The first of a group commit waits for all of them. If only that one is killed, the others are told of success."""
    begin_with_account(stage)
    stage.writers.stop(old)
    old.run("SET GLOBAL binlog_commit_wait_count = 2, binlog_commit_wait_usec = 60000000")
    remote, local = pymysql.connect(host=old.address, port=old.port, user="pooled", autocommit=True), old.connect("app")
    background = concurrent.futures.ThreadPoolExecutor()
    background.submit(remote.query, "INSERT INTO test.t (id) VALUES (-1)")
    wait(lambda: any(it["State"] == "Commit" for it in old.read("SHOW PROCESSLIST") if it["User"] == "pooled"), "it commits")
    faults = split({old.name}, stage.network.hosts.keys() - {old.name})
    since = time.monotonic()
    stage.network.set_faults(faults)
    second = background.submit(local.query, "INSERT INTO test.t (id) VALUES (-2)")
    stage.writers.first_row(since)
    assert waiting_sessions(old) == [remote.thread_id()]
    stage.network.heal()
    assert isinstance(second.exception(), pymysql.OperationalError), "the local client was told of success"


def pile_up(stage: Stage, primary: Database, replica: Database) -> None:
    """Privileged clients take every connection, and wait with their commits."""
    stage.begin()
    wait_for_spare_connections(primary)
    done = threading.Event()

    def write(id: int) -> None:
        while not done.wait(0.01):
            with contextlib.suppress(pymysql.Error), primary.connect("admin") as session:
                session.query(f"REPLACE INTO test.t (id) VALUES ({id})")

    since = time.monotonic()
    replica.freeze()
    for number in range(CROWD):
        threading.Thread(target=write, args=(-1 - number,), daemon=True).start()
    stage.seconds["pause"] = stage.writers.first_row(time.monotonic()).acknowledged - since
    done.set()
    replica.thaw()
    stage.count(primary)


@scenario("--max-connections=30", servers=2)
def waiting_commits_take_all_connections(stage: Stage, primary: Database, replica: Database) -> None:
    pile_up(stage, primary, replica)


@scenario("--thread-handling=pool-of-threads", servers=2, applies=IS_MARIADB)
def waiting_commits_take_all_threads(stage: Stage, primary: Database, replica: Database) -> None:
    pile_up(stage, primary, replica)
    primary.run("SET GLOBAL thread_pool_stall_limit = DEFAULT")
    check_says(stage, "thread_pool_stall_limit = 10")


@scenario(servers=2)
def forgotten_cluster_waits_no_more(stage: Stage, primary: Database, replica: Database) -> None:
    stage.begin()
    Operator(stage)(f"forget-cluster -alias {ALIAS}")
    replica.kill()
    stage.writers.first_row(time.monotonic())


@scenario(servers=2)
def replica_restarts_while_recoveries_are_disabled(stage: Stage, primary: Database, replica: Database) -> None:
    stage.begin(require_semi_sync=["*"])
    stage.api("POST", "disable-global-recoveries")
    replica.restart("--read-only")
    stage.writers.first_row(time.monotonic())
    stage.count(primary)


@scenario()
def broken_replica_ceases_to_acknowledge(stage: Stage, old: Database, broken: Database, sound: Database) -> None:
    """A failover could not get a commit out of its relay log."""
    stage.begin()
    broken.run(*["SET GLOBAL super_read_only = 0"] * (not IS_MARIADB), "SET sql_log_bin = 0", "INSERT INTO test.t (id) VALUES (0)")
    old.run("INSERT INTO test.t (id) VALUES (0)")
    acknowledges = lambda: broken.read("SHOW STATUS LIKE 'Rpl_semi_sync_slave_status'")[0]["Value"] == "ON"
    wait(lambda: not acknowledges(), "it no longer acknowledges")
    assert stage.kill(old) is sound
    stage.count(sound, apart=(broken,))
