"""The upgrades: of a server on its own that then grows, of a cluster, server by server, and back again."""

import base64
import contextlib
import http.client
import itertools
import json
import pathlib
import subprocess
import threading
import time
from collections.abc import Iterator

from fill import fill, is_within
from releases import ACL, POLL_SECONDS, Node, Release, expect, until
from server import QUORATE_BIN, ServerError

# New servers vote at once, instead of after 10 s.
QUICK = ['-hcl=autopilot { server_stabilization_time = "0s" }', "-retry-interval=1s"]
# While a majority runs, writes pause for one election. The rest is for a busy machine.
PAUSE_SECONDS_MAX = 10
# How many writes must be acknowledged between two steps.
WRITES_PER_STEP = 20


class Writer(threading.Thread):
    """Writes one key after another, through each agent in turn."""

    def __init__(self, nodes: list[Node]) -> None:
        super().__init__(daemon=True)
        self.nodes, self.is_wanted = nodes, True
        self.acknowledged: list[int] = []
        self.longest_pause = 0.0

    def run(self) -> None:
        last = time.monotonic()
        for number in itertools.takewhile(lambda _: self.is_wanted, itertools.count()):
            with contextlib.suppress(OSError, http.client.HTTPException, ServerError):
                if self.nodes[number % len(self.nodes)].put(f"kv/load/{number}", b"%d" % number):
                    self.acknowledged.append(number)
                    now = time.monotonic()
                    self.longest_pause, last = max(self.longest_pause, now - last), now
            time.sleep(POLL_SECONDS / 10)

    def await_progress(self) -> None:
        wanted = len(self.acknowledged) + WRITES_PER_STEP
        until("writes go on", lambda: len(self.acknowledged) >= wanted)


class Stage:
    """The agents, the load on them, and what the old release answered."""

    def __init__(self, directory: pathlib.Path) -> None:
        self.directory = directory
        self.nodes: list[Node] = []
        self.writer = Writer(self.nodes)
        self.answers: dict[str, tuple[bytes, int]] = {}

    def add(self, name: str, binary: str, arguments: list[str]) -> Node:
        joins = [f"-retry-join=127.0.0.1:{node.gossip_port}" for node in self.nodes]
        node = Node(self.directory, name, [*arguments, *QUICK, *joins])
        node.launch_with(binary)
        self.nodes.append(node)
        return node

    def fill(self, node: Node, release: Release) -> None:
        node.await_leader()
        self.answers = {path: node.ask(path) for path in fill(node, release, "before")}
        self.writer.start()
        self.writer.await_progress()

    def await_voters(self, count: int) -> None:
        def all_vote() -> bool:
            health = self.nodes[0].read("operator/autopilot/health")
            return [server["Voter"] and server["Healthy"] for server in health["Servers"]] == [True] * count

        until(f"{count} healthy servers vote", all_vote)

    def switch(self, node: Node, binary: str) -> None:
        """Restarts an agent of a cluster with a different binary, and checks all agents."""
        node.stop()
        node.launch_with(binary)
        node.await_leader()
        self.await_voters(3)
        for asked in self.nodes:
            self.check(asked)

    def check(self, node: Node) -> None:
        """Everything is there, with its indices, and so is every acknowledged write."""
        node.await_leader()
        self.writer.await_progress()
        for path, (before, index) in self.answers.items():
            now, index_now = until(f"{path} is answered", lambda path=path: node.ask(path))
            expect(is_within(json.loads(before), json.loads(now)), f"{node.node} answers {path} as before", before, now)
            expect(index_now >= index, f"the index of {path} does not go back from {index}", index_now)
        acknowledged = set(self.writer.acknowledged)
        pairs = until("the keys are listed", lambda: node.read("kv/load/?recurse"))
        lost = acknowledged - {int(base64.b64decode(pair["Value"])) for pair in pairs}
        expect(not lost, f"{node.node} has every acknowledged write", sorted(lost))


@contextlib.contextmanager
def staged(directory: pathlib.Path) -> Iterator[Stage]:
    stage = Stage(directory)
    try:
        yield stage
    except ServerError as error:
        raise ServerError("\n".join([str(error), *(node.log_tail() for node in stage.nodes)])) from None
    finally:
        stage.writer.is_wanted = False
        for node in stage.nodes:
            node.kill()


