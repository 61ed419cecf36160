"""One round for one program: a server, a client agent with many sidecars, and a check that all of them depend on."""

# The modules of the acceptance programs are found only at run time.
# mypy: disable-error-code="import-not-found"

import argparse
import contextlib
import pathlib
import select
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from typing import Any

from lib import reference
from lib.checks import call
from lib.sidecars import LOOPBACK, MANAGEMENT, SETTINGS, until
from server import DIE_WITH_PARENT, Agent, free_port, role

LOAD_BIN = pathlib.Path(__file__).resolve().parents[2] / "target/bench-envoy-load"
# By default Consul signs 50 certificates a second, and makes the other callers wait.
TUNING = "connect { ca_config { csr_max_per_second = 0 } }"
# Longer than any round, so that no check expires.
CHECK_TTL = "24h"
# Streams that take this long are stuck.
TIMEOUT_SECONDS = 600
# After the last acknowledgement, the agent still has to read them all.
PAUSE_SECONDS = 0.5
# With a pause before it, so that the start's last work is not counted.
IDLE_SECONDS = 5

SLOWEST = "failed check to last ACK, maximum, ms"


def cpu_ms(pid: int) -> float:
    """The processor time of all threads. The ticks in /proc are too coarse for one change."""
    # The id that clock_getcpuclockid(3) returns on Linux.
    return time.clock_gettime(~pid << 3 | 2) * 1e3


def resident_kb(pid: int) -> float:
    """The memory that a process holds."""
    return int(pathlib.Path(f"/proc/{pid}/smaps_rollup").read_text().partition("Rss:")[2].split()[0]) * 1.024


class Usage:
    """What some processes have used since this was made, divided by a count."""

    def __init__(self, **pids: int):
        self._pids = pids
        self._cpu_ms = {name: cpu_ms(pid) for name, pid in pids.items()}
        self._resident_kb = {name: resident_kb(pid) for name, pid in pids.items()}

    def cpu_ms(self, name: str, count: float) -> float:
        return (cpu_ms(self._pids[name]) - self._cpu_ms[name]) / count

    def memory_kb(self, name: str, count: float) -> float:
        return (resident_kb(self._pids[name]) - self._resident_kb[name]) / count


class Mesh:
    """The server has the upstreams' instances, and the client agent has the sidecars that call them."""

    def __init__(self, directory: pathlib.Path, is_consul: bool):
        self.grpc_port = free_port()
        gossip_port = free_port()

        def agent(place: str, grpc_port: int) -> Agent:
            (directory / place).mkdir()
            flags = [*role(place, gossip_port), f"-hcl={SETTINGS}", f"-hcl={TUNING}", f"-grpc-port={grpc_port}"]
            return Agent(str(directory / place), place, is_consul, [*flags, "-serf-wan-port=-1"], reference.VERSION)

        self.server = agent("leader", -1)
        self.agent = agent("client", self.grpc_port)

    def api(self, path: str, body: Any = None) -> Any:
        """Calls the server."""
        return call(self.server.http_port, path, body, MANAGEMENT)

    def prepare(self) -> None:
        """Waits for both agents, and has all services speak HTTP and admit one caller."""
        until("there is a root", lambda: self.api("connect/ca/roots")["Roots"])
        defaults = {"Kind": "proxy-defaults", "Name": "global", "Config": {"protocol": "http"}}
        intentions = {"Kind": "service-intentions", "Name": "*", "Sources": [{"Name": "front", "Action": "allow"}]}
        # Consul takes no entries during its first moments.
        until("the entries are written", lambda: self.api("config", defaults) and self.api("config", intentions))
        until("the agent has joined", lambda: call(self.agent.http_port, "health/node/client", None, MANAGEMENT))

    def add_upstream(self, name: str, instances: int) -> None:
        """Registers the sidecars of a service that others call."""
        for number in range(instances):
            check = {"CheckID": f"{name}-{number}", "TTL": CHECK_TTL, "Status": "passing"}
            self.api("agent/service/register", sidecar(name, number, []) | {"Check": check})
        until(f"{name} is healthy", lambda: len(self.api(f"health/connect/{name}?passing")) == instances)

    def token(self, service: str) -> str:
        """A new token with the identity of a service."""
        return str(self.api("acl/token", {"ServiceIdentities": [{"ServiceName": service}]})["SecretID"])


def sidecar(service: str, number: int, upstreams: list[str]) -> dict[str, Any]:
    """A registration. Nothing listens on its ports."""
    proxy = {
        "DestinationServiceName": service,
        "LocalServicePort": 8080,
        "Upstreams": [{"DestinationName": name, "LocalBindPort": 9000 + index} for index, name in enumerate(upstreams)],
    }
    names = {"Kind": "connect-proxy", "ID": f"{service}-{number}-sidecar-proxy", "Name": f"{service}-sidecar-proxy"}
    return names | {"Address": LOOPBACK, "Port": 40_000 + number, "Proxy": proxy}


