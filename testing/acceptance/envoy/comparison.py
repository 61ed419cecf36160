"""The same services and entries on Consul and on Quorate give Envoy the same names, routes and settings."""

import re

from applications import LOOPBACK, is_open, name_at, request
from gateways import listener
from lib import reference
from lib.checks import same
from lib.sidecars import MANAGEMENT, until
from pods import NetworkedStage, networked
from server import free_port
from stage import becomes, dump, staged

CLUSTER_FIELDS = ["type", "connect_timeout", "circuit_breakers", "outlier_detection", "lb_policy", "ring_hash_lb_config"]
SHARED_LIMITS = {"thresholds": [dict.fromkeys(["max_connections", "max_pending_requests", "max_requests"], 100_000)]}
# How many lines `all_facts` has once Consul's agent is done.
GATEWAY_FACTS = 38
# What Consul sends, and what Quorate sends instead. Nothing stands for the whole line.
ON_PURPOSE = {
    # Envoy has deprecated the field.
    "'append': False": "'append_action': 'OVERWRITE_IF_EXISTS_OR_ADD'",
    # With a chain for any server name, a stranger could name one of Envoy's own clusters.
    "with None, TLS False: terminating_gateway.": "",
    "with None, TLS False: mesh_gateway_local.": "with {'server_names': ['*.dc1.internal.TD']}, TLS False: mesh_gateway_local.",
}


def build(stage):
    exposed = {"Paths": [{"Path": "/metrics", "ListenerPort": 19_100, "LocalPathPort": 19_101}]}
    servers = [stage.service("db"), stage.service("api", "http", Meta={"v": "1"}), stage.service("rpc", "grpc")]
    ring = {"MinimumRingSize": 64, "MaximumRingSize": 128}
    balancer = {"Policy": "ring_hash", "RingHashConfig": ring, "HashPolicies": [{"SourceIP": True}]}
    subsets = {it: {"Filter": f"Service.Meta.v == {it}"} for it in "12"}
    stage.write("service-resolver", "api", DefaultSubset="1", Subsets=subsets, ConnectTimeout="2s", LoadBalancer=balancer)
    stage.write("service-splitter", "api", Splits=[{"Weight": 99.5, "ServiceSubset": "1"}, {"Weight": 0.5, "ServiceSubset": "2"}])
    destination = {"ServiceSubset": "2", "PrefixRewrite": "/", "RequestTimeout": "3s", "NumRetries": 2, "RetryOnConnectFailure": True}
    stage.write("service-router", "api", Routes=[{"Match": {"HTTP": {"PathPrefix": "/two/"}}, "Destination": destination}])
    for name in ["db", "api", "rpc"]:
        stage.intend("web", name)
    limits = {"limits": {"max_connections": 7}, "passive_health_check": {"interval": "4s", "max_failures": 3}, "connect_timeout_ms": 900}
    upstreams = [{"DestinationName": "db", "Config": limits}, "api", "rpc", {"DestinationType": "prepared_query", "DestinationName": "q"}]
    proxy = {"Expose": exposed, "Config": {"envoy_prometheus_bind_addr": f"{LOOPBACK}:{free_port()}"}}
    web = stage.service("web", "http", upstreams, proxy=proxy)
    until("TCP passes", lambda: is_open(web.upstreams["db"]))
    becomes("HTTP passes", lambda: name_at(web.upstreams["api"]), "api")
    return web, servers[0]


def settings(cluster):
    # Circuit breakers that are left out are the same as empty ones. That is not so for outlier detection.
    return [({"circuit_breakers": {}} | cluster).get(field) for field in CLUSTER_FIELDS]


def described(is_consul):
    with staged(is_consul=is_consul) as stage:
        web, db = build(stage)
        domain = stage.api("connect/ca/roots")["TrustDomain"].removesuffix(".consul")
        metrics = "".join(request(it.admin, "/stats/prometheus")[1] for it in [web, db])
        found = {
            "listeners": sorted(it["name"] for it in dump(web, "dynamic_listeners")),
            "clusters": {it["cluster"]["name"]: settings(it["cluster"]) for it in dump(web, "dynamic_active_clusters")},
            "routes": next(it["route_config"] for it in dump(web, "dynamic_route_configs") if it["route_config"]["name"] == "api"),
            "labels": sorted(set(re.findall(r'(?:consul_\w+|local_cluster|envoy_\w+_prefix)="[^"]*"', metrics))),
            "statistics": sorted({it for it in {*web.statistics(), *db.statistics()} if it.endswith(("rbac.allowed", "downstream_cx_total"))}),
        }
    # Envoy has deprecated the total. With the validation, one missing cluster makes it reject all routes.
    text = re.sub(r", 'total_weight': \d+|, 'validate_clusters': True", "", repr(found).replace(domain, "ID"))
    return re.split(r"(?<=,) ", re.sub(r"(?<=[:_])[23]\d{4}\b", "PORT", text))


def envoy_gets_what_consul_gives_it():
    theirs, ours = described(True), described(False)
    same((sorted(set(theirs) - set(ours)), sorted(set(ours) - set(theirs))), ([], []))
    same(sorted(ours), sorted(theirs))


