"""What Consul's agent does over time: it keeps its entries in the catalog, and follows the health of services.

Consul 1.13 follows by a subscription, and 1.8 by blocking queries.
"""

import json
import re
import struct
from concurrent.futures import ThreadPoolExecutor

from lib import rpc
from lib.checks import same
from lib.members import MANAGER, QUORATE, Member, eventually
from lib.mixed import NO_ACLS, NO_TLS, Stage

SETTINGS = {"number": 5, "nested": {"list": [1.5, "text", True]}}
UPSTREAM = {"DestinationName": "db", "LocalBindPort": 9191, "Config": SETTINGS}


def register(server: Member, node: str, service: str, **fields) -> None:
    server.must("PUT", "catalog/register", {"Node": node, "Address": "127.0.1.1", "Service": {"Service": service}} | fields)


def nodes(agent: Member, path: str, token: str = MANAGER) -> list[str] | None:
    instances = agent.get(f"health/service/{path}", token)
    return None if instances is None else [instance["Node"]["Node"] for instance in instances]


def follows(agent: Member, path: str, expected: list[str], token: str = MANAGER) -> None:
    eventually(lambda: nodes(agent, path, token) == expected, f"{path} had {expected}")


def anti_entropy_comes_to_rest(stage: Stage) -> None:
    """hashicorp/consul#5096: agents registered again at every full sync, because the server's copy looked different."""
    agent, check = stage.agent, {"TTL": "1h", "Status": "passing"}
    sidecar = {"Proxy": {"Config": SETTINGS, "Upstreams": [UPSTREAM]}, "Check": check}
    for service in (
        {"Name": "bare", "Check": check},
        {"Name": "full", "Tags": ["a"], "Meta": {"k": "v"}, "Address": "127.0.1.1", "Port": 1, "Check": check},
        {"Name": "meshed", "Port": 2, "Weights": {"Passing": 3, "Warning": 0}, "Connect": {"SidecarService": sidecar}},
    ):
        agent.must("PUT", "agent/service/register", service)
    agent.logs("Synced service: service=meshed-sidecar-proxy")
    start = len(agent.log.read_text())
    # A new default token starts a full sync, which removes the stray. The marker's own sync can only follow that.
    register(stage.server, agent.name, "stray", SkipNodeUpdate=True)
    agent.must("PUT", "agent/token/default", {"Token": MANAGER})
    follows(stage.server, "stray", [])
    agent.must("PUT", "agent/service/register", {"Name": "marker"})
    agent.logs("Synced service: service=marker")
    agent.must("PUT", "agent/token/default", {"Token": ""})
    same(re.findall(r"Synced (.*)", agent.log.read_text()[start:]), ["service: service=marker"])


def a_subscription_has_all_that_a_query_has(stage: Stage) -> None:
    """hashicorp/consul#9474: subscriptions failed where plain queries worked."""
    proxy = {
        "DestinationServiceName": "shop",
        "LocalServicePort": 80,
        "Config": SETTINGS,
        "Upstreams": [UPSTREAM],
        "MeshGateway": {"Mode": "local"},
        "Expose": {"Paths": [{"Path": "/up", "ListenerPort": 1, "LocalPathPort": 2}]},
    }
    service = {"Kind": "connect-proxy", "Service": "door", "Port": 1, "Tags": ["", "a"], "Meta": {"k": ""}, "Proxy": proxy}
    service["TaggedAddresses"] = {"wan": {"Address": "127.0.1.2", "Port": 2}}
    definition = {"HTTP": "http://127.0.1.1", "Header": {"A": ["b", "c"]}, "Interval": "1.5s", "TLSSkipVerify": True}
    check = {"Name": "up", "ServiceID": "door", "Status": "warning", "Output": "slow", "Definition": definition}
    register(stage.agent, "far", "door", Service=service, Check=check, NodeMeta={"rack": "1"})
    for path in ("health/service/door", "health/connect/shop"):
        [asked], followed = stage.agent.must("GET", path), stage.agent.exchange("GET", f"{path}?index=1")
        same(asked["Service"]["Proxy"]["Config"], SETTINGS)
        same(json.loads(followed.body), [asked])
        same(followed.header("X-Consul-Query-Backend"), None if stage.is_older else "streaming")


