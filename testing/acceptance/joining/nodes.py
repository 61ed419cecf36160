"""Agents on hosts of their own, started as the manual says, and asked on their loopback."""

import concurrent.futures
import contextlib
import http.client
import json
import os
import pathlib
import re
import shlex
import shutil
import socket
import subprocess

from lib import agents, network
from server import QUORATE_BIN

SECONDS_MAX = 60
COMMAND = re.compile(r"^ +quorate agent (.*)", re.MULTILINE)
# The harness opens the agents of other programs.
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith(("CONSUL_", "QUORATE_INSECURE"))}


def until(what: str, holds):
    return agents.wait_until(holds, SECONDS_MAX, what, 0.1)


class Node(agents.Agent):
    """An agent with nothing but these arguments."""

    def __init__(self, world: "World", name: str, arguments: list[str], host: network.Host | None = None):
        super().__init__(host or world.network.add_host(name), world.directory, [], name=name)
        self.world = world
        self.environment = {"QUORATE_INSECURE": "0"}
        self.set_arguments(arguments)

    def set_arguments(self, arguments: list[str]) -> None:
        self._command = [str(QUORATE_BIN), "agent", *arguments, f"-node={self.name}", f"-data-dir={self.data}"]

    def socket(self, kind: int = socket.SOCK_STREAM) -> socket.socket:
        """A socket of this host."""

        def inside() -> socket.socket:
            with open(f"/run/netns/{self.host.name}") as namespace:
                os.setns(namespace, os.CLONE_NEWNET)
            return socket.socket(socket.AF_INET, kind)

        with concurrent.futures.ThreadPoolExecutor(1) as thread:
            made = thread.submit(inside).result()
        made.settimeout(20)
        return made

    def request(self, method, path, body=None, timeout=20, token=None):
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", 8500)) as connection:
            connection.sock = self.socket()
            connection.sock.connect(("127.0.0.1", 8500))
            headers = {"X-Consul-Token": self.world.token if token is None else token}
            connection.request(method, path, body if body is None or isinstance(body, bytes) else json.dumps(body), headers)
            answer = connection.getresponse()
            return answer.status, answer.read()

    def attempt(self, *words: str, token: str | None = None) -> subprocess.CompletedProcess:
        environment = ENVIRONMENT | {"CONSUL_HTTP_TOKEN": self.world.token if token is None else token}
        command = self.host.command(str(QUORATE_BIN), *words)
        return subprocess.run(command, env=environment, capture_output=True, text=True, timeout=SECONDS_MAX, check=False)

    def quorate(self, *words: str, token: str | None = None) -> str:
        done = self.attempt(*words, token=token)
        assert done.returncode == 0, f"{words}: {done.stdout}{done.stderr}"
        return done.stdout.strip()

    def dig(self, name: str) -> list[str]:
        command = self.host.command("dig", "+short", "+time=2", "@127.0.0.1", "-p", "8600", name)
        return sorted(subprocess.run(command, capture_output=True, text=True, check=False).stdout.split())

    def up(self) -> "Node":
        """Starts it, and waits until it serves."""
        runs = self.printed().count("agent running")
        self.start()
        until(f"{self.name} runs", lambda: self.printed().count("agent running") > runs or not self.is_running())
        assert self.is_running(), self.log_tail()
        return self

    def refusal(self) -> str:
        """Starts it, and returns what it printed before it failed."""
        before = len(self.printed())
        self.start()
        self.wait_for_end()
        assert self.process.returncode == 1, self.log_tail()
        return self.printed()[before:]

    def printed(self) -> str:
        return self.log.read_text() if self.log.exists() else ""

    def kept(self) -> dict:
        return json.loads((self.data / "issued/cluster.json").read_text())

    def certificate(self) -> str:
        return (self.data / "issued/agent.pem").read_text()

    def wipe(self) -> None:
        shutil.rmtree(self.data)

    def ports(self) -> set[str]:
        """Where it listens, each PROTOCOL ADDRESS:PORT."""
        lines = subprocess.run(self.host.command("ss", "-Hlntu"), capture_output=True, text=True, check=True).stdout
        return {f"{line.split()[0]} {line.split()[4]}" for line in lines.splitlines()}


class World:
    """The hosts of one story."""

    def __init__(self, switch: network.Network, directory: pathlib.Path):
        self.network, self.directory = switch, directory
        self.nodes: list[Node] = []
        self.token = ""

    def add(self, name: str, *arguments: str, host: network.Host | None = None) -> Node:
        self.nodes.append(Node(self, name, list(arguments), host))
        return self.nodes[-1]

    def init(self, name: str, *arguments: str) -> tuple[Node, list[str], list[str]]:
        """The first server, and the arguments that it prints for servers and for client agents."""
        first = self.add(name, "-server", "-init", *arguments).up()
        self.token = (first.data / "management-token").read_text().strip()
        for_servers, for_clients = map(shlex.split, COMMAND.findall(first.printed()))
        return first, for_servers, for_clients

    def close(self) -> None:
        for node in self.nodes:
            if node.is_running():
                node.kill()


def invited(by: Node, *flags: str) -> list[str]:
    """The arguments that `cluster token create` prints."""
    return shlex.split(COMMAND.search(by.quorate("cluster", "token", "create", *flags))[1])


def alive(asked: Node) -> list[str]:
    return sorted(member["Name"] for member in asked.get("/v1/agent/members") or [] if member["Status"] == 1)


def until_whole(servers: list[Node], clients: list[Node]) -> None:
    names = sorted(node.name for node in servers + clients)
    until("the servers vote", lambda: agents.have_formed(servers))
    until("all see each other", lambda: all(alive(node) == names for node in servers + clients))
