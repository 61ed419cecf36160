"""ACLs across datacenters: replication, consent, and a primary that is away or moves."""

import shutil

from clients import repeating
from node import Node
from story import becomes, long_scenario, refused, same, scenario, wait
from tokens import MANAGEMENT, create, delete, secured, start_primary, start_secondary, stores, works
from wan import Wan, linked, ready

LAG = "quorate.federation.replication.lag_seconds"


def three_datacenters(wan: Wan) -> list[Node]:
    """A primary and two secondaries that have copied its tokens."""
    east = start_primary(wan, "east")
    servers = [east, start_secondary(wan, "west", east), start_secondary(wan, "north", east)]
    linked(*servers)
    token = create(east)
    wait(lambda: all(stores(server, token) for server in servers), "tokens are replicated")
    return servers


def epoch(server: Node) -> tuple[int, str]:
    """Its number, and the primary."""
    federation = server.federation()
    return federation["Epoch"], federation["Primary"]


@scenario
def acl_read_after_write(wan: Wan) -> None:
    """An ACL write through any agent of a secondary is in effect there when it returns."""
    east = start_primary(wan, "east")
    west = wan.cluster("west", retry_join_wan=[east.address], **secured("east"))
    for server in west:
        server.token = MANAGEMENT
    ready(*west)
    linked(east, *west)
    client = wan.client(west[0], **secured("east"))
    for agent in *west, client:
        policy = agent.put("acl/policy", {"Name": agent.name, "Rules": 'key_prefix "" { policy = "read" }'})
        role = agent.put("acl/role", {"Name": agent.name, "Policies": [{"ID": policy["ID"]}]})
        token = create(agent, Policies=[], Roles=[{"ID": role["ID"]}])
        assert works(agent, token) and stores(agent, token) and stores(east, token), agent
        agent.put(f"acl/policy/{policy['ID']}", {"Name": agent.name, "Rules": 'key_prefix "" { policy = "deny" }'})
        assert not works(agent, token), agent
        delete(agent, token)
        refused(agent.ask("GET", "kv/a", token=token["SecretID"]), 403, "ACL not found")
    local = create(client, Local=True)
    assert works(client, local) and not works(east, local)
    refused(client.ask("GET", "kv/a?dc=east", token=local["SecretID"]), 403)


@scenario
def primary_away(wan: Wan) -> None:
    """Replicated, local and cached tokens work, other ACL writes fail, and the lag grows."""
    east = start_primary(wan, "east")
    west = start_secondary(wan, "west", east)
    caching = start_secondary(wan, "north", east, enable_token_replication=False, token_ttl="1s")
    used, unused = create(west), create(west)
    assert works(caching, used)
    wan.cut_off("east")
    wait(lambda: west.replication("acls")["LagSeconds"] >= 2, "the lag grows")
    wait(lambda: any(west.gauges(LAG)), "the metric shows the lag")
    assert works(west, unused) and works(west, create(west, Local=True))
    assert works(caching, used) and not works(caching, unused)
    becomes(lambda: west.link("east"), "down")
    refused(west.ask("PUT", "acl/token", {}), 500)
    refused(west.ask("PUT", "acl/policy", {"Name": "new"}), 500)
    delete(east, used)
    wan.heal()
    becomes(lambda: [works(west, used), works(caching, used)], [False, False])
    becomes(lambda: west.replication("acls")["LagSeconds"], 0)


@long_scenario
def replication_fails(wan: Wan) -> None:
    """The replication token is revoked: the error shows in all three places, and a new token repairs it."""
    east = start_primary(wan, "east")
    replication = create(east)
    west = start_secondary(wan, "west", east, tokens={"agent": MANAGEMENT, "replication": replication["SecretID"]})
    create(west)
    delete(east, replication)
    wait(lambda: "ACL not found" in west.replication("acls")["Error"], "the error is reported")
    token = create(east)
    wait(lambda: west.replication("acls")["LagSeconds"] >= 1, "the lag grows")
    for text in east.command("operator datacenters"), west.log.read_text(), west.read("acl/replication")["LastErrorMessage"]:
        assert "ACL not found" in text, text
    assert not stores(west, token)
    west.command(f"acl set-agent-token replication {MANAGEMENT}")
    wait(lambda: stores(west, token), "replication goes on")
    becomes(lambda: west.replication("acls")["Error"], "")


