"""The measurements. Each takes one side and returns its figures, one list of samples for each row of the table."""

import json
import os
import pathlib
import subprocess
import time
from collections.abc import Callable
from typing import NamedTuple

from lib.agents import DNS_PORT, HTTP_PORT, Agent, client_arguments, wait_until
from lib.network import SUBNET, cut, split
from processes import cpu_seconds, resident_megabytes
from server import QUORATE_BIN
from side import SERVERS, Side
from writes import Writes

BENCH_BIN = os.environ.get("BENCH_BIN", str(pathlib.Path(QUORATE_BIN).with_name("quorate-bench")))
LOAD_SECONDS, IDLE_SECONDS = 5, 10
FREEZES_SECONDS = [0.5, 1, 2, 4, 8]
# Time for a cluster to calm down after it has changed.
CALM_SECONDS = 2
SERVICE, INSTANCES = "quorate-bench-web", 10
AGENTS, SERVICES_EACH = 100, 10
CATALOG_SECONDS_MAX = 120
BUSY_SECONDS = float(os.environ.get("BUSY_SECONDS", "60"))

Figures = dict[str, list[float]]


class Row(NamedTuple):
    """A row of the table: what is measured, the aim, and the unit."""

    what: str
    aim: str
    unit: str


class Measure(NamedTuple):
    """A measurement. `repeats` says that one sample proves little, `is_ours_alone` that the peer isn't asked."""

    run: Callable[[Side], Figures]
    rows: dict[str, Row]
    repeats: bool = True
    is_ours_alone: bool = False


def start(side: Side) -> Figures:
    """Three new servers at the same time."""
    side.end()
    with Writes(side.servers) as writes:
        began = time.monotonic()
        for server in side.servers:
            server.start()
        return {"start": [writes.next_after(began)]}


def after(side: Side, act: Callable[[Agent], None]) -> float:
    """Does something to the leader, and returns how long it took until the next acknowledged write."""
    side.wait_until_whole()
    time.sleep(CALM_SECONDS)  # every side gets the same time to finish what the last sample has caused
    leader = side.leader()
    with Writes(side.servers) as writes:
        writes.next_after(time.monotonic())
        act(leader)
        return writes.next_after(time.monotonic())


def kill(side: Side) -> Figures:
    """SIGKILL of the leader."""
    return {"kill": [after(side, lambda leader: leader.process.kill())]}


def stop(side: Side) -> Figures:
    """SIGTERM."""
    seconds = after(side, lambda leader: leader.process.terminate())
    for server in side.servers:
        if server.process.poll() is None and not is_answering(server):
            server.wait_for_end()
    return {"stop": [seconds]}


def is_answering(server: Agent) -> bool:
    """Whether this server isn't on its way out."""
    return server.get("/v1/status/peers", timeout=1) is not None


def cut_off(side: Side) -> Figures:
    """The leader's connections to the others fail, in both directions and in one."""
    names = {agent.name for agent in [*side.servers, side.client]}
    figures = {}
    for way, faults in [("both", split), ("outgoing", cut), ("incoming", lambda one, all_: cut(all_, one))]:
        try:
            act = lambda leader, faults=faults: side.network.set_faults(faults({leader.name}, names))  # noqa: E731
            figures[f"cut {way}"] = [after(side, act)]
        finally:
            side.network.heal()
    return figures


def restart(side: Side) -> Figures:
    """Power loss: all three are killed and started again."""
    side.wait_until_whole()
    for server in side.servers:
        server.kill()
    with Writes(side.servers) as writes:
        side.servers[0].start()
        side.servers[1].start()
        began = time.monotonic()
        side.servers[2].start()
        return {"restart": [writes.next_after(began)]}


def freeze(side: Side) -> Figures:
    """SIGSTOP of the leader for several lengths of time."""
    gaps = []
    for seconds in FREEZES_SECONDS:
        side.wait_until_whole()
        time.sleep(CALM_SECONDS)
        leader = side.leader()
        with Writes(side.servers) as writes:
            writes.next_after(time.monotonic())
            began = time.monotonic()
            leader.freeze()
            time.sleep(seconds)  # not waiting for anything: this is the length of the freeze
            leader.thaw()
            writes.next_after(time.monotonic())
            time.sleep(CALM_SECONDS)  # what the old leader does now may cost a second outage
            writes.next_after(time.monotonic())
            gaps.append(writes.longest_gap(began))
    return {"freeze": gaps}


def load(kind: str, address: str, port: int) -> dict:
    """Runs a load of `quorate-bench` and returns what it printed."""
    command = [BENCH_BIN, "load", kind, f"{address}:{port}", "--seconds", str(LOAD_SECONDS)]
    return json.loads(subprocess.run(command, check=True, stdout=subprocess.PIPE).stdout)


def put(side: Side) -> Figures:
    """64 clients write to the leader."""
    side.wait_until_whole()
    before = cpu_seconds(side.servers)
    answered = load("put", side.leader().address, HTTP_PORT)
    used = cpu_seconds(side.servers) - before
    return {
        "put rate": [answered["requests"] / answered["seconds"]],
        "put p99": [answered["p99_ms"]],
        "put cpu": [used / answered["requests"] * 1e6],
    }


def memory(side: Side) -> Figures:
    """A new cluster that has done nothing yet."""
    start(side)
    side.wait_until_whole()
    time.sleep(IDLE_SECONDS)  # not waiting for anything: memory is measured after this time
    servers = [resident_megabytes(server) for server in side.servers]
    return {"memory server": servers, "memory client": [resident_megabytes(side.client)]}


