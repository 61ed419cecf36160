"""An open cluster is secured while an application without a token uses it."""

import shlex

from lib.checks import same
from lifecycle import application
from nodes import COMMAND, Node, World, alive, until, until_whole
from strangers import KEY, is_shut_out

QUICK = '-hcl=autopilot { server_stabilization_time = "1s" }'


def open_cluster(world: World, prefix: str, *flags: str) -> tuple[list[Node], list[Node]]:
    first = world.add(f"{prefix}1", "-server", "-bootstrap-expect=3", QUICK, *flags).up()
    joining = [f"-retry-join={first.address}", *flags]
    servers = [first, *(world.add(f"{prefix}{it}", "-server", "-bootstrap-expect=3", QUICK, *joining).up() for it in [2, 3])]
    clients = [world.add(f"{prefix}{it}", *joining).up() for it in [4, 5]]
    until_whole(servers, clients)
    return servers, clients


def restart(node: Node, arguments: list[str]) -> None:
    """As the manual says: a client agent is killed, so that it doesn't leave."""
    node.stop() if "-server" in arguments else node.kill()
    node.set_arguments(arguments)
    node.up()


def secure_servers(world: World, servers: list[Node]) -> list[str]:
    """Returns the arguments for client agents."""
    first, *others = servers
    restart(first, ["-server", "-init"])
    world.token = (first.data / "management-token").read_text().strip()
    for_servers, for_clients = map(shlex.split, COMMAND.findall(first.printed()))
    for server in others:
        restart(server, for_servers)
        until("it is ready", lambda server=server: server.request("GET", "/v1/status/raft-health")[0] == 200)
    return for_clients


def until_closed(server: Node) -> None:
    until("the cluster is closed", lambda: (cluster := server.get("/v1/operator/cluster")) and not cluster["Rotating"])


def an_open_cluster_is_secured_with_one_restart_a_host(world: World) -> None:
    servers, (app, other) = open_cluster(world, "i", "-insecure")
    first = servers[0]
    stranger = world.add("i6", "-server", "-insecure", f"-retry-join={first.address}", "-non-voting-server").up()
    other.quorate("services", "register", "-name=db", "-port=3306")

    with application(app, ""):
        for_clients = secure_servers(world, servers)
        exposed = first.kept()
        same(first.attempt("doctor").returncode, 3)
        assert "all members have joined" in first.attempt("cluster", "rotate").stderr
    with application(other, "", lock="other"):
        restart(app, for_clients)
    with application(app, "", lock="third"):
        restart(other, for_clients)
        until("only the stranger is missing", lambda: first.get("/v1/operator/cluster")["Behind"] == ["i6"])
        assert "i6" in first.quorate("cluster", "status")
        first.quorate("cluster", "remove", "i6")
        until_closed(first)
        until("the stranger is gone", lambda: "i6" not in alive(first))
        until_whole(servers, [app, other])
    assert not {*first.kept()["roots"], *first.kept()["gossip_keys"]} & {*exposed["roots"], *exposed["gossip_keys"]}
    same(app.dig("db.service.consul"), [other.address])
    app.quorate("kv", "put", "later", "yes")
    assert stranger.request("GET", "/v1/kv/later?stale")[0] != 200
    stranger.kill()
    stranger.wipe()
    is_shut_out(stranger, first)

    assert "acl policy delete -name=open-access" in first.quorate("cluster", "status")
    first.quorate("acl", "policy", "delete", "-name=open-access")
    same(app.request("PUT", "/v1/kv/a", b"", token="")[0], 403)


def a_cluster_with_a_gossip_key_stays_closed_meanwhile(world: World) -> None:
    servers, (app, late) = open_cluster(world, "g", f"-encrypt={KEY}")
    late.stop()
    with application(app, ""):
        for_clients = secure_servers(world, servers)
        is_shut_out(world.add("g6"), servers[0])
    restart(app, for_clients)
    until_closed(servers[0])
    assert KEY not in app.kept()["gossip_keys"]
    late.set_arguments(for_clients)
    until_whole(servers, [app, late.up()])


def securing_refuses_what_would_cut_somebody_off(world: World) -> None:
    servers, (client, _) = open_cluster(world, "c", "-insecure")
    first, second, third = servers
    first.stop()
    for flag, remedy in [
        ("-client=0.0.0.0", "set addresses.http"),
        ("-hcl=connect { enabled = true }", "set default_intention_policy"),
        ("-hcl=acl { enabled = true }", "set acl.default_policy"),
    ]:
        first.set_arguments(["-server", "-init", flag])
        assert remedy in first.refusal()

    first.set_arguments(["-server", "-init"])
    world.token = (first.up().data / "management-token").read_text().strip()
    _, for_clients = map(shlex.split, COMMAND.findall(first.printed()))
    second.stop()
    for arguments, reason in [(["-server", "-init"], "use a join token instead"), (for_clients, "has the data of a server")]:
        second.set_arguments(arguments)
        assert reason in second.refusal()
    elsewhere = world.add("c6", "-server", "-init").up()
    second.set_arguments(shlex.split(COMMAND.search(elsewhere.printed())[1]))
    assert "has the data of a different cluster" in second.refusal()
    second.set_arguments(["-server", "-insecure"])
    second.up()
    third.kill()
    until("it takes part as before", lambda: client.request("PUT", "/v1/kv/a", b"")[0] == 200)


STORIES = [
    an_open_cluster_is_secured_with_one_restart_a_host,
    a_cluster_with_a_gossip_key_stays_closed_meanwhile,
    securing_refuses_what_would_cut_somebody_off,
]
