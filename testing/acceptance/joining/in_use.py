"""An open cluster is secured while an application without a token uses it."""

import shlex

from lib.checks import same
from lifecycle import STABLE, application
from nodes import COMMAND, Node, World, alive, invited, until, until_whole
from strangers import KEY, is_shut_out


def open_cluster(world: World, prefix: str, *flags: str) -> tuple[list[Node], list[Node]]:
    first = world.add(f"{prefix}1", "-server", "-bootstrap-expect=3", STABLE, *flags).up()
    joining = [f"-retry-join={first.address}", *flags]
    servers = [first, *(world.add(f"{prefix}{it}", "-server", "-bootstrap-expect=3", STABLE, *joining).up() for it in [2, 3])]
    clients = [world.add(f"{prefix}{it}", *joining).up() for it in [4, 5]]
    until_whole(servers, clients)
    return servers, clients


def restart(node: Node, arguments: list[str]) -> None:
    """As the manual says: a client agent is killed, so that it doesn't leave."""
    node.stop() if "-server" in arguments else node.kill()
    node.set_arguments(arguments)
    node.up()


def make_cluster(world: World, first: Node) -> list[list[str]]:
    """Returns the arguments for servers and for client agents."""
    restart(first, ["-server", "-init"])
    world.token = (first.data / "management-token").read_text().strip()
    return [shlex.split(command) for command in COMMAND.findall(first.printed())]


def secure_servers(world: World, servers: list[Node]) -> list[str]:
    """Returns the arguments for client agents."""
    first, *others = servers
    for_servers, for_clients = make_cluster(world, first)
    for server in others:
        restart(server, for_servers)
        until("it is ready", lambda server=server: server.request("GET", "/v1/status/raft-health")[0] == 200)
    return for_clients


def until_writable(node: Node) -> None:
    until("it takes writes without a token", lambda: node.request("PUT", "/v1/kv/a", b"", token="")[0] == 200)


def until_closed(server: Node) -> None:
    until("the cluster is closed", lambda: (cluster := server.get("/v1/operator/cluster")) and not cluster["Rotating"])


def an_open_cluster_is_secured_with_one_restart_a_host(world: World) -> None:
    servers, (app, other) = open_cluster(world, "i", "-insecure")
    first = servers[0]
    stranger = world.add("i6", "-server", "-insecure", f"-retry-join={first.address}", "-non-voting-server").up()
    other.quorate("services", "register", "-name=db", "-port=3306")
    before, meanwhile = (str(world.directory / name) for name in ["before.snap", "meanwhile.snap"])
    first.quorate("snapshot", "save", before)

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
    # A client agent may be relaying a write through the stranger at the moment when that is cut off. A server doesn't.
    with application(servers[1], "", lock="fourth"):
        first.quorate("cluster", "remove", "i6")
        until_closed(first)
        until("the stranger is gone", lambda: "i6" not in alive(first))
        until_whole(servers, [app, other])
    known = {*exposed["roots"], *exposed["gossip_keys"]}
    until("the exposed keys are gone", lambda: not known & {*first.kept()["roots"], *first.kept()["gossip_keys"]})
    same(app.dig("db.service.consul"), [other.address])
    app.quorate("kv", "put", "later", "yes")
    assert stranger.request("GET", "/v1/kv/later?stale")[0] != 200
    stranger.kill()
    stranger.wipe()
    is_shut_out(stranger, first)

    assert "acl policy delete -name=open-access" in first.quorate("cluster", "status")
    # A restore neither takes the anonymous access away nor brings it back.
    first.quorate("snapshot", "restore", before)
    same(first.request("PUT", "/v1/kv/a", b"", token="")[0], 200)
    first.quorate("snapshot", "save", meanwhile)
    first.quorate("acl", "policy", "delete", "-name=open-access")
    first.quorate("snapshot", "restore", meanwhile)
    same(app.request("PUT", "/v1/kv/a", b"", token="")[0], 403)


def a_server_without_which_there_is_no_majority_joins(world: World) -> None:
    (first, second, third), (app, _) = open_cluster(world, "m", "-insecure")
    for_servers, _ = make_cluster(world, first)
    third.kill()
    until("it has failed", lambda: third.name not in alive(first))
    same(len(first.get("/v1/status/peers")), 3)
    second.stop()
    until("there is no leader", lambda: first.get("/v1/status/leader") == "")
    second.set_arguments(for_servers)
    second.up()
    until("it is admitted", lambda: second.kept()["token"])
    until_writable(app)


def securing_goes_on_without_the_first_server(world: World) -> None:
    (lost, second, third), (early, late) = open_cluster(world, "h", "-insecure")
    restart(early, make_cluster(world, lost)[1])
    lost.kill()
    for_servers, for_clients = make_cluster(world, second)
    restart(third, for_servers)
    restart(late, for_clients)
    until_closed(second)
    until_writable(early)
    until("it has the newest roots", lambda: early.kept()["roots"] == second.kept()["roots"])


def all_servers_make_the_cluster_at_once(world: World) -> None:
    servers, clients = open_cluster(world, "a", "-insecure")
    for server in servers:
        server.kill()
        server.set_arguments(["-server", "-init"])
    for server in servers:
        server.start()
    # One that finds the cluster made says so. It goes on as before, as `cluster init` has it do, and later takes a token.
    late = []

    def has_decided(server: Node) -> bool:
        if not server.is_running():
            assert "start this one as before" in server.log_tail(1)
            late.append(server)
            server.set_arguments(["-server", "-insecure"])
            server.up()
        return server in late or bool(COMMAND.search(server.printed()))

    until("all have decided", lambda: sum(map(has_decided, servers)) == len(servers))
    makers = [server for server in servers if server not in late]
    world.token = (makers[0].data / "management-token").read_text().strip()
    for server in late:
        until_writable(makers[0])
        restart(server, invited(makers[0], "-server"))
    for client, maker in zip(clients, [makers[0], makers[-1]], strict=True):
        restart(client, shlex.split(COMMAND.findall(maker.printed())[1]))
    until_closed(makers[0])
    until_whole(servers, clients)


def a_client_notices_nothing_when_the_cluster_closes(world: World) -> None:
    servers, (app, last) = open_cluster(world, "z", "-insecure")
    for_clients = secure_servers(world, servers)
    restart(app, for_clients)
    with application(app, ""):
        restart(last, for_clients)
        until_closed(servers[0])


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
    client.kill()
    client.set_arguments(["-server", "-init"])
    assert "is that of a client agent" in client.refusal()
    client.set_arguments(["-insecure"])
    client.up()
    first.stop()
    for flag, remedy in [
        ("-client=0.0.0.0", "set addresses.http"),
        ("-hcl=connect { enabled = true }", "set default_intention_policy"),
        ("-hcl=acl { enabled = true }", "set acl.default_policy to deny"),
        ('-hcl=acl { enabled = true default_policy = "allow" }', "denies by default"),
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
    a_server_without_which_there_is_no_majority_joins,
    securing_goes_on_without_the_first_server,
    all_servers_make_the_cluster_at_once,
    a_client_notices_nothing_when_the_cluster_closes,
    a_cluster_with_a_gossip_key_stays_closed_meanwhile,
    securing_refuses_what_would_cut_somebody_off,
]
