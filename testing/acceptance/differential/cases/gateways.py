"""Gateways and virtual IPs in the catalog and in DNS, at a server and at a client agent, with `connect` and ACLs."""

from collections.abc import Iterator
from contextlib import contextmanager

from closed import BACKEND, CLIENT, MANAGEMENT, PLACES, SERVER, TOKENS, Pair, token
from server import CONSUL_SERVERS
from sides import clear_catalog, done
from story import Both, case

REGISTER, DEREGISTER = "/v1/catalog/register", "/v1/catalog/deregister"
LINKS, UI = "/v1/catalog/gateway-services", "/v1/internal/ui"
SETTINGS = {
    "acl": {"enabled": True, "default_policy": "deny", "tokens": TOKENS | {"default": MANAGEMENT}},
    "connect": {"enabled": True},
}
NODES = 'node_prefix "" { policy = "read" }'
_pairs: list[Pair] = []


@contextmanager
def agents(both: Both) -> Iterator[list[Both]]:
    """The agents that all cases share. What a case writes is removed, but virtual IPs may stay."""
    if not _pairs:
        _pairs.append(Pair(both, SETTINGS, PLACES))
    with _pairs[0].at(both, SERVER, CLIENT) as asked:
        asked[0].get("/v1/connect/ca/roots", select=bool, until=lambda found: found["Roots"])
        yield asked
    for side in (sides[BACKEND] for sides in _pairs[0].sides):
        for entry in ["ingress-gateway/in", "terminating-gateway/out", "service-intentions/db", "service-intentions/other"]:
            done(side, "DELETE", f"/v1/config/{entry}")
        for name in ["web", "late", "far"]:
            done(side, "DELETE", f"/v1/config/service-defaults/{name}")
        clear_catalog(side)


def register(server: Both, name: str, node: str = "n1", status: str = "passing", **fields) -> None:
    server.put(REGISTER, instance(name, node, status, **fields))


def instance(name: str, node: str = "n1", status: str = "passing", **fields) -> dict:
    check = {"CheckID": name, "Name": "up", "ServiceID": name, "Status": status}
    return {"Node": node, "Address": f"10.0.0.{node[1:]}", "Service": {"Service": name, "Port": 80} | fields, "Check": check}


def sidecar(name: str) -> dict:
    return instance(f"{name}-proxy", Kind="connect-proxy", Port=21000, Proxy={"DestinationServiceName": name})


def defaults(name: str, **fields) -> dict:
    return {"Kind": "service-defaults", "Name": name} | fields


def ingress(*listeners: tuple) -> dict:
    """A listener is a port, a protocol, and the fields of its services."""
    return {"Kind": "ingress-gateway", "Name": "in", "Listeners": [{"Port": a, "Protocol": b, "Services": c} for a, b, *c in listeners]}


def terminating(*services: dict) -> dict:
    return {"Kind": "terminating-gateway", "Name": "out", "Services": services}


def links(found):
    """Leaves out what depends on the order of past writes: the indices, and whether a link knows that it has a service."""
    if not isinstance(found, list):
        return found
    return [{key: value for key, value in it.items() if not key.endswith("Index") and value != "service"} for it in found]


def instances(found):
    """Leaves out the indices and the virtual IPs, which depend on earlier cases."""
    if isinstance(found, list):
        return [instances(it) for it in found]
    if not isinstance(found, dict):
        return found
    kept = {key: instances(it) for key, it in found.items() if not key.endswith("Index") and not key.startswith("consul-virtual")}
    return {key: it for key, it in kept.items() if it or not key.endswith("TaggedAddresses")}


def fill(server: Both) -> None:
    """Two instances of each gateway, one of them critical."""
    for node, status in [("n2", "passing"), ("n3", "critical")]:
        register(server, "in", node, status, Kind="ingress-gateway", Port=8080)
        register(server, "out", node, status, Kind="terminating-gateway", Port=8443)
    for name in ["web", "db", "other"]:
        register(server, name)
    server.put(REGISTER, sidecar("web"))
    server.put("/v1/config", defaults("web", Protocol="http"))
    web = {"Name": "web", "Hosts": ["web.example", "*.example"]}
    server.put("/v1/config", ingress((81, "tcp", {"Name": "db"}), (80, "http", web), (82, "http", {"Name": "web"})))
    db = {"Name": "db", "CAFile": "/ca", "CertFile": "/cert", "KeyFile": "/key", "SNI": "db.example"}
    server.put("/v1/config", terminating({"Name": "web"}, db, {"Name": "absent"}))


