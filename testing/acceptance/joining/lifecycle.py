"""A cluster that is joined with tokens, from its first day through renewals, rotations and replacements."""

import contextlib
import json
import subprocess
import threading
import time

from lib import network
from lib.checks import same
from nodes import ENVIRONMENT, Node, World, alive, invited, until, until_whole
from server import QUORATE_BIN

LIFETIME_SECONDS = 10
STABLE = '-hcl=autopilot { server_stabilization_time = "1s" }'
QUICK = f'-hcl=certificate_ttl = "{LIFETIME_SECONDS}s" autopilot {{ server_stabilization_time = "1s" }}'


@contextlib.contextmanager
def application(node: Node, token: str, datacenter: str = "", lock: str = "leader"):
    """Holds a lock and writes. It must notice nothing."""

    def request(method: str, path: str, body=None):
        there = f"{'&' if '?' in path else '?'}dc={datacenter}" if datacenter else ""
        return node.request(method, f"/v1/{path}{there}", body, token=token)

    # A session in a different datacenter needs a node of that.
    owner = {"Node": f"{datacenter}1", "Checks": []} if datacenter else {}

    def create_session():
        status, answer = request("PUT", "session/create", {"TTL": "10s", **owner})
        return status == 200 and json.loads(answer)["ID"]

    session = until("its node is in the catalog and alive, so that it can have a session", create_session)
    same(request("PUT", f"kv/service/web/{lock}?acquire={session}", b""), (200, b"true"))
    answers, stop = [], threading.Event()

    def write() -> None:
        while not stop.wait(0.1):
            try:
                answers.append(request("PUT", "kv/web/count", str(len(answers)).encode()))
                answers.append((request("PUT", f"session/renew/{session}")[0], b"true"))
            except OSError as error:
                answers.append((0, error))

    writer = threading.Thread(target=write)
    writer.start()
    try:
        yield
    finally:
        stop.set()
        writer.join()
    same(set(answers), {(200, b"true")})
    same(json.loads(request("GET", f"kv/service/web/{lock}")[1])[0].get("Session"), session)


def until_expired(stopped_at: float) -> None:
    until("the certificates have expired", lambda: time.monotonic() > stopped_at + LIFETIME_SECONDS + 1)


def followers(servers: list[Node]) -> list[Node]:
    leader = json.loads(servers[0].request("GET", "/v1/status/leader")[1])
    return [server for server in servers if not leader.startswith(f"{server.address}:")]


def a_cluster_outlives_its_servers_certificates_and_keys(world: World) -> None:
    first, for_servers, for_clients = world.init("s1", QUICK)
    servers = [first, *(world.add(name, *for_servers, QUICK).up() for name in ["s2", "s3"])]
    app, laptop = clients = [world.add(name, *for_clients).up() for name in ["app", "laptop"]]
    until_whole(servers, clients)
    token = first.quorate("cluster", "app-token", "web")
    app.quorate("services", "register", "-name=web", "-port=80", token=token)
    until("all answer DNS", lambda: all(node.dig("web.service.consul") == [app.address] for node in servers + clients))
    same(app.request("PUT", "/v1/kv/other/key", b"", token=token)[0], 403)
    same(app.request("PUT", "/v1/agent/service/register", {"Name": "db"}, token=token)[0], 403)
    same(laptop.kept()["ca_key"], None)
    stranger = first.quorate("cluster", "app-token", "db")

    with application(app, token):
        (session,) = app.get("/v1/session/list")
        same(app.request("PUT", f"/v1/session/destroy/{session['ID']}", token=stranger)[0], 403)
        laptop.stop()
        stopped_at, before = time.monotonic(), {node: node.certificate() for node in [*servers, app]}
        until("all have renewed", lambda: all(node.certificate() != old for node, old in before.items()))

        old = followers(servers)[-1]
        old.kill()
        servers.remove(old)
        servers[0].quorate("cluster", "remove", old.name)
        servers.append(world.add("s4", *invited(servers[0], "-server"), QUICK).up())
        until_whole(servers, [app])

        keys = app.kept()
        servers[0].quorate("cluster", "rotate")
        until("the last step has arrived", lambda: all(len(node.kept()["roots"]) == 1 for node in [*servers, app]))
        for node in [*servers, app]:
            assert not {*node.kept()["roots"], *node.kept()["gossip_keys"]} & {*keys["roots"], *keys["gossip_keys"]}

        # It has missed two rotations, and needs no token.
        until_expired(stopped_at)
        laptop.set_arguments([])
        laptop.up()
        until_whole(servers, clients)
        same(laptop.dig("web.service.consul"), [app.address])

    for node in servers + clients:
        node.kill()
    until_expired(time.monotonic())
    for node in clients + servers:
        node.up()
    until_whole(servers, clients)
    until("clients write again", lambda: app.request("PUT", "/v1/kv/web/back", b"", token=token)[0] == 200)

    # The server that was removed has the first CA's key, which is worth nothing now.
    old.up()
    until("it has been refused", lambda: "renewing this agent's certificate failed" in old.printed().rsplit("Starting", 1)[1])
    same(alive(servers[0]), sorted(node.name for node in servers + clients))


