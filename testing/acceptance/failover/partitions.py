"""Scenarios in which the network is cut. The writers use local sockets, so each database keeps its clients."""

import contextlib
import time

import manual
import pymysql
from databases import Database, wait
from lib.agents import Agent, client_arguments
from lib.network import split
from stage import ASYNCHRONOUS, Stage, call, scenario


@scenario()
def quorate_cut_off(stage: Stage, primary: Database, *_: Database) -> None:
    """First only the leader can't reach the primary, then none of Quorate. The replicas can, so nothing is done."""
    stage.begin()
    leader = stage.leader()
    stage.network.set_faults(split({primary.name}, {leader.name}))
    probe = lambda: call(leader.api, "POST", f"refresh/{primary.name}/{primary.port}")[1]["Message"]  # noqa: E731
    wait(lambda: "has not answered" in probe(), "the leader's probe fails")
    stage.stays(primary)
    stage.network.set_faults(split({primary.name}, {node.name for node in stage.nodes}))
    findings = lambda: [it["Analysis"] for it in stage.api("GET", "replication-analysis")["Details"]]  # noqa: E731
    wait(lambda: "UnreachableMaster" in findings(), "Quorate misses the primary")
    stage.stays(primary)
    stage.network.heal()
    stage.count(primary)


def hold_lease(stage: Stage, database: Database, password: str = "secret", name: str = "") -> None:
    """Starts an agent beside it."""
    file, name = stage.directory / "lease.hcl", name or database.key
    file.write_text(manual.example("hcl", "lease").replace("secret", password).replace("db1:3306", name))
    arguments = [*client_arguments([node.host for node in stage.nodes]), f"-config-file={file}"]
    agent = Agent(database.host, stage.directory, arguments)
    stage.agents.append(agent)
    agent.start()
    wait(lambda: (stage.living().get(f"/v1/kv/quorate/leases/{name}") or [{}])[0].get("Session"), "the lease is held")


def loses_lease(stage: Stage, old: Database) -> Database:
    """Its agent loses the lease, and stops its clients before the other side promotes, whatever their privileges."""
    stage.begin(**ASYNCHRONOUS)
    stage.writers.start(old, user="admin", seconds=1)
    hold_lease(stage, old)

    faults = split({old.name}, stage.network.hosts.keys() - {old.name})
    since = stage.strike(old, lambda: stage.network.set_faults(faults))
    new = stage.successor(old, since)
    assert not old.is_writable()
    # This one overrides its session's default. It is refused, or waits until it gives up.
    with contextlib.suppress(pymysql.Error), old.connect("admin", seconds=1) as session:
        session.query("START TRANSACTION READ WRITE")
        session.query("INSERT INTO test.t (id) VALUES (-1)")
        session.query("COMMIT")
    stage.seconds["old one stopped"] = max(it.acknowledged for it in stage.writers.rows if it.database is old) - since
    assert 0 < stage.seconds["old one stopped"] < stage.seconds["writable again"]

    assert -1 not in old.ids()
    return new


@scenario()
def co_primary_cut_off(stage: Stage, old: Database, partner: Database, _: Database) -> None:
    """The fence holds on a server with a channel, too."""
    old.follow(partner)
    old.run("SET GLOBAL read_only = 0")
    assert loses_lease(stage, old) is partner


@scenario()
def primary_cut_off(stage: Stage, old: Database, *_: Database) -> None:
    new = loses_lease(stage, old)
    stage.network.heal()
    wait(lambda: stage.api("GET", f"instance/{old.name}/{old.port}")["GtidErrant"], "its own rows are reported")
    stage.writers.first_row(time.monotonic())
    stage.count(new, apart=(old,))
    assert -1 not in old.ids()
    assert stage.writers.primaries() == [old, new], "never two at once"
