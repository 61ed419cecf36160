"""Ways to end up with two writers."""

import contextlib
import shutil
import time

import manual
import pymysql
from commands import Operator
from databases import IS_MARIADB, Database, wait
from lib.network import split
from partitions import hold_lease
from pitfalls import findings
from stage import ASYNCHRONOUS, IS_LONG, QUIET_SECONDS, Stage, scenario

# Long enough for each observer to give up on more probes than the server allows.
FROZEN_SECONDS = 15


@scenario("--skip-name-resolve=0", "--max-connect-errors=3")
def probes_do_not_get_us_blocked(stage: Stage, old: Database, *_: Database) -> None:
    """A server blocks a host after so many logins that break off. Then nobody could fence it."""
    stage.begin()
    since = stage.strike(old, old.freeze)
    new = stage.successor(old, since)
    stage.writers.first_row(since + FROZEN_SECONDS, but=old)
    old.thaw()
    wait(lambda: not old.is_writable(), "the old primary is read-only", 10)
    stage.count(new, apart=(old,))


@scenario()
def deposed_primary_refuses_us(stage: Stage, old: Database, *_: Database) -> None:
    """It can't be fenced, which is an alarm until it is."""
    stage.begin()
    stage.writers.stop(old)
    old.options += (f"--init-file={old.directory}/init.sql",)
    (old.directory / "init.sql").write_text("SET sql_log_bin = 0;\nALTER USER quorate IDENTIFIED BY 'changed';\n")
    new = stage.kill(old)
    old.start()
    wait(lambda: stage.metric("unfenced") == 1, "the metric is 1")
    checked = Operator(stage).attempt("check")
    assert checked.returncode == 2 and f"{old}: it is a former primary" in checked.stdout, checked
    assert "UnfencedFormerMaster" in findings(stage)
    old.run("SET sql_log_bin = 0", "ALTER USER quorate IDENTIFIED BY 'secret'")
    wait(lambda: stage.metric("unfenced") == 0 and not old.is_writable(), "it is fenced")
    stage.count(new, apart=(old,))


def form_galera(first: Database, second: Database) -> None:
    """Restarts them as a Galera cluster. The second starts on a copy of the first's files, so it has little to fetch."""
    for node in first, second:
        node.options += (
            "--wsrep-on", "--wsrep-provider=/usr/lib/galera/libgalera_smm.so", "--wsrep-provider-options=gcache.size=8M",
            f"--wsrep-cluster-address=gcomm://{first.address},{second.address}", f"--wsrep-node-address={node.address}",
            "--innodb-autoinc-lock-mode=2",
        )  # fmt: skip
    second.kill()
    first.restart("--wsrep-new-cluster")
    first.stop()
    data = second.directory / "data"
    shutil.rmtree(data)
    shutil.copytree(first.directory / "data", data)
    # The end of the transfer is announced with rsync, whose daemon runs as nobody.
    data.chmod(0o777)
    for directory in data.parents[:3]:
        directory.chmod(0o755)
    for node in first, second:
        node.start()
    wait(lambda: second.read("SHOW STATUS LIKE 'wsrep_local_state_comment'")[0]["Value"] == "Synced", "the cluster forms")


@scenario(applies=IS_MARIADB)
def galera_node_stops(stage: Stage, first: Database, second: Database, replica: Database) -> None:
    """Its asynchronous replica is not promoted beside the other node, and no heartbeat breaks it."""
    form_galera(first, second)
    replica.follow(first)
    (stage.directory / "config/manual.hcl").write_text(manual.example("hcl", "seeds"))
    stage.start_nodes()
    do = Operator(stage)
    do.prints(f"discover -i {second}", second)
    do.comes_to_print("all-instances", first, second, replica)
    stage.writers.start(second, replica)
    stage.writers.first_row(time.monotonic() + 3)
    do.leaves({replica: first})
    assert "GaleraStructureWarning" in findings(stage) and do.attempt("check").returncode == 1
    first.stop()
    stage.writers.first_row(time.monotonic() + QUIET_SECONDS)
    assert stage.writers.primaries() == [second] and not replica.is_writable()


@scenario("--max-connections=30", applies=IS_LONG)
def full_primary_cut_off(stage: Stage, old: Database, *_: Database) -> None:
    """Privileged clients take every connection, including the reserved one. The agent has kept its own."""
    stage.begin(**ASYNCHRONOUS)
    hold_lease(stage, old)
    sessions = []

    def is_replaced() -> bool:
        with contextlib.suppress(pymysql.Error):
            sessions.append(old.connect("admin"))
        return stage.published() not in (old.key, None)

    stage.network.set_faults(split({old.name}, stage.network.hosts.keys() - {old.name}))
    wait(is_replaced, "it is replaced")
    new = stage.successor(old, time.monotonic() + 1)
    assert stage.writers.primaries() == [old, new], "never two at once"


@scenario(applies=IS_LONG)
def fence_releases_waiting_commits(stage: Stage, old: Database, *_: Database) -> None:
    """That turns semi-synchronous replication off for a moment. Privileged clients must not commit in it."""
    stage.begin()
    stage.writers.start(*[old] * 8)
    stage.writers.start(*[old] * 4, user="admin")
    faults = split({old.name}, stage.network.hosts.keys() - {old.name})
    new = stage.successor(old, stage.strike(old, lambda: stage.network.set_faults(faults)))
    stage.network.heal()
    wait(lambda: not old.is_writable(), "it is fenced")
    stage.writers.first_row(time.monotonic() + 2)
    stage.count(new, may_lose=False, apart=(old,))
