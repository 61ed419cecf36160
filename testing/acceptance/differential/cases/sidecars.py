"""Sidecars, native services and central defaults, at a server and at a client agent, with `connect` and ACLs."""

from collections.abc import Iterator
from contextlib import contextmanager

from closed import CLIENT, MANAGEMENT, PLACES, SERVER, TOKENS, UNKNOWN, Pair, token
from lib.reference import DEBIAN_VERSION
from server import CONSUL_AGENTS, CONSUL_SERVERS, free_port
from story import Both, case

REGISTER = "/v1/agent/service/register"
SERVICES = "/v1/agent/services"
PROXY = "/v1/agent/service/web-sidecar-proxy"
# With a check of its own, nothing connects to the sidecar's port.
QUIET = {"Port": 7000, "Check": {"TTL": "1h", "Status": "passing"}}
UPSTREAMS = {"Upstreams": [{"DestinationName": "db", "LocalBindPort": 7001}]}
IN_FILE = {
    "port": 7002,
    "check": {"id": "own", "ttl": "1h"},
    "checks": [{"ttl": "2h"}],
    "weights": {"passing": 3},
    "proxy": {
        "transparent_proxy": {"dialed_directly": True},
        "upstreams": [{"destination_name": "db", "local_bind_port": 7003, "config": {"connect_timeout_ms": 9}}],
    },
}
if DEBIAN_VERSION in (CONSUL_AGENTS, CONSUL_SERVERS):
    del IN_FILE["proxy"]["transparent_proxy"]
_pairs: list[Pair] = []


@contextmanager
def agents(both: Both) -> Iterator[list[Both]]:
    """The agents that all cases share. They have one port to assign."""
    if not _pairs:
        port = free_port()
        settings = {
            "acl": {"enabled": True, "default_policy": "deny", "tokens": TOKENS | {"default": MANAGEMENT}},
            "connect": {"enabled": True},
            "ports": {"sidecar_min_port": port, "sidecar_max_port": port},
            "service": {"name": "filed", "port": 80, "connect": {"sidecar_service": IN_FILE}},
        }
        _pairs.append(Pair(both, settings, PLACES))
        # A client agent first asks its servers whether they have a mesh.
        for agent in _pairs[0].agents():
            agent.wait_for(SERVICES, lambda services: "filed-sidecar-proxy" in services)
    with _pairs[0].at(both, SERVER, CLIENT) as asked:
        yield asked


def web(sidecar: dict, **more) -> dict:
    return {"Name": "web", "Port": 80, "Connect": {"SidecarService": sidecar}} | more


def plain(value):
    """Leaves out the virtual IPs, which depend on earlier cases, and the outputs of checks that may not have run."""
    if isinstance(value, list):
        return [plain(item) for item in value]
    if not isinstance(value, dict):
        return value
    kept = {key: plain(item) for key, item in value.items() if key not in ("consul-virtual", "Output")}
    return {key: item for key, item in kept.items() if item or not key.endswith("TaggedAddresses")}


def show(agent: Both) -> None:
    agent.get(SERVICES, select=plain)
    agent.get("/v1/agent/checks", select=plain)


def remove(agent: Both, name: str = "web") -> None:
    agent.put(f"/v1/agent/service/deregister/{name}")


@case
def a_sidecar_lives_with_its_service(both: Both) -> None:
    with agents(both) as (_, client):
        inherited = {"Tags": ["a"], "Meta": {"k": "v"}, "Address": "127.0.0.1"}
        own = {"Name": "other", "Tags": ["b"], "Meta": {"l": "w"}, "Proxy": UPSTREAMS | {"LocalServicePort": 81}}
        for body in [web({}), web({}, **inherited), web(QUIET | own, **inherited), web(QUIET, Port=0, SocketPath="/s")]:
            client.put(f"{REGISTER}?replace-existing-checks", body)
            client.get("/v1/agent/checks", select=sorted, until=lambda checks: "critical" not in alias_statuses(checks))
            show(client)
        client.put(REGISTER, {"Name": "web"})
        show(client)
        remove(client)
        show(client)
        # A proxy that only has the id of a sidecar stays.
        client.put(REGISTER, {"Name": "web"})
        client.put(REGISTER, {"Name": "web-sidecar-proxy"} | proxy("web"))
        remove(client)
        show(client)
        remove(client, "web-sidecar-proxy")


def alias_statuses(checks: dict) -> list[str]:
    return [check["Status"] for check in checks.values() if check["Type"] == "alias"]


def proxy(destination: str) -> dict:
    return {"Kind": "connect-proxy", "Port": 7004, "Proxy": UPSTREAMS | {"DestinationServiceName": destination}}


@case
def what_is_refused(both: Both) -> None:
    with agents(both) as (server, _):
        wrong = [{"ID": "x"}, {"Connect": {"SidecarService": {}}}, {"Connect": {"Native": True}, "Port": 1}, {"Prot": 1}]
        wrong += [{"Check": {"Name": "c"}}, {"Check": {"TTL": "1s", "Status": "x"}}, {"Meta": {"consul-x": ""}}]
        for sidecar in [*wrong, {"Proxy": {"Upstreams": [{}]}}, {"Proxy": {"DestinationServiceName": "*"}}]:
            server.put(REGISTER, web(sidecar))
        server.put(REGISTER, web({}, Kind="mesh-gateway"))
        show(server)
        server.put(REGISTER, web({}))
        # Consul registers the service although its sidecar is refused.
        server.put(REGISTER, {"Name": "second"})
        server.put(REGISTER, web({}, Name="second"))
        remove(server)
        remove(server, "second")


