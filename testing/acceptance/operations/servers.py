"""`operator raft` and `operator autopilot`, and what a new leader does about the dead one."""

import contextlib
import http.client
import json

from lib.agents import HTTP_PORT, Agent, have_formed, leader_of, raft_servers
from stage import Checks, Stage, eventually, health, require, status, writes


def peer(servers: list[Agent], server: Agent) -> dict:
    """A server's entry in the Raft configuration; empty if there is none."""
    return next((entry for entry in raft_servers(servers) if entry["Node"] == server.name), {})


def id_of(server: Agent) -> str:
    """What Raft knows a server by."""
    return server.get("/v1/agent/self")["Config"]["NodeID"]


def followers_of(servers: list[Agent]) -> list[Agent]:
    """All servers but the leader."""
    leader = leader_of(servers)
    return [server for server in servers if server is not leader]


def raft_peers(stage: Stage) -> Checks:
    """Leadership moves on request, and dead servers are removed by hand."""
    servers = stage.servers(5)
    client = stage.client("c1")
    target = followers_of(servers)[-1]
    # On a busy machine a transfer may time out, and says so. An operator would try again.
    transfer = lambda at, *flags: stage.command(at, "operator", "raft", "transfer-leader", *flags)[0] == 0  # noqa: E731
    require(lambda: transfer(client, f"-id={id_of(target)}") or leader_of(servers) is target, "the transfer succeeded")
    yield "transfer-leader -id makes that server lead", eventually(lambda: leader_of(servers) is target)
    yield "transfer-leader picks a different server", eventually(lambda: transfer(target) and leader_of(servers) is not target)

    first, second, third, _ = followers_of(servers)
    remove_peer = ["operator", "raft", "remove-peer"]
    for name, dead, command in [
        ("remove-peer -id", first, [*remove_peer, f"-id={id_of(first)}"]),
        ("remove-peer -address", second, [*remove_peer, f"-address={second.address}:8300"]),
        ("force-leave", third, ["force-leave", third.name]),
    ]:
        dead.kill()
        servers.remove(dead)
        # The leader would add a server again that still seems alive.
        require(lambda: all(status(one, dead) == "failed" for one in [client, *servers]), f"{dead.name} had failed")
        require(lambda: peer(servers, dead), f"{dead.name} was listed as a peer")
        stage.output(client, *command)
        yield f"{name} removes a dead server", eventually(lambda: have_formed(servers))
    yield "the last two of five servers take writes", eventually(lambda: writes(client, "shrunk"))


def autopilot_state(stage: Stage, agent: Agent) -> tuple[bool, int, list[str]] | None:
    """Whether the cluster is healthy, how many servers may fail, and which ones are not healthy."""
    code, printed = stage.command(agent, "operator", "autopilot", "state", "-format=json")
    if code != 0:
        return None
    state = json.loads(printed)
    unhealthy = [server["Name"] for server in state["Servers"].values() if not server["Healthy"]]
    return state["Healthy"], state["FailureTolerance"], unhealthy


def autopilot(stage: Stage) -> Checks:
    """The state follows the servers, and a change of the configuration takes effect."""
    servers = stage.servers(3)
    client = stage.client("c1")
    yield "three healthy servers tolerate a failure", eventually(lambda: autopilot_state(stage, client) == (True, 1, []))
    words = lambda: " ".join(stage.command(client, "operator", "autopilot", "state")[1].split())  # noqa: E731
    yield "state names the leader", eventually(lambda: f"Leader: {id_of(leader_of(servers))}" in words())
    configuration = lambda at: set(stage.output(at, "operator", "autopilot", "get-config").splitlines())  # noqa: E731
    before = configuration(client)
    yield "get-config shows the configured values", {"CleanupDeadServers = false", "LastContactThreshold = 2s"} <= before
    stored = lambda: json.loads(client.request("GET", "/v1/operator/autopilot/configuration")[1])["ModifyIndex"] > 0  # noqa: E731
    yield "the leader stores them", eventually(stored)

    dead, follower = followers_of(servers)
    dead.kill()
    servers.remove(dead)
    yield "state shows a dead server", eventually(lambda: autopilot_state(stage, client) == (False, 0, [dead.name]))
    code, printed = stage.command(client, "operator", "autopilot", "health")
    yield "health fails and names it", code == 2 and f"{dead.name} {dead.address}:8300 voter false" in " ".join(printed.split())
    stage.output(client, "operator", "autopilot", "set-config", "-cleanup-dead-servers=true", "-max-trailing-logs=777")
    changed = configuration(follower) - before
    yield "set-config changes only what it names", changed == {"CleanupDeadServers = true", "MaxTrailingLogs = 777"}
    warned = lambda: any("keeps its vote" in server.log.read_text(errors="replace") for server in servers)  # noqa: E731
    yield "the dead server keeps its vote", eventually(warned) and eventually(lambda: have_formed([*servers, dead]))
    servers.append(stage.start("s4", server=True, retry_join=[follower.address]))
    yield "autopilot removes it once a replacement votes", eventually(lambda: have_formed(servers))
    yield "the three are healthy", eventually(lambda: autopilot_state(stage, client) == (True, 1, []))
    yield "health succeeds", eventually(lambda: stage.command(client, "operator", "autopilot", "health")[0] == 0)


