"""What one service writes about itself, by mistake or not, doesn't harm others on the same gateway or proxy."""

import socket
import sys

from applications import Named, connect, name_or_closed, request, serve
from gateways import listener, name_for
from lib import tools
from lib.checks import call, same
from lib.sidecars import until
from pods import HOST
from server import free_port
from stage import becomes, dump

# More than Envoy's default for a route.
SLOW_SECONDS = 16
NAME_SERVER = "127.0.0.77"
# The threads of gRPC would not be in the pod's namespace, so it needs a process.
GRPC_CALL = """
import grpc, sys
channel = grpc.insecure_channel(sys.argv[1], [("grpc.enable_http_proxy", 0)])
print(channel.unary_unary("/test/Name")(b"", timeout=10).decode(), end="")
"""


def write_as(stage, name, kind, **fields):
    """Writes a service's entry with its own token."""
    call(stage.agent.http_port, "config", {"Kind": kind, "Name": name} | fields, stage.token(name))


def link(stage, gateway, *services):
    stage.write("terminating-gateway", gateway, Services=[{"Name": it} for it in services])


def await_cluster(stage, envoy, prefix):
    """Waits until it has a cluster, and all that came with it."""
    until(f"it has {prefix}", lambda: any(it["cluster"]["name"].startswith(prefix) for it in dump(envoy, "dynamic_active_clusters")))
    until("it is current", lambda: stage.status(envoy)["Current"])


def a_destination_takes_no_traffic_of_others(stage):
    port = serve("http", "partner")
    stage.write("service-defaults", "partner", Protocol="http", Destination={"Addresses": ["localhost"], "Port": port})
    for name in ["payments", "claimer"]:
        stage.service(name, "http", Address=HOST)
    for name in ["payments", "claimer", "partner"]:
        stage.intend("buyer", name)
    link(stage, "outlet", "partner", "claimer")
    gateway, pod = stage.gateway("terminating", "outlet", stage.gateway_token("outlet", "partner", "claimer")), stage.pod("buyer")
    payments = stage.virtual("payments")

    def answers():
        return [{pod.call(name_or_closed, (it, port), headers=[("Host", "localhost")]) for _ in range(10)} for it in [payments, HOST]]

    becomes("both answer", answers, [{"payments"}, {"partner"}])
    write_as(stage, "claimer", "service-defaults", Protocol="http", Destination={"Addresses": [payments, "localhost"], "Port": port})
    for envoy in [gateway, pod.envoy]:
        await_cluster(stage, envoy, "destination.localhost.claimer.")
    same(answers(), [{"payments"}, {"partner"}])
    for envoy in [gateway, pod.envoy]:
        envoy.is_content()


def a_destination_leaves_other_hosts_on_its_port_alone(stage):
    ports = {f"vendor-{protocol}": serve(protocol, "outside", HOST) for protocol in ["http", "grpc"]}
    for name, port in ports.items():
        stage.write("service-defaults", name, Protocol="http", Destination={"Addresses": ["localhost"], "Port": port})
        stage.intend("browser", name)
    link(stage, "absent", *ports)
    pod, web = stage.pod("browser"), (HOST, ports["vendor-http"])
    for name in ports:
        await_cluster(stage, pod.envoy, f"destination.localhost.{name}.")
    same(pod.call(name_or_closed, web, headers=[("Host", "localhost")]), 503)
    same(pod.call(name_or_closed, web), "outside")
    same(tools.run(*pod.host.command(sys.executable, "-c", GRPC_CALL, f"{HOST}:{ports['vendor-grpc']}")), "outside")
    with pod.call(connect, web) as old, pod.call(connect, web) as slow:
        old.sendall(b"GET / HTTP/1.0\r\n\r\n")
        same(old.recv(12), b"HTTP/1.1 200")
        slow.sendall(b"GET /hang HTTP/1.1\r\nHost: any\r\n\r\n")
        slow.settimeout(SLOW_SECONDS)
        try:
            raise AssertionError(f"Envoy has given up: {slow.recv(12)}")
        except TimeoutError:
            pod.envoy.is_content()


def a_bad_router_leaves_the_other_hosts_of_an_ingress_alone(stage):
    port, edits = free_port(), {"discount": {"x-discount": "100%"}, "renamed": {"Host": "internal"}}
    for name in ["shop", *edits]:
        stage.service(name, "http")
        stage.intend("porch", name)
    for name, headers in edits.items():
        stage.restore("service-router", name, Routes=[{"Destination": {"RequestHeaders": {"Set": headers}}}])
    stage.write("ingress-gateway", "porch", Listeners=[listener(port, "http", "shop", *edits)])
    gateway = stage.gateway("ingress", "porch", stage.token("porch"))
    becomes("the others answer", lambda: [name_for(f"{it}.ingress.consul", port) for it in ["shop", "discount"]], ["shop", "discount"])
    same(request((HOST, port), headers=[("Host", "discount.ingress.consul")])[1]["headers"]["x-discount"], "100%")
    assert "route of renamed" in repr(stage.status(gateway)["Problems"]), stage.status(gateway)
    gateway.is_content()


def links_change_beside(stage, troubled, begin_trouble, **options):
    """Replaces one service of a terminating gateway with another, while a third is in trouble."""
    name, old, new = (f"{troubled}-{it}" for it in ["gateway", "old", "new"])
    for service in [old, new]:
        stage.external(service)
        stage.intend("guest", service)
    link(stage, name, old)
    gateway, guest = stage.gateway("terminating", name, stage.gateway_token(name, old, new, troubled), **options), stage.identity("guest")

    def answers():
        return [name_or_closed((HOST, gateway.port), tls=Named(guest, stage.sni(it))) for it in [old, new]]

    becomes("the old one answers", answers, [old, "closed"])
    link(stage, name, old, troubled)
    begin_trouble(gateway)
    link(stage, name, new, troubled)
    stage.intend("guest", old, "deny")
    becomes("only the new one answers", answers, ["closed", new])
    gateway.is_content()


def a_bad_filter_does_not_freeze_a_terminating_gateway(stage):
    def mistype(gateway):
        stage.restore("service-resolver", "typo", Subsets={"v1": {"Filter": "Service.Metadata.version == v1"}})
        until("it is reported", lambda: "typo" in repr(stage.status(gateway)["Problems"]))

    stage.external("typo")
    links_change_beside(stage, "typo", mistype)


def a_silent_name_server_does_not_freeze_a_terminating_gateway(stage):
    settings = stage.directory / "resolv.conf"
    settings.write_text(f"nameserver {NAME_SERVER}\noptions timeout:30\n")
    # Only this Envoy sees the file.
    prefix = ["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc/resolv.conf && exec "$@"', settings]
    stage.external("unresolved", address="unresolved.test")
    with socket.socket(type=socket.SOCK_DGRAM) as silent:
        silent.bind((NAME_SERVER, 53))
        silent.setblocking(False)
        links_change_beside(stage, "unresolved", lambda _: until("Envoy asks", lambda: silent.recv(512)), prefix=prefix)


LONG_TESTS = [
    a_destination_takes_no_traffic_of_others,
    a_destination_leaves_other_hosts_on_its_port_alone,
    a_bad_router_leaves_the_other_hosts_of_an_ingress_alone,
    a_bad_filter_does_not_freeze_a_terminating_gateway,
    a_silent_name_server_does_not_freeze_a_terminating_gateway,
]