@case
def virtual_ips(both: Both) -> None:
    """Comes first: Consul reuses freed addresses, and gives one to the name `*`."""
    with agents(both) as (server, client):
        register(server, "out", Kind="terminating-gateway", TaggedAddresses={"wan": {"Address": "10.1.0.1", "Port": 1}})
        for name in ["first", "second"]:
            register(server, name)
            server.put(REGISTER, sidecar(name))
        server.get("/v1/catalog/connect/first")
        server.put(REGISTER, sidecar("first") | {"Node": "n2"})
        register(server, "native", Connect={"Native": True})
        register(server, "plain")
        server.put("/v1/config", terminating({"Name": "linked"}, {"Name": "second"}))
        register(server, "out", "n2", Kind="terminating-gateway")
        for agent in (server, client):
            for route in ["catalog/connect/first", "health/connect/native", "catalog/service/out", "catalog/node/n1"]:
                agent.get(f"/v1/{route}")
            for name in ["first", "SECOND", "x.first", "first-proxy", "native", "linked", "plain", "absent"]:
                agent.dns(f"{name}.virtual.consul")
        server.dns("virtual.consul")
        server.dns("first.virtual.consul", "ANY", tcp=True)
        # A service keeps its address while it has an instance, and the same registration changes nothing.
        server.put(DEREGISTER, {"Node": "n2", "ServiceID": "first-proxy"})
        server.put(REGISTER, sidecar("first"))
        server.get("/v1/catalog/connect/first")
        server.put("/v1/config", terminating({"Name": "linked"}, {"Name": "added"}))
        server.get("/v1/catalog/service/out")
        server.dns("second.virtual.consul")
        # The agent's own copy has no such address, and must not remove it.
        local = {"Name": "local", "Port": 80, "Connect": {"Native": True}}
        client.put("/v1/agent/service/register", local)
        for tags in (["a"], ["b"]):
            client.put("/v1/agent/service/register", local | {"Tags": tags})
            is_synced = lambda found, tags=tags: found and found[0]["ServiceTags"] == tags
            server.get("/v1/catalog/service/local", select=lambda found: found[0].get("ServiceTaggedAddresses"), until=is_synced)
        client.put("/v1/agent/service/deregister/local")
        server.get("/v1/catalog/service/local", until=lambda found: not found)


@case
def links_and_instances(both: Both) -> None:
    with agents(both) as (server, client):
        fill(server)
        for agent in (server, client):
            for rest in ["in", "out", "IN", "web", "in?consistent"]:
                agent.get(f"{LINKS}/{rest}", select=links)
            for route in ["health/ingress", "health/connect", "catalog/connect"]:
                for rest in ["web", "db", "DB", "absent", "other", "out", "db?passing", "db?node-meta=a:b"]:
                    agent.get(f"/v1/{route}/{rest}", select=instances)
            for route in ["ingress", "connect"]:
                agent.get(f"/v1/health/{route}/web?filter=Node.Node==n3", select=instances)
            for name in ["web.ingress", "DB.ingress.dc1", "other.ingress", "db.connect", "web.connect", "absent.connect", "other.connect"]:
                for kind in ("A", "SRV"):
                    agent.dns(f"{name}.consul", kind, tcp=True)
        server.post("/v1/query", {"Name": "meshed", "Service": {"Service": "db", "Connect": True}})
        server.get("/v1/query/meshed/execute", select=lambda found: instances(found["Nodes"]))
        for entry in ["ingress-gateway/in", "terminating-gateway/out"]:
            server.delete(f"/v1/config/{entry}")
            for route in ["catalog/gateway-services/in", "catalog/gateway-services/out", "health/ingress/db", "catalog/connect/db"]:
                server.get(f"/v1/{route}", select=len)


