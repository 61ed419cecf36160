"""Copies of an agent's data directory, started beside the original."""

import shutil

from lib.agents import Agent, have_formed, leader_of
from returns import put
from stage import Checks, Stage, eventually, health, logs, require, writes


def hold_session(original: Agent) -> None:
    """Registers a check that is in no copy made before, and a session that depends on it."""
    put(original, "agent/check/register", {"Name": "later", "TTL": "1h", "Status": "passing"})
    session = {"NodeChecks": ["serfHealth", "later"]}
    require(lambda: original.request("PUT", "/v1/session/create", session)[0] == 200, "the session was created")


def copy_disk(stage: Stage, original: Agent, *names: str) -> None:
    """Copies its data directory, as a snapshot of the machine would."""
    original.freeze()
    for name in names:
        shutil.copytree(original.data, stage.directory / name)
    original.thaw()


def start_copies(stage: Stage, observer: Agent, original: Agent, **settings: object) -> Checks:
    """One copy has a name of its own, and one has the original's."""
    copy_disk(stage, original, "renamed", "namesake")
    hold_session(original)
    for name, flags in (("renamed", []), ("namesake", [f"-node={original.name}"])):
        copy = stage.start(name, *flags, retry_join=[observer.address], **settings)
        yield f"{name}: gossip refuses it", logs(copy, "is taken by")
        if settings.get("server"):
            # The WAN pool may refuse it first. Until its own pool does, it forwards writes to the real leader.
            yield f"{name}: it knows that it is a copy", logs(copy, "a live member has this server's id")
        # This lasts for seconds, in which the copy would write its node.
        yield f"{name}: it takes no writes", not writes(copy, name)
        stage.command(copy, "leave")
        copy.wait_for_end()
        node = (observer.get(f"/v1/catalog/node/{original.name}") or {}).get("Node", {})
        yield f"{name}: the original keeps its node", node.get("Address") == original.address
        yield f"{name}: and its session", len(observer.get("/v1/session/list")) == 1
    yield "the original is healthy", eventually(lambda: health(observer, original) == "passing")


def copied_server(stage: Stage) -> Checks:
    """The copy finds the leader in its log."""
    servers = stage.servers(3)
    leader = leader_of(servers)
    original = next(server for server in servers if server is not leader)
    yield from start_copies(stage, leader, original, server=True)
    yield "it keeps its vote", have_formed(servers)


def copied_client(stage: Stage) -> Checks:
    """The copy finds no server."""
    [server] = stage.servers(1)
    yield from start_copies(stage, server, stage.client("c1"))


def freeze_original(stage: Stage) -> tuple[Agent, Agent]:
    """Starts a server and a client agent, copies the client's disk, and lets the client fail."""
    [server] = stage.servers(1)
    original = stage.client("c1")
    # The leader can register it first. Its own first write must not be left for the moment when it thaws.
    require(lambda: logs(original, "Synced node info"), "the original had written its node")
    copy_disk(stage, original, "copy")
    original.freeze()
    require(lambda: health(server, original) == "critical", "the original had failed")
    return server, original


def admitted_copy(stage: Stage) -> Checks:
    """Gossip admits a copy while the original has failed. Then both are alive, and must not take turns."""
    server, original = freeze_original(stage)
    copy = stage.start("copy", retry_join=[server.address])
    hold_session(copy)
    original.thaw()
    yield "the agent without the node says why", logs(original, "has this node's id")
    yield "the one with the node keeps its session", len(server.get("/v1/session/list")) == 1


def admitted_namesake(stage: Stage) -> Checks:
    """The same with the original's name. The original comes back, and must leave the node to the copy."""
    server, original = freeze_original(stage)
    copy = stage.start("copy", "-node=c1", retry_join=[server.address])
    node = lambda: server.get("/v1/catalog/node/c1")["Node"]
    require(lambda: node()["Address"] == copy.address, "the copy had the node")
    original.thaw()
    yield "the original learns that it has lost its name", logs(original, "another member has the same name")
    yield "and stops writing", logs(original, "has given this node's name to the member at " + copy.address)
    yield "the copy keeps the node", eventually(lambda: node()["Address"] == copy.address)
    copy.kill()
    yield "without the copy, the original gets it back", eventually(lambda: node()["Address"] == original.address)
    put(original, "agent/service/register", {"Name": "back"})
    yield "and writes again", eventually(lambda: server.get("/v1/catalog/service/back"))


STORIES = [copied_server, copied_client, admitted_copy, admitted_namesake]
