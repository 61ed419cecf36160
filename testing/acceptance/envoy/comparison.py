"""The same services and entries on Consul and on Quorate give Envoy the same names, routes and settings."""

import re

from applications import LOOPBACK, is_open, name_at, request
from lib.checks import same
from lib.sidecars import until
from server import free_port
from stage import becomes, dump, staged

CLUSTER_FIELDS = ["type", "connect_timeout", "circuit_breakers", "outlier_detection", "lb_policy", "ring_hash_lb_config"]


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


TESTS = [envoy_gets_what_consul_gives_it]
