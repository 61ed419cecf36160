"""`encrypt` and `keyring`: the gossip key is rotated in service."""

import re

from lib.agents import Agent
from stage import Checks, Stage, eventually, pool, require, start, status, writes


def listed(stage: Stage, agent: Agent, flag: str = "-list") -> dict[str, str]:
    """Each key of the pool, with how many of the members have it."""
    return dict(re.findall(r"(\S+) \[(\d+/\d+)\]", stage.command(agent, "keyring", flag)[1]))


def key_rotation(stage: Stage) -> Checks:
    """The documented steps, then a restart with the old key still in the configuration."""
    old, new, wrong = (stage.output(None, "keygen").strip() for _ in range(3))
    # Members get some gossip intervals to answer `keyring`. The default interval leaves them seconds.
    settings = {"encrypt": old, "gossip_lan": {"retransmit_mult": 8}}
    agents = [*stage.servers(3, **settings), stage.client("c1", **settings)]
    server, client = agents[0], agents[-1]
    yield "all members have the configured key", listed(stage, client) == {old: "4/4"}
    code, printed = stage.command(server, "keyring", "-use", new)
    yield "a key can't be used before it is installed", code == 1 and "install it first" in printed
    stage.output(client, "keyring", "-install", new)
    yield "-install reaches all members", listed(stage, server) == {old: "4/4", new: "4/4"}
    code, printed = stage.command(server, "keyring", "-remove", old)
    yield "the primary key can't be removed", code == 1 and "this is the primary key" in printed
    stage.output(server, "keyring", "-use", new)
    yield "-use reaches all members", listed(stage, client, "-list-primary") == {new: "4/4"}
    stage.output(agents[1], "keyring", "-remove", old)
    yield "-remove reaches all members", listed(stage, client) == {new: "4/4"}

    for agent in (agents[2], client):
        agent.kill()
    require(lambda: status(server, client) == "failed", "the client agent had failed")
    for agent in (agents[2], client):
        start(agent)
    stage.output(client, "join", server.address)
    yield "restarted agents have only the new key", eventually(lambda: listed(stage, server) == {new: "4/4"})
    yield "they take writes", eventually(lambda: writes(client, "rotated") and writes(agents[2], "rotated"))

    for name, key in [("removed", old), ("wrong", wrong), ("missing", "")]:
        stranger = stage.start(name, encrypt=key)
        code, _ = stage.command(stranger, "join", server.address)
        are_apart = status(server, stranger) == "absent" and pool(stranger) == {name: "alive"}
        yield f"an agent with a {name} key is refused", code == 1 and are_apart
        stranger.kill()
    yield "an agent with the new key joins", status(server, stage.client("c2", encrypt=new)) == "alive"


STORIES = [key_rotation]
