"""The WAN pool, and `?dc=` on every route that has it."""

import re

from federation import GOSSIP_KEY, OPEN, Json, Pair, await_answer, federated, fields, long_case, picking, wan_address
from story import Both, Side, case

# A request for dc2 takes a different way from each of these.
CALLERS = ("s1", "c1")
MEMBERS, KEYRING = "/v1/agent/members?wan=1", "/v1/operator/keyring"
SECOND_KEY = "ZGlmZmVyZW50aWFsLWdvc3NpcC1rZXktbnVtYmVyLTI="
CATALOG = ["catalog/nodes", "catalog/services", "catalog/service/web", "catalog/node/far", "catalog/node-services/far"]
CATALOG += ["health/node/far", "health/checks/web", "health/service/web", "health/state/any"]
CATALOG += ["internal/ui/nodes", "internal/ui/node/far", "internal/ui/services"]
MESH = ["catalog/connect/web", "health/connect/web", "health/ingress/web", "catalog/gateway-services/gate"]
MESH += ["internal/ui/gateway-services-nodes/gate", "internal/ui/gateway-intentions/gate", "config/service-defaults"]
METADATA = {"NodeMeta": {"rack": "7"}}


def instance(datacenter: str, node: str = "far", status: str = "passing", **service: Json) -> Json:
    """The registration of a node with an instance of `web`. Its addresses show the datacenter."""
    number = datacenter[-1]
    return {
        "Datacenter": datacenter,
        "Node": node,
        "Address": f"10.0.{number}.1",
        "TaggedAddresses": {"wan": f"198.51.100.{number}"},
        "Service": {"Service": "web", "Tags": ["v1"], "Port": 80} | service,
        "Check": {"CheckID": "http", "Name": "http", "ServiceID": service.get("Service", "web"), "Status": status},
    }


def without_our_column(members: str) -> str:
    """What `members` prints, without the last column, which only Quorate has."""
    return re.sub(r"(?m)(?:(?<=Segment) +Quorate|(?<=>) +(?:-|\d+\.\d+\.\d+\S*))$", "", members)


def register(at: Pair, datacenter: str, node: str = "far", status: str = "passing", **service: Json) -> None:
    at["s1"].put("/v1/catalog/register", instance(datacenter, node, status, **service))


@case
def snapshots(both: Both) -> None:
    """It comes first, because a restore can deadlock Consul 1.13 once an agent has subscribed to a service there."""
    with federated(both, OPEN) as at:
        at["s1"].put("/v1/kv/a", "stays")
        for name, option in zip(CALLERS, ("", "&stale")):
            at["s3"].put("/v1/kv/a", f"saved by {name}")
            archives = at[name].get(f"/v1/snapshot?dc=dc3{option}", opaque=True).bodies()
            at["s3"].put("/v1/kv/a", "changed")
            at[name].put("/v1/snapshot?dc=dc3", "garbage", opaque=True)
            at[name].put_each("/v1/snapshot?dc=dc3", archives)
            for agent in at.asked.values():
                agent.forget_indices()
            for datacenter in ("dc1", "dc3"):
                at[name].get(f"/v1/kv/a?dc={datacenter}")


@case
def the_pool(both: Both) -> None:
    with federated(both, OPEN) as at:
        for name in ("s1", "s2", "c1"):
            at[name].get(MEMBERS)
            at[name].get("/v1/agent/members")
            for query in ("", "?dc=dc3", "?dc=dc9"):
                at[name].get(f"/v1/catalog/datacenters{query}", select=picking(lambda names: [names[0], *sorted(names[1:])]))
            at[name].get("/v1/agent/self", select=description)
            at[name].put(f"/v1/agent/join/{wan_address('s3')}?wan=1")
            for member in ("nobody.dc2?wan=1", "nobody?wan=1", "nobody.dc2"):
                at[name].put(f"/v1/agent/force-leave/{member}")


def description(agent: Json) -> Json:
    stats = agent["Stats"]
    return {
        "Config": fields("Datacenter", "PrimaryDatacenter")(agent["Config"]),
        "DebugConfig": fields("TranslateWANAddrs", "PrimaryDatacenter", "AdvertiseAddrWAN")(agent["DebugConfig"]),
        "known_datacenters": stats["consul"].get("known_datacenters"),
        "serf_wan": fields("members", "failed", "left", "encrypted")(stats.get("serf_wan")),
    }


