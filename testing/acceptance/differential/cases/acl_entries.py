"""Config entries, intentions and discovery chains, in clusters with `connect` and ACLs that deny by default."""

import itertools
import json
from contextlib import contextmanager
from urllib.parse import quote

from closed import BACKEND, PLACES, TOKENS, Pair, token
from entry_samples import INVALID, MISFITS, VALID, entry, sources
from sides import done
from story import case

INTENTIONS = "/v1/connect/intentions"
SETTINGS = {
    "acl": {"enabled": True, "default_policy": "deny", "tokens": TOKENS},
    "connect": {"enabled": True},
    "config_entries": {"bootstrap": [{"kind": "service-defaults", "name": "first", "protocol": "grpc"}]},
}
_pairs: list[Pair] = []


@contextmanager
def meshed(both):
    """A server and a client agent without entries, except the one from the configuration."""
    if not _pairs:
        _pairs.append(Pair(both, SETTINGS, PLACES))
    with _pairs[0].at(both, *PLACES) as (server, client):
        server.get("/v1/discovery-chain/first", until=lambda answer: answer["Chain"]["Protocol"] == "grpc")
        yield server, client
        for side in (sides[BACKEND] for sides in _pairs[0].sides):
            for old in sorted(json.loads(done(side, "GET", "/v1/config/")), key=lambda it: -it["CreateIndex"]):
                if old.get("Name") != "first":
                    done(side, "DELETE", path_of(old))


def path_of(body: dict) -> str:
    return f"/v1/config/{body['Kind']}/{body.get('Name', 'mesh')}"


def exact(source: str, destination: str) -> str:
    return f"{INTENTIONS}/exact?source={source}&destination={destination}"


def authorize(agent, source: str, target: str, **options):
    uri = source if ":" in source else f"spiffe://any.consul/ns/default/dc/dc1/svc/{source}"
    agent.post("/v1/agent/connect/authorize", {"Target": target, "ClientCertURI": uri, "ClientCertSerial": "01"}, **options)


@case
def entries_and_their_chains(both):
    with meshed(both) as (server, client):
        for body in VALID:
            client.put("/v1/config", body)
            server.get(path_of(body))
        for rest in ["service-resolver", "service-resolver?pretty", "service-defaults/SHOP", "service-router/none", "odd"]:
            client.get(f"/v1/config/{rest}")
        for service in ["shop", "cart", "till", "old", "far", "plain", "shop?compile-dc=dc2", ""]:
            client.get(f"/v1/discovery-chain/{service}")
        overrides = [{"OverrideProtocol": word} for word in ("tcp", "http", "grpc")]
        overrides += [{"override_mesh_gateway": {"mode": word}} for word in ("local", "none", "odd")]
        for body, service in itertools.product([*overrides, {"OverrideConnectTimeout": "5s"}], ["shop", "plain"]):
            client.post(f"/v1/discovery-chain/{service}", body)
        for body in MISFITS:
            client.put("/v1/config", body)
        client.delete("/v1/config/service-resolver/till", opaque=True)


@case
def invalid_entries(both):
    with meshed(both) as (server, _):
        for body in INVALID:
            server.put("/v1/config", body)
        for body in ["{", "[]", entry("service-resolver", ConnectTimeout="soon"), entry("service-defaults", Meta=[1, 2])]:
            server.put("/v1/config", body, opaque=True)
        for rest in ["service-defaults", "odd/a", "service-defaults/a?cas=x", "service-defaults/a?ns=b"]:
            server.delete(f"/v1/config/{rest}")
        server.get("/v1/config/")


@case
def check_and_set(both):
    one, two = (entry("service-defaults", Meta={"version": number}) for number in "12")
    with meshed(both) as (server, client):
        for cas, body in [(7, one), (0, one), (0, two), (1, two), (999999, one)]:
            client.put(f"/v1/config?cas={cas}", body)
        index = client.get(path_of(one)).take("ModifyIndex")
        client.put(f"/v1/config?cas={index}", two)
        client.delete(f"{path_of(one)}?cas={index}")
        client.delete(f"{path_of(one)}?cas={client.get(path_of(one)).take('ModifyIndex')}")
        client.delete(f"{path_of(one)}?cas=999999")
        client.delete(path_of(one))
        server.watch([path_of(one), "/v1/config/service-defaults", "/v1/discovery-chain/a"], "PUT", "/v1/config", one)