def a_subscription_follows_every_change(stage: Stage) -> None:
    """hashicorp/consul#9703 and #12640: it minded the case of names, and kept instances that no longer passed a filter."""
    server, agent, node_id = stage.server, stage.agent, "11111111-2222-4333-8444-555555555555"
    every, passing = "WEB?cached", "web?cached&filter=Checks.Status==passing"
    index = agent.exchange("GET", f"health/service/{every}").header("X-Consul-Index")
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(nodes, agent, f"WEB?index={index}")
        register(server, "a", "web", ID=node_id, Check={"Name": "up", "Status": "passing"})
        same(waiting.result(), ["a"])
    follows(agent, passing, ["a"])
    register(server, "a", "web", ID=node_id, Check={"Name": "up", "Status": "critical"})
    follows(agent, passing, [])
    for name in ("A", "renamed"):
        register(server, name, "web", ID=node_id, NodeMeta={"name": name})
        follows(agent, every, [name])
    server.must("PUT", "catalog/deregister", {"Node": "renamed"})
    follows(agent, every, [])


def a_subscription_follows_its_token(stage: Stage) -> None:
    """hashicorp/consul#20790: a revoked token must get an error, which an empty list is not."""
    server, agent = stage.server, stage.agent

    def policy(node: str) -> dict:
        return {"Name": "watcher", "Rules": f'service "vault" {{ policy = "read" }} node "{node}" {{ policy = "read" }}'}

    for node in ("one", "two"):
        register(server, node, "vault")
    policy_id = server.must("PUT", "acl/policy", policy("one"))["ID"]
    token = server.must("PUT", "acl/token", {"Policies": [{"ID": policy_id}]})
    same(nodes(agent, "vault?cached", ""), [])
    for node in ("one", "two", "one"):
        server.must("PUT", f"acl/policy/{policy_id}", policy(node))
        follows(agent, "vault?index=1", [node], token["SecretID"])
    # Once a stream has carried a change, new permissions reset it.
    register(server, "one", "vault", Service={"Service": "vault", "ID": "second"})
    follows(agent, "vault?index=1", ["one", "one"], token["SecretID"])
    server.must("PUT", f"acl/policy/{policy_id}", policy("two"))
    follows(agent, "vault?index=1", ["two"], token["SecretID"])
    server.must("DELETE", f"acl/token/{token['AccessorID']}")
    eventually(lambda: nodes(agent, "vault?index=1", token["SecretID"]) != ["two"], "the agent had dropped its copy")
    status, text = agent.request("GET", "health/service/vault?index=1", token=token["SecretID"])
    assert status == 403 and "ACL not found" in text, (status, text)


def a_change_may_be_larger_than_a_message(stage: Stage) -> None:
    """hashicorp/consul#15503: a subscription ended for good at an event of more than 4 MiB."""
    count, notes = 16, "x" * (400 << 10)
    for number in range(count):
        register(stage.server, "big", "bulk", Service={"Service": "bulk", "ID": f"bulk{number}"})
    index = stage.agent.exchange("GET", "health/service/bulk?index=1").header("X-Consul-Index")
    register(stage.server, "big", "bulk", Service=None, Check={"Name": "shared", "Notes": notes})
    for path in (f"bulk?index={index}", "BULK?index=1&filter=Node.Node==big"):
        instances = stage.agent.must("GET", f"health/service/{path}")
        same([instance["Checks"][0]["Notes"] == notes for instance in instances], [True] * count)


def bad_arguments_are_refused_and_change_nothing(stage: Stage) -> None:
    write, node = {"KV": {"Verb": "set", "DirEnt": {"Key": "bad"}}}, {"Node": "bad", "Address": "127.0.1.1"}
    with rpc.Link(stage.server, stage.agent, rpc.TLS, rpc.PLAIN) as link:
        for method, arguments, words in (
            ("Txn.Read", {"Ops": [write]}, "can't write"),
            ("Txn.Apply", {"Ops": [write, {}]}, "no operation"),
            ("Txn.Apply", {"Ops": [write] * 4097}, "the limit is 4096"),
            ("KVS.Apply", {"Op": "set", "DirEnt": {"Key": "bad", "Namespace": "a"}}, "Namespace"),
            ("KVS.Apply", {"Op": "get", "DirEnt": {"Key": "bad"}}, "Invalid KVS operation"),
            ("Catalog.Register", node | {"Service": {"Service": "a", "PeerName": "b"}}, "PeerName"),
            ("Health.ServiceNodes", {"ServiceName": "a", "HealthFilterType": 2}, "HealthFilterType"),
            ("Health.ServiceNodes", {"ServiceName": "a", "TagFilter": True, "ServiceTags": ["a"] * 65}, "the limit is 64"),
            ("Coordinate.Update", {"Node": "bad"}, "incompatible coordinate"),
            ("Internal.EventFire", {"Name": "a", "Payload": b"\x81"}, "can't be read"),
            ("Internal.KeyringOperation", {"Operation": "burn"}, "Invalid keyring operation"),
            ("PreparedQuery.ExecuteRemote", {}, "Invalid prepared query"),
        ):
            error, _ = link.call(method, Token=MANAGER, **arguments)
            assert words in error, (method, error)
    same((stage.server.request("GET", "kv/bad")[0], stage.server.must("GET", "catalog/node/bad")), (404, None))


