"""The measures. Each gets an empty `Wan`, starts what it needs, and yields its rows."""

# The modules of the acceptance programs are found only at run time.
# mypy: disable-error-code="import-not-found"

import concurrent.futures
import contextlib
import functools
import pathlib
import statistics
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from typing import NamedTuple

from clients import repeating
from lib.agents import HTTP_PORT
from lib.wire import Connection, WireError
from meters import cpu_seconds, median_ms, resident_megabytes, seconds_until
from node import Node
from story import RequestError, becomes, same, wait
from tokens import MANAGEMENT, create, delete, secured, stores, works
from wan import Wan, federate, leader, linked, ready

CLIENTS = 32
LOAD_SECONDS = 4
# Reads go on for this long after a kill, and then until one succeeds.
AFTER_KILL_SECONDS = 2
READERS, READ_PAUSE_SECONDS = 4, 0.05
# More than the five rounds of replication that Consul may do in a burst.
TOKEN_SAMPLES = 7
BACKLOG_TOKENS = 10_000
DATACENTERS = 20
# Gossip about the joins has ended by then. The rest is two of the WAN pool's probe intervals.
SETTLE_SECONDS, REST_SECONDS = 10, 10


class Row(NamedTuple):
    """One figure."""

    what: str
    aim: str
    value: float
    unit: str


def two_clusters(wan: Wan) -> tuple[Node, list[Node]]:
    """Two datacenters of three servers. Returns a client agent of east, and the servers of west, which have the data."""
    # As Consul's manual recommends for production. `Wan.server` does the same for single servers.
    tuning = {"performance": {"raft_multiplier": 1}} if wan.is_consul else {}
    east, west = wan.cluster("east", **tuning), wan.cluster("west", **tuning)
    federate(*east, *west)
    west[0].put("kv/a", b"1")
    west[0].register("web")
    return wan.client(east[0]), west


def read(wan: Wan) -> Iterator[Row]:
    """Remote reads through a client agent. Each client has its own key, so no answer can be shared; in DNS it can."""
    client, west = two_clusters(wan)
    for number in range(CLIENTS):
        west[0].put(f"kv/{number}", b"1")
    probe = [sys.executable, "-B", str(pathlib.Path(__file__).with_name("round_trip.py")), west[0].address, str(HTTP_PORT)]
    round_trip_ms = float(subprocess.check_output(client.host.command(*probe)))
    yield Row("round trip of the network", "", round_trip_ms, "ms")

    def get(connection: Connection, key: int) -> None:
        same(connection.request("GET", f"/v1/kv/{key}?dc=west&raw").body, b"1")

    def resolve() -> None:
        same(client.addresses("web.service.west.consul"), {west[0].address})

    kinds: dict[str, list[Callable[[], None]]] = {
        "read": [functools.partial(get, Connection(client.address, HTTP_PORT), key) for key in range(CLIENTS)],
        "DNS query": [resolve] * CLIENTS,
    }
    processes = [node.process.pid for node in wan.nodes]
    for kind, calls in kinds.items():
        yield Row(f"remote {kind}: median beyond the round trip", "≤ 2 ms", median_ms(calls[0]) - round_trip_ms, "ms")
        before = cpu_seconds(processes)
        with repeating(*calls) as answers:
            time.sleep(LOAD_SECONDS)
        yield Row(
            f"remote {kind}: CPU of all agents", "ratio ≤ 0.2", (cpu_seconds(processes) - before) / len(answers) * 1e6, "µs"
        )


def kill(wan: Wan) -> Iterator[Row]:
    """Each remote server is killed in turn and started again, the leader last."""
    client, west = two_clusters(wan)

    def get() -> tuple[bool, float]:
        time.sleep(READ_PAUSE_SECONDS)
        answer = client.ask("GET", "kv/a?dc=west&raw")
        return answer.body == b"1", answer.seconds

    last = leader(west)
    with repeating(*[get] * READERS) as answers:
        wait(lambda: answers, "reads are answered")
        for victim in sorted(west, key=lambda server: server is last):
            victim.kill()
            time.sleep(AFTER_KILL_SECONDS)
            wait(lambda: get()[0], "reads go on")
            victim.start()
            ready(*west)
    yield Row("each of 3 remote servers killed: failed reads", "none", sum(not is_right for is_right, _ in answers), "")
    yield Row("each of 3 remote servers killed: slowest read", "", max(seconds for _, seconds in answers), "s")


