"""Prepared queries that are stored in a different datacenter, or fail over to one."""

from federation import OPEN, Json, federated, fields, picking
from story import Both, case

from cases.wan import METADATA, instance, register


def prepare(agent: Both, name: str, failover: Json, **service: Json) -> None:
    agent.post("/v1/query", {"Name": name, "Service": {"Service": "web", "Failover": failover} | service, "DNS": {"TTL": "5s"}})


def execute(agent: Both, name: str) -> None:
    agent.get(f"/v1/query/{name}/execute")
    agent.dns(f"{name}.query.consul", "SRV")


@case
def stored_remotely(both: Both) -> None:
    with federated(both, OPEN) as at:
        register(at, "dc1")
        agent, body = at["c1"], {"Name": "site", "Service": {"Service": "web"}}
        query = agent.post("/v1/query?dc=dc2", body).take("ID")
        agent.put(f"/v1/query/{query}?dc=dc2", body | {"Service": {"Service": "web", "Failover": {"Datacenters": ["dc1"]}}})
        agent.dns("site.query.dc2.consul", "SRV")
        for datacenter in ("dc1", "dc2"):
            for route in ("", f"/{query}", "/site/explain", "/site/execute"):
                agent.get(f"/v1/query{route}?dc={datacenter}")
            agent.delete(f"/v1/query/{query}?dc={datacenter}")
        at["s2"].get("/v1/query")


@case
def the_order_of_targets(both: Both) -> None:
    failovers = {
        "listed": {"Datacenters": ["dc2", "dc3"]},
        "reversed": {"Datacenters": ["dc3", "dc2"]},
        "unknown": {"Datacenters": ["dc9", "dc8", "dc3"]},
        "only-unknown": {"Datacenters": ["dc9"]},
        "repeated": {"Datacenters": ["dc2", "dc2", "dc3"]},
        "own": {"Datacenters": ["dc1", "dc3"]},
        "targets": {"Targets": [{"Datacenter": name} for name in ("dc9", "dc2", "dc3")]},
    }
    with federated(both, OPEN) as at:
        for name, failover in failovers.items():
            prepare(at["s1"], name, failover)
        for datacenter, status in (("dc1", "critical"), ("dc3", "passing"), ("dc2", "warning"), ("dc1", "passing")):
            register(at, datacenter, status=status)
            with at["c1"].noting(f"{status} in {datacenter}"):
                for name in failovers:
                    execute(at["c1"], name)


@case
def the_nearest(both: Both) -> None:
    failovers = {"one": {"NearestN": 1}, "all": {"NearestN": 9}, "mixed": {"NearestN": 1, "Datacenters": ["dc2", "dc3"]}}
    with federated(both, OPEN) as at:
        for name, failover in failovers.items():
            prepare(at["s1"], name, failover)
            at["s1"].get(f"/v1/query/{name}/execute", select=fields("Failovers", "Nodes"))
        register(at, "dc3")
        for name in ("all", "mixed"):
            at["s1"].get(f"/v1/query/{name}/execute", select=fields("Datacenter", "Nodes"))
        register(at, "dc2")
        for name in failovers:
            at["s1"].get(f"/v1/query/{name}/execute", select=picking(lambda body: [body["Failovers"], len(body["Nodes"])]))


@case
def the_whole_query_travels(both: Both) -> None:
    failover = {"Datacenters": ["dc2", "dc3"]}
    selectors = {"OnlyPassing": True, "Tags": ["!v1"], "ServiceMeta": {"a": "b"}} | METADATA
    with federated(both, OPEN) as at:
        for node in ("a", "b"):
            register(at, "dc2", node, "warning")
        at["s1"].put("/v1/catalog/register", instance("dc3", Tags=["v2"], Meta={"a": "b"}) | METADATA)
        for name, value in selectors.items():
            prepare(at["s1"], name, failover, **{name: value})
            execute(at["s1"], name)
        service = {"Service": "${name.suffix}", "Failover": failover}
        at["s1"].post("/v1/query", {"Name": "geo-", "Template": {"Type": "name_prefix_match"}, "Service": service})
        for option in ("stale", "consistent", "near=_agent", "connect=true"):
            at["c1"].get(f"/v1/query/geo-web/execute?{option}", unordered=True)
        at["c1"].get("/v1/query/geo-web/execute?limit=1", select=picking(lambda body: len(body["Nodes"])))


@case
def a_target_does_not_fail_over_further(both: Both) -> None:
    with federated(both, OPEN) as at:
        register(at, "dc3")
        prepare(at["s1"], "site", {"Datacenters": ["dc2"]})
        prepare(at["s2"], "site", {"Datacenters": ["dc3"]})
        execute(at["c1"], "site")


@case
def translation_follows_the_datacenter_that_answered(both: Both) -> None:
    with federated(both, OPEN) as at:
        register(at, "dc3")
        prepare(at["s2"], "site", {"Datacenters": ["dc3"]})
        execute(at["c2"], "site")
        at["s3"].get("/v1/query/site/execute?dc=dc2")
        at["s3"].dns("site.query.dc2.consul", "SRV")
