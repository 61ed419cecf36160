"""The gossip keys of a server that gets a WAN pool."""

import base64

from node import Node
from story import becomes, long_scenario, same
from wan import Wan, bootstrap, federate, ready

OLD_KEY, NEW_KEY = (base64.b64encode(bytes([byte]) * 32).decode() for byte in (1, 2))


def keys(agent: Node) -> dict[str, set[str]]:
    """The installed keys, by pool."""
    return {"wan" if pool["WAN"] else pool["Datacenter"]: set(pool["Keys"]) for pool in agent.read("operator/keyring")}


@long_scenario
def keyring_of_a_new_wan_pool(wan: Wan) -> None:
    """The new pool starts with the LAN's keys, so a rotation that began before the restart can be finished."""
    east = wan.add_node("east", encrypt=OLD_KEY, ports={"serf_wan": -1})
    bootstrap([east])
    ready(east)
    client = wan.client(east, encrypt=OLD_KEY)
    east.command(f"keyring -install={NEW_KEY}")
    same(keys(client), {"east": {OLD_KEY, NEW_KEY}})

    east.restart(ports={})
    becomes(lambda: keys(client), {pool: {OLD_KEY, NEW_KEY} for pool in ["wan", "east"]})
    becomes(lambda: len(east.read("agent/members")), 2)
    east.command(f"keyring -use={NEW_KEY}")
    east.command(f"keyring -remove={OLD_KEY}")
    federate(east, wan.server("west", encrypt=NEW_KEY))
    becomes(lambda: keys(client), {pool: {NEW_KEY} for pool in ["wan", "east", "west"]})
