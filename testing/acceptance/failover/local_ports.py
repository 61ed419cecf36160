"""What applications see through the route of the manual, on a client agent with a host of its own."""

import concurrent.futures
import json
import pathlib
import subprocess
import time

import manual
import pymysql
from applications import PRIMARY_PORT, REPLICA_PORT, begin_with_account, pool_follows, reached
from databases import IS_MARIADB, Database, wait
from lib.agents import Agent, client_arguments
from lib.network import split
from pitfalls import take_over
from pool import Pool
from reports import session_after
from server import DIE_WITH_PARENT
from stage import ALIAS, IS_LONG, Stage, scenario

BACKGROUND = concurrent.futures.ThreadPoolExecutor()
# The two proxies take turns, so that a busy moment of the machine hits both.
COST_ROUNDS = 3


def start_router(stage: Stage, alias: str = ALIAS, *flags: str) -> Agent:
    """The application is not on its host, so the ports are opened on the host's address."""
    host, file = stage.network.add_host("app"), stage.directory / "routes.hcl"
    file.write_text(manual.example("hcl", "routes").replace(f'"{ALIAS}"', f'"{alias}", address = "{host.address}"'))
    agent = Agent(host, stage.directory, [*client_arguments([node.host for node in stage.nodes]), f"-config-file={file}", *flags])
    stage.agents.append(agent)
    agent.start()
    return agent


def begin(stage: Stage, **failover) -> Agent:
    begin_with_account(stage, **failover)
    router = start_router(stage)
    primary, *replicas = stage.databases
    wait(lambda: leads_to(router) == [{primary.port}, {it.port for it in replicas}], "the routes lead to the databases")
    return router


def leads_to(router: Agent) -> list[set[int]]:
    return [reached(PRIMARY_PORT, router.address), reached(REPLICA_PORT, router.address)]


def connect(router: Agent, port: int = PRIMARY_PORT) -> pymysql.Connection:
    return pymysql.connect(host=router.address, port=port, user="pooled")


def port_of(session: pymysql.Connection) -> int | None:
    """That of its server, if it is still connected."""
    try:
        cursor = session.cursor()
        cursor.execute("SELECT @@port")
        return cursor.fetchone()[0]
    except pymysql.Error:
        return None


def pool_at(stage: Stage, router: Agent, **options) -> Pool:
    return Pool(stage, lambda: (router.address, PRIMARY_PORT), **options)


@scenario()
def route_follows(stage: Stage, first: Database, second: Database, third: Database) -> None:
    router = begin(stage)
    last = pool_follows(stage, pool_at(stage, router), first, second)
    wait(lambda: leads_to(router) == [{last.port}, {first.port, third.port} - {last.port}], "readers get the replica")
    stage.count(last, may_lose=False)


@scenario()
def route_leaves_frozen_primary(stage: Stage, old: Database, *replicas: Database) -> None:
    """Nobody else can end the pool's connections."""
    router = begin(stage)
    with pool_at(stage, router).running() as pool:
        new = stage.successor(old, stage.strike(old, old.freeze))
        stage.seconds["pause"] = pool.pause_until(new.port)
    old.thaw()
    wait(lambda: not old.is_writable(), "it is fenced")
    stage.count(new, may_lose=False, apart=(old,))


@scenario()
def route_follows_when_leader_is_cut_off_too(stage: Stage, old: Database, *replicas: Database) -> None:
    """The agent's query waits at a leader that says nothing more."""
    router = begin(stage)
    leader = stage.leader()
    stage.nodes.sort(key=lambda node: node is not leader)
    site = {old.name, leader.name}
    with pool_at(stage, router).running() as pool:
        since = stage.strike(old, lambda: stage.network.set_faults(split(site, stage.network.hosts.keys() - site)))
        new = stage.successor(old, since)
        stage.seconds["pause"] = pool.pause_until(new.port)
    stage.network.heal()
    wait(lambda: not old.is_writable(), "it is fenced")
    stage.count(new, may_lose=False, apart=(old,))


@scenario()
def route_outlasts_quorum(stage: Stage, primary: Database, *replicas: Database) -> None:
    router = begin(stage)
    expected = leads_to(router)
    leader = stage.leader()
    with connect(router) as session:
        leader.kill()
        stage.living().kill()
        wait(lambda: "can't follow a failover" in router.log.read_text(), "the agent notices")
        assert port_of(session) == primary.port and leads_to(router) == expected
    router.kill()
    router.start()
    wait(lambda: leads_to(router) == expected, "the last Quorate server is asked")
    stage.living().kill()
    assert leads_to(router) == expected


@scenario()
def route_holds_connections_in_takeover(stage: Stage, old: Database, new: Database, _: Database) -> None:
    """The successor is kept from catching up, so the old primary is read-only for a while."""
    paused = stage.directory / "paused"
    hook = {"args": ["sh", "-c", f"touch {paused}; while [ -e {paused} ]; do sleep 0.02; done"]}
    router = begin(stage, hooks={"pre_failover": [hook]})
    is_switching = lambda: any("switching" in it["ServiceMeta"] for it in stage.living().get("/v1/catalog/service/db"))
    taking_over = BACKGROUND.submit(lambda: take_over(stage, new))
    wait(paused.exists, "the takeover has found the successor fit")
    with session_after(new, "BEGIN", "SELECT * FROM test.t LOCK IN SHARE MODE") as blocker:
        stage.writers.first_row(time.monotonic())
        paused.unlink()
        wait(lambda: is_switching() and not old.is_writable(), "writes have stopped")
        # The agent learns of the switch in its own time.
        wait(lambda: not is_greeted(router), "new connections wait")
        connecting = BACKGROUND.submit(lambda: connect(router))
        blocker.query("ROLLBACK")
    taking_over.result()
    assert port_of(connecting.result()) == new.port and not is_switching()
    stage.count(new, may_lose=False)


