"""What applications see without a route, through a real pool and a real proxy."""

import contextlib
import pathlib
import subprocess
import time
from collections.abc import Iterator

import pymysql
from databases import Database, wait
from lib.network import split
from pitfalls import take_over
from pool import Pool, by_key
from reports import session_after
from server import DIE_WITH_PARENT
from stage import Stage, call, scenario

# As in the manual.
PRIMARY_PORT, REPLICA_PORT = 6446, 6447


def begin_with_account(stage: Stage, **failover) -> None:
    stage.databases[0].run("CREATE USER pooled", "GRANT ALL ON test.* TO pooled")
    stage.begin(**failover)


@contextlib.contextmanager
def haproxy(stage: Stage, name: str) -> Iterator[None]:
    """In the stage, the second host has both replicas."""
    file = stage.directory / "haproxy.cfg"
    text = (pathlib.Path(__file__).parent / f"haproxy/{name}.cfg").read_text()
    file.write_text(text.replace("db2:3306", stage.databases[1].key).replace("db3:3306", stage.databases[2].key))
    proxy = subprocess.Popen([*DIE_WITH_PARENT, "haproxy", "-f", file, "-db"], stderr=(stage.directory / "haproxy.log").open("w"))
    try:
        yield
    except Exception as error:
        error.add_note((stage.directory / "haproxy.log").read_text()[-3000:])
        raise
    finally:
        proxy.kill()
        proxy.wait()


def reached(port: int, host: str = "127.0.0.1") -> set[int]:
    """The servers at which a few connections through the proxy arrive."""
    ports = set()
    for _ in range(4):
        with contextlib.suppress(pymysql.Error), pymysql.connect(host=host, port=port, user="pooled") as session:
            cursor = session.cursor()
            cursor.execute("SELECT @@port")
            ports.add(cursor.fetchone()[0])
    return ports


def pool_follows(stage: Stage, pool: Pool, first: Database, second: Database) -> Database:
    """A takeover, and then a kill. Returns the last primary."""
    with pool.running():
        take_over(stage, second)
        stage.seconds["pause in a takeover"] = pool.pause_until(second.port)
        stage.api("POST", "ack-all-recoveries?comment=next")
        last = stage.kill(second)
        stage.seconds["pause after a kill"] = pool.pause_until(last.port)
    return last


@scenario()
def pool_without_proxy(stage: Stage, first: Database, second: Database, _: Database) -> None:
    """It looks the primary up for each new connection, so it must be disconnected after the new one is published."""
    begin_with_account(stage)
    stage.count(pool_follows(stage, Pool(stage, lambda: by_key(stage)), first, second))


def pool_behind_haproxy(stage: Stage, name: str) -> None:
    first, second, third = stage.databases
    begin_with_account(stage)
    with haproxy(stage, name):
        wait(lambda: [reached(PRIMARY_PORT), reached(REPLICA_PORT)] == [{first.port}, {second.port, third.port}], "HAProxy is ready")
        last = pool_follows(stage, Pool(stage, lambda: ("127.0.0.1", PRIMARY_PORT)), first, second)
        wait(lambda: reached(REPLICA_PORT) == {first.port, third.port} - {last.port}, "readers get the replica")
    stage.count(last)


@scenario()
def haproxy_with_health_checks(stage: Stage, *_: Database) -> None:
    pool_behind_haproxy(stage, "checks")


@scenario()
def haproxy_with_quorate_server_cut_off(stage: Stage, old: Database, *_: Database) -> None:
    """That one still names the old primary. It must not be asked, or HAProxy would end all sessions again and again."""
    begin_with_account(stage)
    with haproxy(stage, "checks"):
        wait(lambda: reached(PRIMARY_PORT) == {old.port}, "HAProxy is ready")
        stale = next(node for node in stage.nodes[:-1] if not node.leads())
        stage.network.set_faults(split({stale.name}, {node.name for node in stage.nodes} - {stale.name}))
        wait(lambda: call(stale.api, "GET", "routed-leader-check")[0] != 200, "it has lost the leader")
        new = stage.kill(old)
        stage.writers.first_row(time.monotonic() + 3)
        wait(lambda: reached(PRIMARY_PORT) == {new.port}, "HAProxy follows")
        with pymysql.connect(host="127.0.0.1", port=PRIMARY_PORT, user="pooled") as session:
            session.query("DO SLEEP(3)")


@scenario()
def haproxy_with_dns(stage: Stage, *_: Database) -> None:
    pool_behind_haproxy(stage, "dns")


@scenario()
def replica_below_stuck_replica(stage: Stage, primary: Database, middle: Database, last: Database) -> None:
    """It reports no lag, but is as stale as its source. Readers fall back to the primary."""
    last.follow(middle)
    stage.begin(lag_max="2s")
    checks = lambda route: [call(stage.living().api, "GET", f"{route}/{it}")[0] for it in stage.databases]
    wait(lambda: stage.dig("replica") == {middle.port, last.port}, "DNS has the replicas")
    assert [checks("primary-check"), checks("replica-check")] == [[200, 503, 503], [503, 200, 200]]
    with session_after(middle, "BEGIN", "SELECT * FROM test.t LOCK IN SHARE MODE"):
        wait(lambda: stage.dig("replica") == {primary.port}, "DNS has only the primary")
        assert last.channel()["Seconds_Behind_Master"] == 0 and checks("replica-check") == [200, 503, 503]
    wait(lambda: stage.dig("replica") == {middle.port, last.port}, "DNS has the replicas again")
    stage.count(primary)


@scenario()
def acknowledging_replica_in_long_statement(stage: Stage, old: Database, new: Database, slow: Database) -> None:
    """The new primary's commits wait for it, and it can't be moved in the middle of a statement."""
    old.run("CREATE TABLE test.slow (id INT PRIMARY KEY, value INT)", "INSERT INTO test.slow VALUES (1, 1)")
    stage.begin()
    old.run("SET binlog_format = STATEMENT", f"UPDATE test.slow SET value = SLEEP(IF(@@port = {slow.port}, 3600, 0))")
    wait(lambda: any(it["State"] == "User sleep" for it in slow.read("SHOW PROCESSLIST")), "its applier is busy")
    stage.writers.first_row(time.monotonic())
    # If only the busy replica had the last commit, the failover would rightly wait for it.
    with stage.resting(old):
        assert stage.kill(old) is new
    assert new.value("SELECT @@rpl_semi_sync_master_enabled")
    stage.count(new, may_lose=False, apart=(slow,))
