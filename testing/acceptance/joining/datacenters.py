"""Datacenters join each other with tokens, and go on trusting each other through rotations, outages and a new primary."""

import json
import shlex

from lib.checks import same
from lifecycle import QUICK, application, followers
from nodes import COMMAND, Node, World, invited, until, until_whole


def add_datacenter(world: World, primary: Node, name: str, *arguments: str) -> tuple[Node, list[str], list[str]]:
    """Its first server, and the arguments that it prints for servers and for client agents."""
    first = world.add(f"{name}1", *invited(primary, f"-new-datacenter={name}"), *arguments).up()
    for_servers, for_clients = map(shlex.split, COMMAND.findall(first.printed()))
    return first, for_servers, for_clients


def until_reached(node: Node, datacenter: str) -> None:
    until(f"{node.name} writes in {datacenter}", lambda: node.request("PUT", f"/v1/kv/a?dc={datacenter}", b"")[0] == 200)


def until_in_one_pool(servers: list[Node]) -> None:
    def alive(server: Node) -> int:
        return sum(member["Status"] == 1 for member in server.get("/v1/agent/members?wan") or [])

    until("the WAN pool is whole", lambda: all(alive(server) == len(servers) for server in servers))


def replication_tokens(primary: Node, datacenter: str) -> list[str]:
    tokens = primary.get("/v1/acl/tokens")
    return [token["SecretID"] for token in tokens if token["Description"] == f"Replication token of {datacenter}"]


def a_second_datacenter_joins_with_one_command_a_host(world: World) -> None:
    east, _, for_clients = world.init("east1", "-datacenter=east", QUICK)
    reader = world.add("east2", *for_clients).up()
    first, for_servers, for_clients = add_datacenter(world, east, "west", QUICK)
    west = [first, *(world.add(name, *for_servers, QUICK).up() for name in ["west2", "west3"])]
    app = world.add("west4", *for_clients).up()
    until_whole(west, [app])
    until_in_one_pool([east, *west])
    assert not {*app.kept()["gossip_keys"], *app.kept()["roots"]} & {*east.kept()["gossip_keys"], *east.kept()["roots"]}

    token = first.quorate("cluster", "app-token", "web", token=(first.data / "management-token").read_text().strip())
    app.quorate("services", "register", "-name=web", "-port=80", token=token)
    until("DNS crosses datacenters", lambda: reader.dig("web.service.west.consul") == [app.address])
    same(app.dig("east2.node.east.consul"), [reader.address])
    same(reader.request("PUT", "/v1/kv/web/a?dc=west", b"", token="")[0], 403)
    same(reader.request("PUT", "/v1/kv/web/a?dc=west", b"", token=reader.kept()["token"])[0], 403)

    with application(reader, token, "west"):
        for server in [east, first]:
            server.quorate("cluster", "rotate")
        before = replication_tokens(east, "west"), east.kept()["gossip_keys"]
        old = next(server for server in followers(west) if server is not first)
        west.remove(old)
        old.stop()
        west[0].quorate("cluster", "remove", old.name)
        until("what it knew is replaced", lambda: not {*replication_tokens(east, "west"), *east.kept()["gossip_keys"]} & {*before[0], *before[1]})
    until_in_one_pool([east, *west])
    same(len(replication_tokens(east, "west")), 1)
    later = east.quorate("cluster", "app-token", "db")
    until("tokens are still copied", lambda: app.request("PUT", "/v1/kv/db/a", b"", token=later)[0] == 200)


def datacenters_outlive_outages_and_their_primary(world: World) -> None:
    primary, _, _ = world.init("one1", "-datacenter=one")
    two, _, _ = add_datacenter(world, primary, "two")
    three, _, _ = add_datacenter(world, primary, "three")
    until_reached(two, "three")
    assert "create the token in" in two.attempt("cluster", "token", "create", "-new-datacenter=four").stderr
    assert "runs already" in primary.attempt("cluster", "token", "create", "-new-datacenter=two").stderr

    three.kill()
    for server in [primary, two, primary]:
        server.quorate("cluster", "rotate")
    three.set_arguments(["-server", "-datacenter=three"])
    three.up()
    until_reached(three, "two")
    until_in_one_pool([primary, two, three])

    primary.kill()
    two.quorate("operator", "datacenters", "promote", "-force", "two")
    four, _, _ = add_datacenter(world, two, "four")
    until_reached(three, "four")
    until_reached(primary.up(), "four")
    until_in_one_pool([primary, two, three, four])

    # A datacenter that was lost comes back under its name.
    four.kill()
    four.wipe()
    until("its link is down", lambda: two.attempt("cluster", "token", "create", "-new-datacenter=four").returncode == 0)
    four.set_arguments(invited(two, "-new-datacenter=four"))
    until_reached(four.up(), "one")
    until_reached(primary, "four")

    own_token, keys = (three.data / "management-token").read_text().strip(), two.kept()["gossip_keys"]
    two.quorate("operator", "datacenters", "remove", "three")
    until("its tokens are gone", lambda: two.request("GET", "/v1/acl/token/self", token=own_token)[0] == 403)
    same(replication_tokens(two, "three"), [])
    until("the pool has a new key", lambda: not set(two.kept()["gossip_keys"]) & set(keys))
    until("it has been told", lambda: "was removed from the federation" in three.printed())
    same(three.request("PUT", "/v1/kv/a?dc=two", b"")[0], 500)
    same(json.loads(two.request("GET", "/v1/catalog/datacenters")[1]).count("three"), 0)


def a_datacenter_needs_its_own_token(world: World) -> None:
    primary, for_servers, _ = world.init("d1")
    arguments = invited(primary, "-new-datacenter=west")
    newcomer = world.add("d2", *(word.replace("=west", "=north") for word in arguments))
    assert 'is for the datacenter "west", not for the datacenter "north"' in newcomer.refusal()
    newcomer.set_arguments([*arguments[:-1], for_servers[-1].replace("qjs_", "qjd_")])
    assert "is for a server" in newcomer.refusal()
    newcomer.set_arguments(arguments)
    until_reached(newcomer.up(), "dc1")
    assert "is used up" in world.add("d3", *arguments).refusal()


STORIES = [
    a_second_datacenter_joins_with_one_command_a_host,
    datacenters_outlive_outages_and_their_primary,
    a_datacenter_needs_its_own_token,
]
