"""Starts the servers that are compared, each on its own host."""

# The modules of the acceptance programs are found only at run time.
# mypy: disable-error-code="import-not-found"

import contextlib
import http.client
import pathlib
import subprocess
from typing import NamedTuple

from lib.agents import HTTP_PORT, Agent, have_formed, leader_of, server_arguments, wait_until
from lib.network import Host, Network
from server import DIE_WITH_PARENT

SERVERS = 3
ETCD_PORT, ETCD_PEER_PORT = 2379, 2380
START_SECONDS_MAX = 60
# The request of the load `get`.
GET_PATH = "/v1/kv/bench/get"


class Side(NamedTuple):
    """Running servers. The leader's address is the first."""

    name: str
    protocol: str
    addresses: list[str]
    pids: list[int]


def fetch(address: str, path: str) -> bytes:
    """An answer with its status line and headers, or nothing if the server doesn't answer yet."""
    with contextlib.suppress(OSError), contextlib.closing(http.client.HTTPConnection(address, timeout=5)) as connection:
        connection.request("GET", path)
        answer = connection.getresponse()
        headers = "".join(f"{name}: {value}\r\n" for name, value in answer.getheaders())
        return f"HTTP/1.1 {answer.status} {answer.reason}\r\n{headers}\r\n".encode() + answer.read()
    return b""


class Sides:
    """The stack kills all servers when it closes."""

    def __init__(self, stack: contextlib.ExitStack, directory: pathlib.Path) -> None:
        self._stack = stack
        self._directory = directory
        self._network = Network()

    def quorate(self, count: int, connections: int) -> Side:
        """A cluster that accepts that many connections from one address."""
        hosts = [self._network.add_host(f"q{count}-{number}") for number in range(count)]
        limits = f"-hcl=limits {{ http_max_conns_per_client = {connections} }}"
        servers = [Agent(host, self._directory, [*server_arguments(count, hosts), limits]) for host in hosts]
        for server in servers:
            server.start()
            self._stack.callback(server.kill)
        wait_until(lambda: have_formed(servers), START_SECONDS_MAX, "all servers voted", 0.1)
        leader = leader_of(servers)
        servers.sort(key=lambda server: server is not leader)
        addresses = [f"{server.address}:{HTTP_PORT}" for server in servers]
        return Side("Quorate", "http", addresses, [server.process.pid for server in servers])

    def etcd(self, binary: str) -> Side:
        """A cluster with default settings, which syncs its log before it acknowledges a write."""
        hosts = [self._network.add_host(f"e{number}") for number in range(SERVERS)]
        peers = {host.name: f"http://{host.address}:{ETCD_PEER_PORT}" for host in hosts}
        addresses = [f"{host.address}:{ETCD_PORT}" for host in hosts]
        pids = []
        for host, address in zip(hosts, addresses):
            command = [binary, f"--name={host.name}", f"--data-dir={self._directory / host.name}", "--logger=zap"]
            command += [f"--listen-client-urls=http://{address}", f"--advertise-client-urls=http://{address}"]
            command += [f"--listen-peer-urls={peers[host.name]}", f"--initial-advertise-peer-urls={peers[host.name]}"]
            command += ["--initial-cluster=" + ",".join(map("=".join, peers.items())), "--log-level=error"]
            pids.append(self._start(host, command))

        def leaders() -> list[str]:
            return [address for address in addresses if b"\netcd_server_is_leader 1" in fetch(address, "/metrics")]

        leader = wait_until(leaders, START_SECONDS_MAX, "etcd had a leader", 0.1)[0]
        return Side("etcd", "grpc", sorted(addresses, key=lambda address: address != leader), pids)

    def bare(self, model: Side) -> Side:
        """A server that repeats the answer of `model`."""
        binary = str(self._directory / "bare")
        subprocess.run(["cc", "-O2", "-Wall", "-o", binary, pathlib.Path(__file__).with_name("bare.c")], check=True)
        host = self._network.add_host("bare")
        address = f"{host.address}:{HTTP_PORT}"
        answer = fetch(model.addresses[0], GET_PATH)
        pid = self._start(host, [binary, host.address, str(HTTP_PORT)], answer)
        wait_until(lambda: fetch(address, GET_PATH) == answer, START_SECONDS_MAX, "the bare server gave the same answer")
        return Side("bare", "http", [address], [pid])

    def _start(self, host: Host, command: list[str], stdin: bytes = b"") -> int:
        process = self._stack.enter_context(subprocess.Popen(host.command(*DIE_WITH_PARENT, *command), stdin=subprocess.PIPE))
        self._stack.callback(process.kill)
        assert process.stdin
        with process.stdin:
            process.stdin.write(stdin)
        return process.pid
