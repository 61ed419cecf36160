"""Agents of one cluster, each on a host of `network`: started, killed, frozen, asked.

The same class runs Quorate and Consul, so that a program can show that its demands are not Quorate's own, or compare
the two.
"""

import http.client
import json
import os
import pathlib
import signal
import subprocess
import time
from collections.abc import Collection, Iterable

from lib import reference
from lib.network import Host
from server import CONSUL_SERVERS, DIE_WITH_PARENT, LOG_LINES_SHOWN, QUORATE_BIN, ServerError

HTTP_PORT, DNS_PORT = 8500, 8600
# A pause between two tries of a loop that ends on a condition.
POLL_SECONDS = 0.005
# What an agent has to do at a clean end, such as passing on leadership, takes a fraction of that.
STOP_SECONDS_MAX = 15
# Consul needs up to 16 s to elect one; Quorate is well below a second.
LEADER_SECONDS_MAX = 40


class Agent:
    """One agent. Its data stays over kills and starts."""

    def __init__(
        self,
        host: Host,
        directory: pathlib.Path,
        arguments: list[str],
        is_consul: bool = False,
        name: str = "",
        address: str = "",
    ):
        self.host, self.is_consul = host, is_consul
        self.name, self.address = name or host.name, address or host.address
        self.data = directory / self.name
        self.log = directory / f"{self.name}.log"
        self.environment: dict[str, str] = {}
        self.process: subprocess.Popen | None = None
        binary = reference.binary(CONSUL_SERVERS or reference.VERSION) if is_consul else QUORATE_BIN
        self._command = [str(binary), "agent", f"-node={self.name}"]
        self._command += [f"-data-dir={self.data}", f"-bind={self.address}", f"-client={self.address}", *arguments]
        if not os.access(self._command[0], os.X_OK):
            raise ServerError(f"{self._command[0]} is missing; build it, or name it in QUORATE_BIN")
        if is_consul:
            self._command += ["-grpc-port=-1", "-serf-wan-port=-1", "-hcl=disable_update_check = true"]

    def start(self) -> None:
        """Starts the process and returns immediately."""
        with self.log.open("ab") as log:
            command = self.host.command(*DIE_WITH_PARENT, *self._command)
            environment = os.environ | self.environment
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=environment)

    def is_running(self) -> bool:
        """Whether the process was started and has not ended."""
        return self.process is not None and self.process.poll() is None

    def kill(self) -> None:
        """SIGKILL: the process gets no chance to write or say anything more."""
        self.process.kill()
        self.process.wait()

    def stop(self) -> None:
        """SIGTERM, and the end of the process."""
        self.process.terminate()
        self.wait_for_end()

    def wait_for_end(self) -> None:
        """Waits until the process has ended by itself."""
        try:
            self.process.wait(STOP_SECONDS_MAX)
        except subprocess.TimeoutExpired as error:
            raise ServerError(f"{self.name} has not ended after {STOP_SECONDS_MAX} s\n{self.log_tail()}") from error

    def freeze(self) -> None:
        """SIGSTOP: the process does nothing, and its connections stay open."""
        self.process.send_signal(signal.SIGSTOP)

    def thaw(self) -> None:
        """Ends the freeze."""
        self.process.send_signal(signal.SIGCONT)

    def request(self, method: str, path: str, body=None, timeout: float = 10) -> tuple[int, bytes]:
        """One request on a connection of its own. What is not bytes is sent as JSON."""
        connection = http.client.HTTPConnection(self.address, HTTP_PORT, timeout=timeout)
        try:
            connection.request(method, path, body if body is None or isinstance(body, bytes) else json.dumps(body))
            answer = connection.getresponse()
            return answer.status, answer.read()
        finally:
            connection.close()

    def get(self, path: str, timeout: float = 10):
        """The JSON at this path; `None` if there is none, whatever the reason."""
        try:
            status, body = self.request("GET", path, timeout=timeout)
            return json.loads(body) if status == 200 else None
        except (OSError, http.client.HTTPException, ValueError):
            return None

    def log_tail(self, lines: int = LOG_LINES_SHOWN) -> str:
        """The end of what the agent printed."""
        printed = self.log.read_text(errors="replace").splitlines() if self.log.exists() else []
        return "\n".join([f"--- log of {self.name} ---", *printed[-lines:]])


def server_arguments(expect: int, join: list[Host]) -> list[str]:
    """What a server is started with, the same each time. With `expect` 0 it only ever joins a cluster."""
    return ["-server", *([f"-bootstrap-expect={expect}"] if expect else []), *client_arguments(join)]


def client_arguments(join: list[Host]) -> list[str]:
    """What a client agent is started with."""
    return [f"-retry-join={host.address}" for host in join]


def raft_servers(agents: Iterable[Agent]) -> list[dict]:
    """The servers of the cluster, according to the first of these agents that can ask the leader."""
    answers = (agent.get("/v1/operator/raft/configuration", timeout=1) for agent in agents if agent.is_running())
    return next((answer["Servers"] for answer in answers if answer), [])


def have_formed(servers: Collection[Agent]) -> bool:
    """Whether exactly these are the servers of one cluster, and vote.

    A server that was replaced is in it twice until the old one is removed.
    """
    members = sorted((server["Node"], server["Voter"]) for server in raft_servers(servers))
    return members == sorted((server.name, True) for server in servers)


def leader_of(servers: Collection[Agent]) -> Agent:
    """The server that leads, as soon as there is one."""
    leaders = lambda: {server["Node"] for server in raft_servers(servers) if server["Leader"]}  # noqa: E731
    names = wait_until(leaders, LEADER_SECONDS_MAX, "there was a leader")
    return next(server for server in servers if server.name in names)


def wait_until(condition, seconds: float, what: str, poll_seconds: float = POLL_SECONDS):
    """Repeats `condition` until it is true, and returns its value."""
    give_up = time.monotonic() + seconds
    while time.monotonic() < give_up:
        if value := condition():
            return value
        time.sleep(poll_seconds)
    raise ServerError(f"after {seconds} s, still waiting until {what}")