def build_gateways(stage):
    stage.add("db")
    stage.add("api", "http")
    stage.external("billing", "http")
    stage.external("hosted", address="localhost")
    stage.write("service-resolver", "billing", ConnectTimeout="2s", Subsets={"v1": {"Filter": "Service.Meta.v == 1"}})
    stage.write("service-defaults", "far", Protocol="tcp", Destination={"Addresses": ["192.0.2.1"], "Port": 443})
    api = {"Name": "api", "Hosts": ["api.example"], "RequestHeaders": {"Set": {"x-door": "front"}}}
    stage.write("ingress-gateway", "front", Listeners=[listener(19_200, "tcp", "db"), listener(19_201, "http", api, "billing")])
    stage.write("terminating-gateway", "exit", Services=[{"Name": it} for it in ["billing", "hosted", "far"]])
    for name in ["db", "api", "billing", "far"]:
        stage.intend("web", name)
    envoys = {kind: stage.gateway(kind, name, MANAGEMENT) for kind, name in [("ingress", "front"), ("terminating", "exit"), ("mesh", "bridge")]}
    return envoys | {"transparent": stage.launch(stage.add("web", proxy={"Mode": "transparent"}), MANAGEMENT)}


def facts(envoy):
    """What dashboards and other proxies rely on, one line for each."""
    for it in dump(envoy, "dynamic_listeners"):
        assert "active_state" in it, it
        active = it["active_state"]["listener"]
        for chain in filter(lambda chain: chain.get("filters"), [*active["filter_chains"], active.get("default_filter_chain", {})]):
            last = chain["filters"][-1]["typed_config"]
            target = last.get("cluster") or last.get("rds", {}).get("route_config_name") or last.get("route_config", {}).get("name")
            yield f"{it['name']} with {chain.get('filter_chain_match')}, TLS {'transport_socket' in chain}: {last['stat_prefix']} to {target}"
    for it in dump(envoy, "dynamic_active_clusters"):
        # Consul leaves the clusters that all callers share at Envoy's limit of 1,024 connections.
        cluster = {field: value for field, value in it["cluster"].items() if value != SHARED_LIMITS}
        yield f"cluster {cluster['name']} {settings(cluster)}"
    for it in dump(envoy, "dynamic_route_configs"):
        yield from (f"routes {it['route_config']['name']} {host}" for host in it["route_config"].get("virtual_hosts", []))


def all_facts(stage, envoys):
    lines = (f"{kind}: {it}".replace(stage.trust_domain, "TD") for kind, envoy in envoys.items() for it in facts(envoy))
    # Virtual IPs depend on the order in which the agent syncs.
    return {re.sub(r"(?<=:)[23]\d{4}\b|(?<='240\.0\.0\.)\d+", "N", it) for it in lines}


def gateways_and_transparent_proxies_get_what_consul_gives_them():
    # Consul's server can't give destinations to its own proxies.
    with networked(kind=NetworkedStage, is_consul=True, place="client") as stage:
        envoys = build_gateways(stage)
        theirs = until("Consul has sent everything", lambda: len(found := all_facts(stage, envoys)) == GATEWAY_FACTS and found)
    for old, new in ON_PURPOSE.items():
        assert any(old in it for it in theirs), old
        theirs = {it.replace(old, new) for it in theirs if new or old not in it}
    # Envoy matches the port first, so with Consul a destination hides all virtual IPs on its port.
    theirs |= {it.replace("32}]}", "32}], 'destination_port': 443}") for it in theirs if "240.0.0." in it}
    # Consul has the routes of a default chain in the listener.
    theirs |= {it.replace("billing", "api") for it in theirs if it.startswith("transparent: routes billing")}
    with networked(kind=NetworkedStage) as stage:
        envoys = build_gateways(stage)
        becomes("Quorate has sent the same", lambda: sorted(theirs ^ all_facts(stage, envoys)), [])


def an_edited_copy_of_consuls_bootstrap_template_works():
    template = (reference.source() / "command/connect/envoy/bootstrap_tpl.go").read_text().split("bootstrapTemplate = `")[1].split("`")[0]
    edited = template.replace('"metadata": {', '"metadata": { "edited": "{{ .ProxyID }}",', 1)
    metrics = free_port()
    with staged() as stage:
        stage.intend("web", "db")
        stage.service("db")
        config = {"envoy_bootstrap_json_tpl": edited, "envoy_prometheus_bind_addr": f"{LOOPBACK}:{metrics}"}
        web = stage.service("web", upstreams=["db"], proxy={"Config": config})
        until("TCP passes", lambda: is_open(web.upstreams["db"]))
        same(request(web.admin, "/server_info")[1]["node"]["metadata"]["edited"], web.id)
        assert 'consul_source_service="web"' in request(metrics, "/metrics")[1]


TESTS = [
    envoy_gets_what_consul_gives_it,
    gateways_and_transparent_proxies_get_what_consul_gives_them,
    an_edited_copy_of_consuls_bootstrap_template_works,
]