def is_greeted(router: Agent) -> bool:
    try:
        pymysql.connect(host=router.address, port=PRIMARY_PORT, user="pooled", read_timeout=0.3).close()
    except pymysql.OperationalError as error:
        return "timed out" not in str(error)
    return True


@scenario()
def route_leaves_stale_replica(stage: Stage, primary: Database, stale: Database, fresh: Database) -> None:
    router = begin(stage, lag_max="2s")
    sessions = {port_of(session): session for session in (connect(router, REPLICA_PORT), connect(router, REPLICA_PORT))}
    since = time.monotonic()
    with session_after(stale, "BEGIN", "SELECT * FROM test.t LOCK IN SHARE MODE"):
        wait(lambda: port_of(sessions[stale.port]) is None, "its reader is disconnected")
        stage.seconds["disconnected"] = time.monotonic() - since
        assert port_of(sessions[fresh.port]) == fresh.port and leads_to(router) == [{primary.port}, {fresh.port}]
    wait(lambda: leads_to(router)[1] == {stale.port, fresh.port}, "it gets readers again")
    stage.count(primary)


@scenario()
def route_with_wrong_alias(stage: Stage, *_: Database) -> None:
    begin_with_account(stage)
    router = start_router(stage, "shp")
    wait(lambda: "can't follow a failover" in router.log.read_text(), "the agent warns")
    try:
        connect(router)
    except pymysql.Error as error:
        stage.counts = str(error)
    assert "1105" in stage.counts and "primary of shp: no primary is published under this alias" in stage.counts, stage.counts


@scenario()
def routes_are_reloaded(stage: Stage, primary: Database, *replicas: Database) -> None:
    """A port that stays keeps its connections, and one that is taken refuses the whole reload."""
    router, file = begin(stage), stage.directory / "routes.hcl"
    first = file.read_text()

    def reload_with(port: int | None) -> tuple[int, str]:
        more = f'}}, {{ cluster = "{ALIAS}", address = "{router.address}", primary_port = {port} }}]'
        file.write_text(first.replace("}]", more) if port else first)
        return router.request("PUT", "/v1/agent/reload")

    with connect(router) as session:
        assert reload_with(7000)[0] == 200
        added = connect(router, 7000)
        assert reload_with(8301)[0] != 200 and port_of(added) == primary.port
        assert reload_with(None)[0] == 200
        wait(lambda: port_of(added) is None and not reached(7000, router.address), "the route is closed")
        file.write_text(first.replace(str(REPLICA_PORT), "7001"))
        assert router.request("PUT", "/v1/agent/reload")[0] == 200
        wait(lambda: reached(7001, router.address) == {it.port for it in replicas}, "the readers' port has moved")
        assert port_of(session) == primary.port


@scenario()
def route_gets_its_token_late(stage: Stage, primary: Database, *_: Database) -> None:
    manager, acl = "aaaaaaaa-1111-4111-8111-111111111111", {"enabled": True, "default_policy": "deny"}
    tokens = dict.fromkeys(["initial_management", "default"], manager)
    (stage.directory / "config/acl.json").write_text(json.dumps({"acl": acl | {"tokens": tokens}}))
    begin_with_account(stage)
    router = start_router(stage, ALIAS, '-hcl=acl { enabled = true, default_policy = "deny" }')
    wait(lambda: "DNS token may not read it" in router.log.read_text(), "the agent warns")
    assert router.request("PUT", f"/v1/agent/token/dns?token={manager}", {"Token": manager})[0] == 200
    wait(lambda: reached(PRIMARY_PORT, router.address) == {primary.port}, "the route leads to the primary")


def cpu_seconds(process: subprocess.Popen) -> float:
    """What all its threads have used."""
    threads = pathlib.Path(f"/proc/{process.pid}/task").iterdir()
    return sum(int((thread / "schedstat").read_text().split()[0]) for thread in threads) / 1e9


@scenario(applies=IS_LONG and IS_MARIADB)
def route_cost(stage: Stage, primary: Database, *_: Database) -> None:
    """Prints the CPU time of the whole agent beside that of HAProxy with one thread, which is its cheapest."""
    router, other_port, file = begin(stage), 7000, stage.directory / "haproxy.cfg"
    stage.writers.stop()
    file.write_text(f"global\n nbthread 1\nlisten db\n bind :{other_port}\n server db {primary.key}\n")
    haproxy = subprocess.Popen(router.host.command(*DIE_WITH_PARENT, "haproxy", "-f", file, "-db"), stderr=subprocess.DEVNULL)
    wait(lambda: reached(other_port, router.address), "HAProxy is ready")
    for size, count in (10, 100_000), (1_000_000, 1_000):
        used = dict.fromkeys(["route", "HAProxy"], 0.0)
        for name, process, port in [("route", router.process, PRIMARY_PORT), ("HAProxy", haproxy, other_port)] * COST_ROUNDS:
            load = ["--create-schema=test", "--concurrency=8", f"--number-of-queries={count}", f"--query=SELECT REPEAT('x', {size})"]
            before = cpu_seconds(process)
            subprocess.run(["mariadb-slap", "--no-defaults", "--silent", f"-h{router.address}", f"-P{port}", "-upooled", *load], check=True)
            used[name] += cpu_seconds(process) - before
        costs = ", ".join(f"{name} {seconds / count / COST_ROUNDS * 1e6:.1f} µs" for name, seconds in used.items())
        stage.counts += f"a result of {size} bytes: {costs}; "
    haproxy.kill()