def one_server_is_upgraded_and_grows(stage: Stage, release: Release) -> str:
    acl = [ACL] if release.has_clusters else []
    first = stage.add("first", release.binary(), ["-server", "-bootstrap-expect=1", *acl])
    stage.fill(first, release)
    first.kill()
    # If files have to be converted, the new binary is killed while it writes the first of them.
    first.launch_with(QUORATE_BIN)
    until("it converts or runs", lambda: list(first.data.glob("raft/*.new")) or first.read("status/leader"))
    first.kill()
    first.launch_with(QUORATE_BIN)
    stage.check(first)
    others = [stage.add(name, QUORATE_BIN, ["-server", *acl]) for name in ["second", "third"]]
    stage.await_voters(3)
    for node in others:
        stage.check(node)
    written = len(stage.writer.acknowledged)
    # The failure of the first server's node ends its sessions, so only the keys are compared from here on.
    stage.answers = {}
    first.kill()
    stage.check(others[0])
    return f"{written} writes"


def a_cluster_is_upgraded_server_by_server(stage: Stage, release: Release) -> str:
    # Virtual IPs need the CA, which earlier releases lack.
    connect = ["-hcl=connect { enabled = true }"] if release.can_return else []
    servers = [stage.add(name, release.binary(), ["-server", "-bootstrap-expect=3", ACL, *connect]) for name in "abc"]
    client = stage.add("client", release.binary(), [ACL, "-hcl=leave_on_terminate = false"])
    stage.await_voters(3)
    stage.fill(client, release)
    # The leader goes second, so that each release leads a mixed cluster.
    leader = next(it["Node"] for it in client.read("operator/raft/configuration")["Servers"] if it["Leader"])
    servers.sort(key=lambda server: server.node == leader)
    for node in [servers[0], servers[2], servers[1], client]:
        stage.switch(node, QUORATE_BIN)
    pause = stage.writer.longest_pause
    expect(pause < PAUSE_SECONDS_MAX, f"writes never pause for {PAUSE_SECONDS_MAX} s", pause)
    return f"{len(stage.writer.acknowledged)} writes, the longest pause {pause:.1f} s"


def upgrade_command(node: Node, verb: str) -> str:
    command = [QUORATE_BIN, "operator", "upgrade", verb, f"-http-addr={node.address}", f"-token={node.token}"]
    ended = subprocess.run(command, capture_output=True, text=True, check=False)
    expect(ended.returncode == 0, f"operator upgrade {verb} succeeds", ended.stderr)
    return ended.stdout


def virtual_ip(node: Node) -> dict | None:
    [instance] = until("the instance is listed", lambda: node.read("catalog/service/meshed"))
    return (instance.get("ServiceTaggedAddresses") or {}).get("consul-virtual")


def an_upgrade_is_undone(stage: Stage, release: Release) -> str:
    a_cluster_is_upgraded_server_by_server(stage, release)
    *servers, client = stage.nodes
    # The old release has to read the new one's log, snapshots and agent files.
    stage.answers |= {path: client.ask(path) for path in fill(client, release, "after")}
    for server in servers:
        expect(not list(server.data.glob("raft/*.snapshot")), "no snapshot is from the old release")
    while not all(list(server.data.glob("raft/*.snapshot")) for server in servers):
        until("a large value is written", lambda: client.put("kv/filler", bytes(500_000)))
    # It would get a virtual IP, but that must not close the way back to a release without them.
    has_virtual_ips = release.format >= 15
    native = {"Service": "meshed", "Port": 80, "Connect": {"Native": True}}
    client.put("catalog/register", {"Node": "meshed", "Address": "10.0.0.1", "Service": native})
    for node in stage.nodes:
        status = upgrade_command(node, "status")
        expect(status.startswith(f"Format {release.format} is active."), f"{node.node} says that the old format is active", status)
        expect(has_virtual_ips or "virtual IPs" in status, f"{node.node} says what waits", status)
    for node in [client, *servers]:
        stage.switch(node, release.binary())
    for node in stage.nodes:
        stage.switch(node, QUORATE_BIN)
    expect(bool(virtual_ip(client)) == has_virtual_ips, "there are virtual IPs only if the old release has them")
    finalized = upgrade_command(client, "finalize")
    expect(finalized.startswith("Finalized the upgrade"), "the upgrade is finalized", finalized)
    until("the upgrade is complete", lambda: all(it.read("operator/upgrade")["State"] == "complete" for it in stage.nodes))
    until("an older instance has its virtual IP", lambda: virtual_ip(client))
    return f"{len(stage.writer.acknowledged)} writes"
