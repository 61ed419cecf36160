"""Writes of every kind, each a valid one with a few of its values replaced by odd ones.

Nothing here makes an agent connect to anything: its own checks are of the type TTL, and nobody logs in.
"""

import copy
import json
import random
from collections.abc import Iterator
from typing import Any

RESERVED_KEY = "$serde_json::private::RawValue"
PUBLIC_KEY = (
    "-----BEGIN PUBLIC KEY-----\nMFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAEaxfR8uEsQkf4vOblY6RA8ncDfYEt\n"
    "6zOg9KE5RdiYwpZP40Li/hp/m47n60p8D54WK84zV2sxXs7LtkBoN79R9Q==\n-----END PUBLIC KEY-----\n"
)


def nested(levels: int) -> Any:
    return json.loads("[" * levels + "]" * levels)


def layered(layers: int = 70) -> dict:
    """An object that overflows the stack of a reader which parses the string under the reserved key."""
    text = "0"
    for _ in range(layers):
        escaped = text.replace("\\", "\\u005c").replace('"', "\\u0022")
        text = "[" * 120 + f'{{"{RESERVED_KEY}":"{escaped}"}}' + "]" * 120
    return {"a": 1, RESERVED_KEY: text}


ODD_TEXTS = ["", " ", "80", "9h", "-9h", "*", "a/b", "a b", "é\u2028😀", "\0\n\x7f", "x" * 300, "${", "(", RESERVED_KEY]
ODD_NUMBERS = [0, -1, 1.5, 65536, 2**31, 2**32, 2**53 + 1, 2**63 - 1, 2**63, -(2**63), 2**64 - 1, 1e300]
# No list has a null: Consul accepts one in a proxy's settings, and then fails to show it, even with its own servers.
ODD_TREES = [[], {}, [[]], [{}], [7], ["a"], {"a": None}, {"": ""}, {"a": ["b"]}, {"a": {"b": 1}}, nested(110), nested(122)]
ODD = [None, True, False, *ODD_TEXTS, *ODD_NUMBERS, *ODD_TREES, layered(), {RESERVED_KEY: "1"}]


def proxy() -> dict:
    upstream = {"DestinationName": "db", "LocalBindPort": 5432, "Config": {"n": 1}, "MeshGateway": {"Mode": "local"}}
    return {
        "DestinationServiceName": "web", "LocalServicePort": 80, "Mode": "direct", "Config": {"a": {"b": 1}},
        "Upstreams": [upstream], "Expose": {"Paths": [{"Path": "/up", "ListenerPort": 21500, "LocalPathPort": 80}]},
        "TransparentProxy": {"OutboundListenerPort": 15001}, "AccessLogs": {"Enabled": True, "Path": "/dev/null"},
        "EnvoyExtensions": [],
    }


def instance() -> dict:
    return {
        "Tags": ["t"], "Address": "10.0.0.2", "Port": 80, "Meta": {"k": "v"}, "Weights": {"Passing": 2, "Warning": 1},
        "TaggedAddresses": {"wan": {"Address": "10.0.0.3", "Port": 81}}, "Locality": {"Region": "r", "Zone": "z"},
        "Ports": [{"Name": "p", "Port": 80, "Default": True}], "AI": {"Role": "r", "Agent": {"MCP": {"Port": 1}}},
    }


def connect() -> dict:
    return {"Native": True, "SidecarService": None, "PeerMeta": {"SNI": [], "SpiffeID": [], "Protocol": ""}}


