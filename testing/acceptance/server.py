#!/usr/bin/env python3
"""The server under test, for the acceptance programs: start it, kill it, start it again on the same data.

As a library it provides `Server`. As a command it runs a program against a fresh server:

    testing/acceptance/server.py [--closed] PROGRAM [ARGUMENT...]

The program finds the server by CONSUL_HTTP_ADDR, as every Consul client does, and its node name by SERVER_NODE.
The command exits as the program did, and shows the server's log if it failed. With --closed it is a `ClosedServer`.

The environment says what is started:
    QUORATE_BIN     the Quorate binary, by default target/release/quorate of this checkout
    SERVER=consul   start the real Consul instead, to show that a program asks for nothing that Consul lacks
    CONSUL_BIN      its binary; built from its Go module by default (see lib/reference.py)
    PLACE=…         leader, follower or client: the agent under test has this place in a cluster of three servers and a
                    client agent. By default it is a server of its own.
    CONSUL_SERVERS  a release, such as 1.13.9: the agent under test is a client agent, and its server is that Consul
    CONSUL_AGENTS   a release: the agent that is asked is a client agent of that Consul, and its server is under test
"""

import http.client
import json
import os
import pathlib
import random
import signal
import socket
import subprocess
import sys
import tempfile
import time

from lib import reference

ACCEPTANCE = pathlib.Path(__file__).resolve().parent
IS_CONSUL = os.environ.get("SERVER") == "consul"
CONSUL_SERVERS = os.environ.get("CONSUL_SERVERS")
CONSUL_AGENTS = os.environ.get("CONSUL_AGENTS")
IS_MIXED = bool(CONSUL_SERVERS or CONSUL_AGENTS)
PLACE = "client" if IS_MIXED else os.environ.get("PLACE")
# The agents of a cluster in the order of their start. The first one leads, because the others join it.
PLACES = ["leader", "client"] if IS_MIXED else ["leader", "follower", "second-follower", "client"]
QUORATE_BIN = os.environ.get("QUORATE_BIN", str(ACCEPTANCE.parents[1] / "target/release/quorate"))
# Most stories are about open clusters, as Consul starts them. `joining` shows what happens without this.
os.environ.setdefault("QUORATE_INSECURE", "1")
# The settings with which Quorate's servers speak Consul's protocol.
SERVES_CONSUL_AGENTS = {"allow_consul_agents": True}
SERVES_CONSUL_DATACENTERS = {"allow_consul_datacenters": True}

# Ports are taken from below Linux's range for outgoing connections (32768 and up), so that none of a test's own
# connections can sit on a server's port while that server is down.
PORTS = range(20_000, 32_000)
_given_ports: set[int] = set()
# Each reservation is an open file, and a process may be limited to 1024. The oldest ones make room for new ones.
RESERVATIONS_MAX = 512
_reservations: list[socket.socket] = []
# Consul leads and has registered itself after 3 s, and its cluster is complete after 10; a multiple of that is a failure,
# not a slow machine.
READY_SECONDS_MAX = 30
# If Consul's first sync with the catalog comes before its election, the next comes up to this much later.
CONSUL_RETRY_SECONDS = 30
STOP_SECONDS_MAX = 15
# The end of a log that is shown with a failure.
LOG_LINES_SHOWN = 120
# Put before a command: the kernel kills the process when the program that started it ends, for whatever reason.
DIE_WITH_PARENT = ["setpriv", "--pdeathsig", "KILL", "--"]


class ServerError(Exception):
    """The server did not get ready for the tests."""


def free_port() -> int:
    """A port of 127.0.0.1 on which nobody listens, a different one each time.

    It is reserved by a socket that is bound and never listens. No other acceptance program can choose it, but a server
    with SO_REUSEADDR can listen there.
    """
    while True:
        port = random.SystemRandom().choice(PORTS)
        if port in _given_ports:
            continue
        reservation = socket.socket()
        try:
            reservation.bind(("127.0.0.1", port))
        except OSError:
            reservation.close()
            continue
        reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        _given_ports.add(port)
        _reservations.append(reservation)
        if len(_reservations) > RESERVATIONS_MAX:
            _reservations.pop(0).close()
        return port