@scenario
def acl_consent(wan: Wan) -> None:
    """A datacenter that becomes a secondary keeps its own ACLs until the operator accepts their loss."""
    east, west = start_primary(wan, "east"), start_primary(wan, "west")
    theirs, own, local = create(east), create(west), create(west, Local=True)
    west.put("acl/policy", {"Name": "only-in-west"})
    west.restart(primary_datacenter="east", retry_join_wan=[east.address])
    wait(lambda: west.replication("acls")["Conflicts"], "replication stops")
    wait(lambda: "only-in-west" in east.command("operator datacenters"), "the command lists what would be lost")
    assert works(west, own) and not stores(west, theirs)
    refused(west.ask("PUT", "operator/datacenters/accept?acls", token=""), 403)
    east.command("operator datacenters accept -datacenter=west -acls")
    wait(lambda: stores(west, theirs), "replication starts")
    assert works(west, local) and not works(west, own)
    assert "only-in-west" not in [policy["Name"] for policy in west.read("acl/policies")]


@long_scenario
def wiped_primary(wan: Wan) -> None:
    """A primary that comes back without its data deletes nothing in a secondary."""
    east = start_primary(wan, "east")
    west = start_secondary(wan, "west", east)
    token = create(west)
    east.kill()
    shutil.rmtree(east.data)
    east.restart(retry_join_wan=[west.address])
    wait(lambda: west.replication("acls")["Conflicts"], "replication stops")
    assert works(west, token)


@scenario
def planned_promotion(wan: Wan) -> None:
    """The primary moves while all datacenters write tokens. No write fails or is lost, and a restart undoes nothing."""
    east, west, north = servers = three_datacenters(wan)
    revoked, (number, _) = create(west), epoch(east)
    refused(north.ask("PUT", "operator/datacenters/promote/west", token=""), 403)
    # Each writer asks a different datacenter than its own, so that the round trip paces it.
    writers = [lambda it=it, to=to: it.put(f"acl/token?dc={to.datacenter}", {}) for it, to in zip(servers, [west, north, east])]
    with repeating(*writers) as written:
        wait(lambda: written, "tokens are written")
        delete(east, revoked)
        north.command("operator datacenters promote west")
        moved = epoch(west)
        assert moved[0] > number and moved[1] == "west", moved
        becomes(lambda: set(map(epoch, servers)), {moved})
    wanted = {token["AccessorID"] for token in written}
    for server in servers:
        becomes(lambda it=server: wanted - {token["AccessorID"] for token in it.read("acl/tokens")}, set())
        becomes(lambda it=server: works(it, revoked), False)
    east.kill()
    token = create(north)
    east.start()
    wait(lambda: stores(east, token), "the old primary is a secondary")
    same(epoch(east), moved)


@scenario
def forced_promotion(wan: Wan) -> None:
    """The new primary has missed two revocations. Both hold, while the old primary's other writes are lost."""
    east, west, north = servers = three_datacenters(wan)
    early, late, kept = create(west), create(west), create(west)
    number, _ = epoch(east)
    wait(lambda: stores(north, kept), "tokens are replicated")
    wan.cut_off("west")
    delete(north, early)
    wan.cut_off("east")
    west.command("operator datacenters promote -force west")
    moved = epoch(west)
    assert moved[0] > number and moved[1] == "west", moved
    assert works(west, early)
    delete(east, late)
    lost, new = create(east), create(west)

    for server, revoked in (north, early), (east, late):
        wan.reconnect("west", server.datacenter)

        def has_caught_up(server: Node = server, revoked: dict = revoked) -> bool:
            assert not works(server, revoked), f"a revoked token is back at {server}"
            return stores(server, new) and not works(west, revoked)

        wait(has_caught_up, f"{server} follows the new primary, which learns of the revocation")
    for server in servers:
        becomes(lambda it=server: [works(it, token) for token in (early, late, lost)], [False] * 3)
        assert works(server, kept) and works(server, new), server
        same(epoch(server), moved)
