"""What comes back: servers on new addresses, an agent after a restart, and old entries after a restore."""

import socket
import time
from urllib.parse import quote

from lib import network
from lib.agents import Agent, have_formed
from stage import AUTOPILOT, Checks, Stage, eventually, health, logs, require, start, status, writes

# The regular comparison of an agent's entries comes a minute after its start, at the earliest.
REPAIR_SECONDS_MAX = 20


def put(agent: Agent, path: str, body: object = None) -> bytes:
    """A write that must succeed."""
    code, answer = agent.request("PUT", f"/v1/{path}", body)
    assert code == 200, f"{path}: {code} {answer!r}"
    return answer


def checks_of(observer: Agent, node: Agent) -> dict[str, dict]:
    """The checks of a node in the catalog, by id."""
    return {check["CheckID"]: check for check in observer.get(f"/v1/health/node/{node.name}") or []}


def all_servers_move(stage: Stage) -> Checks:
    """The client agent's `retry_join` has only the old addresses."""
    old = stage.servers(3)
    client = stage.start("c1", retry_join=[server.address for server in old])
    stage.wait_until_acquainted()
    # An orderly stop saves the members.
    for server in old:
        server.stop()
    # It can't answer before the servers have found each other.
    client.freeze()
    subnet, last = client.address.rsplit(".", 1)
    join = [f"{subnet}.{int(last) + number}" for number in (1, 2, 3)]
    moved = [stage.start(server.name, server=True, retry_join=join, autopilot=AUTOPILOT) for server in old]
    require(lambda: have_formed(moved), "the servers voted again")
    client.thaw()
    yield "all servers see the client agent", eventually(lambda: all(status(server, client) == "alive" for server in moved))
    yield "it writes again", eventually(lambda: writes(client, "moved"))
    yield "its node is healthy", eventually(lambda: health(moved[0], client) == "passing")


def quick_restart(stage: Stage) -> Checks:
    """Checks of every kind, and a sidecar, keep their status."""
    # The restart must not count as a failure, however busy the machine is.
    patient = {"gossip_lan": {"suspicion_mult": 30}}
    [server] = stage.servers(1, connect={"enabled": True}, **patient)
    with socket.create_server((network.OWN_ADDRESS, 0), backlog=1024) as target:
        port = target.getsockname()[1]
        tcp = {"tcp": f"{network.OWN_ADDRESS}:{port}", "interval": "3s", "success_before_passing": 2}
        settings = {"leave_on_terminate": False, "enable_script_checks": True, "checks": [{"id": "file", "name": "file"} | tcp]}
        client = stage.client("c1", **settings, **patient)
        sidecar = {"Address": network.OWN_ADDRESS, "Port": port}
        put(client, "agent/service/register", {"Name": "web", "Connect": {"SidecarService": sidecar}})
        for name, check in {
            "script": {"Args": ["true"], "Interval": "3s"},
            "alias": {"AliasNode": server.name},
            "unreported": {"TTL": "1h", "Status": "passing"},
        }.items():
            put(client, "agent/check/register", {"Name": name} | check)
        statuses = lambda: [check["Status"] for check in checks_of(server, client).values()]
        require(lambda: statuses() == ["passing"] * 7, "all checks passed")
        before = checks_of(server, client)
        put(client, "session/create", {"NodeChecks": list(before)})
        for end in (client.stop, client.kill):
            end()
            start(client)
            # Once this has arrived, so has what the agent wrote at its start.
            put(client, "agent/service/register", {"Name": f"zz-{end.__name__}"})
            require(lambda end=end: server.get(f"/v1/catalog/service/zz-{end.__name__}"), "the agent had synced")
            yield f"{end.__name__}: the session stays", len(server.get("/v1/session/list")) == 1
            yield f"{end.__name__}: all checks pass", statuses() == ["passing"] * 7
        client.kill()
    start(client)
    yield "a failure during the restart is found", eventually(lambda: checks_of(server, client)["file"]["Status"] == "critical")


def restore_deregistered(stage: Stage) -> Checks:
    """A snapshot has services and checks that the agents have removed since."""
    [server] = stage.servers(1)
    agents = [server, stage.client("c1")]
    entries = lambda: len(server.get("/v1/catalog/service/web")) + sum("disk" in checks_of(server, it) for it in agents)
    for agent in agents:
        put(agent, "agent/service/register", {"Name": "web"})
        put(agent, "agent/check/register", {"Name": "disk", "TTL": "1h"})
    require(lambda: entries() == 4, "all were registered")
    stage.output(server, "snapshot", "save", "old.snap")
    for agent in agents:
        put(agent, "agent/service/deregister/web")
        put(agent, "agent/check/deregister/disk")
    require(lambda: entries() == 0, "all were deregistered")
    stage.output(server, "snapshot", "restore", "old.snap")
    restored = time.monotonic()
    yield "they are removed again", eventually(lambda: entries() == 0) and time.monotonic() - restored < REPAIR_SECONDS_MAX


def large_node(stage: Stage) -> Checks:
    """Each check repeats its service's tags, so the node's entries don't fit into a message."""
    [server] = stage.servers(1)
    # From a file, because a request would sync a file for each check.
    services = [{"name": name, "tags": ["t" * 60_000], "checks": [{"ttl": "1h"}] * 600} for name in ("one", "two")]
    client = stage.start("c1", leave_on_terminate=False, services=services)
    # Once they are registered, it can't read its own health, for which `stage.client` would wait.
    stage.output(client, "join", server.address)
    put(client, "agent/service/register", {"Name": "web", "Check": {"CheckID": "web", "TTL": "1h", "Status": "passing"}})
    statuses = lambda: [check["Status"] for check in server.get("/v1/health/checks/web")]
    require(lambda: statuses() == ["passing"], "the small service was registered")
    large = lambda: server.get("/v1/health/node/c1?filter=" + quote('CheckID == "service:two:600"'))
    require(large, "the large ones were registered")
    client.stop()
    start(client)
    yield "the agent says that it can't compare them", logs(client, "too large to be compared")
    put(client, "agent/check/fail/web")
    yield "a failure reaches the catalog", eventually(lambda: statuses() == ["critical"])


STORIES = [all_servers_move, quick_restart, restore_deregistered, large_node]