def config_entries(name: str) -> list[dict]:
    upstreams = {"Defaults": {"ConnectTimeoutMs": 5, "Limits": {"MaxConnections": 3}}, "Overrides": [{"Name": "db"}]}
    rule = {"Action": "allow", "HTTP": {"PathPrefix": "/", "Methods": ["GET"], "Header": [{"Name": "h", "Present": True}]}}
    route = {"Match": {"HTTP": {"PathPrefix": "/"}}, "Destination": {"NumRetries": 2, "RetryOnStatusCodes": [503]}}
    subsets = {"v1": {"Filter": "Service.Meta.k == v"}}
    balancer = {"Policy": "ring_hash", "RingHashConfig": {"MinimumRingSize": 8}}
    listener = {"Port": 8080, "Protocol": "http", "Services": [{"Name": name, "Hosts": ["a.example"]}]}
    return [
        {"Kind": "proxy-defaults", "Name": "global", "Config": {"protocol": "http", "n": {"a": 1}}, "Meta": {"k": "v"}},
        {"Kind": "service-defaults", "Name": name, "Protocol": "http", "UpstreamConfig": upstreams},
        {"Kind": "service-intentions", "Name": name, "Sources": [{"Name": "a", "Description": "d", "Permissions": [rule]}]},
        {"Kind": "service-resolver", "Name": name, "Subsets": subsets, "ConnectTimeout": "5s", "LoadBalancer": balancer},
        {"Kind": "service-router", "Name": name, "Routes": [route]},
        {"Kind": "service-splitter", "Name": name, "Splits": [{"Weight": 100, "RequestHeaders": {"Add": {"a": "b"}}}]},
        {"Kind": "ingress-gateway", "Name": f"in-{name}", "Listeners": [listener]},
        {"Kind": "terminating-gateway", "Name": f"out-{name}", "Services": [{"Name": name, "CAFile": "/ca", "SNI": "s"}]},
        {"Kind": "mesh", "TransparentProxy": {"MeshDestinationsOnly": True}},
    ]