def a_removed_node_is_out_at_once(world: World) -> None:
    server, _, for_clients = world.init("r1")
    client = world.add("r2", *for_clients).up()
    until_whole([server], [client])
    until("it has synced", lambda: server.get("/v1/catalog/node/r2"))
    kept = client.kept()
    same(server.request("DELETE", "/v1/operator/cluster/node/r2")[0], 200)
    same(server.request("GET", "/v1/acl/token/self", token=kept["token"])[0], 403)
    until("its connections end", lambda: client.request("PUT", "/v1/kv/a", b"")[0] == 500)
    until("the key is replaced", lambda: not set(server.kept()["gossip_keys"]) & set(kept["gossip_keys"]))
    until("it leaves the catalog", lambda: [node["Node"] for node in server.get("/v1/catalog/nodes")] == ["r1"])
    same(client.kept()["gossip_keys"], kept["gossip_keys"])

    client.kill()
    client.wipe()
    assert "it was revoked" in client.refusal()
    client.set_arguments(invited(server))
    client.up()
    until_whole([server], [client])


def a_server_finds_those_that_joined_after_it(world: World) -> None:
    first, for_servers, _ = world.init("j1", STABLE)
    early, late = (world.add(name, *for_servers, STABLE).up() for name in ["j2", "j3"])
    until_whole([first, early, late], [])
    until("it has saved them", lambda: len(early.kept()["servers"]) == 3)
    early.kill()
    first.quorate("cluster", "rotate")
    first.kill()
    early.up()
    until("the two are a majority", lambda: early.request("PUT", "/v1/kv/a", b"")[0] == 200)


def a_full_disk_cuts_no_node_off(world: World) -> None:
    server, _, for_clients = world.init("v1")
    client = world.add("v2", *for_clients)
    client.data.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=1m", "tmpfs", client.data], check=True)
    try:
        until_whole([server], [client.up()])
        with contextlib.suppress(OSError):
            (client.data / "filler").write_bytes(bytes(2 << 20))
        server.quorate("cluster", "rotate")
        assert client.kept()["gossip_keys"] != server.kept()["gossip_keys"]
        (client.data / "filler").unlink()
        until("it has saved them", lambda: client.kept()["gossip_keys"] == server.kept()["gossip_keys"])
    finally:
        client.kill()
        subprocess.run(["umount", "--lazy", client.data], check=True)


def a_running_node_keeps_its_name(world: World) -> None:
    server, _, for_clients = world.init("n1")
    client = world.add("n2", *for_clients).up()
    until_whole([server], [client])
    twin = world.add("n3")
    twin.name = client.name
    twin.set_arguments(for_clients)
    assert "a different machine runs under the name" in twin.refusal()
    client.stop()
    assert "a different machine runs under the name" in twin.refusal()
    until_whole([server], [client.up()])


def a_node_that_is_cut_off_keeps_its_name(world: World) -> None:
    server, _, for_clients = world.init("cut1")
    client = world.add("cut2", *for_clients).up()
    until_whole([server], [client])
    twin = world.add("cut3")
    twin.name = client.name
    twin.set_arguments(for_clients)
    world.network.set_faults(network.split({"cut2"}, {"cut1", "cut3"}))
    try:
        until("it seems to have failed", lambda: alive(server) == ["cut1"])
        until("the catalog says so", lambda: server.get("/v1/health/state/critical"))
        # Gossip forgets the failed node then.
        server.kill()
        server.up()
        for arguments in [invited(server, "-server"), for_clients]:
            if twin.is_running():
                twin.kill()
                twin.wipe()
            told = twin.printed().count("force-leave cut2")
            twin.set_arguments(arguments)
            twin.start()
            until("the twin is told what to do", lambda told=told: twin.printed().count("force-leave cut2") > told)
    finally:
        world.network.heal()
    until("it writes again", lambda: client.request("PUT", "/v1/kv/a", b"1")[0] == 200)
    twin.wait_for_end()

    # A machine that was rebuilt has the same address.
    client.kill()
    client.wipe()
    until_whole([server], [client.up()])


