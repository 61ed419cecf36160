"""Applications that know nothing of their sidecars, because `connect redirect-traffic` sends all their TCP there."""

import contextlib
import ipaddress
import socket
import ssl

from applications import Named, connect, is_open, name_at, name_or_closed, serve
from gateways import EVERYTHING, certified, serving
from lib import network
from lib.checks import same
from lib.sidecars import until
from pods import HOST, VIRTUAL_RANGE, Pod
from server import CONSUL_AGENTS, IS_CONSUL
from stage import becomes, dump

# No host has this address.
NOBODY = network.SUBNET.format(254, 1)
EXPOSED_PORTS = range(21_500, 21_756)


@contextlib.contextmanager
def mesh_destinations_only(stage):
    stage.api("config", {"Kind": "mesh", "TransparentProxy": {"MeshDestinationsOnly": True}})
    try:
        yield
    finally:
        stage.delete("mesh", "mesh")


def upstreams(stage, pod):
    names = [it["cluster"]["name"] for it in dump(pod.envoy, "dynamic_active_clusters")]
    return {it.partition(".")[0] for it in names if it.endswith(stage.trust_domain)}


def intentions_give_a_transparent_proxy_its_upstreams(stage):
    servers = [stage.service(name, protocol, Address=HOST) for name, protocol in [("queue", "tcp"), ("menu", "http"), ("till", "http")]]
    stage.intend("waiter", "queue")
    stage.write("service-intentions", "menu", Sources=[{"Name": "waiter", "Permissions": [{"Action": "deny", "HTTP": {"PathExact": "/secret"}}, EVERYTHING]}])
    pod = stage.start_pod(stage.add_pod("waiter", upstreams=["queue"]), f"-consul-dns-ip={HOST}")
    queue, menu, till = ((stage.virtual(it), 80) for it in ["queue", "menu", "till"])
    same(len({queue, menu, till}), 3)
    assert ipaddress.ip_address(menu[0]) in ipaddress.ip_network(VIRTUAL_RANGE), menu
    same(pod.call(stage.resolve, "menu.virtual.consul", NOBODY), [menu[0]])
    becomes("HTTP passes", lambda: pod.call(name_or_closed, menu), "menu")
    same([pod.call(name_at, (menu[0], 1234)), pod.call(name_at, menu, "/secret")], ["menu", 403])
    until("an explicit upstream keeps its port", lambda: pod.call(is_open, pod.envoy.upstreams["queue"]))
    same(pod.call(name_or_closed, till), "closed")
    same(upstreams(stage, pod), {"queue", "menu"})

    stage.intend("waiter", "till")
    becomes("a new intention adds an upstream", lambda: pod.call(name_or_closed, till), "till")
    stage.write("service-router", "menu", Routes=[{"Match": {"HTTP": {"PathPrefix": "/pay"}}, "Destination": {"Service": "till"}}])
    becomes("a router applies", lambda: [pod.call(name_or_closed, menu, it) for it in ["/", "/pay"]], ["menu", "till"])
    stage.delete("service-router", "menu")
    stage.intend("waiter", "till", "deny")
    becomes("a denial removes it", lambda: (pod.call(name_or_closed, till), upstreams(stage, pod)), ("closed", {"queue", "menu"}))

    stage.intend("waiter", "oven")
    servers.append(stage.service("oven", Address=HOST))
    oven = stage.virtual("oven"), 80
    until("a service that comes after its intention passes", lambda: pod.call(is_open, oven))
    for envoy in [pod.envoy, *servers]:
        envoy.is_content()


def other_destinations_pass_unless_the_mesh_forbids_it(stage):
    outside, excluded = ((HOST, serve("http", it, HOST)) for it in ["outside", "excluded"])
    server = stage.service("inside", "http", Address=HOST)
    stage.intend("walker", "inside")
    pod = stage.add_pod("walker", proxy={"TransparentProxy": {"OutboundListenerPort": 15_002}})
    stage.start_pod(pod, f"-exclude-outbound-port={excluded[1]}")
    destinations = [(stage.virtual("inside"), 80), outside, excluded]

    def answers():
        return [pod.call(name_or_closed, it) for it in destinations]

    becomes("everything passes", answers, ["inside", "outside", "excluded"])
    assert pod.envoy.statistics()["cluster.original-destination.upstream_cx_total"] > 0
    with mesh_destinations_only(stage):
        becomes("only the mesh and the excluded port pass", answers, ["inside", "closed", "excluded"])
    becomes("everything passes again", answers, ["inside", "outside", "excluded"])
    for envoy in [pod.envoy, server]:
        envoy.is_content()


def ipv6_gets_around_no_intention(stage):
    if IS_CONSUL or CONSUL_AGENTS:
        return
    pod = stage.add_pod("dual")
    network.ip("addr", "add", "fd77::1/64", "dev", "switch", "nodad")
    pod.host.configure("addr add fd77::2/64 dev eth0 nodad")

    def listener():
        return socket.create_server(("::", 0), family=socket.AF_INET6)

    def connects(address, to):
        with contextlib.suppress(ConnectionRefusedError), connect((address, to.getsockname()[1])):
            return True
        return False

    with pod.call(listener) as inside, pod.call(listener) as excluded, listener() as outside:

        def ways():
            outgoing = [pod.call(connects, "fd77::1", outside), pod.call(connects, "::1", inside)]
            return [connects("fd77::2", inside), connects("fd77::2", excluded), *outgoing]

        same(ways(), [True] * 4)
        stage.start_pod(pod, f"-exclude-inbound-port={excluded.getsockname()[1]}")
        same(ways(), [False, True, False, True])