class Agent:
    """One process with its data below `directory`; ports and data stay the same over kills and starts."""

    def __init__(self, directory: str, node: str, is_consul: bool, arguments: list[str], consul_version: str):
        self.node = node
        self._ready_seconds_max = READY_SECONDS_MAX + (CONSUL_RETRY_SECONDS if is_consul else 0)
        self.http_port, self.dns_port = free_port(), free_port()
        self.address = f"127.0.0.1:{self.http_port}"
        self.log_path = pathlib.Path(directory) / "server.log"
        self.process: subprocess.Popen | None = None
        self._command = self._consul_command(consul_version) if is_consul else [QUORATE_BIN, "agent"]
        self._command += [f"-data-dir={directory}/data", f"-node={node}", f"-http-port={self.http_port}"]
        self._command += [f"-dns-port={self.dns_port}", "-bind=127.0.0.1", "-client=127.0.0.1", *arguments]
        if CONSUL_AGENTS and not is_consul:
            self._command.append("-hcl=allow_consul_agents = true")
        if not os.access(self._command[0], os.X_OK):
            raise ServerError(f"{self._command[0]} is missing; build it, or name it in QUORATE_BIN")

    @staticmethod
    def _consul_command(version: str) -> list[str]:
        command = [str(reference.binary(version)), "agent", "-log-level=warn", "-grpc-port=-1", "-serf-wan-port=-1"]
        # The multiplier of 1 is the one Consul advises for production; its default of 5 elects in 9 s instead of 3.
        command += ["-hcl=performance { raft_multiplier = 1 }", "-hcl=disable_update_check = true"]
        if CONSUL_SERVERS and version == reference.VERSION:
            # Quorate's agent sends blocking queries, and Consul 1.8 serves nothing else.
            command += ["-hcl=use_streaming_backend = false"]
        return command

    def launch(self) -> None:
        """Starts the process and returns immediately."""
        with self.log_path.open("ab") as log:
            self.process = subprocess.Popen(
                [*DIE_WITH_PARENT, *self._command], stdin=subprocess.DEVNULL, stdout=log, stderr=log
            )

    def wait_for(self, path: str, accepts) -> None:
        """Repeats a GET of `path` until it is answered with 200 and JSON that `accepts` takes."""
        give_up = time.monotonic() + self._ready_seconds_max
        while time.monotonic() < give_up:
            if self.process.poll() is not None:
                raise ServerError(f"the server exited with {self.process.returncode}\n{self.log_tail()}")
            try:
                status, body = self.get(path)
                if status == 200 and accepts(json.loads(body)):
                    return
            except (OSError, http.client.HTTPException):
                pass
            time.sleep(0.002)  # polling interval; the loop ends on a condition
        raise ServerError(f"{path} had no acceptable answer within {self._ready_seconds_max} s\n{self.log_tail()}")

    def get(self, path: str) -> tuple[int, bytes]:
        """One GET on its own connection."""
        connection = http.client.HTTPConnection("127.0.0.1", self.http_port, timeout=10)
        try:
            connection.request("GET", path)
            answer = connection.getresponse()
            return answer.status, answer.read()
        finally:
            connection.close()

    def kill(self) -> None:
        """SIGKILL: the process gets no chance to write anything more."""
        self.process.kill()
        self.process.wait()

    def stop(self) -> None:
        """SIGTERM, and SIGKILL if that takes too long."""
        if self.process is None or self.process.poll() is not None:
            return
        self.process.terminate()
        try:
            self.process.wait(STOP_SECONDS_MAX)
        except subprocess.TimeoutExpired:
            self.kill()

    def log_tail(self) -> str:
        """The end of what the server printed."""
        lines = self.log_path.read_text(errors="replace").splitlines() if self.log_path.exists() else []
        return "\n".join(["--- server log ---", *lines[-LOG_LINES_SHOWN:], "--- end of server log ---"])


