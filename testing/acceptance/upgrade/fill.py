"""Something of each kind that a server stores, and the requests that show it."""

import base64
from typing import Any

from lib.jwt import Issuer
from releases import Node, Release, expect, until

# Long enough that the last report of a TTL check outlives a fixture.
CENTURY = "876000h"


def fill(node: Node, release: Release, name: str) -> list[str]:
    """Stores things whose names start with `name`, and returns the paths that read them."""
    paths = keys(node, name) + catalog(node, name) + registrations(node, name) + sessions(node, name)
    return paths + (queries(node, name) + acls(node, name) if release.has_clusters else [])


def keys(node: Node, name: str) -> list[str]:
    node.put(f"kv/{name}/colour", b"blue")
    node.put(f"kv/{name}/colour?flags=42", b"green")
    node.put(f"kv/{name}/bytes", bytes(range(256)))
    node.put(f"kv/{name}/empty")
    node.put(f"kv/{name}/deleted", b"gone")
    node.ask(f"kv/{name}/deleted", "DELETE")
    value = base64.b64encode(b"together").decode()
    node.put("txn", [{"KV": {"Verb": "set", "Key": f"{name}/txn/{number}", "Value": value}} for number in range(2)])
    return [f"kv/{name}/?recurse"]


def catalog(node: Node, name: str) -> list[str]:
    service = {"Service": f"{name}-web", "Port": 8080, "Tags": ["blue"], "Meta": {"version": "1"}}
    check = {"Name": "alive", "ServiceID": f"{name}-web", "Status": "warning", "Output": "slow"}
    printer = {"Node": f"{name}-printer", "Address": "10.0.0.7", "NodeMeta": {"floor": "2"}}
    node.put("catalog/register", printer | {"Service": service, "Check": check})
    return [f"catalog/node/{name}-printer", f"health/service/{name}-web"]


def registrations(node: Node, name: str) -> list[str]:
    """These are also in the agent's own files."""
    api, idle = f"{name}-api", f"{name}-idle"
    node.put("agent/service/register", {"Name": api, "Port": 9000, "Tags": ["a"], "Check": {"TTL": CENTURY}})
    node.put(f"agent/check/pass/service:{api}?note=fine")
    node.put("agent/service/register", {"Name": idle, "Port": 9001})
    node.put(f"agent/service/maintenance/{idle}?enable=true&reason=repairs")
    until("the catalog has the report", lambda: node.read(f"health/checks/{api}?filter=Output==fine"))
    until("the catalog has the maintenance", lambda: node.read(f"health/checks/{idle}"))
    return [f"{route}/{service}" for route in ["catalog/service", "health/checks"] for service in [api, idle]]


def sessions(node: Node, name: str) -> list[str]:
    own = node.put("session/create", {"Name": name, "TTL": "24h"})["ID"]
    unchecked = {"Node": f"{name}-printer", "NodeChecks": [], "Checks": [], "Behavior": "delete"}
    remote = node.put("session/create", unchecked)["ID"]
    for key, session in [("own", own), ("remote", remote)]:
        expect(node.put(f"kv/{name}/locks/{key}?acquire={session}", b"held"), "the lock is taken")
    return [f"session/info/{own}", f"session/info/{remote}"]


def queries(node: Node, name: str) -> list[str]:
    body = b'{"Name": "%s", "Service": {"Service": "%s-web"}}' % (name.encode(), name.encode())
    node.ask("query", "POST", body)
    return [f"query/{query['ID']}" for query in node.read("query") if query["Name"] == name]


def acls(node: Node, name: str) -> list[str]:
    policy = node.put("acl/policy", {"Name": name, "Rules": f'key_prefix "{name}/" {{ policy = "read" }}'})
    role = node.put("acl/role", {"Name": name, "Policies": [{"ID": policy["ID"]}]})
    token = node.put("acl/token", {"Description": name, "Roles": [{"ID": role["ID"]}]})
    node.put("acl/auth-method", {"Name": name, "Type": "jwt", "Config": Issuer().settings()})
    rule = node.put("acl/binding-rule", {"AuthMethod": name, "BindType": "role", "BindName": name})
    paths = [f"policy/{policy['ID']}", f"role/{role['ID']}", f"token/{token['AccessorID']}"]
    paths += [f"auth-method/{name}", f"binding-rule/{rule['ID']}"]
    return [*(f"acl/{path}" for path in paths), f"kv/{name}/colour?token={token['SecretID']}"]


def is_within(before: Any, now: Any) -> bool:
    """Whether an answer still says the same. A later release may add fields."""
    if isinstance(before, dict) and isinstance(now, dict):
        return all(key in now and is_within(value, now[key]) for key, value in before.items())
    if isinstance(before, list) and isinstance(now, list):
        return len(before) == len(now) and all(map(is_within, before, now))
    return before == now
