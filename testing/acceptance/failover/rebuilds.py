"""A server that has diverged gets a copy of a donor: by CLONE, or on MariaDB by the hook that is shipped."""

import os
import pathlib
import re
import subprocess
import time
from collections.abc import Callable

import manual
from commands import Operator
from databases import IS_MARIADB, IS_MYSQL_8, LAX, Database, wait
from pitfalls import errant, findings, last_recovery, take_over
from reports import stop_writing
from scenarios import at
from server import ACCEPTANCE
from stage import ALIAS, ASYNCHRONOUS, Stage, scenario

HOOK = ACCEPTANCE.parents[1] / "packaging/failover/rebuild-mariadb"
REBUILD_SECONDS_MAX = 120
# Stand-ins for the two programs with which the hook reaches a server. Here, several servers share a host.
SSH = """#!/bin/sh
while [ "$1" != -- ]; do shift; done
case $3 in *receive*) port=$QUORATE_REBUILT_PORT ;; *) port=$QUORATE_DONOR_PORT ;; esac
MYSQL_HOME={directory}/db$((port - 3306)) exec bash -c "$3"
"""
SYSTEMCTL = """#!/bin/sh
touch "$MYSQL_HOME/$1"
while [ -e "$MYSQL_HOME/$1" ]; do sleep 0.1; done
"""

CAN_REBUILD = IS_MARIADB or IS_MYSQL_8
rebuilding = scenario("--read-only", applies=CAN_REBUILD)


def begin(stage: Stage, **failover) -> None:
    primary, programs = stage.databases[0], stage.directory / "bin"
    primary.run("SET GLOBAL read_only = 0", *[manual.example("sql", "CLONE_ADMIN")] * IS_MYSQL_8)
    if IS_MARIADB:
        programs.mkdir()
        for name, text in ("ssh", SSH.format(directory=stage.directory)), ("systemctl", SYSTEMCTL):
            (programs / name).write_text(text)
            (programs / name).chmod(0o755)
        for it in stage.databases:
            (it.directory / "my.cnf").write_text(f"[client]\nsocket={it.directory}/socket\n[mysqld]\ndatadir={it.directory}/data\n")
        failover["hooks"] = {"rebuild": [{"args": ["env", f"PATH={programs}:{os.environ['PATH']}", str(HOOK)]}]}
    stage.begin(**failover)


def supervise(database: Database, is_done: Callable[[], object]) -> None:
    """Does what a service manager would, until the rebuild has ended."""

    def step() -> object:
        for name in "stop", "start":
            if (request := database.directory / name).exists():
                getattr(database, name)()
                request.unlink()
        if IS_MYSQL_8 and database.process.poll() is not None:
            database.start()
        return is_done()

    wait(step, "the rebuild ends", REBUILD_SECONDS_MAX)


def rebuild(stage: Stage, database: Database, flags: str = "") -> str:
    """Runs the command, and returns what it has printed."""
    command = Operator(stage).start(f"rebuild -i {database} {flags}")
    supervise(database, lambda: command.poll() is not None)
    steps = command.stdout.read()
    assert command.returncode == 0 and steps.endswith(f"{database} is rebuilt, and replicates\n"), steps
    return steps


def diverge(stage: Stage, old: Database) -> Database:
    """Lets the primary die with a transaction that no replica has. Returns its successor."""
    stop_writing(stage, old)
    old.kill()
    new = wait(lambda: next((it for it in stage.databases[1:] if it.key == stage.published()), None), "it is replaced")
    wait(lambda: stage.api("GET", f"active-cluster-recovery/{ALIAS}") == [], "the recovery ends")
    init = old.directory / "init.sql"
    init.write_text("CREATE DATABASE only_here;\n")
    options, old.options = old.options, (*old.options, f"--init-file={init}")
    old.start()
    old.options = options
    return new