@case
def intentions_by_id(both):
    body = {"SourceName": "web", "DestinationName": "db", "Action": "allow"}
    with meshed(both) as (server, client):
        path = f"{INTENTIONS}/{client.post(INTENTIONS, body | {'Meta': {'a': 'b'}, 'Description': '<é>'}).take('ID')}"
        other = f"{INTENTIONS}/{client.post(INTENTIONS, body | {'SourceName': '*'}).take('ID')}"
        for target in [path, exact("web", "db"), INTENTIONS, "/v1/config/service-intentions/db", f"{INTENTIONS}/short"]:
            server.get(target)
        authorize(server, "web", "db")
        for change in [
            {},
            {"Action": ""},
            {"SourceName": "w*", "SourceType": "x"},
            {"ID": "1"},
            {"SourceNS": "n"},
            {"SourcePeer": "p"},
        ]:
            client.post(INTENTIONS, body | change)
        for change in [{"DestinationName": "other"}, {"SourceName": "*"}, {"SourceName": "api", "Action": "deny"}]:
            client.put(path, body | change)
        for method in ["DELETE", "DELETE", "GET", "PUT"]:
            server.request(method, other, body if method == "PUT" else None)
        client.put(exact("cron", "db"), {"Action": "allow"})
        server.get(path)
        client.post(INTENTIONS, body)
        client.get(INTENTIONS)


@case
def intentions_by_name(both):
    ends = [
        ("web", "pay", "allow"),
        ("*", "pay", "deny"),
        ("ops", "*/*", "allow"),
        ("web", "*", "deny"),
        ("web", "Mixed", "allow"),
    ]
    with meshed(both) as (server, client):
        client.get(f"{INTENTIONS}/match?by=source&name=web")
        for source, destination, action in ends:
            client.put(exact(source, destination), {"Action": action})
        client.put(exact("ops", "first"), {"Permissions": [{"Action": "allow", "HTTP": {"Methods": ["get"]}}]})
        for source, destination in itertools.product(["web", "WEB", "ops", "new"], ["pay", "first", "Mixed", "new"]):
            client.get(f"{INTENTIONS}/check?source={source}&destination=default/{destination}")
            authorize(client, source, destination)
        for uri in [
            "http://a",
            "spiffe://a.consul",
            "spiffe://a/agent/client/dc/d/id/n",
            "spiffe://a/ap/p/ns/default/dc/d/svc/web",
        ]:
            authorize(client, uri, "pay")
        authorize(client, "web", "")
        for rest in [
            "by=source&name=web&name=default/ops",
            "by=destination&name=pay",
            "by=destination&name=*",
            "by=x",
            "by=source",
        ]:
            client.get(f"{INTENTIONS}/match?{rest}")
        for text in ["", "Action == deny", 'SourceName == "web" and Precedence == 9', "Odd == 1"]:
            client.get(f"{INTENTIONS}?filter={quote(text)}")
        for body in [{}, {"Action": "allow", "Meta": {"a": "b"}}]:
            client.put(exact("web", "pay"), body)
        for source in ["a/b/c/d", "none"]:
            client.get(exact(source, "pay"))
        server.watch([INTENTIONS, f"{INTENTIONS}/match?by=destination&name=pay"], "DELETE", exact("web", "pay"))
        authorize(client, "web", "pay", until=lambda answer: not answer["Authorized"])
        for _ in range(2):
            client.delete(exact("*", "pay"))
        client.get("/v1/config/service-intentions")


@case
def permissions(both):
    bodies = [
        entry("service-defaults"),
        entry("service-resolver", Redirect={"Service": "b"}),
        sources("a", {"Name": "b", "Action": "deny"}),
    ]
    bodies += [
        entry("proxy-defaults", "global"),
        entry("terminating-gateway"),
        entry("exported-services", "default"),
        {"Kind": "mesh"},
    ]
    rules = ["", 'operator = "write"', 'mesh = "read"', 'service "a" { policy = "write" }', 'service "b" { policy = "read" }']
    rules += ['service "a" { policy = "read" intentions = "write" }']
    reads = [
        "/v1/config/service-defaults",
        INTENTIONS,
        exact("b", "a"),
        f"{INTENTIONS}/check?source=b&destination=a",
        "/v1/discovery-chain/a",
    ]
    with meshed(both) as (server, client):
        for body in bodies:
            server.put("/v1/config", body)
        for text in rules:
            with client.holding(text, token(server, text).secret):
                for body in bodies:
                    client.put("/v1/config", body)
                    client.delete(f"{path_of(body)}?cas=1")
                for target in [*map(path_of, bodies), *reads, f"{INTENTIONS}/match?by=source&name=b"]:
                    client.get(target)
                client.put(exact("b", "a"), {"Action": "deny"}, select=lambda answer: "Permission denied" in str(answer))
                authorize(client, "b", "a")