def a_node_that_cannot_run_does_not_join(world: World) -> None:
    server, _, for_clients = world.init("busy1")
    node = world.add("busy2", "-server", "-init", "-bind=10.99.99.99")
    assert "10.99.99.99" in node.refusal()
    node.set_arguments(for_clients)
    with node.socket() as taken:
        taken.bind(("127.0.0.1", 8500))
        taken.listen()
        assert "8500" in node.refusal()
    subprocess.run(node.host.command("ip", "address", "add", "172.17.0.1/16", "dev", "eth0"), check=True)
    subprocess.run(node.host.command("ip", "route", "flush", "default"), check=False)
    assert "choose one with -bind" in node.refusal()
    assert "busy2" not in server.quorate("cluster", "status")
    node.set_arguments([*for_clients, f"-bind={node.address}"])
    until_whole([server], [node.up()])


def is_back(client: Node, server: Node) -> None:
    until(f"{client.name} writes", lambda: client.request("PUT", "/v1/kv/a", b"1")[0] == 200)
    until("its service is in DNS", lambda: server.dig("web.service.consul") == client.dig("web.service.consul") == [client.address])


def clients_follow_servers_that_were_rebuilt_with_the_same_secret(world: World) -> None:
    printed = subprocess.check_output([QUORATE_BIN, "cluster", "secrets"], env=ENVIRONMENT, text=True)
    secrets = dict(line.split("=") for line in printed.splitlines() if not line.startswith("#"))
    world.token = secrets["CONSUL_HTTP_TOKEN"]
    server = world.add("same1", "-server", '-hcl=init { node = "same1" servers = 1 }')
    server.environment["QUORATE_INIT_SECRET"] = secrets["QUORATE_INIT_SECRET"]
    client = world.add("same2", f"-retry-join={server.address}", f"-join-token={secrets['QUORATE_JOIN_TOKEN']}")
    until_whole([server.up()], [client.up()])
    client.quorate("services", "register", "-name=web", "-port=1")
    snapshot = str(world.directory / "backup.snap")
    server.quorate("snapshot", "save", snapshot)
    server.kill()
    server.wipe()
    server.up().quorate("snapshot", "restore", snapshot)
    is_back(client, server)

    # A server that was removed has the first CA's key. So the first token must not lead there once that is replaced.
    first_root = client.kept()["roots"][0]
    server.quorate("cluster", "rotate")
    until("the client has dropped the first root", lambda: first_root not in client.kept()["roots"])
    server.kill()
    server.wipe()
    server.up()
    until("the client asks for a new token", lambda: "quorate cluster token create" in client.log_tail(3))
    assert "same2" not in server.quorate("cluster", "status")


def a_new_token_brings_a_client_back_with_its_services(world: World) -> None:
    server, _, for_clients = world.init("back1")
    client = world.add("back2", *for_clients).up()
    until_whole([server], [client])
    client.quorate("services", "register", "-name=web", "-port=1")

    def rebuild() -> None:
        snapshot = str(world.directory / "backup.snap")
        server.quorate("snapshot", "save", snapshot)
        server.kill()
        server.wipe()
        world.token = (server.up().data / "management-token").read_text().strip()
        server.quorate("snapshot", "restore", snapshot)

    for lose_it in [
        lambda: server.quorate("cluster", "remove", "back2"),
        lambda: [server.quorate("cluster", "rotate") for _ in range(9)],
        rebuild,
    ]:
        client.stop()
        lose_it()
        client.set_arguments(invited(server))
        client.up()
        is_back(client, server)


def an_application_cannot_prevent_maintenance(world: World) -> None:
    server, _, _ = world.init("maint1")
    server.quorate("services", "register", "-name=db", "-port=1")
    token = server.quorate("cluster", "app-token", "web")
    for check_id, target in [("_service_maintenance:db", ["-service=db"]), ("_node_maintenance", [])]:
        service = {"Name": "web", "Check": {"TTL": "10m", "CheckID": check_id, "Status": "passing"}}
        assert server.request("PUT", "/v1/agent/service/register", service, token=token)[0] == 200
        until("db is in DNS", lambda: server.dig("db.service.consul"))
        server.quorate("maint", "-enable", *target)
        until("db has left DNS", lambda: not server.dig("db.service.consul"))
        server.quorate("maint", "-disable", *target)