def lock(agent: Agent) -> str:
    """Locks the key with an agent's name for its node, and returns the session."""
    session = json.loads(agent.request("PUT", "/v1/session/create", {})[1])["ID"]
    assert agent.request("PUT", f"/v1/kv/{agent.name}?acquire={session}", b"held")[1].strip() == b"true"
    return session


def dead_leader(stage: Stage) -> Checks:
    """A leader can't report its own death, so its successor must."""
    servers = stage.servers(3)
    sessions = {server.name: lock(server) for server in servers}
    dead = leader_of(servers)
    dead.kill()
    del sessions[dead.name]
    survivor = next(server for server in servers if server is not dead)
    yield "its serfHealth turns critical", eventually(lambda: health(survivor, dead) == "critical")
    outputs = [check["Output"] for check in survivor.get(f"/v1/health/node/{dead.name}")]
    yield "the check has Consul's text", outputs == ["Agent not live or unreachable"]
    remaining = lambda: {one["Node"]: one["ID"] for one in survivor.get("/v1/session/list") or []}  # noqa: E731
    yield "its session ends, and the others stay", eventually(lambda: remaining() == sessions)
    holders = {entry["Key"]: entry.get("Session") for entry in survivor.get("/v1/kv/?recurse")}
    yield "only its lock is released", holders == sessions | {dead.name: None}
    dead.start()
    yield "its serfHealth passes after a restart", eventually(lambda: health(survivor, dead) == "passing")


def leader_reports(agent: Agent) -> tuple:
    """Whom an agent names as the leader, and whether a stale read says that there is one."""
    connection = http.client.HTTPConnection(agent.address, HTTP_PORT, timeout=10)
    with contextlib.closing(connection):
        connection.request("GET", "/v1/catalog/nodes?stale")
        is_known = connection.getresponse().getheader("X-Consul-KnownLeader")
    peers = (agent.get("/v1/operator/raft/configuration?stale") or {}).get("Servers", [])
    return agent.get("/v1/status/leader"), is_known, [peer["Leader"] for peer in peers].count(True)


def no_leader(stage: Stage) -> Checks:
    """Only one server knows how many to expect. Nobody names a leader before there is one, or after it has died."""
    first = stage.start("s1", server=True, bootstrap_expect=3)
    client = stage.start("c1", retry_join=[first.address])
    is_empty = lambda agent: (agent.get("/v1/status/leader"), agent.get("/v1/status/peers")) == ("", [])  # noqa: E731
    yield "status is empty before the first leader", is_empty(first) and eventually(lambda: is_empty(client))
    servers = [first, *(stage.start(name, server=True, retry_join=[first.address]) for name in ["s2", "s3"])]
    yield "servers without bootstrap_expect count", eventually(lambda: have_formed(servers))
    last = followers_of(servers)[0]
    for agent in [last, client]:
        names_leader = lambda: leader_reports(agent) == (f"{leader_of(servers).address}:8300", "true", 1)  # noqa: B023, E731
        yield f"{agent.name} names the leader", eventually(names_leader)
    for server in servers:
        if server is not last:
            server.kill()
    for agent in [last, client]:
        yield f"{agent.name} names no dead leader", eventually(lambda: leader_reports(agent) == ("", "false", 0))  # noqa: B023
    yield "nor does info", "leader_addr = \n" in stage.output(last, "info")
    yield "the peers are still listed", len(last.get("/v1/status/peers")) == 3


STORIES = [raft_peers, autopilot, dead_leader, no_leader]
