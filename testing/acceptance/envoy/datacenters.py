"""Two datacenters whose services reach each other through mesh gateways."""

import contextlib
from dataclasses import dataclass

from applications import name_or_closed
from lib.checks import call, same
from lib.sidecars import until
from pods import HOST, NetworkedStage, networked
from server import CONSUL_AGENTS, free_port
from stage import Envoy, becomes

SETTINGS = 'connect { enabled = true } primary_datacenter = "dc1"'


@dataclass
class Datacenter:
    stage: NetworkedStage
    gateway: Envoy
    wan_port: int

    def service(self, name, *arguments, **options):
        return self.stage.launch(self.stage.add(name, *arguments, **options), "")

    def connections(self, cluster):
        """How many the gateway has passed on."""
        return self.gateway.statistics().get(f"cluster.{cluster}.upstream_cx_total", 0)


def with_gateway(stage):
    port = free_port()
    return Datacenter(stage, stage.registering_gateway("mesh", "bridge", "", f"-wan-address={HOST}:{port}"), port)


@contextlib.contextmanager
def federated():
    port = free_port()
    with networked(SETTINGS, NetworkedStage, wan_port=port) as primary:
        joining = f'retry_join_wan = ["{HOST}:{port}"] retry_interval_wan = "1s"'
        with networked(f'{SETTINGS} datacenter = "dc2"', NetworkedStage, wan_port=free_port(), server_settings=joining) as secondary:
            until("the primary reaches the secondary", lambda: call(primary.agent.http_port, "status/leader?dc=dc2"))
            yield with_gateway(primary), with_gateway(secondary)


def each_mode_takes_its_own_way(datacenters):
    near, far = datacenters
    modes = ["none", "remote", "local"]
    servers = [far.service(f"by-{mode}", "http") for mode in modes]
    upstreams = [{"DestinationName": f"by-{mode}", "Datacenter": "dc2", "MeshGateway": {"Mode": mode}} for mode in modes]
    client = near.service("traveller", upstreams=upstreams)
    ways = []
    for name, port in client.upstreams.items():
        becomes(f"{name} passes", lambda port=port: name_or_closed(port), name)
        ways.append((near.connections(f"dc2.internal.{near.stage.trust_domain}") > 0, far.connections(far.stage.sni(name, "dc2")) > 0))
    same(ways, [(False, False), (False, True), (True, True)])
    statistics = near.gateway.statistics() | {name: value for name, value in far.gateway.statistics().items() if "_local." in name}
    used = {name for name, value in statistics.items() if value and name.startswith("tcp.") and name.endswith("downstream_cx_total")}
    same(used, {"tcp.mesh_gateway_remote.lan.dc2.downstream_cx_total", "tcp.mesh_gateway_local.wan.downstream_cx_total"})
    near.stage.intend("traveller", "by-local", "deny")
    becomes("the caller's own identity is denied", lambda: name_or_closed(client.upstreams["by-local"]), 403)
    for envoy in [client, near.gateway, far.gateway, *servers]:
        envoy.is_content()


def a_service_fails_over_through_gateways(datacenters):
    near, far = datacenters
    servers = [near.service("store", "http", instance="store-near"), far.service("store", "http", instance="store-far")]
    near.stage.write("service-resolver", "store", Failover={"*": {"Datacenters": ["dc2"]}})
    clients = [near.service(f"shopper-{mode}", upstreams=["store"], proxy={"MeshGateway": {"Mode": mode}}) for mode in ["local", "remote"]]

    def names():
        return {name_or_closed(client.upstreams["store"]) for client in clients for _ in range(5)}

    def connections():
        return near.connections(f"dc2.internal.{near.stage.trust_domain}"), far.connections(far.stage.sni("store", "dc2"))

    becomes("the near one answers", names, {"store-near"})
    before = connections()
    near.stage.set_health("store-near", "critical")
    becomes("it fails over", names, {"store-far"})
    first, second = (now - then for now, then in zip(connections(), before, strict=True))
    assert 0 < first < second, (first, second)
    near.stage.set_health("store-near", "passing")
    becomes("it comes back", names, {"store-near"})
    for envoy in [*clients, near.gateway, far.gateway, *servers]:
        envoy.is_content()


def a_terminating_gateway_is_reached_from_the_other_datacenter(datacenters):
    near, far = datacenters
    near.stage.external("mainframe")
    near.stage.write("terminating-gateway", "exit", Services=[{"Name": "mainframe"}])
    gateway = near.stage.gateway("terminating", "exit", "")
    client = far.service("branch", upstreams=[{"DestinationName": "mainframe", "Datacenter": "dc1", "MeshGateway": {"Mode": "local"}}])
    becomes("it passes three gateways", lambda: name_or_closed(client.upstreams["mainframe"]), "mainframe")
    assert far.connections(f"dc1.internal.{far.stage.trust_domain}") and near.connections(near.stage.sni("mainframe"))
    for envoy in [client, gateway, near.gateway, far.gateway]:
        envoy.is_content()


def a_service_fails_over_from_a_datacenter_that_is_cut_off(datacenters):
    """This one leaves the far datacenter dead."""
    near, far = datacenters
    near.service("till", "http", instance="till-near")
    remote = far.service("till", "http", instance="till-far")
    near.stage.write("service-resolver", "till", Failover={"*": {"Datacenters": ["dc1"]}})
    client = near.service("cashier", upstreams=[{"DestinationName": "till", "Datacenter": "dc2", "MeshGateway": {"Mode": "local"}}])

    def names():
        return {name_or_closed(client.upstreams["till"]) for _ in range(5)}

    becomes("the far one answers", names, {"till-far"})
    far.stage.api("agent/service/maintenance/bridge?enable=true", {})
    becomes("it fails over when the far gateways are critical", names, {"till-near"})
    far.stage.api("agent/service/maintenance/bridge?enable=false", {})
    becomes("it comes back", names, {"till-far"})
    far.stage.agent.kill()
    for envoy in [remote, far.gateway]:
        envoy.process.end()
    becomes("it fails over when nobody is left to say so", names, {"till-near"})


LONG_TESTS = [
    each_mode_takes_its_own_way,
    a_service_fails_over_through_gateways,
    a_terminating_gateway_is_reached_from_the_other_datacenter,
]
# Consul's agents don't fail over then.
if not CONSUL_AGENTS:
    LONG_TESTS.append(a_service_fails_over_from_a_datacenter_that_is_cut_off)