def writes(*names: str) -> str:
    return "\n".join(f'service "{name}" {{ policy = "write" }}' for name in names)


@case
def permissions(both: Both) -> None:
    with agents(both) as (server, client):
        names = [["web"], ["web-sidecar-proxy"], ["web", "web-sidecar-proxy"]]
        only_web, only_proxy, whole = (token(server, writes(*some)).secret for some in names)
        with client.holding("web only", only_web):
            for secret in ("", UNKNOWN, only_proxy, whole):
                client.put(REGISTER, web(QUIET | {"Token": secret}))
                show(client)
        client.get("/v1/catalog/connect/web", select=len, until=bool)
        with client.holding("web only", only_web):
            remove(client)
        client.get("/v1/catalog/connect/web", select=len, until=lambda found: not found)


@case
def discovery(both: Both) -> None:
    with agents(both) as (server, client):
        services = [{"Service": "api"}, {"Service": "api", "Port": 1, "Connect": {"Native": True}}]
        services += [{"Service": "front", "Tags": ["a"]} | proxy("api")] * 2
        for number, service in enumerate(services):
            check = {"Name": "c", "Status": "critical" if number == 3 else "passing"}
            node = {"Node": f"n{number}", "Address": f"10.0.0.{number + 1}"}
            server.put("/v1/catalog/register", node | {"Service": service, "Check": check})
        # Without upstreams, which Consul's transactions lose.
        written = services[2] | {"ID": "t", "Proxy": {"DestinationServiceName": "api"}}
        server.put("/v1/txn", [{"Service": {"Verb": "set", "Node": "n0", "Service": written}}], select=plain)
        server.post("/v1/query", {"Name": "meshed", "Service": {"Service": "api", "Connect": True}})
        server.post("/v1/query", {"Name": "direct", "Service": {"Service": "api"}})
        for agent in (server, client):
            for rest in ("api", "API", "front", "api?passing", "api?node-meta=a:b"):
                agent.get(f"/v1/catalog/connect/{rest}", select=plain)
                agent.get(f"/v1/health/connect/{rest}", select=plain)
            agent.get("/v1/catalog/connect/api?filter=ServiceConnect.Native==true", select=plain)
            agent.get("/v1/health/connect/api?filter=Service.Proxy.Upstreams.DestinationName==db", select=plain)
            agent.get("/v1/health/connect/api?tag=a", select=len)
            agent.get("/v1/health/ingress/api")
            for query in ("meshed/execute", "direct/execute", "direct/execute?connect=true"):
                agent.get(f"/v1/query/{query}", select=lambda found: sorted(it["Node"]["Node"] for it in found["Nodes"]))
            for name in ("api.connect", "API.connect.dc1", "x.api.connect", "front.connect", "meshed.query"):
                for kind in ("A", "SRV"):
                    agent.dns(f"{name}.consul", kind, tcp=True)
        server.get("/v1/internal/ui/services", select=lambda all: [it for it in all if it["Name"] in ("api", "front")])
        # A token that reads only the proxy must not learn where the destination is.
        blind = token(server, writes("front") + '\nnode_prefix "" { policy = "read" }')
        for secret in (blind.secret, MANAGEMENT):
            server.put("/v1/agent/token/default", {"Token": secret})
            server.dns("api.connect.consul", tcp=True)


@case
def central_defaults(both: Both) -> None:
    def has_protocol(wanted: str | None):
        return lambda service: service["Proxy"].get("Config", {}).get("protocol") == wanted

    with agents(both) as (server, client):
        server.put("/v1/config", {"Kind": "proxy-defaults", "Name": "global", "Config": {"a": 1, "b": 2}})
        server.put("/v1/config", {"Kind": "service-defaults", "Name": "db", "Protocol": "grpc"})
        # Consul's agents cache defaults, so this destination is a new one.
        own = UPSTREAMS | {"Config": {"b": 3}, "DestinationServiceName": "shop"}
        client.put(REGISTER, web(QUIET | {"Proxy": own}))
        client.get(PROXY, select=plain)
        server.put("/v1/catalog/register", {"Node": "x", "Address": "10.0.1.1", "Service": {"Service": "p"} | proxy("shop")})
        index = client.get("/v1/catalog/service/p?merge-central-config", select=plain).take_header("X-Consul-Index")
        server.put("/v1/config", {"Kind": "service-defaults", "Name": "shop", "Protocol": "http"})
        client.get(f"/v1/catalog/service/p?merge-central-config&index={index}", select=plain)
        for route in ("health/service/p", "catalog/node-services/x"):
            for parameter in ("", "?merge-central-config"):
                client.get(f"/v1/{route}{parameter}", select=plain)
        client.get(PROXY, select=plain, until=has_protocol("http"))
        server.get(
            "/v1/health/service/web-sidecar-proxy",
            select=lambda found: found[0]["Service"]["Proxy"],
            until=lambda found: found and has_protocol("http")(found[0]["Service"]),
        )
        for entry in ("proxy-defaults/global", "service-defaults/db", "service-defaults/shop"):
            server.delete(f"/v1/config/{entry}")
        client.get(PROXY, select=plain, until=has_protocol(None))
        remove(client)
