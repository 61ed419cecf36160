"""What a machine without a secret gets from each kind of set-up."""

import json
import socket
import ssl
import struct
import time
import uuid

from lib import agents
from lib.checks import same
from nodes import Node, World, alive, invited, until, until_whole

DENIAL, CHALLENGE, PROOFS = 3, 5, 6
KEY, OTHER_KEY = "pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s=", "T9jncgl9mbLus+baTTa7q7nPSUrXwbDi2dhbtqir37s="


def greeting_for(stranger: Node, server: Node, role: int) -> int:
    """Calls the server port as a server (1) or a client agent (2). Returns the kind of the last greeting."""
    fields = bytes([1, 1, role]) + uuid.uuid4().bytes + bytes(16) + b"\3\0dc1\1\0x"
    with stranger.socket() as connection:
        connection.connect((server.address, 8300))
        connection.sendall(b"Q\1" + struct.pack("<H", len(fields)) + fields)
        kind = connection.recv(4096)[0]
        if kind == CHALLENGE:
            connection.sendall(struct.pack("<BH", PROOFS, 32) + bytes(32))
            kind = connection.recv(4096)[0]
        return kind


def is_shut_out(stranger: Node, server: Node) -> None:
    same([greeting_for(stranger, server, role) for role in [1, 2]], [DENIAL, DENIAL])
    for flags in [[], ["-server"], [f"-encrypt={OTHER_KEY}"]]:
        stranger.set_arguments(["-insecure", f"-join={server.address}", *flags])
        stranger.refusal()
        stranger.wipe()
    stranger.set_arguments(["-insecure", "-server", "-bootstrap-expect=1", "-datacenter=dc2"])
    assert stranger.up().attempt("join", "-wan", server.address).returncode != 0
    stranger.kill()
    stranger.wipe()
    assert stranger.name not in alive(server)


def no_port_of_a_joined_cluster_serves_a_stranger(world: World) -> None:
    server, _, for_clients = world.init("p1")
    client = world.add("p2", *for_clients, "-client=0.0.0.0", "-dns-port=-1").up()
    server.quorate("kv", "put", "secret", "yes")
    local = {"tcp 127.0.0.1:8500", "tcp 127.0.0.1:8600", "udp 127.0.0.1:8600"}
    pools = {f"{protocol} 0.0.0.0:{port}" for protocol in ["tcp", "udp"] for port in [8301, 8302]}
    same(server.ports(), local | pools | {"tcp 0.0.0.0:8300"})
    same(client.ports() - {"tcp [::]:8501"}, {"tcp 127.0.0.1:8500", "tcp 0.0.0.0:8501", "tcp 0.0.0.0:8301", "udp 0.0.0.0:8301"})
    stranger = world.add("p3")
    is_shut_out(stranger, server)
    stranger.set_arguments(["-insecure", f"-join={client.address}"])
    stranger.refusal()

    roots = world.directory / "roots.pem"
    roots.write_text(server.quorate("tls", "ca", "roots"))
    https = [f"-http-addr=https://{client.address}:8501", f"-ca-file={roots}"]
    same(stranger.quorate("kv", "get", *https, "secret"), "yes")
    for command in [["kv", "get", *https, "secret"], ["kv", "put", *https, "a"], ["cluster", "token", "create", *https]]:
        assert "403" in stranger.attempt(*command, token="").stderr

    # TLS without a certificate.
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    with stranger.socket() as connection:
        connection.connect((server.address, 8300))
        connection.sendall(b"T")
        connection.recv(3, socket.MSG_WAITALL)
        try:
            answer = context.wrap_socket(connection).recv(1)
        except ssl.SSLError as error:
            answer = error.reason
        same(answer, "TLSV13_ALERT_CERTIFICATE_REQUIRED")


def wrong_tokens_and_false_servers_are_refused(world: World) -> None:
    server, _, _ = world.init("t1")
    newcomer = world.add("t2")

    def refusal(arguments: list[str]) -> str:
        newcomer.set_arguments(arguments)
        return newcomer.refusal()

    expiring, created_at = invited(server, "-ttl=1s"), time.monotonic()
    once = invited(server, "-uses=1")
    world.add("t3", *once).up()
    assert "is used up" in refusal(once)
    revoked = invited(server)
    server.quorate("cluster", "token", "revoke", revoked[-1].split("=")[1])
    assert "it was revoked" in refusal(revoked)
    until("it has expired", lambda: time.monotonic() > created_at + 1)
    assert "expired" in refusal(expiring)
    for_clients = invited(server)
    assert "it is for client agents" in refusal(["-server", *for_clients])
    assert "not for a server" in refusal(["-server", *for_clients[:-1], for_clients[-1].replace("qjc_", "qjs_")])
    assert "a join token has 76 characters" in refusal([*for_clients[:-1], "-join-token="])
    same([node["Name"] for node in server.get("/v1/operator/cluster")["Nodes"]], ["t1", "t3"])

    false = world.add("t4", "-server", "-init").up()
    newcomer.set_arguments([f"-retry-join={false.address}", for_clients[-1]])
    newcomer.start()
    until("it says why it waits", lambda: "is not a server of the cluster that the join token is for" in newcomer.printed())
    assert "refused a node" not in false.printed()