def dns(side: Side) -> Figures:
    """64 clients ask a client agent for the addresses of a service."""
    side.wait_until_whole()
    for instance in range(INSTANCES):
        address = f"10.20.30.{instance}"
        service = {"ID": f"{SERVICE}-{instance}", "Service": SERVICE, "Address": address, "Port": 8080}
        body = {"Node": f"quorate-bench-node-{instance}", "Address": address, "Service": service}
        side.servers[0].request("PUT", "/v1/catalog/register", body)
    found = lambda: len(side.client.get(f"/v1/health/service/{SERVICE}") or []) == INSTANCES  # noqa: E731
    wait_until(found, CATALOG_SECONDS_MAX, "the client agent knew the service")
    agents = [side.client, *side.servers]
    before = cpu_seconds(agents)
    answered = load("dns", side.client.address, DNS_PORT)
    used = cpu_seconds(agents) - before
    return {
        "dns cpu": [used / answered["requests"] * 1e6],
        "dns rate": [answered["requests"] / answered["seconds"]],
    }


def many(side: Side) -> Figures:
    """A hundred client agents start at the same time, each with its services."""
    side.wait_until_whole()
    host = side.network.add_host("many")
    directory = side.client.log.parent
    services = [{"name": f"many-{number}", "port": 8000 + number} for number in range(SERVICES_EACH)]
    (directory / "many.json").write_text(json.dumps({"services": services}))
    join = [server.host for server in side.servers]
    arguments = [*client_arguments(join), f"-config-file={directory}/many.json", "-log-level=warn"]
    agents = []
    for number in range(AGENTS):
        address = SUBNET.format(1, number + 1)
        host.add_address(address)
        agents.append(Agent(host, directory, arguments, side.client.is_consul, name=f"many{number}", address=address))
    try:
        began = time.monotonic()
        for agent in agents:
            agent.start()
        count = lambda name: len(side.servers[0].get(f"/v1/catalog/service/{name}", timeout=5) or [])  # noqa: E731
        are_there = lambda: all(count(service["name"]) == AGENTS for service in services)  # noqa: E731
        wait_until(are_there, CATALOG_SECONDS_MAX, "all services were in the catalog")
        registered = time.monotonic() - began
        time.sleep(CALM_SECONDS)
        leader = side.leader()
        before = cpu_seconds([leader])
        time.sleep(IDLE_SECONDS)  # not waiting for anything: the leader's idle time is measured
        idle = (cpu_seconds([leader]) - before) / IDLE_SECONDS * 100
        return {"many catalog": [registered], "many idle": [idle]}
    finally:
        running = [agent for agent in agents if agent.is_running()]
        for agent in running:
            agent.process.kill()
        for agent in running:
            agent.process.wait()


def busy(side: Side) -> Figures:
    """Other processes use all processors. Counts the elections."""
    side.wait_until_whole()
    terms = lambda: int(side.leader().get("/v1/agent/self")["Stats"]["raft"]["term"])  # noqa: E731
    before = terms()
    spinning = [subprocess.Popen(["sh", "-c", "while :; do :; done"]) for _ in range(2 * (os.cpu_count() or 1))]
    try:
        time.sleep(BUSY_SECONDS)  # not waiting for anything: this is how long the processors are busy
    finally:
        for process in spinning:
            process.kill()
    return {"busy": [terms() - before]}


MEASURES: dict[str, Measure] = {
    "start": Measure(start, {"start": Row("three processes started, until the first write", "≤ 1 s", "s")}),
    "kill": Measure(kill, {"kill": Row("SIGKILL of the leader, until the next write", "≤ 1 s in 19 of 20", "s")}),
    "stop": Measure(stop, {"stop": Row("graceful stop of the leader", "≤ 0.2 s", "s")}),
    "cut": Measure(
        cut_off,
        {
            "cut both": Row("leader cut off, both ways", "≤ 1.5 s", "s"),
            "cut outgoing": Row("leader cut off, outgoing", "≤ 2 s", "s"),
            "cut incoming": Row("leader cut off, incoming", "≤ 2 s", "s"),
        },
    ),
    "restart": Measure(restart, {"restart": Row("all killed, from the start of the second", "≤ 1 s", "s")}),
    "freeze": Measure(freeze, {"freeze": Row("leader frozen for 0.5 to 8 s", "≤ 1.5 s", "s")}, repeats=False),
    "put": Measure(
        put,
        {
            "put rate": Row("PUT, 64 clients", "≥ 4 times", "/s"),
            "put p99": Row("  99 % answered within", "", "ms"),
            "put cpu": Row("  CPU of all three, per PUT", "≤ 1/5", "µs"),
        },
    ),
    "memory": Measure(
        memory,
        {
            "memory server": Row("memory of an idle server", "≤ 20 MB", "MB"),
            "memory client": Row("memory of an idle client agent", "≤ 14 MB", "MB"),
        },
        repeats=False,
    ),
    "dns": Measure(
        dns,
        {
            "dns cpu": Row("DNS on a client agent, CPU of all agents", "≤ 1/20", "µs"),
            "dns rate": Row("  questions answered", "", "/s"),
        },
    ),
    "many": Measure(
        many,
        {
            "many catalog": Row(f"{AGENTS} client agents, all in the catalog", "≤ 10 s", "s"),
            "many idle": Row("  idle leader", "≤ 2 % of a core", "%"),
        },
        repeats=False,
        is_ours_alone=True,
    ),
    "busy": Measure(busy, {"busy": Row(f"elections in {BUSY_SECONDS:.0f} s of full load", "none", "")}, repeats=False),
}
assert SERVERS == 3, "the table speaks of three"