class Server(Agent):
    """The agent under test: a server of its own, or with a `place` in a cluster that starts and stops with it."""

    def __init__(
        self,
        directory: str,
        node: str = "acceptance",
        is_consul: bool = IS_CONSUL,
        arguments: tuple = (),
        place: str | None = PLACE,
        consul_version: str = reference.VERSION,
    ):
        leader_port = free_port()
        own, arguments = CONSUL_AGENTS if place == "client" else None, [*role(place, leader_port), *arguments]
        super().__init__(directory, node, is_consul or bool(own), arguments, own or consul_version)
        self.others: list[Agent] = []
        if CONSUL_SERVERS:
            is_consul, consul_version = True, CONSUL_SERVERS
        for other in PLACES if place else []:
            if other != place:
                below = pathlib.Path(directory, other)
                below.mkdir(exist_ok=True)
                self.others.append(Agent(str(below), other, is_consul, role(other, leader_port), consul_version))

    def launch(self) -> None:
        """Starts all that isn't running, and returns immediately."""
        for other in self.others:
            if other.process is None or other.process.poll() is not None:
                other.launch()
        super().launch()

    def start(self) -> None:
        """Starts the process and waits until it is ready."""
        self.launch()
        self.wait_until_ready()

    def wait_until_ready(self) -> None:
        """Waits until all agents are in the catalog with their health, and all servers vote."""
        self.wait_for("/v1/status/leader", lambda leader: leader != "")
        for agent in [self, *self.others]:
            is_known = lambda checks: any(check["CheckID"] == "serfHealth" for check in checks)  # noqa: E731
            self.wait_for(f"/v1/health/node/{agent.node}", is_known)
        voters = len(PLACES) - 1 if self.others else 1
        has_voters = lambda raft: [server["Voter"] for server in raft["Servers"]] == [True] * voters  # noqa: E731
        self.wait_for("/v1/operator/raft/configuration", has_voters)

    def stop(self) -> None:
        """Stops this agent, then the rest of the cluster."""
        for agent in [super(), *self.others]:
            agent.stop()


class ClosedServer(Server):
    """A server of its own whose ACLs deny by default. It has no tokens until somebody bootstraps it."""

    def __init__(self, directory: str, is_consul: bool = IS_CONSUL):
        closed = '-hcl=acl { enabled = true, default_policy = "deny" }'
        super().__init__(directory, is_consul=is_consul, arguments=(closed,), place=None)

    def wait_until_ready(self) -> None:
        """Waits until it leads and has made the built-in token."""
        self.wait_for("/v1/acl/token/self?token=anonymous", bool)


def role(place: str | None, leader_port: int) -> list[str]:
    """What an agent is started with for its place in a cluster whose leader has this port for gossip."""
    arguments = [f"-server-port={free_port()}"]
    if place != "client":
        arguments += ["-server"]
    if place in (None, "leader"):
        arguments += ["-bootstrap-expect=1", f"-serf-lan-port={leader_port}"]
    else:
        arguments += [f"-serf-lan-port={free_port()}", f"-retry-join=127.0.0.1:{leader_port}", "-retry-interval=1s"]
    if place:
        # New servers vote at once, instead of after 10 s.
        arguments += ['-hcl=autopilot { server_stabilization_time = "0s" }']
    return arguments


def exit_on_sigterm() -> None:
    """Lets SIGTERM unwind the program as an exception does, so that what it started is stopped."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))


def run_against_fresh_server(kind: type[Server], program: list[str]) -> int:
    """Starts a server, runs `program` to its end and returns its exit code."""
    with tempfile.TemporaryDirectory(prefix="acceptance-") as directory:
        server = kind(directory)
        try:
            server.start()
            environment = os.environ | {"CONSUL_HTTP_ADDR": server.address, "SERVER_NODE": server.node}
            code = subprocess.Popen([*DIE_WITH_PARENT, *program], env=environment).wait()
            if code != 0:
                print(server.log_tail(), file=sys.stderr)
            return code
        finally:
            server.stop()


if __name__ == "__main__":
    exit_on_sigterm()
    try:
        kind, program = (ClosedServer, sys.argv[2:]) if sys.argv[1:2] == ["--closed"] else (Server, sys.argv[1:])
        sys.exit(run_against_fresh_server(kind, program))
    except ServerError as error:
        sys.exit(f"testing/acceptance/server.py: {error}")
