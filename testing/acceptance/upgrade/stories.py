"""The upgrades: of a server on its own that then grows, and of a cluster, server by server or as a whole."""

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
from releases import ACL, BASELINE, MANAGEMENT_TOKEN, POLL_SECONDS, PREVIOUS, Node, Release, expect, request, until
from server import QUORATE_BIN, ServerError, free_port

# New servers vote at once, instead of after 10 s.
QUICK = ['-hcl=autopilot { server_stabilization_time = "0s" }', "-retry-interval=1s"]
# While a majority runs, writes pause for one election. The rest is for a busy machine.
PAUSE_SECONDS_MAX = 10
# How many writes must be acknowledged between two steps.
WRITES_PER_STEP = 20
REFUSAL_OF_OUTDATED = "runs a Quorate before 0.1.3; upgrade all agents to 0.1.3"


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
        self.check_keys(node)

    def check_keys(self, node: Node) -> None:
        """Every acknowledged write is there. A node that was declared failed has lost its sessions."""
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


def start_cluster(stage: Stage, release: Release, *more: str) -> tuple[list[Node], Node]:
    """Three servers and a client agent, filled and under load."""
    servers = [stage.add(name, release.binary(), ["-server", "-bootstrap-expect=3", ACL, *more]) for name in "abc"]
    client = stage.add("client", release.binary(), [ACL, "-hcl=leave_on_terminate = false"])
    stage.await_voters(3)
    stage.fill(client, release)
    return servers, client


def a_cluster_is_upgraded_server_by_server(stage: Stage, release: Release) -> str:
    servers, client = start_cluster(stage, release, "-hcl=connect { enabled = true }")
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


def active_format(node: Node) -> int:
    return until("it reports the upgrade", lambda: node.read("operator/upgrade"))["ActiveFormat"]


def an_upgrade_is_undone(stage: Stage, release: Release) -> str:
    a_cluster_is_upgraded_server_by_server(stage, release)
    *servers, client = stage.nodes
    # The old release has to read the new one's log, snapshots and agent files.
    stage.answers |= {path: client.ask(path) for path in fill(client, release, "after")}
    for server in servers:
        expect(not list(server.data.glob("raft/*.snapshot")), "no snapshot is from the old release")
    while not all(list(server.data.glob("raft/*.snapshot")) for server in servers):
        until("a large value is written", lambda: client.put("kv/filler", bytes(500_000)))
    for node in stage.nodes:
        status = upgrade_command(node, "status")
        expect(status.startswith(f"Format {BASELINE} is active."), f"{node.node} says that the old format is active", status)
        expect("joining with tokens" in status, f"{node.node} says what waits", status)
    for node in [client, *servers]:
        stage.switch(node, release.binary())
    for node in servers:
        stage.switch(node, QUORATE_BIN)
    finalized = upgrade_command(servers[0], "finalize")
    expect(finalized.startswith("Finalized the upgrade"), "the upgrade is finalized", finalized)
    # A client agent may stay behind even now.
    stage.check(client)
    stage.switch(client, QUORATE_BIN)
    until("the upgrade is complete", lambda: all(it.read("operator/upgrade")["State"] == "complete" for it in stage.nodes))
    return f"{len(stage.writer.acknowledged)} writes"


def refusal_of(node: Node, method: str, path: str, body: object = None, token: str | None = None) -> str:
    """The status and the text with which a request is refused."""
    url = f"http://{node.address}/v1/{path}"
    try:
        request(url, method, None if body is None else json.dumps(body).encode(), node.token if token is None else token)
    except ServerError as error:
        return str(error).removeprefix(f"{method} {url}: ")
    return "not refused"