def valid_writes(name: str) -> list[tuple[str, Any]]:
    """Routes and bodies. Later ones refer to earlier ones."""
    node = {"Node": name, "Address": "10.0.0.1", "TaggedAddresses": {"lan": "10.0.0.1"}, "Locality": {"Region": "r"}}
    method = {"HTTP": "http://127.0.0.1:1/", "Interval": "10s", "Header": {"A": ["b"]}}
    # A transaction has no place for these two.
    definition = method | {"TTL": "1h", "OutputMaxSize": 9}
    check = {"CheckID": "c", "Name": "c", "Status": "passing", "Output": "o", "Definition": definition}
    sidecar = {"Port": 21000, "Check": {"TTL": "9h"}, "Proxy": proxy()}
    selector = {"Service": name, "Tags": ["t"], "NodeMeta": {"k": "v"}, "Failover": {"NearestN": 1}, "Near": "_agent"}
    identities = {"ServiceIdentities": [{"ServiceName": "web", "Datacenters": ["dc1"]}], "Description": "d"}
    login = {"JWTValidationPubKeys": [PUBLIC_KEY], "ClaimMappings": {"sub": "sub"}, "BoundAudiences": ["a"]}
    coordinate = {"Vec": [0.1] * 8, "Error": 1.0, "Adjustment": 0.0, "Height": 0.1}
    steps = [
        {"KV": {"Verb": "set", "Key": name, "Value": "AA==", "Flags": 1}},
        {"Node": {"Verb": "set", "Node": node | {"Node": f"txn-{name}", "Meta": {"k": "v"}}}},
        {"Check": {"Verb": "set", "Check": check | {"Node": name, "CheckID": "txn", "Definition": method}}},
        {"Service": {"Verb": "set", "Node": name, "Service": instance() | {"ID": "t", "Service": name, "Connect": connect()}}},
    ]
    return [
        ("PUT catalog/register", {"Node": name, "Address": "10.0.0.1"}),
        ("PUT catalog/register", node | {"NodeMeta": {"k": "v"}, "Service": instance() | {"Service": name}, "Check": check}),
        ("PUT catalog/register", node | {"Service": {"ID": "c", "Service": name, "Port": 1, "Connect": connect()}}),
        ("PUT catalog/register", node | {"Service": {"ID": "p", "Service": name, "Kind": "connect-proxy", "Port": 1, "Proxy": proxy()}}),
        *(("PUT txn", [step]) for step in steps),
        ("PUT agent/service/register", instance() | {"Name": f"own-{name}", "Connect": {"SidecarService": sidecar}}),
        ("PUT agent/check/register", {"Name": f"own-{name}", "TTL": "9h", "Notes": "n", "Status": "passing"}),
        (f"PUT kv/{name}/key?flags=7", {"any": "bytes"}),
        (f"PUT event/fire/{name}", {"any": "bytes"}),
        ("PUT session/create", {"Node": name, "Name": name, "NodeChecks": [], "LockDelay": "1s", "Behavior": "delete"}),
        ("PUT coordinate/update", {"Node": name, "Coord": coordinate}),
        ("POST query", {"Name": name, "Service": selector, "DNS": {"TTL": "9s"}}),
        ("POST query", {"Name": f"t-{name}", "Template": {"Type": "name_prefix_match", "Regexp": "^(.*)$"}, "Service": selector}),
        *(("PUT config", entry) for entry in config_entries(name)),
        (f"PUT connect/intentions/exact?source=a&destination=to-{name}", {"Action": "deny", "Description": "d"}),
        ("POST connect/intentions", {"SourceName": "a", "DestinationName": f"old-{name}", "Action": "allow", "Meta": {"k": "v"}}),
        ("PUT connect/ca/configuration", {"Provider": "consul", "Config": {"LeafCertTTL": "72h", "CSRMaxPerSecond": 50}}),
        ("PUT operator/autopilot/configuration", {"LastContactThreshold": "1s", "MaxTrailingLogs": 250, "MinQuorum": 1}),
        ("PUT acl/policy", {"Name": name, "Description": "d", "Rules": 'key "a" { policy = "read" }', "Datacenters": ["dc1"]}),
        ("PUT acl/role", identities | {"Name": name, "NodeIdentities": [{"NodeName": "n", "Datacenter": "dc1"}]}),
        ("PUT acl/token", identities | {"Local": False, "ExpirationTTL": "9h"}),
        ("PUT acl/auth-method", {"Name": name, "Type": "jwt", "DisplayName": "d", "MaxTokenTTL": "9h", "Config": login}),
        ("PUT acl/binding-rule", {"AuthMethod": name, "BindType": "service", "BindName": "s", "Selector": "value.sub == a"}),
    ]


def places(tree: Any) -> Iterator[tuple[Any, Any]]:
    """Each container in the tree with each of its keys."""
    keys = list(tree) if isinstance(tree, dict) else range(len(tree)) if isinstance(tree, list) else []
    for key in keys:
        yield tree, key
        yield from places(tree[key])


def mutated(body: Any, generator: random.Random) -> Any:
    body = copy.deepcopy(body)
    for container, key in generator.choices(list(places(body)), k=generator.choice([1, 1, 1, 2])):
        old = container.get(key) if isinstance(container, dict) else container[key]
        # A value of the same type is more often accepted, and so tested further.
        similar = ODD_TEXTS if isinstance(old, str) else ODD_NUMBERS if isinstance(old, (int, float)) else ODD
        if isinstance(container, dict) and generator.random() < 0.15:
            container.pop(key, None)
            container[generator.choice([key.lower(), key.upper(), *ODD_TEXTS])] = old
        else:
            container[key] = generator.choice(generator.choice([similar, ODD]))
    return body


def writes(seed: int, rounds: int) -> Iterator[tuple[str, Any, bool]]:
    """Routes, bodies, and whether they are certain to be valid. Those of the first round are."""
    generator = random.Random(seed)
    for number in range(rounds):
        for index, (route, body) in enumerate(valid_writes(f"n{number}")):
            is_valid = number == 0 or index == 0
            yield route, body if is_valid else mutated(body, generator), is_valid
