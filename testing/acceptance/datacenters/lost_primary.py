"""The primary datacenter is lost for good: it is rebuilt, or a different one takes over."""

import shutil
from typing import Any

from node import Node
from story import becomes, long_scenario, refused, same, scenario, wait
from tokens import create, delete, secured, start_primary, start_secondary, stores, works
from wan import Wan, federate, linked


def rebuild(server: Node, peer: Node, **settings: Any) -> None:
    """Starts a server again without its data, and waits until it is back in the federation."""
    server.kill()
    shutil.rmtree(server.data)
    server.restart(retry_join_wan=[peer.address], **settings)
    linked(server, peer)


def policies(server: Node) -> set[str]:
    """The names of those that a scenario has created."""
    return {policy["Name"] for policy in server.read("acl/policies") if "global-" not in policy["Name"]}


def restore_older_snapshot(primary: Node, secondary: Node) -> None:
    """Rebuilds the primary from a snapshot that lacks one policy, and checks the steps of the manual."""
    kept, revoked, snapshot = create(secondary), create(secondary), primary.data.with_suffix(".snap")
    secondary.put("acl/policy", {"Name": "older"})
    primary.command(f"snapshot save {snapshot}")
    secondary.put("acl/policy", {"Name": "newer"})
    rebuild(primary, secondary)
    wait(lambda: primary.read("acl/token/self"), "the rebuilt primary has its first token")
    wait(lambda: 'policy "older"' in secondary.replication("acls")["Conflicts"], "replication stops")
    primary.command(f"snapshot restore {snapshot}")
    becomes(lambda: secondary.replication("acls")["Conflicts"], ['policy "newer"'])
    same(policies(secondary), {"older", "newer"})
    assert works(secondary, revoked)
    delete(primary, revoked)
    becomes(lambda: works(secondary, revoked), False)

    secondary.command("operator datacenters accept -acls")
    secondary.put("acl/policy", {"Name": "newest"})
    for server in primary, secondary:
        same((policies(server), server.federation()["Primary"]), ({"older", "newest"}, primary.datacenter))
        assert works(server, kept) and not works(server, revoked), server


@long_scenario
def rebuilt_primary(wan: Wan) -> None:
    """It is restored from an older snapshot. A secondary keeps newer entries until it accepts, but no revoked token."""
    east = start_primary(wan, "east")
    restore_older_snapshot(east, start_secondary(wan, "west", east))


@long_scenario
def rebuilt_promoted_primary(wan: Wan) -> None:
    """The same for a primary whose configuration still names its predecessor."""
    east = start_primary(wan, "east")
    west = start_secondary(wan, "west", east)
    create(west)
    east.command("operator datacenters promote west")
    restore_older_snapshot(west, east)


@long_scenario
def bootstrapped_again(wan: Wan) -> None:
    """Whoever bootstraps the ACLs of an empty primary on a new host gets no access to a secondary."""
    east = start_primary(wan, "east")
    west = start_secondary(wan, "west", east)
    old = create(west)
    east.kill()
    empty = wan.server("east", retry_join_wan=[west.address], **secured("east", tokens={}))
    becomes(lambda: west.read("status/leader?dc=east"), f"{empty.address}:8300")
    new = empty.put("acl/bootstrap")
    wait(lambda: "ACL not found" in west.replication("acls")["Error"], "replication fails")
    same((works(empty, new), works(west, new), works(west, old)), (True, False, True))


@scenario
def promotion_with_own_acls(wan: Wan) -> None:
    """It takes -force. The new primary can then remove the lost one, and nobody's ACLs move."""
    east, west = start_primary(wan, "east"), start_primary(wan, "west")
    federate(east, west)
    name = wait(lambda: east.federation()["Primary"], "the federation has a primary")
    becomes(lambda: west.federation()["Primary"], name)
    lost, heir = (east, west) if name == "east" else (west, east)
    theirs, own = create(lost), create(heir)
    refused(heir.ask("PUT", f"operator/datacenters/promote/{heir.datacenter}"), 409, "no copy of the primary")
    refused(lost.ask("PUT", f"operator/datacenters/remove/{name}"), 409, "primary")
    lost.kill()
    heir.command(f"operator datacenters promote -force {heir.datacenter}")
    lost.start()
    becomes(lambda: lost.federation()["Primary"], heir.datacenter)
    same((works(lost, theirs), works(lost, own), stores(heir, create(lost))), (True, False, False))
    lost.kill()
    heir.command(f"operator datacenters remove {name}")
    becomes(heir.datacenters, {heir.datacenter})
    same((works(heir, own), works(heir, theirs), works(heir, create(heir))), (True, False, True))


@scenario
def secondary_restored_first(wan: Wan) -> None:
    """Both datacenters are rebuilt. Local tokens work again as soon as the primary has their policies and roles."""
    east = start_primary(wan, "east")
    west = start_secondary(wan, "west", east)
    links = [{"ID": west.put("acl/policy", {"Name": "reads", "Rules": 'key_prefix "" { policy = "read" }'})["ID"]}]
    role = west.put("acl/role", {"Name": "reader", "Policies": links})
    tokens = [create(west, Local=True, Policies=links), create(west, Local=True, Policies=[], Roles=[{"ID": role["ID"]}])]
    for server in east, west:
        server.command(f"snapshot save {server.data}.snap")
        server.kill()
        shutil.rmtree(server.data)
    for server in east, west:
        server.start()
    linked(east, west)
    wait(lambda: west.read("acl/token/self"), "the rebuilt secondary knows the first token")
    west.put("acl/policy", {"Name": "copied"})

    west.command(f"snapshot restore {west.data}.snap")
    becomes(lambda: policies(west), {"copied"})
    same([works(west, token) for token in tokens], [False, False])
    same([west.read("acl/roles"), west.read(f"acl/token/{tokens[0]['AccessorID']}").get("Policies")], [[], None])
    refused(west.ask("PUT", "acl/token", {"Local": True, "Policies": links}), 500, "No such ACL policy")
    west.restart()
    east.command(f"snapshot restore -force {east.data}.snap")
    linked(east, west)
    becomes(lambda: policies(west), {"reads"})
    same([works(west, token) for token in tokens], [True, True])
