"""Three Quorate servers watch a thousand simulated database servers: how often is each probed, and what does it cost?

The servers speak just enough of MariaDB's protocol. All answer as a recorded one did, with their own names and positions
that move. SERVERS changes their number, and SECONDS_MEASURED the time of the measurement.
"""

import asyncio
import os
import pathlib
import resource
import statistics
import sys
import tempfile
import threading
import time

from databases import wait
from lib import network
from server import exit_on_sigterm
from stage import API_PORT, Stage

SERVERS = int(os.environ.get("SERVERS", 1000))
SECONDS = int(os.environ.get("SECONDS_MEASURED", 10))
CLUSTER_SIZE = 4
OBSERVERS = 2
RECORDING = pathlib.Path(__file__).parents[3] / "crates/failover/mysql/tests/answers/mariadb-10.11-intermediate.txt"
# Stand for the numbers that grow. They have the same length as those.
OFFSET, SEQUENCE = "@OFFSET@@", "@SEQUENCE"

OK = b"\0\0\0\x02\0\0\0"
GREETING = b"\x0a10.11.0-MariaDB\0\1\0\0\0abcdefgh\0\xfe\xf7\x2d\2\0\xff\x81\x15" + bytes(10)
GREETING += b"ijklmnopqrst\0mysql_native_password\0"


def recorded(name: str) -> list[list[str]]:
    """The column names and the rows of a recorded answer."""
    part = RECORDING.read_text().replace("127.0.0.1", network.OWN_ADDRESS).split(f"## {name}\n")[1].split("## ")[0]
    return [line.split("\t") for line in part.splitlines()]


def framed(packets: list[bytes], first: int = 1) -> bytes:
    """The packets with their lengths and numbers."""
    return b"".join((len(it) | n % 256 << 24).to_bytes(4, "little") + it for n, it in enumerate(packets, first))


def answers(*tables: list[list]) -> bytes:
    """The answers to as many statements."""
    counted = lambda value: bytes([len(str(value))]) + str(value).encode()  # noqa: E731
    end = lambda has_more: b"\xfe\0\0" + (b"\x0a\0" if has_more else b"\x02\0")  # noqa: E731
    packets = []
    for number, (names, *rows) in enumerate(tables, 1):
        packets += [bytes([len(names)]), *(b"\3def\0\0\0" + counted(name) + bytes(14) for name in names), end(False)]
        packets += [*(b"".join(map(counted, row)) for row in rows), end(number < len(tables))]
    return framed(packets)


# One thread answers for all servers. After a stall all observers log in anew, and it must get through that in time.
VERSION = answers([["version", "comment", "id"], ["10.11.0-MariaDB", "simulated", 1]])
FORMAT = answers([["format"], ["ROW"]])


class Simulated:
    """One database server."""

    def __init__(self):
        self.port, self.probes, self.writes, self.state = 0, 0, 0, b""

    @property
    def key(self) -> str:
        """Its name."""
        return f"{network.OWN_ADDRESS}:{self.port}"

    def place(self, primary: "Simulated", replicas: list["Simulated"]) -> None:
        """Works out its answer to a probe."""
        gtid = f"0-{primary.port}-{SEQUENCE}"
        own = {"port": self.port, "report_port": self.port, "server_id": self.port, "slave_parallel_workers": 0}
        own["read_only"] = "OFF" if self is primary else "ON"
        variables = [[name, own.get(name, value)] for name, value in recorded("variables")]
        names, row = recorded("channels")
        link = dict(zip(names, row)) | {"Master_Port": primary.port, "Master_Server_Id": primary.port}
        link |= {"Gtid_IO_Pos": gtid, "Gtid_Slave_Pos": gtid, "Read_Master_Log_Pos": OFFSET, "Exec_Master_Log_Pos": OFFSET}
        channels = [names] if self is primary else [names, list(link.values())]
        gtids, binlog = [["executed", "applied"], [gtid, gtid]], [["File", "Position"], ["bin.000001", OFFSET]]
        hosts = [recorded("replicas")[0], *([it.port, network.OWN_ADDRESS, it.port, self.port] for it in replicas)]
        self.state = answers(variables, recorded("status"), channels, gtids, binlog, hosts)

    def answer(self, query: bytes) -> bytes:
        """What it says to a query."""
        if b"SHOW GLOBAL VARIABLES" in query:
            self.probes += 1
            now = b"%09d" % (time.monotonic() * 100 % 1e9)
            return self.state.replace(OFFSET.encode(), now).replace(SEQUENCE.encode(), now)
        if b"@@version" in query:
            return VERSION
        if b"@@session.binlog_format" in query:
            return FORMAT
        self.writes += b"INSERT" in query
        return framed([OK])