@case
def wildcards(both: Both) -> None:
    def show() -> None:
        for gateway in ("in", "out"):
            server.get(f"{LINKS}/{gateway}", select=links)

    with agents(both) as (server, _):
        fill(server)
        register(server, "native", Connect={"Native": True})
        server.put("/v1/config", ingress((80, "http", {"Name": "*"}), (81, "tcp", {"Name": "db"})))
        server.put("/v1/config", terminating({"Name": "*", "CAFile": "/any", "SNI": "any.example"}, {"Name": "db"}))
        show()
        destination = defaults("far", Protocol="tcp", Destination={"Addresses": ["far.example"], "Port": 443})
        for target, body in [
            (REGISTER, instance("late")),
            (REGISTER, sidecar("late")),
            ("/v1/config", defaults("late", Protocol="http")),
            ("/v1/config", destination),
        ]:
            server.put(target, body)
            show()
        for name in ["late", "far", "other", "consul", "in"]:
            server.get(f"/v1/catalog/connect/{name}", select=instances)
        for name in ["late", "other"]:
            server.get(f"/v1/health/ingress/{name}", select=instances)
        server.delete("/v1/config/service-defaults/far")
        server.put(DEREGISTER, {"Node": "n1", "ServiceID": "other"})
        show()
        for name in ["late-proxy", "late", "db"]:
            server.put(DEREGISTER, {"Node": "n1", "ServiceID": name})
        show()


@case
def a_named_link_wins_over_the_wildcard(both: Both) -> None:
    with agents(both) as (server, _):
        server.put("/v1/config", terminating({"Name": "*"}, {"Name": "db", "CAFile": "/ca"}))
        register(server, "db")
        server.get(f"{LINKS}/out", select=links)


def reads(*names: str) -> str:
    return "\n".join([NODES, *(f'service "{name}" {{ policy = "read" }}' for name in names)])


@case
def permissions(both: Both) -> None:
    with agents(both) as (server, client):
        fill(server)
        for names in [(), ("db",), ("in", "out"), ("in", "out", "db")]:
            secret = token(server, reads(*names)).secret
            for agent in (server, client):
                with agent.holding(f"reads {names}", secret):
                    for gateway in ("in", "out"):
                        agent.get(f"{LINKS}/{gateway}", select=links)
                    for route in ["health/ingress", "health/connect", "catalog/connect"]:
                        agent.get(f"/v1/{route}/db?consistent", select=instances)
            server.put("/v1/agent/token/default", {"Token": secret})
            for kind in ["ingress", "connect", "virtual"]:
                server.dns(f"db.{kind}.consul", tcp=True, counted=True)
        server.put("/v1/agent/token/default", {"Token": MANAGEMENT})


@case
def changes_wake_those_who_wait(both: Both) -> None:
    routes = ["catalog/gateway-services/in", "catalog/gateway-services/out", "health/ingress/late", "catalog/connect/late", "health/connect/late"]
    changes = [
        (routes[1:2] + routes[3:], "/v1/config", terminating({"Name": "*"})),
        (routes[:1], "/v1/config", ingress((80, "http", {"Name": "*"}))),
        (routes[:1], "/v1/config", defaults("late", Protocol="http")),
        (routes[2:], REGISTER, instance("n3", "n3") | {"Service": None, "Check": {"Name": "disk", "Status": "warning"}}),
        (routes[2:3], REGISTER, instance("in", "n4", Kind="ingress-gateway")),
        (routes[3:], DEREGISTER, {"Node": "n3", "ServiceID": "out"}),
        (routes[1:2], REGISTER, instance("later")),
    ]
    # Consul's servers wake nobody who waits for the gateways of a service when its link is removed.
    if both.subject.laws and not CONSUL_SERVERS:
        changes.append((routes[1:2] + routes[3:], "/v1/config", terminating({"Name": "db"})))
        changes.append((routes[:1] + routes[2:3], "/v1/config", ingress((81, "tcp", {"Name": "db"}))))
    with agents(both) as (server, client):
        fill(server)
        register(server, "late")
        server.put(REGISTER, sidecar("late"))
        for number, (woken, target, body) in enumerate(changes):
            agent = (server, client)[number % 2]
            agent.watch([f"/v1/{it}?consistent" for it in woken], "PUT", target, body, select=links_or_instances)


def links_or_instances(found):
    return instances(links(found))


@case
def what_the_ui_asks(both: Both) -> None:
    with agents(both) as (server, _):
        fill(server)
        for name in ["db", "other"]:
            server.put("/v1/config", {"Kind": "service-intentions", "Name": name, "Sources": [{"Name": "web", "Action": "allow"}]})
        server.put("/v1/config", ingress((81, "tcp", {"Name": "db"}), (80, "http", {"Name": "web", "Hosts": ["web.example"]})))
        for gateway in ("in", "out"):
            server.get(f"{UI}/gateway-services-nodes/{gateway}")
            server.get(f"{UI}/gateway-intentions/{gateway}", select=lambda found: [(it["SourceName"], it["DestinationName"]) for it in found])
        server.get(f"{UI}/services", select=lambda found: [it for it in found if it["Name"] != "consul"])
