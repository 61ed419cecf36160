"""Replicated key prefixes."""

import base64
import time

from clients import repeating
from node import Node
from story import becomes, same, scenario, wait
from wan import Wan

TRANSACTIONS = 20
# Some twenty reads for each transaction.
SAMPLE_PAUSE_SECONDS = 0.002


def keys(agent: Node) -> dict[str, bytes]:
    """All keys of an agent's datacenter, from one read."""
    return {entry["Key"]: base64.b64decode(entry["Value"]) for entry in agent.read("kv/?recurse")}


def setting(value: bytes, *names: str) -> list[dict]:
    """A transaction that gives these keys one value."""
    return [{"KV": {"Verb": "set", "Key": name, "Value": base64.b64encode(value).decode()}} for name in names]


@scenario
def key_replication(wan: Wan) -> None:
    """A copy is read-only, never shows half a transaction, catches up after a cut, and stays after `-stop`."""
    east, west = wan.federation("east", "west")
    east.put("txn", setting(b"0", "config/a", "config/b", "configure"))
    east.put(f"kv/config/a?flags=7&acquire={east.put('session/create', {'NodeChecks': []})['ID']}", b"0")
    west.command("operator datacenters replicate -owner=east config/")
    becomes(lambda: keys(west), {"config/a": b"0", "config/b": b"0"})
    same([(entry["Flags"], entry.get("Session")) for entry in west.read("kv/config/a")], [(7, None)])
    for write in ("PUT", "kv/config/c", b"1"), ("DELETE", "kv/config/a"), ("PUT", "txn", setting(b"1", "config/a")):
        assert west.ask(*write).status >= 400, write
    west.ask("DELETE", "kv/conf?recurse")
    same(keys(west), {"config/a": b"0", "config/b": b"0"})

    def sample() -> dict[str, bytes]:
        time.sleep(SAMPLE_PAUSE_SECONDS)
        return keys(west)

    with repeating(sample) as states:
        for number in range(1, TRANSACTIONS + 1):
            west.put("txn?dc=east", setting(b"%d" % number, "config/a", "config/b"))
        becomes(lambda: west.value("config/a"), b"%d" % TRANSACTIONS)
    same([state for state in states if state["config/a"] != state["config/b"]], [])

    wan.cut_off("east")
    east.call("DELETE", "kv/config/b")
    east.put("kv/config/a", b"last")
    wait(lambda: west.replication("keys")["LagSeconds"] >= 1, "the lag grows")
    west.restart()
    becomes(lambda: west.value("config/b"), b"%d" % TRANSACTIONS)
    wan.heal()
    becomes(lambda: keys(west), {"config/a": b"last"})
    becomes(lambda: west.replication("keys")["LagSeconds"], 0)

    east.command("operator datacenters replicate -stop config/")
    wait(lambda: west.put("kv/config/own", b"1"), "the copy is writable")
    same(keys(west), {"config/a": b"last", "config/own": b"1"})


@scenario
def key_consent(wan: Wan) -> None:
    """Keys that a copy would replace stay until the operator accepts. The owner need not be the primary."""
    east, west, north = wan.federation("east", "west", "north")
    north.put("kv/config/a", b"north")
    west.put("txn", setting(b"west", "config/own", "other"))
    east.command("operator datacenters replicate -owner=north config/")
    becomes(lambda: keys(east), {"config/a": b"north"})
    wait(lambda: "config/own" in str(west.replication("keys")["Conflicts"]), "the conflict is listed")
    same(keys(west), {"config/own": b"west", "other": b"west"})
    west.command("operator datacenters accept -prefix=config/")
    becomes(lambda: keys(west), {"config/a": b"north", "other": b"west"})
