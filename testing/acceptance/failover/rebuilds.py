"""A server that has diverged gets a copy of a donor: by CLONE, or on MariaDB by the hook that is shipped."""

import os
import pathlib
import re
import subprocess
from collections.abc import Callable

import manual
from commands import Operator
from databases import IS_MARIADB, IS_MYSQL_8, Database, wait
from pitfalls import errant, last_recovery
from reports import stop_writing
from server import ACCEPTANCE
from stage import Stage, scenario

HOOK = ACCEPTANCE.parents[1] / "packaging/failover/rebuild-mariadb"
REBUILD_SECONDS_MAX = 120
# Stand-ins for the two programs with which the hook reaches a server. The first host has only the server that is rebuilt.
SSH = """#!/bin/sh
while [ "$1" != -- ]; do shift; done
[ "$2" = db1 ] && port=$QUORATE_REBUILT_PORT || port=$QUORATE_DONOR_PORT
MYSQL_HOME={directory}/db$((port - 3306)) exec bash -c "$3"
"""
SYSTEMCTL = """#!/bin/sh
touch "$MYSQL_HOME/$1"
while [ -e "$MYSQL_HOME/$1" ]; do sleep 0.1; done
"""

rebuilding = scenario("--read-only", applies=IS_MARIADB or IS_MYSQL_8)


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


def diverge(stage: Stage, old: Database) -> Database:
    """Lets the primary die with a transaction that no replica has. Returns its successor."""
    stop_writing(stage, old)
    new = stage.kill(old)
    last_recovery(stage)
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
    command = Operator(stage).start(f"rebuild -i {old}")
    supervise(old, lambda: command.poll() is not None)
    steps = command.stdout.read()
    assert command.returncode == 0 and steps.endswith(f"{old} is rebuilt, and replicates\n"), steps
    assert_rebuilt(stage, old, new, steps)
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