def an_instance_can_be_dialed_directly(stage):
    direct = {"TransparentProxy": {"DialedDirectly": True}}
    shard, hidden, caller = stage.pod("shard", "http", direct), stage.pod("hidden", "http"), stage.pod("router")
    for name in ["shard", "hidden"]:
        stage.intend("router", name)
    destinations = [(shard.address, shard.port), (stage.virtual("hidden"), 80), (hidden.address, hidden.port)]
    becomes("only one is reached by its address", lambda: [caller.call(name_or_closed, it) for it in destinations], ["shard", "hidden", "closed"])
    # Whatever port is called, the sidecar answers.
    same([name_or_closed((shard.address, 1), tls=it) for it in [stage.identity("router"), stage.identity("stranger"), None]], ["shard", 403, "closed"])
    stage.intend("router", "shard", "deny")
    becomes("a denial applies", lambda: caller.call(name_or_closed, destinations[0]), "closed")
    for pod in [shard, hidden, caller]:
        pod.envoy.is_content()


def a_terminating_gateway_serves_virtual_ips_and_destinations(stage):
    files = certified(stage, "localhost")
    tcp, web, secure = serve("http", "by-address", HOST), serve("http", "by-host"), serve("http", "by-sni", tls=serving(files))
    destinations = {"by-address": ("tcp", HOST, tcp), "by-host": ("http", "localhost", web), "by-sni": ("tcp", "localhost", secure)}
    destinations["echo"] = "tcp", HOST, serve("tcp", "", HOST)
    for name, (protocol, address, port) in destinations.items():
        stage.write("service-defaults", name, Protocol=protocol, Destination={"Addresses": [address], "Port": port})
    stage.external("archive")
    names = [*destinations, "archive"]
    stage.write("terminating-gateway", "egress", Services=[{"Name": it} for it in names])
    gateway, pod = stage.gateway("terminating", "egress", stage.gateway_token("egress", *names)), stage.pod("importer")
    archive, tls = (stage.virtual("archive"), 80), Named(ssl.create_default_context(cafile=files[0]), "localhost")

    def answers():
        with pod:
            by_host = name_or_closed((NOBODY, web), headers=[("Host", "localhost")])
            return [name_or_closed((HOST, tcp)), by_host, name_or_closed((NOBODY, secure), tls=tls), name_or_closed(archive)]

    # Otherwise the addresses would be reached without the gateway.
    with mesh_destinations_only(stage):
        becomes("nothing passes through", lambda: pod.call(name_or_closed, (HOST, tcp)), "closed")
        stage.intend("importer", "archive")
        becomes("a linked service has a virtual IP", answers, ["closed", "closed", "closed", "archive"])
        for name in destinations:
            stage.intend("importer", name)
        becomes("intentions open the destinations", answers, ["by-address", "by-host", "by-sni", "archive"])
        same(pod.call(name_or_closed, (NOBODY, web), headers=[("Host", "other.example")]), 404)
        same(pod.call(name_or_closed, (NOBODY, tcp)), "closed")
        # Consul's listener waits for a whole line, to see whether it is HTTP, and matches the port before the address.
        if not stage.has_consul_agent:
            same([pod.call(name_or_closed, (archive[0], port)) for port in [tcp, web]], ["archive"] * 2)
            until("bytes without a line pass", lambda: pod.call(is_open, (HOST, destinations["echo"][2])))
        stage.write("service-intentions", "by-host", Sources=[{"Name": "importer", "Permissions": [{"Action": "allow", "HTTP": {"PathExact": "/a"}}]}])
        stage.intend("importer", "by-address", "deny")
        becomes("intentions close them", answers, ["closed", 403, "by-sni", "archive"])
    for envoy in [gateway, pod.envoy]:
        envoy.is_content()


def checks_are_exposed_to_the_agent_only(stage):
    def checks(pod):
        targets = {"HTTP": f"http://{pod.address}:{pod.port}/health", "GRPC": f"{pod.address}:{pod.call(serve, 'grpc', '')}"}
        return {"Checks": [{"CheckID": kind, kind: target, "Interval": "1s"} for kind, target in targets.items()]}

    pod = stage.pod("patient", "http", {"Expose": {"Checks": True}}, checks)

    def found(field):
        return [stage.api("agent/checks")[it].get(field) for it in ["HTTP", "GRPC"]]

    becomes("both pass through Envoy", lambda: found("Status"), ["passing"] * 2)
    ports = found("ExposedPort")
    assert len(set(ports)) == 2 and all(it in EXPOSED_PORTS for it in ports), ports
    exposed = pod.address, ports[0]
    same([name_at(exposed, it) for it in ["/health", "/", "/health/../admin"]], ["patient", 404, 404])
    same(Pod("neighbour").call(name_or_closed, exposed, "/health"), "closed")
    pod.envoy.is_content()
    pod.envoy.process.end()
    becomes("both fail without Envoy", lambda: found("Status"), ["critical"] * 2)


TESTS = [
    intentions_give_a_transparent_proxy_its_upstreams,
    checks_are_exposed_to_the_agent_only,
    ipv6_gets_around_no_intention,
]
LONG_TESTS = [
    other_destinations_pass_unless_the_mesh_forbids_it,
    an_instance_can_be_dialed_directly,
    a_terminating_gateway_serves_virtual_ips_and_destinations,
]
