"""What the web UI asks, and the state of the federation."""

from urllib.parse import quote

from story import case

UI = "/v1/internal/ui"
LISTS = [f"{UI}/nodes", f"{UI}/node/host-a", f"{UI}/services"]
EMPTY = ["gateway-intentions/gate", "gateway-services-nodes/gate", "exported-services?peer=other"]


def register(both, node, service=None, **checks):
    """Registers a node, or a service on it, with checks: their ids and statuses."""
    owner = {"ServiceID": service.get("ID", service["Service"])} if service else {}
    listed = [{"CheckID": id, "Name": id.rstrip("0123456789"), "Status": status, **owner} for id, status in checks.items()]
    body = {"Node": node, "Address": "10.0.0.1", "NodeMeta": {"rack": node[-1]}, "Service": service, "Checks": listed}
    both.put("/v1/catalog/register", body)


def proxy(name, destination, mode=""):
    return {"Service": name, "Kind": "connect-proxy", "Port": 1, "Proxy": {"DestinationServiceName": destination, "Mode": mode}}


def fill(both):
    register(both, "host-a", disk="warning", power="passing")
    register(both, "host-a", {"ID": "w1", "Service": "web", "Tags": ["v2", "a"], "Meta": {"external-source": "z"}}, http1="passing")
    register(both, "host-a", {"ID": "w2", "Service": "web", "Tags": ["a"], "Meta": {"external-source": "k"}}, http2="critical")
    register(both, "Host-B", {"Service": "web", "Meta": {"external-source": "z"}}, http3="warning", tcp="passing")
    register(both, "Host-B", {"Service": "db", "Port": 1, "Connect": {"Native": True}})
    register(both, "host-c")


def without_agents(nodes):
    """Agents describe themselves differently, and catalog.py compares that."""
    return [node for node in nodes if node["Node"].lower().startswith("host")] if isinstance(nodes, list) else nodes


@case
def nodes(both):
    fill(both)
    both.get(f"{UI}/nodes", select=without_agents)
    for name in ["host-a", "host-b", "host-c", "missing", "", "host-a?peer=other"]:
        both.get(f"{UI}/node/{name}")
    filters = ['Meta.rack == "a"', 'Services.Service == "db"', 'Checks.Status == "critical"', "Services is empty"]
    for text in [*filters, '"v2" in Services.Tags', 'Datacenter == "dc1"', "Node =="]:
        both.get(f"{UI}/nodes?filter={quote(text)}", select=without_agents)


@case
def services(both):
    fill(both)
    both.get(f"{UI}/services")
    both.get(f"{UI}/services?peer=other")
    for text in ['Service.ID == "w2"', 'Node.Meta.rack == "B"', 'Checks.Status == "warning"', 'Name == "web"']:
        both.get(f"{UI}/services?filter={quote(text)}")


@case
def proxies_count_for_their_destination(both):
    fill(both)
    register(both, "host-a", proxy("web-proxy", "web", "transparent"), envoy1="critical")
    register(both, "host-a", proxy("far-proxy", "far"), envoy2="passing")
    register(both, "host-a", proxy("own", "own"), envoy3="passing")
    register(both, "host-a", {"Service": "gate", "Kind": "terminating-gateway", "Port": 1})
    both.get(f"{UI}/services")
    register(both, "host-c", proxy("web-proxy", "web", "direct"), envoy4="warning")
    both.get(f"{UI}/services")


@case
def overview(both):
    fill(both)
    # Consul counts every nine seconds.
    is_current = lambda body: [it["Total"] for it in body["Services"] or [] if it["Name"] != "consul"] == [1, 3]  # noqa: E731
    both.get(f"{UI}/catalog-overview", until=lambda body: is_current(body) and body["Nodes"][0]["Total"] == len(both.subject.agents) + 3)


@case
def changes_wake_those_who_wait(both):
    fill(both)
    questions = [f"{UI}/nodes?filter={quote('Meta.rack == a')}", *LISTS[1:]]
    check = {"CheckID": "disk", "Name": "disk", "Status": "critical"}
    both.watch(questions, "PUT", "/v1/catalog/register", {"Node": "host-a", "SkipNodeUpdate": True, "Check": check})
    both.watch(questions, "PUT", "/v1/catalog/deregister", {"Node": "host-a", "ServiceID": "w1"})


@case
def options(both):
    register(both, "host-a")
    for route in [*LISTS[1:], *(f"{UI}/{rest}" for rest in EMPTY)]:
        for option in ["stale", "consistent", "cached", "dc=dc9", "ns=a", "partition=a", "index=x"]:
            both.get(f"{route}{'&' if '?' in route else '?'}{option}")


@case
def what_only_the_mesh_could_fill(both):
    for rest in [*EMPTY, "gateway-intentions/", "gateway-services-nodes/", "exported-services", "metrics-proxy/api/v1/query"]:
        both.get(f"{UI}/{rest}")
    for rest in ["?kind=", "web", "web?kind=connect-proxy", "web?kind="]:
        both.get(f"{UI}/service-topology/{rest}")
    both.get(f"{UI}/{EMPTY[0]}?index=1&wait=300ms").took(0.3, 5)


@case
def federation(both):
    # Consul's leader rewrites the state now and then, so only the type of its ModifyIndex is compared.
    typed = lambda state: state | {"ModifyIndex": type(state["ModifyIndex"]).__name__}  # noqa: E731
    both.get("/v1/internal/federation-states", shape=True, until=bool, select=lambda states: typed(states[0]))
    both.get("/v1/internal/federation-states", select=lambda states: [state["Datacenter"] for state in states])
    for name in ["dc1", "DC1"]:
        both.get(f"/v1/internal/federation-state/{name}", shape=True, select=lambda body: typed(body["State"]))
    for rest in ["federation-state/dc9", "federation-state/", "federation-states/mesh-gateways", "federation-states?dc=dc9"]:
        both.get(f"/v1/internal/{rest}")