def a_bad_subscription_ends_only_its_own_stream(stage: Stage) -> None:
    data, headers, settings, end_stream, end_headers = 0, 1, 4, 1, 4
    path, valid = b"/subscribe.StateChangeSubscription/Subscribe", b"\x08\x01\x12\x01a"
    other_topic, namespace, padding = b"\x08\x07", b"\x32\x01b", b"\x78\x00"

    def frame(kind: int, flags: int, stream: int, body: bytes = b"") -> bytes:
        return struct.pack(">IBBI", len(body), kind, flags, stream)[1:] + body

    def gets_events(stream: int, message: bytes) -> bool:
        # In HPACK: POST, http, and the path.
        link.send(frame(headers, end_headers, stream, bytes([0x83, 0x86, 0x04, len(path)]) + path))
        link.send(frame(data, end_stream, stream, struct.pack(">BI", 0, len(message)) + message))
        while True:
            length, kind, flags, of = struct.unpack(">IBBI", b"\0" + rpc.take(link.reader, 9))
            rpc.take(link.reader, length)
            if of == stream and (kind == data or flags & end_stream):
                return kind == data

    with rpc.Link(stage.server, stage.agent, rpc.TLS, rpc.GRPC) as link:
        link.send(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(settings, 0, 0))
        messages = [b"", valid[:-1], valid + other_topic, valid + namespace, valid + padding * 3000, valid + padding]
        same([gets_events(2 * number + 1, message) for number, message in enumerate(messages)], [False] * 5 + [True])


def a_subscription_survives_a_restart_and_a_restore(stage: Stage) -> None:
    server = stage.add_server(QUORATE, **NO_TLS, **NO_ACLS).ready()
    agent = stage.add_agent(stage.consul, server, **NO_TLS, **NO_ACLS).ready()
    register(server, "old", "db")
    snapshot = server.exchange("GET", "snapshot").body
    follows(agent, "db?cached", ["old"])
    server.kill()
    same(nodes(agent, "db?cached"), ["old"])
    server.settings["retry_join"] = [agent.address]
    server.start(QUORATE)
    server.ready().must("PUT", "catalog/deregister", {"Node": "old"})
    register(server, "new", "db")
    follows(agent, "db?cached", ["new"])
    same(server.exchange("PUT", "snapshot", snapshot).status, 200)
    follows(agent, "db?cached", ["old"])


def a_subscription_reaches_other_datacenters(stage: Stage) -> None:
    """Through our server to one of each kind, and through Consul's to ours."""
    first = stage.add_server(QUORATE, allow_consul_datacenters=True).ready()
    ours = stage.add_secondary(QUORATE, first, "dc2", allow_consul_datacenters=True).ready()
    theirs = stage.add_secondary(stage.consul, first, "dc3").ready()
    here, there = stage.add_agent(stage.consul, first), stage.add_agent(stage.consul, theirs)
    for agent, server in ((here, ours), (here, theirs), (there, first)):
        datacenter = server.settings["datacenter"]
        path = f"far?cached&dc={datacenter}"
        follows(agent.ready(), path, [])
        register(server, "remote", "far")
        follows(agent, path, ["remote"])
        same(agent.must("GET", f"health/service/{path}")[0]["Node"]["Datacenter"], datacenter)
    status, text = here.request("GET", "health/service/far?index=1&dc=nowhere")
    assert status == 500 and "No path to datacenter" in text, (status, text)
    # Of Consul 1.8, only servers serve the keyring.
    for agent in [theirs] if stage.is_older else [here, there]:
        pools = [(pool["WAN"], pool["Datacenter"]) for pool in agent.must("GET", "operator/keyring")]
        same(sorted(pools), [(False, "dc1"), (False, "dc2"), (False, "dc3"), (True, agent.settings["datacenter"])])


TESTS = [
    anti_entropy_comes_to_rest,
    a_subscription_has_all_that_a_query_has,
    a_subscription_follows_every_change,
    a_subscription_follows_its_token,
    a_change_may_be_larger_than_a_message,
    bad_arguments_are_refused_and_change_nothing,
    a_bad_subscription_ends_only_its_own_stream,
]
LONG_TESTS = [a_subscription_survives_a_restart_and_a_restore, a_subscription_reaches_other_datacenters]
