"""Ways to end up with two writers."""

import shutil
import time

import manual
from commands import Operator
from databases import IS_MARIADB, Database, wait
from pitfalls import findings
from stage import QUIET_SECONDS, Stage, scenario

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