def machines_start_unattended_in_any_order(world: World) -> None:
    printed = subprocess.check_output([QUORATE_BIN, "cluster", "secrets"], env=ENVIRONMENT, text=True)
    secrets = dict(line.split("=") for line in printed.splitlines() if not line.startswith("#"))
    world.token = secrets["CONSUL_HTTP_TOKEN"]
    servers, client = [world.add(f"u{number}") for number in [1, 2, 3]], world.add("u4")
    peers = [f"-retry-join={server.address}" for server in servers]
    client.set_arguments(peers)
    client.environment["QUORATE_JOIN_TOKEN"] = secrets["QUORATE_JOIN_TOKEN"]
    for server in servers:
        server.set_arguments(["-server", *peers, '-hcl=init { node = "u1" } autopilot { server_stabilization_time = "1s" }'])
        server.environment["QUORATE_INIT_SECRET"] = secrets["QUORATE_INIT_SECRET"]
    for node in [client, *reversed(servers)]:
        node.start()
    until_whole(servers, [client])
    client.quorate("kv", "put", "kept", "yes")
    assert not any(secret in node.printed() for secret in secrets.values() for node in world.nodes)

    # The first server must not make a second cluster when it has lost its disk.
    first, *others = servers
    for server in servers:
        server.kill()
    first.wipe()
    before = len(first.printed())
    first.start()
    until("it waits", lambda: "waiting for more of the init.servers" in first.printed()[before:])
    for server in others:
        del server.environment["QUORATE_INIT_SECRET"]
        server.up()
    until("it has been refused", lambda: not first.is_running())
    assert "the join token is used up" in first.printed()[before:]
    until("there is a new leader", lambda: client.request("PUT", "/v1/kv/a", b"")[0] == 200)
    first.environment["QUORATE_JOIN_TOKEN"] = client.quorate("cluster", "token", "create", "-server", "-quiet")
    first.up()
    until_whole(servers, [client])
    same(first.quorate("kv", "get", "kept"), "yes")


def a_lone_server_becomes_the_first_with_its_data(world: World) -> None:
    server = world.add("l1", "-server", "-bootstrap-expect=1").up()
    server.quorate("kv", "put", "kept", "yes")
    same(server.request("POST", "/v1/query", {"Name": "q", "Token": "ignored", "Service": {"Service": "consul"}})[0], 200)
    server.stop()
    server.set_arguments(["-server", "-bootstrap-expect=1", "-init"])
    world.token = (server.up().data / "management-token").read_text().strip()
    client = world.add("l2", *invited(server)).up()
    same(client.quorate("kv", "get", "kept"), "yes")
    same(client.request("GET", "/v1/kv/kept", token="")[0], 403)
    until("the query answers", lambda: client.dig("q.query.consul") == [server.address])


def a_restore_locks_nobody_out_and_lets_nobody_in(world: World) -> None:
    snapshot = str(world.directory / "open.snap")
    old = world.add("b0", "-dev").up()
    old.quorate("kv", "put", "kept", "yes")
    old.quorate("snapshot", "save", snapshot)
    server, _, for_clients = world.init("b1")
    client = world.add("b2", *for_clients).up()
    server.quorate("snapshot", "restore", snapshot)
    same(client.quorate("kv", "get", "kept"), "yes")
    same(client.request("PUT", "/v1/acl/bootstrap", token="")[0], 403)
    accessor = json.loads(client.request("GET", "/v1/acl/token/self", token=client.kept()["token"])[1])["AccessorID"]
    assert "cluster remove" in server.attempt("acl", "token", "delete", f"-id={accessor}").stderr
    until("it answers DNS", lambda: client.dig("b1.node.consul") == [server.address])

    client.stop()
    client.name = "other"
    client.set_arguments([])
    assert "start it with -node=b2" in client.refusal()


STORIES = [
    a_restore_locks_nobody_out_and_lets_nobody_in,
    a_cluster_outlives_its_servers_certificates_and_keys,
    a_removed_node_is_out_at_once,
    a_server_finds_those_that_joined_after_it,
    a_full_disk_cuts_no_node_off,
    a_running_node_keeps_its_name,
    a_node_that_is_cut_off_keeps_its_name,
    a_node_that_cannot_run_does_not_join,
    clients_follow_servers_that_were_rebuilt_with_the_same_secret,
    a_new_token_brings_a_client_back_with_its_services,
    an_application_cannot_prevent_maintenance,
    machines_start_unattended_in_any_order,
    a_lone_server_becomes_the_first_with_its_data,
]