def datacenters_and_client_agents_of_both_releases_understand_each_other(stage: Stage, release: Release) -> str:
    wan_port = free_port()
    binaries = {"east": (QUORATE_BIN, release.binary()), "west": (release.binary(), QUORATE_BIN)}
    clients = []
    for name, (of_server, of_client) in binaries.items():
        common = [ACL, f"-datacenter={name}", '-hcl=primary_datacenter = "east"']
        wan = [f"-serf-wan-port={wan_port}"] if name == "east" else [f"-serf-wan-port={free_port()}", f"-retry-join-wan=127.0.0.1:{wan_port}"]
        copy = [f'-hcl=acl {{ tokens {{ replication = "{MANAGEMENT_TOKEN}" }} }}'] if name == "west" else []
        server = Node(stage.directory, name, ["-server", "-bootstrap-expect=1", "-retry-interval-wan=1s", *common, *wan, *copy])
        client = Node(stage.directory, f"{name}-client", [*common, *QUICK, f"-retry-join=127.0.0.1:{server.gossip_port}"])
        stage.nodes += [server, client]
        server.launch_with(of_server)
        client.launch_with(of_client)
        client.await_leader()
        clients.append(client)
    for client, there in itertools.product(clients, binaries):
        key = f"kv/{client.node}?dc={there}"
        until(f"{client.node} writes in {there}", lambda client=client, key=key: client.put(key, b"1"))
        expect(client.ask(f"{key}&raw")[0] == b"1", f"{client.node} reads in {there}")
        for expected, refusal in [
            ("403 ACL not found", refusal_of(client, "GET", key, token="22222222-0000-4000-8000-000000000000")),
            ("403 Permission denied", refusal_of(client, "PUT", key, 1, token="")),
            ("500 Connect must be enabled", refusal_of(client, "GET", f"connect/ca/roots?dc={there}")),
            ("500 Invalid Policy", refusal_of(client, "PUT", f"acl/policy?dc={there}", {"Name": ""})),
        ]:
            expect(refusal.startswith(expected), f"{client.node} gets {expected} from {there}", refusal)
    clients[1].put("acl/policy", {"Name": "copied"})
    until("the policy is copied", lambda: clients[1].read("acl/policy/name/copied"))
    return "both ways"


def a_cluster_is_restarted_as_a_whole(stage: Stage, release: Release) -> str:
    servers, client = start_cluster(stage, release)
    for server in servers:
        server.kill()
    # A majority is enough.
    for server in servers[:2]:
        server.launch_with(QUORATE_BIN)
    until("it serves", lambda: servers[0].put("kv/upgraded", b"1"))
    expect(active_format(servers[0]) == BASELINE, "the baseline is active, and nothing later")
    client.stop()
    client.launch_with(release.binary())
    until("the client agent is told to upgrade", lambda: REFUSAL_OF_OUTDATED in client.log_path.read_text())
    client.stop()
    for node in [servers[2], client]:
        node.launch_with(QUORATE_BIN)
    stage.await_voters(3)
    stage.check_keys(client)
    return f"{len(stage.writer.acknowledged)} writes"


def a_server_that_skips_a_release_is_refused_and_goes_back(stage: Stage, release: Release) -> str:
    servers, client = start_cluster(stage, release)
    skipping = servers[0]
    skipping.stop()
    skipping.launch_with(QUORATE_BIN)
    until("it says how to upgrade", lambda: REFUSAL_OF_OUTDATED in skipping.log_path.read_text())
    # Even as the leader, it activates nothing that would stop the others.
    [listed] = [it for it in servers[1].read("operator/raft/configuration")["Servers"] if it["Node"] == skipping.node]

    def has_declined() -> bool:
        refusal_of(servers[1], "POST", f"operator/raft/transfer-leader?id={listed['ID']}")
        return "can't serve as the leader" in skipping.log_path.read_text()

    until("it has declined to lead", has_declined)
    stage.writer.await_progress()
    skipping.stop()
    skipping.launch_with(release.binary())
    stage.await_voters(3)
    stage.check_keys(client)
    return f"{len(stage.writer.acknowledged)} writes"


def an_unfinalized_upgrade_is_finalized_by_the_first_new_leader(stage: Stage, release: Release) -> str:
    servers, client = start_cluster(stage, release)
    for node in [*servers, client]:
        stage.switch(node, PREVIOUS.binary())
    expect(active_format(servers[0]) < BASELINE, "the previous upgrade is not finalized")
    for node in [*servers, client]:
        stage.switch(node, QUORATE_BIN)
    expect(active_format(servers[0]) == BASELINE, "the baseline is active, and nothing later")
    return f"{len(stage.writer.acknowledged)} writes"


OF_PREVIOUS = [
    a_cluster_is_upgraded_server_by_server,
    an_upgrade_is_undone,
    datacenters_and_client_agents_of_both_releases_understand_each_other,
]
OF_OUTDATED = [
    a_cluster_is_restarted_as_a_whole,
    a_server_that_skips_a_release_is_refused_and_goes_back,
    an_unfinalized_upgrade_is_finalized_by_the_first_new_leader,
]