def cut(wan: Wan) -> Iterator[Row]:
    """The first target of a prepared query is cut off. A new client asks every second, and the first answer counts."""
    east, west, north = wan.federation("east", "west", "north")
    west.register("web")
    north.register("web")
    east.call("POST", "query", {"Name": "web", "Service": {"Service": "web", "Failover": {"Datacenters": ["west", "north"]}}})
    same(east.read("query/web/execute")["Datacenter"], "west")
    answered = threading.Event()

    def execute() -> None:
        with contextlib.suppress(OSError, WireError, RequestError):
            if [entry["Node"]["Node"] for entry in east.read("query/web/execute")["Nodes"]] == ["web-north"]:
                answered.set()

    def ask_again() -> bool:
        threading.Thread(target=execute, daemon=True).start()
        return answered.wait(1)

    wan.cut_off("west")
    yield Row("datacenter cut off: a query answers from the next", "≤ 2 s", seconds_until(ask_again), "s")


def replicating(wan: Wan, *names: str) -> list[Node]:
    """Datacenters of one server each that replicate the tokens of the first."""
    primary = wan.server(names[0], **secured(names[0]))
    servers = [primary, *(wan.server(name, retry_join_wan=[primary.address], **secured(names[0])) for name in names[1:])]
    for server in servers:
        server.token = MANAGEMENT
    linked(*servers)
    token = wait(lambda: create(primary), "the primary makes tokens")
    wait(lambda: all(stores(server, token) for server in servers), "tokens are replicated")
    return servers


def tokens(wan: Wan) -> Iterator[Row]:
    """From the primary's answer until the change holds in two secondaries. The changes follow each other at once."""
    east, *others = replicating(wan, "east", "west", "north")

    def make_and_delete() -> tuple[float, float]:
        token = create(east)
        made = seconds_until(lambda: all(stores(server, token) for server in others))
        assert all(works(server, token) for server in others)
        delete(east, token)
        # A refusal may itself take a round trip, to ask the primary. So it is checked, but not timed.
        deleted = seconds_until(lambda: not any(stores(server, token) for server in others))
        assert not any(works(server, token) for server in others)
        return made, deleted

    for what, seconds in zip(["made", "deleted"], zip(*(make_and_delete() for _ in range(TOKEN_SAMPLES)))):
        yield Row(f"token {what}: holds on all servers, median", "≤ 150 ms", statistics.median(seconds) * 1000, "ms")
        yield Row(f"token {what}: holds on all servers, slowest", "≤ 150 ms", max(seconds) * 1000, "ms")


def backlog(wan: Wan) -> Iterator[Row]:
    """Tokens are made while a secondary is down. The time runs from its election after the restart."""
    east, west = replicating(wan, "east", "west")
    west.kill()
    with concurrent.futures.ThreadPoolExecutor(CLIENTS) as pool:
        index = max(pool.map(lambda _: create(east)["CreateIndex"], range(BACKLOG_TOKENS)))
    west.start()
    seconds_until(lambda: west.get("/v1/status/leader"), 0.01)
    seconds = seconds_until(lambda: west.read("acl/replication")["ReplicatedTokenIndex"] >= index, 0.02)
    same(len(west.read("acl/tokens")), len(east.read("acl/tokens")))
    yield Row(f"{BACKLOG_TOKENS:,} tokens catch up", "≤ 5 s", seconds, "s")


def at_rest(servers: list[Node]) -> list[tuple[float, float]]:
    """The percent of a core and the megabytes that each server uses while nobody asks."""
    before = {server.process.pid: cpu_seconds([server.process.pid]) for server in servers}
    time.sleep(REST_SECONDS)
    return [((cpu_seconds([it]) - used) / REST_SECONDS * 100, resident_megabytes(it)) for it, used in before.items()]


def rest(wan: Wan) -> Iterator[Row]:
    """Datacenters of one server each, before and after they are federated. The worst server counts."""
    servers = [wan.server(f"dc{number}", primary_datacenter="dc0") for number in range(DATACENTERS)]
    ready(*servers)
    alone = at_rest(servers)
    federate(*servers)
    for server in servers:
        becomes(server.wan_members, {it.name for it in servers})
    time.sleep(SETTLE_SECONDS)
    together = at_rest(servers)
    for column, (what, aim, unit) in enumerate([("CPU", "≤ 2 %", "%"), ("memory", "≤ 5 MB", "MB")]):
        growth = max(after[column] - before[column] for before, after in zip(alone, together))
        yield Row(f"{DATACENTERS} datacenters at rest: {what} of a server", "", max(it[column] for it in together), unit)
        yield Row(f"{DATACENTERS} datacenters at rest: more {what} than alone", aim, growth, unit)


MEASURES = {measure.__name__: measure for measure in (read, kill, cut, tokens, backlog, rest)}