@case
def keys(both: Both) -> None:
    with federated(both, OPEN) as at:
        for name in CALLERS:
            agent = at[name]
            agent.put("/v1/kv/a/b?dc=dc2&flags=7", "two")
            agent.put("/v1/kv/a/b?dc=dc3", bytes(range(256)))
            for datacenter in ("", "dc1", "dc3", "dc9", "DC2", "dc2&dc=dc3"):
                agent.get(f"/v1/kv/a/b?dc={datacenter}")
            for option in ("raw", "keys", "recurse", "stale", "consistent", "pretty", "max_stale=1s"):
                agent.get(f"/v1/kv/a/b?dc=dc2&{option}")
            agent.get("/v1/kv/?dc=dc2&keys&separator=/")
            index = at["s2"].get("/v1/kv/a/b").take("0.ModifyIndex")
            for _ in range(2):
                agent.put(f"/v1/kv/a/b?dc=dc2&cas={index}", "swapped")
            agent.delete(f"/v1/kv/a/b?dc=dc2&cas={index}")
            for size in (512 * 1024, 512 * 1024 + 1):
                agent.put("/v1/kv/a/large?dc=dc2", b"x" * size)
            agent.get("/v1/kv/a/large?dc=dc2&raw", select=len)
            agent.delete("/v1/kv/a?dc=dc2&recurse")
            at["s2"].get("/v1/kv/?keys")
            at["c2"].get("/v1/kv/?keys&dc=dc3")


@case
def the_index_is_the_targets(both: Both) -> None:
    with federated(both, OPEN) as at:
        at["s2"].put("/v1/kv/a", "x")
        index = at["s2"].get("/v1/kv/a").take_header("X-Consul-Index")

        def is_the_same(side: Side) -> bool:
            return side.connection.request("GET", "/v1/kv/a?dc=dc2").header("X-Consul-Index") == side.fill(str(index))

        for name in CALLERS:
            at[name].agree("the index is that of dc2", is_the_same)
            at[name].get(f"/v1/kv/a?dc=dc2&index={index}&wait=200ms").took(0.2, 5)


@case
def catalog_and_health(both: Both) -> None:
    with federated(both, OPEN) as at:
        register(at, "dc2")
        at["s1"].put("/v1/catalog/register", instance("dc2", "sick", "critical") | METADATA)
        register(at, "dc3")
        for name in CALLERS:
            for route in CATALOG + MESH:
                at[name].get(f"/v1/{route}?dc=dc2")
            options = ["stale", "consistent", "tag=v2", "passing", "near=_agent", "node-meta=rack:7", "filter=x", "cached"]
            for option in options:
                for route in ("catalog", "health"):
                    at[name].get(f"/v1/{route}/service/web?dc=dc2&{option}")
            at[name].get("/v1/health/service/web?dc=dc2&filter=Node.Node==sick")
            # An answer that was cached for one datacenter must not be given for the next.
            for datacenter in ("dc3", "dc1", "dc2"):
                at[name].get(f"/v1/health/service/web?dc={datacenter}")


@case
def all_datacenters_at_once(both: Both) -> None:
    def datacenters(side: Side) -> list[str]:
        body = side.connection.request("GET", "/v1/catalog/service/web?dc=*").body.decode()
        return [name for name in ("dc1", "dc2", "dc3") if name in body]

    with federated(both, OPEN) as at:
        for datacenter in ("dc2", "dc3"):
            register(at, datacenter)
        at["c1"].agree("the datacenters that have an instance", datacenters)


@case
def the_datacenter_in_a_body(both: Both) -> None:
    with federated(both, OPEN) as at:
        for query, datacenter in (("dc2", "dc2"), ("", "dc2"), ("dc3", "dc2"), ("dc9", "dc2"), ("dc2", "dc9"), ("dc2", "dc1")):
            for route, more in (("register", {"Address": "10.0.0.1"}), ("deregister", {})):
                at["c1"].put(f"/v1/catalog/{route}?dc={query}", {"Node": "far", "Datacenter": datacenter} | more)
                for name in ("s1", "s2", "s3"):
                    with at[name].noting(f"after {route} with {query!r} and {datacenter!r} in the body"):
                        at[name].get("/v1/catalog/node/far")
        at["c1"].put("/v1/catalog/register?dc=dc2", {"Node": "far", "Address": "10.0.0.1"})
        for name in ("s1", "s2"):
            with at[name].noting("only in the query"):
                at[name].get("/v1/catalog/node/far", select=lambda node: {"IsThere": bool(node)})
        for datacenter in ("dc1", "dc2"):
            at["c1"].put("/v1/catalog/deregister", {"Node": "far", "Datacenter": datacenter})


