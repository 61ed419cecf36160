"""Datacenters in DNS names, and `translate_wan_addrs` in DNS and HTTP."""

from federation import OPEN, Json, Pair, federated
from story import Both, case

from cases.wan import CATALOG, METADATA, instance, register


def tagged(**addresses: str) -> Json:
    return {name: {"Address": address, "Port": 8000 + len(name)} for name, address in addresses.items()}


# Each has a node and a service of its name: the node's tagged addresses, and fields of the service.
ADDRESSES: dict[str, tuple[Json, Json]] = {
    "untagged": (None, {}),
    "node-wan": ({"wan": "198.51.100.1"}, {}),
    "node-v4": ({"wan_ipv4": "198.51.100.4"}, {}),
    "node-v6": ({"wan": "2001:db8::1"}, {}),
    "node-all": ({"wan": "198.51.100.1", "wan_ipv4": "198.51.100.4", "wan_ipv6": "2001:db8::6", "lan_ipv6": "fd00::6"}, {}),
    "own-address": ({"wan": "198.51.100.1"}, {"Address": "10.1.1.1"}),
    "own-wan": ({"wan": "198.51.100.1"}, {"Address": "10.1.1.1", "TaggedAddresses": tagged(wan="203.0.113.1")}),
    "only-wan": (None, {"TaggedAddresses": tagged(wan="203.0.113.1")}),
    "no-port": (None, {"Address": "10.1.1.1", "TaggedAddresses": {"wan": {"Address": "203.0.113.1"}}}),
    "only-port": (None, {"Address": "10.1.1.1", "TaggedAddresses": {"wan": {"Port": 8080}}}),
    "own-all": (
        None,
        {"Address": "10.1.1.1", "TaggedAddresses": tagged(wan="203.0.113.1", wan_ipv4="203.0.113.4", wan_ipv6="2001:db8::7")},
    ),
}


def register_addresses(at: Pair) -> None:
    for name, (addresses, service) in ADDRESSES.items():
        at["s1"].put("/v1/catalog/register", instance("dc1", name, Service=name, **service) | {"TaggedAddresses": addresses})


@case
def names(both: Both) -> None:
    with federated(both, OPEN) as at:
        at["s1"].put("/v1/catalog/register", instance("dc2") | METADATA)
        register(at, "dc2", "own", Address="10.2.2.2", Tags=["v2"])
        register(at, "dc2", "sick", "critical", Address="10.2.2.3")
        register(at, "dc3")
        at["s2"].post("/v1/query", {"Name": "site", "Service": {"Service": "web"}, "DNS": {"TTL": "7s"}})
        for agent in (at["s1"], at["c1"]):
            for zone in ("dc2.consul", "DC2.consul", "dc3.consul", "dc1.consul", "consul", "dc9.consul"):
                for name in ("web.service", "v2.web.service", "none.service", "site.query", "web.connect"):
                    for kind in ("A", "SRV"):
                        agent.dns(f"{name}.{zone}", kind, edns=4096)
                for name in ("_web._tcp", "_web._v2", "_web._tcp.service", "_web._v2.service"):
                    agent.dns(f"{name}.{zone}", "SRV", tcp=True)
                for kind in ("A", "TXT", "ANY"):
                    agent.dns(f"far.node.{zone}", kind)
                for name in ("0a020202.addr", "consul.service"):
                    agent.dns(f"{name}.{zone}")
            agent.dns("web.service.dc2.consul", "AAAA")
            agent.dns("web.service.dc2.dc3.consul")


@case
def names_with_the_label_dc(both: Both) -> None:
    with federated(both, OPEN) as at:
        register(at, "dc2")
        for name in ("web.service.dc2", "v1.web.service.dc2", "far.node.dc2", "web.service.dc3", "web.service.dc9"):
            at["c1"].dns(f"{name}.dc.consul")


@case
def reverse_lookups_stay_local(both: Both) -> None:
    with federated(both, OPEN) as at:
        register(at, "dc2")
        for name in ("c1", "c2"):
            at[name].dns("1.2.0.10.in-addr.arpa", "PTR")


@case
def an_address_that_names_a_different_datacenter(both: Both) -> None:
    with federated(both, OPEN) as at:
        register(at, "dc3")
        for datacenter in ("dc1", "dc2"):
            # A new name: a client agent that already watches one may answer from before the write.
            register(at, datacenter, Service="alias", Address="far.node.dc3.consul")
            for name in ("c1", "c2"):
                for kind in ("A", "SRV"):
                    at[name].dns(f"alias.service.{datacenter}.consul", kind)


@case
def translation_on_every_route(both: Both) -> None:
    with federated(both, OPEN) as at:
        for datacenter in ("dc2", "dc3"):
            register(at, datacenter, **ADDRESSES["own-wan"][1])
        # The last one doesn't translate, though the server that it asks does.
        for name, datacenter in (("s3", "dc2"), ("s3", "dc3"), ("c2", "dc3"), ("c2", "dc2"), ("s2", "dc3")):
            for route in (*CATALOG, "kv/none", "agent/checks", "nothing"):
                at[name].get(f"/v1/{route}?dc={datacenter}")
            at[name].get(f"/v1/catalog/nodes?dc={datacenter}&filter=Address==%2210.0.{datacenter[-1]}.1%22")
            at[name].put(f"/v1/txn?dc={datacenter}", [{"Node": {"Verb": "get", "Node": {"Node": "far"}}}])
            at[name].dns("c2.node.dc2.consul")
        at["c2"].watch(["/v1/catalog/service/web?dc=dc3"], "PUT", "/v1/catalog/register", instance("dc3"))


@case
def translation_of_each_kind_of_address(both: Both) -> None:
    with federated(both, OPEN) as at:
        register_addresses(at)
        at["s1"].post("/v1/query", {"Template": {"Type": "name_prefix_match"}, "Service": {"Service": "${name.full}"}})
        for name in ADDRESSES:
            for route in (f"catalog/service/{name}", f"catalog/node/{name}", f"health/service/{name}", f"query/{name}/execute"):
                at["c2"].get(f"/v1/{route}?dc=dc1")
            for kind in ("A", "AAAA", "SRV", "ANY"):
                at["c2"].dns(f"{name}.service.dc1.consul", kind)
            for kind in ("A", "AAAA", "ANY"):
                at["s3"].dns(f"{name}.node.dc1.consul", kind)
            at["s3"].dns(f"{name}.query.dc1.consul", "SRV")


@case
def metadata_of_a_translated_node(both: Both) -> None:
    with federated(both, OPEN) as at:
        at["s1"].put("/v1/catalog/register", instance("dc1") | METADATA)
        at["c2"].dns("web.service.dc1.consul", "SRV")
        for kind in ("A", "AAAA"):
            at["c2"].dns("far.node.dc1.consul", kind)
