"""Taking rights away where replication is absent, broken, or has not begun."""

from story import becomes, long_scenario, scenario, wait
from tokens import MANAGEMENT, create, delete, start_primary, start_secondary, stores, works
from wan import Wan, ready


@scenario
def tightened_policy(wan: Wan) -> None:
    """Without token replication, a copied change of a policy holds for cached tokens while the primary is away."""
    east = start_primary(wan, "east")
    west = start_secondary(wan, "west", east, enable_token_replication=False)
    changed, deleted = (west.put("acl/policy", {"Name": it, "Rules": 'key_prefix "" { policy = "read" }'}) for it in "ab")
    tokens = [create(west, Policies=[{"ID": policy["ID"]}]) for policy in (changed, deleted)]
    assert all(works(west, token) for token in tokens)
    west.put(f"acl/policy/{changed['ID']}", {"Name": "a", "Rules": 'key_prefix "" { policy = "deny" }'})
    west.call("DELETE", f"acl/policy/{deleted['ID']}")
    wan.cut_off("east")
    assert not any(works(west, token) for token in tokens)


@long_scenario
def revoked_replication_token(wan: Wan) -> None:
    """Its deletion ends replication, but still reaches the secondary."""
    east = start_primary(wan, "east")
    token = create(east)
    west = start_secondary(wan, "west", east, tokens={"agent": MANAGEMENT, "replication": token["SecretID"]})
    wait(lambda: stores(west, token), "tokens are replicated")
    delete(east, token)
    becomes(lambda: works(west, token), False)


@long_scenario
def revoked_before_consent(wan: Wan) -> None:
    """A new secondary's own tokens work until the operator consents, so it must be possible to delete them."""
    east, west = start_primary(wan, "east"), start_primary(wan, "west")
    token, kept = create(west), create(west)
    west.restart(primary_datacenter="east", retry_join_wan=[east.address])
    wait(lambda: west.replication("acls")["Conflicts"], "replication stops")
    delete(west, token)
    assert works(west, kept) and not works(west, token)


@long_scenario
def secondary_again(wan: Wan) -> None:
    """Tokens from a time as its own primary are not revoked without consent."""
    east = start_primary(wan, "east")
    west = start_secondary(wan, "west", east)
    create(west)
    west.restart(primary_datacenter="west")
    ready(west)
    token = wait(lambda: create(west), "it has ACLs of its own")
    west.restart(primary_datacenter="east")
    wait(lambda: west.replication("acls")["Conflicts"], "replication stops")
    assert works(west, token)