@case
def agent_routes_stay_local(both: Both) -> None:
    with federated(both, OPEN) as at:
        at["c1"].put("/v1/agent/service/register?dc=dc2", {"Name": "local"})
        at["c1"].put("/v1/agent/service/register?dc=dc1", {"Name": "local"})
        at["c1"].get("/v1/catalog/service/local", until=bool)
        for route in ("agent/services", "agent/checks", "agent/health/service/name/local", "catalog/service/local"):
            at["c1"].get(f"/v1/{route}?dc=dc2")
        at["c1"].get("/v1/agent/members?dc=dc2", select=fields("Name"))


@case
def blocking_queries(both: Both) -> None:
    with federated(both, OPEN) as at:
        register(at, "dc2")
        at["s2"].put("/v1/kv/a", "one")
        routes = ["kv/a", "session/list", "query", *CATALOG]
        queries = [f"/v1/{route}?dc=dc2" for route in routes] + ["/v1/health/service/web?dc=dc3", "/v1/health/service/web"]
        at["c1"].watch(queries, "PUT", "/v1/catalog/register", instance("dc2", status="warning", Tags=["v2"]))
        for name in CALLERS:
            queries = [f"/v1/kv/a?dc=dc2{option}" for option in ("", "", "&stale", "&consistent", "&recurse", "&raw")]
            at[name].watch(queries, "PUT", "/v1/kv/a?dc=dc2", name)
        at["s1"].watch(["/v1/session/list?dc=dc2"], "PUT", "/v1/session/create?dc=dc2", {"Node": "s2"})


@case
def sessions(both: Both) -> None:
    with federated(both, OPEN) as at:
        at["s1"].put("/v1/session/create?dc=dc2")
        for name in CALLERS:
            session = at["s1"].put("/v1/session/create?dc=dc2", {"Node": "s2", "TTL": "60s", "LockDelay": "0s"}).take("ID")
            for datacenter in ("dc3", "dc2"):
                for route in (f"info/{session}", "list", "node/s2"):
                    at[name].get(f"/v1/session/{route}?dc={datacenter}")
                at[name].put(f"/v1/session/renew/{session}?dc={datacenter}")
                for verb in ("acquire", "release", "acquire"):
                    at[name].put(f"/v1/kv/lock?{verb}={session}&dc={datacenter}")
                at[name].put(f"/v1/session/destroy/{session}?dc={datacenter}")
                at["s2"].get("/v1/kv/lock")


@case
def sessions_through_a_client_agent(both: Both) -> None:
    with federated(both, OPEN) as at:
        at["c1"].put("/v1/session/create?dc=dc1")
        at["c1"].put("/v1/session/create?dc=dc2")
        at["c1"].put("/v1/session/create?dc=dc2", {"Node": "s2"})


@case
def transactions(both: Both) -> None:
    write, read = ({"KV": {"Verb": verb, "Key": "a", "Value": "eA=="}} for verb in ("set", "get"))
    node = {"Node": {"Verb": "set", "Node": {"Node": "far", "Address": "10.0.2.1"}}}
    service = {"Service": {"Verb": "set", "Node": "far", "Service": {"ID": "web", "Service": "web"}}}
    with federated(both, OPEN) as at:
        for name in CALLERS:
            for operations in ([write, read], [read], [node, service], [write, {"KV": {"Verb": "get", "Key": "none"}}], []):
                at[name].put("/v1/txn?dc=dc2", operations)
            for query in ("dc=dc2&stale", "dc=dc2&consistent", "dc=dc3", ""):
                at[name].put(f"/v1/txn?{query}", [read])
            at["s2"].get("/v1/catalog/node/far")


@case
def events(both: Both) -> None:
    with federated(both, OPEN) as at:
        for name in CALLERS:
            at[name].put(f"/v1/event/fire/from-{name}?dc=dc2&node=2", "payload")
            at[name].put(f"/v1/event/fire/unfiltered-{name}?dc=dc2")
            at[name].put("/v1/event/fire/large?dc=dc2", b"x" * 10_000)
            for event in (f"from-{name}", f"unfiltered-{name}"):
                at["c2"].get(f"/v1/event/list?name={event}", until=bool)
            for other in ("s1", "s3"):
                at[other].get(f"/v1/event/list?name=unfiltered-{name}&dc=dc2")