def assert_rebuilt(stage: Stage, database: Database, primary: Database, steps: str) -> None:
    saved = pathlib.Path(re.search(r"saving to (\S+)", steps)[1])
    text = subprocess.check_output(["mariadb-binlog", saved]) if IS_MARIADB else saved.read_bytes()
    assert b"CREATE DATABASE only_here" in text and not database.read("SHOW DATABASES LIKE 'only_here'")
    wait(lambda: database.port in stage.dig("replica"), "it is published")
    assert errant(stage, database) == ""
    stage.count(primary, may_lose=False)


@rebuilding
def rebuild_by_command(stage: Stage, old: Database, *_: Database) -> None:
    """Afterwards it can be the primary again."""
    begin(stage)
    new = diverge(stage, old)
    wait(lambda: errant(stage, old), "it is found errant")
    assert_rebuilt(stage, old, new, rebuild(stage, old))
    Operator(stage).prints(f"graceful-master-takeover-auto -alias shop -d {old}", old)
    stage.writers.write(old, 10)
    stage.count(old, may_lose=False)


@rebuilding
def rebuild_by_policy(stage: Stage, old: Database, *_: Database) -> None:
    begin(stage, rebuild_diverged=["*"])
    new = diverge(stage, old)
    supervise(old, lambda: any(it["AuditType"] == "rebuild" for it in stage.api("GET", "audit")))
    assert_rebuilt(stage, old, new, "\n".join(Operator(stage)(f"rebuild-status -i {old}")))


@scenario()
def rebuild_fails(stage: Stage, primary: Database, broken: Database, other: Database) -> None:
    """A hook that does nothing is found out. The server stays out of service, and the failure counts."""
    stage.begin(hooks={"rebuild": [{"args": ["true"]}]})
    broken.run(*["SET gtid_domain_id = 9"] * IS_MARIADB, "CREATE DATABASE astray")
    wait(lambda: errant(stage, broken), "it is found errant")
    Operator(stage).refuses(f"rebuild -i {broken}", "or still has some of its own")
    assert stage.metric("rebuilds_failed") == 1 and stage.dig("replica") == {other.port}
    stage.count(primary, apart=(broken,))


@scenario("--read-only", "--event-scheduler=ON", servers=2, applies=CAN_REBUILD)
def rebuild_from_waiting_primary(stage: Stage, old: Database, new: Database) -> None:
    """Its commits wait for the server that is rebuilt, and would hold up the copy. Its events must not run there."""
    begin(stage, require_semi_sync=["*"])
    old.run(
        "CREATE TABLE test.ticks (id INT AUTO_INCREMENT PRIMARY KEY, server INT)",
        "CREATE EVENT test.tick ON SCHEDULE EVERY 1 SECOND DO INSERT INTO test.ticks (server) VALUES (@@server_id)",
    )
    wait(lambda: old.value("SELECT @@rpl_semi_sync_master_enabled") and new.read("SHOW EVENTS FROM test"), "it is set up")
    stage.api("POST", f"refresh/{at(old)}")
    diverge(stage, old)
    wait(lambda: errant(stage, old) and stage.metric("clusters_without_writes") == 1, "commits wait")
    rebuild(stage, old)
    stage.writers.first_row(time.monotonic() + 2)
    assert [it["Status"].split("_")[-1] for it in old.read("SHOW EVENTS FROM test")] == ["DISABLED"]
    stage.count(new, may_lose=False)


@scenario("--read-only", servers=2)
def rebuild_fails_with_donor_closed(stage: Stage, old: Database, new: Database) -> None:
    """The donor is opened again, so the rebuild can be repeated."""
    old.run("SET GLOBAL read_only = 0")
    stage.begin(require_semi_sync=["*"], hooks={"rebuild": [{"args": ["false"]}]})
    wait(lambda: old.value("SELECT @@rpl_semi_sync_master_enabled"), "it is set up")
    diverge(stage, old)
    wait(lambda: errant(stage, old) and stage.metric("clusters_without_writes") == 1, "commits wait")
    Operator(stage).refuses(f"rebuild -i {old}", "the rebuild hook failed")
    assert f"making {new} read-only" in Operator(stage).attempt(f"rebuild-status -i {old}").stdout
    wait(new.is_writable, "the donor is writable")
    assert new.value("SELECT @@rpl_semi_sync_master_enabled")