def an_agent_is_open_only_if_somebody_says_so(world: World) -> None:
    lone = world.add("o1", "-server", "-bootstrap-expect=1").up()
    same({port.split()[1].split(":")[0] for port in lone.ports()}, {"127.0.0.1"})
    lone.quorate("kv", "put", "a", "1")
    lone.stop()
    lone.set_arguments(["-server", f"-bind={lone.address}"])
    assert "was closed to strangers when it last ran" in lone.refusal()

    server = world.add("o2")
    reachable = ["-server", "-bootstrap-expect=1", f"-bind={server.address}"]
    for weak in [[], ["-hcl=acl { enabled = true }"], [f"-encrypt={KEY}", "-hcl=encrypt_verify_incoming = false"]]:
        server.set_arguments([*reachable, *weak])
        assert "-insecure" in server.refusal() and not server.data.exists()
    server.set_arguments([*reachable, "-insecure"])
    client = world.add("o3", f"-retry-join={server.up().address}")
    assert "-init" in client.refusal()
    client.environment["QUORATE_INSECURE"] = "1"
    until_whole([server], [client.up()])

    server.stop()
    server.set_arguments(reachable)
    agents.leader_of([server.up()])
    same(server.attempt("doctor").returncode, 3)


def an_old_cluster_with_acls_admits_no_server_without_a_secret(world: World) -> None:
    server = world.add("e1", "-server", "-bootstrap-expect=1", "-insecure").up()
    server.quorate("kv", "put", "secret", "yes")
    server.stop()
    server.set_arguments(["-server", f"-bind={server.address}", '-hcl=acl { enabled = true default_policy = "deny" }'])
    stranger = world.add("e2", "-server", "-insecure", f"-retry-join={server.up().address}").up()
    until("the leader has seen it", lambda: "none is admitted" in server.printed())
    same(len(server.get("/v1/status/peers")), 1)
    assert stranger.request("GET", "/v1/kv/secret?stale")[0] != 200


def a_gossip_key_protects_the_server_port(world: World) -> None:
    server = world.add("k1", "-server", "-bootstrap-expect=1", f"-encrypt={KEY}").up()
    client = world.add("k2", f"-retry-join={server.address}", f"-encrypt={KEY}").up()
    client.quorate("kv", "put", "a", "1")
    is_shut_out(world.add("k3"), server)

    client.stop()
    client.set_arguments([f"-retry-join={server.address}", f"-encrypt={OTHER_KEY}"])
    assert "encrypt has changed" in client.refusal()
    # After `keyring`, the old key may stay in the files.
    client.set_arguments([f"-retry-join={server.address}", f"-encrypt={KEY}"])
    until_whole([server], [client.up()])
    for step in [f"-install={OTHER_KEY}", f"-use={OTHER_KEY}", f"-remove={KEY}"]:
        server.quorate("keyring", step)
    client.stop()
    client.up().quorate("kv", "put", "a", "2")

    forgetful = [f"-retry-join={server.address}", "-disable-keyring-file"]
    other = world.add("k4", *forgetful, f"-encrypt={OTHER_KEY}").up()
    other.stop()
    other.set_arguments([*forgetful, "-encrypt="])
    assert "was closed to strangers when it last ran" in other.refusal()


def a_client_follows_the_servers_policy(world: World) -> None:
    world.token = str(uuid.uuid4())
    acl = {"enabled": True, "default_policy": "deny", "tokens": {"initial_management": world.token}}
    server = world.add("f1", "-server", "-bootstrap-expect=1", f"-encrypt={KEY}", f"-hcl={json.dumps({'acl': acl})}").up()
    joining = [f"-retry-join={server.address}", f"-encrypt={KEY}"]
    clients = [world.add("f2", *joining).up(), world.add("f3", *joining, "-hcl=acl { enabled = true }").up()]
    agents.leader_of([server])
    for client in clients:
        client.quorate("services", "register", "-name=web")
        until("it has the policy", lambda client=client: (client.data / "gossip/acl-policy").exists())
        same(client.request("PUT", "/v1/agent/service/deregister/web", token="")[0], 403)
    server.kill()
    for client in clients:
        client.kill()
        same(client.up().request("PUT", "/v1/agent/service/deregister/web", token="")[0], 403)


STORIES = [
    no_port_of_a_joined_cluster_serves_a_stranger,
    wrong_tokens_and_false_servers_are_refused,
    an_agent_is_open_only_if_somebody_says_so,
    an_old_cluster_with_acls_admits_no_server_without_a_secret,
    a_gossip_key_protects_the_server_port,
    a_client_follows_the_servers_policy,
]
