"""Redundancy zones and read replicas, as in docs/operating/zones.md."""

import json
import socket

from lib import dns
from lib.agents import DNS_PORT, Agent, raft_servers
from stage import AUTOPILOT, SECONDS_MAX, Checks, Stage, eventually, reads, require, start, writes


def voters(observer: Agent) -> list[str]:
    """The names of the servers that vote."""
    return sorted(server["Node"] for server in raft_servers([observer]) if server["Voter"])


def state(observer: Agent) -> dict:
    """Autopilot's state; without servers if there is no answer."""
    return observer.get("/v1/operator/autopilot/state") or {"Servers": {}}


def types(observer: Agent) -> list[str]:
    """What the healthy servers are meant to be."""
    return sorted(server["NodeType"] for server in state(observer)["Servers"].values() if server["Healthy"])


def tolerances(observer: Agent) -> list[int | None]:
    """The failure tolerance, the optimistic one, and that of each zone."""
    found = state(observer)
    zones = [zone["FailureTolerance"] for zone in found.get("RedundancyZones", {}).values()]
    return [found.get("FailureTolerance"), found.get("OptimisticFailureTolerance"), *zones]


def prints(stage: Stage, agent: Agent, *texts: str) -> bool:
    """Whether `operator autopilot state` has all these texts."""
    printed = stage.command(agent, "operator", "autopilot", "state")[1]
    return all(text in printed for text in texts)


def resolves(agent: Agent) -> bool:
    """Whether an agent's DNS knows the agent's own address."""
    with socket.socket(type=socket.SOCK_DGRAM) as udp:
        udp.settimeout(SECONDS_MAX)
        udp.sendto(dns.question(f"{agent.name}.node.consul", "A"), (agent.address, DNS_PORT))
        return [record.data for record in dns.read(udp.recv(512)).answer] == [agent.address]


def redundancy_zones(stage: Stage) -> Checks:
    """Two servers in zones a and c, and one in b. All five vote at first."""
    autopilot = AUTOPILOT | {"redundancy_zone_tag": "zone", "cleanup_dead_servers": True}
    servers: dict[str, Agent] = {}
    for name in ("a1", "a2", "b1", "c1", "c2"):
        settings = {"node_meta": {"zone": name[0]}, "retry_join": [server.address for server in servers.values()]}
        servers[name] = stage.start(name, server=True, bootstrap_expect=5, autopilot=autopilot, **settings)
    observer = servers["b1"]

    def zones_vote(zones: str) -> bool:
        return eventually(lambda: [name[0] for name in voters(observer) if servers[name].is_running()] == list(zones))

    yield "each zone has one voter", zones_vote("abc")
    yield "the others stand by", eventually(lambda: types(observer) == ["zone-standby"] * 2 + ["zone-voter"] * 3)
    yield "they add to the optimistic tolerance", eventually(lambda: tolerances(observer) == [1, 3, 1, 0, 1])
    listed = "Redundancy Zones:\n   a:\n      Failure Tolerance: 1\n      Voters:\n"
    yield "the command lists the zones", eventually(lambda: prints(stage, observer, listed, "Redundancy Zone: c\n"))
    first, second = ("c1", "c2") if "c1" in voters(observer) else ("c2", "c1")
    servers[first].kill()
    yield "a standby replaces its zone's voter", zones_vote("abc")
    yield "the dead server is removed", eventually(lambda: len(raft_servers([observer])) == 4)
    servers[second].kill()
    yield "a different zone makes up for a lost one", eventually(lambda: voters(observer) == ["a1", "a2", "b1"])
    yield "the extra voter shows", eventually(lambda: types(observer) == ["zone-extra-voter"] + ["zone-voter"] * 2)
    yield "writes go on", eventually(lambda: writes(observer, "meanwhile"))
    start(servers[second])
    yield "the zone gets its vote back", zones_vote("abc") and eventually(lambda: reads(servers[second], "meanwhile"))
    turn_off = ("operator", "autopilot", "set-config", "-redundancy-zone-tag=")
    require(lambda: stage.command(observer, *turn_off)[0] == 0, "zones were off")
    yield "without the tag, all vote", zones_vote("aabc") and eventually(lambda: tolerances(observer) == [1, 1])


def restart(stage: Stage, agent: Agent, **settings: object) -> None:
    """Restarts an agent with changed settings."""
    agent.stop()
    file = stage.directory / f"{agent.name}.json"
    file.write_text(json.dumps(json.loads(file.read_text()) | settings))
    start(agent)


def read_replicas(stage: Stage) -> Checks:
    """Three voters and a read replica, which later swaps roles with one of them."""
    settings = {"server": True, "bootstrap_expect": 3, "autopilot": AUTOPILOT}
    replica = stage.start("r", non_voting_server=True, **settings)
    servers = [stage.start(name, retry_join=[replica.address], **settings) for name in ("s1", "s2", "s3")]
    require(lambda: types(replica) == ["read-replica"] + ["voter"] * 3, "all four were healthy")
    yield "a replica does not count for bootstrap_expect", eventually(lambda: voters(replica) == ["s1", "s2", "s3"])
    yield "it forwards writes and answers reads", eventually(lambda: writes(replica, "a") and reads(replica, "a"))
    own = replica.get("/v1/agent/self")["Member"]["Tags"]
    yield "gossip shows it", own["read_replica"] == own["nonvoter"] == "1"
    marked = "/v1/catalog/service/consul?filter=ServiceMeta.read_replica==true"
    yield "the catalog shows it", eventually(lambda: [entry["Node"] for entry in replica.get(marked) or []] == ["r"])
    listed = f"Read Replicas:\n   {own['id']}\n"
    yield "the command shows it", eventually(lambda: prints(stage, replica, listed, "Read Replica:    true\n"))
    transfer = ("operator", "raft", "transfer-leader", f"-id={own['id']}")
    yield "it can't be made the leader", eventually(lambda: "can't lead" in stage.command(replica, *transfer)[1])

    former, *others = servers
    restart(stage, former, read_replica=True)
    is_reported = eventually(lambda: any("replica keeps its vote" in server.log.read_text() for server in servers))
    yield "one of three voters keeps its vote", is_reported and eventually(lambda: voters(former) == ["s1", "s2", "s3"])
    restart(stage, replica, non_voting_server=False)
    yield "it is demoted once a fourth votes", eventually(lambda: voters(former) == ["r", "s2", "s3"])
    require(lambda: reads(former, "a") and resolves(former), "it had caught up")
    for server in (replica, *others):
        server.kill()
    yield "without the voters there is no leader", eventually(lambda: former.get("/v1/status/leader") == "")
    yield "stale reads and DNS go on", reads(former, "a", "stale") and resolves(former)


STORIES = [redundancy_zones, read_replicas]