@case
def status_and_operator(both: Both) -> None:
    autopilot = "/v1/operator/autopilot"
    with federated(both, OPEN) as at:
        await_answer(at["s2"], f"{autopilot}/health", 200)
        leader = at["s2"].get("/v1/operator/raft/configuration").take("Servers.0.Address")
        for name in CALLERS:
            agent = at[name]
            for route in ("status/leader", "status/peers", "operator/raft/configuration"):
                target = f"/v1/{route}?dc=dc2"
                agent.get(target)
                agent.agree(
                    f"{target} names s2",
                    lambda side, target=target: side.fill(str(leader)).encode() in side.connection.request("GET", target).body,
                )
            agent.get(f"{autopilot}/health?dc=dc2", select=picking(lambda body: fields("Name", "Leader")(body["Servers"])))
            agent.get(f"{autopilot}/state?dc=dc2", select=fields("Leader", "Voters"))
            agent.put(f"{autopilot}/configuration?dc=dc2", {"RedundancyZoneTag": name})
            agent.put(f"{autopilot}/configuration?dc=dc2&cas=1", {})
            for datacenter in ("dc1", "dc2"):
                agent.get(f"{autopilot}/configuration?dc={datacenter}")
            # This is the id of s1, which dc2 doesn't know.
            agent.delete("/v1/operator/raft/peer?dc=dc2&id=00000000-0000-0000-0000-a00000000000")
            agent.get("/v1/acl/replication?dc=dc2")


def sorted_lines(text: str) -> list[str]:
    return sorted(text.splitlines())


@case
def the_keyring(both: Both) -> None:
    with federated(both, OPEN) as at:
        for name in ("s1", "c2"):
            for query in ("", "?local-only=true", "?dc=dc3", "?dc=dc9", "?relay-factor=1"):
                at[name].get(KEYRING + query, unordered=True)
            at[name].get(KEYRING, select=picking(lambda pools: pools[:2]))
        at["s1"].post(f"{KEYRING}?local-only=true", {"Key": SECOND_KEY})
        steps = [("c1", "POST", SECOND_KEY), ("s2", "PUT", SECOND_KEY), ("c2", "PUT", GOSSIP_KEY), ("s3", "DELETE", SECOND_KEY)]
        for name, method, key in steps:
            at[name].request(method, KEYRING, {"Key": key}, select=sorted_lines)
            at["s1"].get(KEYRING, unordered=True)
        for method, key in (("PUT", SECOND_KEY), ("DELETE", GOSSIP_KEY)):
            at["s1"].request(method, KEYRING, {"Key": key}, select=sorted_lines)


def servers_by_area(areas: Json) -> Json:
    return [area | {"Coordinates": fields("Node", "Segment")(area["Coordinates"])} for area in areas]


def await_coordinates(agent: Both) -> None:
    agent.get("/v1/coordinate/datacenters", until=lambda areas: len(areas) == 3, select=servers_by_area, unordered=True)


@case
def wan_coordinates(both: Both) -> None:
    with federated(both, OPEN) as at:
        for name in ("s1", "c2"):
            await_coordinates(at[name])
            at[name].get("/v1/coordinate/datacenters?dc=dc9", shape=True)
            at[name].get("/v1/coordinate/node/s1?dc=dc3")


@long_case
def lan_coordinates(both: Both) -> None:
    with federated(both, OPEN) as at:
        for node, distance in (("a", 0.5), ("b", 0.1)):
            register(at, "dc2", node)
            coordinate = {"Vec": [distance] * 8, "Error": 0.5, "Adjustment": 0.5, "Height": 0.5}
            at["c1"].put("/v1/coordinate/update?dc=dc2", {"Node": node, "Coord": coordinate})
        at["c1"].get("/v1/coordinate/node/b?dc=dc2", until=bool)
        at["s1"].get("/v1/coordinate/nodes?dc=dc2", select=picking(lambda nodes: nodes[:2]))
        for name in ("s1", "c1", "s2"):
            for route in ("catalog", "health"):
                at[name].get(f"/v1/{route}/service/web?dc=dc2&near=b")


@long_case
def what_leaders_compute_now_and_then(both: Both) -> None:
    with federated(both, OPEN) as at:
        register(at, "dc3", Service="counted")
        at["c1"].get("/v1/internal/ui/catalog-overview?dc=dc3", until=lambda body: "counted" in str(body))
        for name in ("s1", "c2"):
            at[name].get("/v1/internal/federation-states", until=lambda states: len(states) == 3, select=fields("Datacenter"))
            at[name].get("/v1/internal/federation-state/dc3?dc=dc2", shape=True)