class Session(asyncio.Protocol):
    """A connection. Any account may log in."""

    def __init__(self, server: Simulated):
        self.server, self.transport, self.unread = server, None, b""

    def connection_made(self, transport):
        self.transport = transport
        transport.write(framed([GREETING], 0))

    def data_received(self, data):
        self.unread += data
        while len(self.unread) >= (end := 4 + int.from_bytes(self.unread[:3], "little")):
            is_login, query, self.unread = self.unread[3] > 0, self.unread[5:end], self.unread[end:]
            self.transport.write(framed([OK], 2) if is_login else self.server.answer(query))


def start_crowd() -> list[Simulated]:
    """Starts the servers, in clusters of a primary and its replicas."""
    crowd, loop = [Simulated() for _ in range(SERVERS)], asyncio.new_event_loop()
    for server in crowd:
        listener = loop.run_until_complete(loop.create_server(lambda it=server: Session(it), network.OWN_ADDRESS, 0))
        server.port = listener.sockets[0].getsockname()[1]
    for first in range(0, SERVERS, CLUSTER_SIZE):
        primary, *replicas = crowd[first : first + CLUSTER_SIZE]
        primary.place(primary, replicas)
        for replica in replicas:
            replica.place(primary, [])
    threading.Thread(target=loop.run_forever, daemon=True).start()
    return crowd


def processor_seconds(pid: int) -> float:
    """What a process has used so far."""
    fields = pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def megabytes(pid: int) -> float:
    """A process's resident memory."""
    return int(pathlib.Path(f"/proc/{pid}/statm").read_text().split()[1]) * resource.getpagesize() / 1e6


def measure(stage: Stage, crowd: list[Simulated]) -> None:
    """Prints the numbers, and checks those that don't depend on the machine."""
    primaries = crowd[::CLUSTER_SIZE]
    settings = {"database": {"user": "quorate", "password": "quorate"}, "api": {"port": API_PORT}}
    stage.start_nodes(seeds=[it.key for it in crowd[1::CLUSTER_SIZE]], recover_primaries=["*"], **settings)
    wait(lambda: all(it.writes for it in primaries) and all(it.probes for it in crowd), "all servers are watched")
    published = lambda: stage.living().request("GET", "/v1/kv/mysql/master/?keys")[1].count(b"/hostname")  # noqa: E731
    wait(lambda: published() == len(primaries), "all primaries are published")
    leader, pids = stage.leader(), [node.process.pid for node in stage.nodes]
    probes, used = [it.probes for it in crowd], list(map(processor_seconds, pids))
    time.sleep(SECONDS)
    rates = [(it.probes - before) / SECONDS for it, before in zip(crowd, probes)]
    print(f"{SERVERS} servers, probes of each per second: {min(rates):.1f} to {max(rates):.1f}")
    for node, pid, before in zip(stage.nodes, pids, used):
        share = (processor_seconds(pid) - before) / SECONDS
        print(f"{'leader' if node is leader else 'follower'}: {share:.1%} of a core, {megabytes(pid):.0f} MB")
    assert min(rates) > 0 and abs(statistics.median(rates) - OBSERVERS) < 0.5
    assert len(stage.api("GET", "all-instances")) == SERVERS
    assert stage.api("GET", "replication-analysis")["Details"] == []


def main() -> None:
    """Measures once."""
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    with tempfile.TemporaryDirectory(prefix="failover-") as directory:
        stage = Stage(pathlib.Path(directory), None, (), servers=0)
        try:
            measure(stage, start_crowd())
        finally:
            stage.end()
    print("1 passed, 0 failed")


if __name__ == "__main__":
    network.enter()
    exit_on_sigterm()
    sys.exit(main())