@scenario("--read-only", *LAX, applies=IS_MARIADB)
def saved_transactions_are_replayed(stage: Stage, old: Database, *_: Database) -> None:
    """The rebuilt server skips them, since they have its `server_id`."""
    begin(stage)
    stop_writing(stage, old)
    position = old.value("SELECT @@gtid_binlog_pos")
    new = diverge(stage, old)
    wait(lambda: errant(stage, old), "it is found errant")
    saved = re.search(r"saving to (\S+)", rebuild(stage, old))[1]
    wait(lambda: old.port in stage.dig("replica"), "it is published")
    statements = subprocess.check_output(["mariadb-binlog", f"--start-position={position}", saved])
    subprocess.run(["mariadb", "--no-defaults", f"--socket={new.directory}/socket"], input=statements, check=True)
    wait(lambda: "RewoundReplica" in findings(stage) and old.port not in stage.dig("replica"), "it is found out")


@scenario()
def one_rebuild_at_a_time(stage: Stage, primary: Database, first: Database, second: Database) -> None:
    """A second one would take the last replica that acknowledges commits."""
    stage.begin(require_semi_sync=["*"], hooks={"rebuild": [{"args": ["sh", "-c", "while kill -0 $PPID; do sleep 1; done"]}]})
    wait(lambda: all(it.value("SELECT @@rpl_semi_sync_slave_enabled") for it in (first, second)), "both acknowledge")
    stage.api("POST", f"rebuild/{at(first)}")
    Operator(stage).refuses(f"rebuild -i {second}", "a different server of the cluster is being rebuilt")
    stage.writers.first_row(time.monotonic() + 1)
    stage.count(primary, may_lose=False, apart=(first,))


@scenario("--read-only", *LAX, applies=IS_MARIADB)
def gap_in_second_domain(stage: Stage, old: Database, rebuilt: Database, behind: Database) -> None:
    """The favourite lacks rows that are in no binary log of the rebuilt server, so it must not fetch from there."""
    write = lambda ids: old.run("SET gtid_domain_id = 1", *[f"INSERT INTO test.t (id) VALUES (-{id})" for id in ids])
    write([1])
    begin(stage)
    stop_writing(stage, old)
    behind.run("STOP SLAVE IO_THREAD")
    write(range(2, 52))
    rebuild(stage, rebuilt, f"-d {old}")
    stage.writers.write(old, 5)
    write([52])
    wait(lambda: rebuilt.ids() == old.ids(), "it catches up")
    stage.wait_until_protected()
    stage.api("POST", f"refresh/{at(rebuilt)}")
    stage.api("POST", f"register-candidate/{at(behind)}/prefer")
    assert stage.kill(old) is rebuilt


@scenario("--read-only", *LAX, applies=IS_MARIADB)
def replica_returns_after_failback(stage: Stage, old: Database, new: Database, ahead: Database) -> None:
    """It has rows that a failover has lost. The newer GTIDs of the same primary seem to cover them."""
    begin(stage, loss_max_transactions=10, **ASYNCHRONOUS)
    stop_writing(stage, old)
    stage.writers.stop()
    new.run("STOP SLAVE IO_THREAD")
    stage.writers.write(old, 10)
    wait(lambda: ahead.ids() == old.ids(), "it is ahead")
    ahead.kill()
    old.kill()
    new.run("START SLAVE")
    last_recovery(stage)
    stage.writers.write(new, 30)
    old.start()
    wait(lambda: errant(stage, old), "it is found errant")
    rebuild(stage, old)
    take_over(stage, old)
    stage.writers.start(old)
    stage.writers.first_row(time.monotonic())
    ahead.start()
    wait(lambda: "ErrantReplica" in findings(stage), "it is reported")
    stage.writers.first_row(time.monotonic() + 3)
    assert wait(lambda: stage.dig("replica") - {old.port}, "a replica is published") == {new.port}
