"""Remote servers and datacenters fail as "When something fails" in docs/operating/datacenters.md says.

The table's rows on ACLs are in acls.py, the slow datacenter is in budgets.py, and wrong names are in certificates.py.
"""

from collections.abc import Callable

from clients import blocking, repeating, send_all
from node import Node
from story import becomes, long_scenario, refused, same, scenario, wait
from wan import Wan, federate, leader, linked, ready

UNREACHABLE = "Remote DC has no server currently reachable"
LINK_UP = "quorate.federation.link.up"
# Consul takes 42 s, and the page says a minute.
GOSSIP_SECONDS_MAX = 180


def lose_each_server(wan: Wan, fail: Callable[[Node], None], recover: Callable[[Node], None]) -> None:
    """Fails the remote leader and then each other server, so the one at the end of the link is among them."""
    east, west = wan.server("east"), wan.cluster("west")
    federate(east, *west)
    west[0].put("kv/steady", b"1")
    west[0].register("web")
    for server in west:
        becomes(lambda it=server: it.addresses("web.service.consul"), {west[0].address})
    reads = [
        lambda: same(east.value("steady", "west"), b"1"),
        lambda: same(east.addresses("web.service.west.consul"), {west[0].address}),
    ]
    first = leader(west)
    for victim in sorted(west, key=lambda server: server is not first):
        (watch,) = send_all(east, [blocking(east, f"kv/{victim}?dc=west&raw")])
        with repeating(*reads) as answers:
            wait(lambda: answers, "reads are answered")
            fail(victim)
            for read in reads:
                read()
            wait(lambda it=victim: east.put(f"kv/{it}?dc=west", b"failed"), "writes go on")
            same(watch.getresponse().read(), b"failed")
            recover(victim)
            becomes(lambda it=victim: it.ask("GET", f"kv/{it}?stale&raw").body, b"failed")
            ready(*west)


@scenario
def killed_server(wan: Wan) -> None:
    """No read, DNS query or blocking query is lost when a remote server is killed, not even the leader."""
    lose_each_server(wan, Node.kill, Node.start)


@scenario
def frozen_server(wan: Wan) -> None:
    """Nor is one lost when it is frozen."""
    lose_each_server(wan, Node.freeze, Node.thaw)


@long_scenario
def write_in_flight(wan: Wan) -> None:
    """A write that gets no answer says that it may have been carried out."""
    east, west = wan.federation("east", "west")
    west.freeze()
    refused(east.ask("PUT", "kv/a?dc=west", b"1"), 500, "may have been")
    west.thaw()
    wait(lambda: east.put("kv/a?dc=west", b"1"), "the write can be repeated")


@scenario
def cut_off(wan: Wan) -> None:
    """The link goes down long before gossip notices, both sides serve their own data, and the link returns."""
    east, west = wan.federation("east", "west")
    client = wan.client(east)
    becomes(lambda: east.gauges(LINK_UP), [1])
    wan.cut_off("west")
    becomes(lambda: east.link("west"), "down")
    becomes(lambda: east.gauges(LINK_UP), [0])
    for agent in east, client:
        refused(agent.ask("GET", "kv/a?dc=west"), 500, UNREACHABLE)
        refused(agent.ask("PUT", "kv/a?dc=west", b"1"), 500, UNREACHABLE)
        same(agent.resolve("consul.service.west.consul").rcode, "SERVFAIL")
    same(east.wan_members(), {east.name, west.name})
    same(east.row("west")["Replication"], None)
    same([agent.put("kv/local", b"1") for agent in (client, west)], [True, True])
    wan.heal()
    becomes(lambda: east.link("west"), "up")
    same((client.value("local", "west"), client.value("a", "west")), (b"1", None))


@long_scenario
def cut_off_for_long(wan: Wan) -> None:
    """A datacenter that gossip has given up on stays listed, and returns by itself."""
    east, west = wan.federation("east", "west")
    wan.cut_off("west")
    for server in east, west:
        becomes(server.wan_members, {server.name}, GOSSIP_SECONDS_MAX)
    same(east.datacenters(), {"east", "west"})
    refused(east.ask("GET", "kv/a?dc=west"), 500, UNREACHABLE)
    wan.heal()
    becomes(east.wan_members, {east.name, west.name}, GOSSIP_SECONDS_MAX)
    linked(east, west)


@long_scenario
def no_leader(wan: Wan) -> None:
    """A datacenter without a quorum answers stale reads and DNS, and can still ask the others."""
    east, (west, second) = wan.server("east"), wan.cluster("west", 2)
    federate(east, west, second)
    west.register("web")
    becomes(lambda: west.addresses("web.service.consul"), {west.address})
    second.kill()
    becomes(lambda: east.link("west"), "no leader")
    refused(east.ask("GET", "catalog/services?dc=west"), 500, "No cluster leader")
    assert "web" in east.read("catalog/services?dc=west&stale")
    same(east.addresses("web.service.west.consul"), {west.address})
    same(west.put("kv/a?dc=east", b"1"), True)
    second.start()
    becomes(lambda: east.link("west"), "up")


@long_scenario
def unknown_name(wan: Wan) -> None:
    """There is no path to a datacenter that has not joined, and the log says why."""
    absent = wan.add_node("west")
    east = wan.server("east", retry_join_wan=[absent.address])
    for agent in east, wan.client(east):
        refused(agent.ask("GET", "kv/a?dc=west"), 500, "No path to datacenter")
        same(agent.resolve("consul.service.west.consul").rcode, "NXDOMAIN")
    wait(lambda: "joining failed" in east.log.read_text(), "the failure is logged")


@long_scenario
def closed_port(wan: Wan) -> None:
    """Gossip works, but port 8300 is closed: the command shows the reason."""
    east, west = wan.server("east"), wan.server("west")
    rule = f"to {west.address} ipproto tcp dport 8300 prohibit"
    east.host.configure(f"rule add {rule}")
    ready(east, west)
    east.command(f"join -wan {west.address}")
    becomes(lambda: east.link("west"), "down")
    same(east.wan_members(), {east.name, west.name})
    reason = east.row("west")["Error"]
    assert reason and reason in east.command("operator datacenters"), reason
    east.host.configure(f"rule del {rule}")
    becomes(lambda: east.link("west"), "up")