@contextlib.contextmanager
def started(is_consul: bool) -> Iterator[Mesh]:
    """A running mesh. On a failure it shows the ends of its logs."""
    with tempfile.TemporaryDirectory(prefix="bench-envoy-") as directory, contextlib.ExitStack() as stack:
        mesh = Mesh(pathlib.Path(directory), is_consul)
        try:
            for agent in [mesh.server, mesh.agent]:
                agent.launch()
                stack.callback(agent.kill)
            mesh.prepare()
            yield mesh
        except Exception:
            print(mesh.server.log_tail(), mesh.agent.log_tail(), sep="\n", file=sys.stderr)
            raise


class Streams(subprocess.Popen[bytes]):
    """The load generator. Each of `sidecars` is a proxy's id, its service and its token."""

    def __init__(self, port: int, upstreams: int, sidecars: list[tuple[str, str, str]]):
        command = [*DIE_WITH_PARENT, LOAD_BIN, f"-agent={LOOPBACK}:{port}", f"-upstreams={upstreams}"]
        with tempfile.TemporaryFile("w+") as lines:
            lines.writelines(" ".join(words) + "\n" for words in sidecars)
            lines.seek(0)
            super().__init__(command, stdin=lines, stdout=subprocess.PIPE, bufsize=0)

    def acknowledged(self, healthy: int) -> float:
        """Waits until every stream has this many healthy endpoints. Returns the time of the last acknowledgement."""
        assert self.stdout
        while select.select([self.stdout], [], [], TIMEOUT_SECONDS)[0]:
            if not (line := self.stdout.readline()):
                raise ConnectionError("the load generator has ended")
            count, nanoseconds = map(int, line.split())
            if count == healthy:
                return nanoseconds / 1e9
        raise TimeoutError(f"not all streams had {healthy} healthy endpoints after {TIMEOUT_SECONDS} s")


def register(mesh: Mesh, tokens: dict[str, str], count: int, upstreams: list[str]) -> list[tuple[str, str, str]]:
    """Registers sidecars, evenly over the services. Consul reads a proxy's inputs with the token of its registration."""
    services = list(tokens)
    sidecars = []
    for number in range(count):
        service = services[number % len(services)]
        registration = sidecar(service, number, upstreams)
        call(mesh.agent.http_port, "agent/service/register", registration, tokens[service])
        sidecars.append((registration["ID"], service, tokens[service]))
    return sidecars


def idle(mesh: Mesh) -> dict[str, float]:
    """What the streams cost while nothing changes."""
    time.sleep(IDLE_SECONDS)
    usage = Usage(agent=mesh.agent.process.pid)
    time.sleep(IDLE_SECONDS)
    return {"agent's CPU while idle, ms per second": usage.cpu_ms("agent", IDLE_SECONDS)}


def changes(mesh: Mesh, streams: Streams, check: str, healthy: int, failures: int) -> dict[str, float]:
    """One check fails and recovers. Each change must reach every stream before the next is made."""

    def change(status: str, expected: int) -> float:
        began = time.time()
        mesh.api(f"agent/check/update/{check}", {"Status": status})
        ended = streams.acknowledged(expected)
        time.sleep(PAUSE_SECONDS)
        return (ended - began) * 1e3

    usage = Usage(agent=mesh.agent.process.pid, server=mesh.server.process.pid, generator=streams.pid)
    latencies = []
    for _ in range(failures):
        latencies.append(change("critical", healthy - 1))
        change("passing", healthy)
    return {
        **{f"{name}'s CPU per change, ms": usage.cpu_ms(name, 2 * failures) for name in ["agent", "server", "generator"]},
        "failed check to last ACK, median, ms": statistics.median(latencies),
        SLOWEST: max(latencies),
    }


def measure(given: argparse.Namespace, is_consul: bool) -> dict[str, float]:
    """All figures, by the titles of their rows."""
    upstreams = [f"upstream-{number}" for number in range(given.upstreams)]
    healthy = given.upstreams * given.instances
    with started(is_consul) as mesh:
        for name in upstreams:
            mesh.add_upstream(name, given.instances)
        tokens = {f"caller-{number}": mesh.token(f"caller-{number}") for number in range(given.services)}
        usage = Usage(agent=mesh.agent.process.pid, server=mesh.server.process.pid)
        began = time.time()
        sidecars = register(mesh, tokens, given.streams, upstreams)
        registered = time.time()
        with Streams(mesh.grpc_port, given.upstreams, sidecars) as streams, contextlib.ExitStack() as stack:
            stack.callback(streams.kill)
            configured = streams.acknowledged(healthy)
            figures = {
                "first registration to all configured, s": configured - began,
                "connecting to all configured, s": configured - registered,
                "agent's CPU until then, ms per stream": usage.cpu_ms("agent", given.streams),
                **idle(mesh),
                **changes(mesh, streams, f"{upstreams[0]}-0", healthy, given.failures),
            }
            return figures | {f"{it}'s memory per stream, kB": usage.memory_kb(it, given.streams) for it in ["agent", "server"]}
