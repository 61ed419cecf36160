"""`operator raft recover`, by the steps of docs/operating/clusters.md, "A lost majority"."""

import pathlib
import re

from lib.agents import Agent, have_formed, leader_of
from stage import Checks, Stage, eventually, logs, reads, require, start, status, writes


def files(agent: Agent) -> dict[pathlib.Path, bytes]:
    """Everything in an agent's data directory."""
    return {path: path.read_bytes() for path in agent.data.rglob("*") if path.is_file()}


def lost_majority(stage: Stage) -> Checks:
    """A follower continues alone. Later the lost servers turn up, still a majority of the old cluster."""
    servers = stage.servers(3)
    client = stage.client("c1")
    leader = leader_of(servers)
    survivor = next(server for server in servers if server is not leader)
    lost = [server for server in servers if server is not survivor]
    require(lambda: writes(client, "before") and reads(survivor, "before", "stale"), "the survivor had the key")
    for server in lost:
        server.kill()
    yield "one of three servers takes no writes", not writes(survivor, "refused")

    recover = ["operator", "raft", "recover", f"-data-dir={survivor.data}"]
    code, printed = stage.command(None, *recover, "-yes")
    yield "recover refuses the directory of a running server", code == 1 and "in use" in printed
    survivor.stop()
    before = files(survivor)
    plan = stage.output(None, *recover)
    drops_lost = sorted(re.findall(r"Dropped: (\S+)", plan)) == [server.name for server in lost]
    yield "the plan says who stays and who is dropped", plan.startswith(f"{survivor.name} ") and drops_lost
    yield "nothing changes without -yes", files(survivor) == before
    stage.output(None, *recover, "-yes")
    start(survivor)
    yield "after -yes, the survivor is the only server", eventually(lambda: have_formed([survivor]))
    yield "it has kept the data", eventually(lambda: reads(survivor, "before"))
    yield "it takes writes", eventually(lambda: writes(survivor, "after"))
    yield "the client agent follows without a restart", eventually(lambda: reads(client, "after"))
    new = stage.start("s4", server=True, retry_join=[survivor.address])
    yield "a new server votes", eventually(lambda: have_formed([survivor, new]))
    yield "it gets the data", eventually(lambda: reads(new, "before", "stale") and reads(new, "after", "stale"))

    for server in lost:
        start(server)
    yield "the old servers are refused, and say why", all(logs(server, "different cluster") for server in lost)
    require(lambda: writes(lost[0], "old"), "the old servers had a leader of their own")
    are_out = all(status(survivor, server) in ("absent", "failed", "left") for server in lost)
    yield "they are neither members nor peers", are_out and eventually(lambda: have_formed([survivor, new]))
    yield "their writes stay out", survivor.request("GET", "/v1/kv/old")[0] == 404
    yield "the client agent stays with the recovered cluster", writes(client, "last") and reads(survivor, "last")


STORIES = [lost_majority]
