"""What operators and services do with the CA."""

import functools
import itertools
import os
import pathlib
import tempfile
from concurrent.futures import ThreadPoolExecutor

from lib.checks import same
from lib.x509 import active, handshake, new_key, openssl
from members import CONFIGURATION, LEAF, MANAGEMENT, ROOTS, Stage, until

TESTS = {}


def story(test):
    """Declares a test, and gives it a stage of its own."""

    @functools.wraps(test)
    def run():
        with tempfile.TemporaryDirectory(prefix="service-ca-") as directory:
            stage = Stage(pathlib.Path(directory))
            try:
                test(stage)
                assert not any("PRIVATE KEY" in member.log_path.read_text() for member in stage.members)
            except Exception:
                print(*(member.log_tail() for member in stage.members), sep="\n")
                raise
            finally:
                for member in stage.members:
                    member.kill()

    TESTS[test.__name__] = run


def all_connect(*identities):
    same({handshake(*pair) for pair in itertools.permutations(identities, 2)}, {"ok"})


@story
def old_and_new_connect_across_datacenters_over_rotations_and_a_promotion(stage):
    near = stage.start("near").ready()
    far = stage.secondary(near).ready()
    own = stage.own_root(openssl("genrsa", "2048"), "/DC=org/DC=example/OU=a/OU=b/CN=Own")
    # As it is pasted on Windows.
    pasted = {name: pem.strip().replace("\n", "\r\n") for name, pem in own.items()}
    configs = [{"PrivateKeyBits": 384}, pasted, {"PrivateKey": new_key(), "RootCertTTL": "900000h"}, own]
    # A debug build is too slow for these.
    configs += [{"PrivateKeyType": "rsa", "PrivateKeyBits": 2048}, {"PrivateKeyBits": 521}] if os.environ.get("LONG") else []
    old = [near.identity(), far.identity()]
    for config in configs:
        root = near.configure(**config)
        assert root != old[0][1]["ActiveRootID"]
        new = [near.identity_under(root), far.identity_under(root)]
        all_connect(*old, *new)
        old = new
    until("it is promoted", lambda: near.ask("operator/datacenters/promote/dc2", b"").status == 200)
    until("it has a root of its own", lambda: far.root_id() != root)
    all_connect(*old, near.identity_under(far.root_id()), far.identity_under(far.root_id()))


@story
def a_rotation_wakes_those_who_wait_and_an_outage_takes_nothing_away(stage):
    server = stage.start("server").ready()
    client = stage.start("client", joins=server).ready()
    old = client.identity()
    waits = [f"{path}?index={client.ask(path).header('X-Consul-Index')}" for path in (f"{LEAF}/web", ROOTS)]
    same(tuple(client.call(f"{wait}&wait=10ms") for wait in waits), old)
    with ThreadPoolExecutor() as pool:
        woken = pool.map(client.call, waits)
        client.call(CONFIGURATION, {"Provider": "consul", "Config": {"PrivateKey": new_key()}, "ForceWithoutCrossSigning": True})
        new = tuple(woken)
    assert handshake(new, new) == "ok" != handshake(old, new)
    metrics = dict(line.rsplit(" ", 1) for line in server.ask("agent/metrics?format=prometheus").body.decode().splitlines())
    same([round(float(metrics[f"consul_mesh_active_{name}_ca_expiry"]) / 86400) for name in ("root", "signing")], [3650] * 2)
    server.kill()
    same(client.identity(), new)
    server.launch()
    same(server.ready().root_id(), new[1]["ActiveRootID"])
    all_connect(new, client.ready().identity_under(server.configure()))


@story
def tokens_decide_who_gets_a_certificate(stage):
    acl = {"enabled": True, "default_policy": "deny"}
    server = stage.start("server", acl=acl | {"tokens": {"initial_management": MANAGEMENT}}).ready()
    # It enforces nothing itself.
    client, far = stage.start("client", joins=server).ready(), stage.secondary(server, acl=acl)
    web = server.token("web", 'service "web" { policy = "write" }')
    reader = server.token("reader", 'service_prefix "" { policy = "read" } operator = "read"')["SecretID"]
    for agent in (client, server):
        leaf = agent.call(f"{LEAF}/web", token=web["SecretID"])
        agent.refuses(403, "service:write", f"{LEAF}/db", token=web["SecretID"])
        for token in ("", reader):
            agent.refuses(403, "service:write", f"{LEAF}/web", token=token)
            agent.refuses(403, "operator:write", CONFIGURATION, token=token)
            agent.refuses(403, "operator:write", CONFIGURATION, {"Provider": "consul"}, token=token)
        same(agent.call(ROOTS, token="unknown")["ActiveRootID"], server.root_id())
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(server.ask, f"{LEAF}/web?index={leaf['ModifyIndex']}", token=web["SecretID"])
        server.call(f"acl/token/{web['AccessorID']}", {"Policies": []})
        same(waiting.result().status, 403)
    far.logs("can't be created or renewed")
    far.refuses(500, "CA has not finished initializing", "connect/ca/roots")
    replication = {"Token": server.token("replication", 'acl = "write" operator = "write"')["SecretID"]}
    until("it has the token", lambda: far.ask("agent/token/replication", replication).status == 200)
    all_connect(far.ready().identity(), server.identity())
    db = server.token("db", 'service "db" { policy = "write" }')
    far.call(f"{LEAF}/db?dc=dc1", token=db["SecretID"])
    server.call(f"acl/token/{db['AccessorID']}", {"Policies": []})
    far.refuses(403, "service:write", f"{LEAF}/db?dc=dc1", token=db["SecretID"])


@story
def an_unusable_ca_is_refused_and_changes_nothing(stage):
    server = stage.start("server").ready()
    server.refuses(500, '"vault" is not supported', CONFIGURATION, {"Provider": "vault", "Config": {}})
    own = stage.own_root(new_key(), "/CN=Own")
    server.configure(**own)
    before = server.identity(), server.call(CONFIGURATION)
    for words, config in [
        ("not the key", own | {"PrivateKey": new_key()}),
        ("swapped", {"PrivateKey": own["RootCert"], "RootCert": own["PrivateKey"]}),
        ("certificate can't be used", stage.own_root(new_key(), "/CN=No", "-addext", "keyUsage=digitalSignature")),
        ("must be ECDSA", {"PrivateKey": openssl("genpkey", "-algorithm", "ed25519")}),
        ("the limit is", {"Padding": "x" * 70_000}),
    ]:
        server.refuses(500, words, CONFIGURATION, {"Provider": "consul", "Config": config})
    same((server.identity(), server.call(CONFIGURATION)), before)


@story
def a_service_is_no_node_even_under_the_same_root(stage):
    own, key = stage.own_root(new_key(), "/CN=Own"), stage.file("node.key", new_key())
    ca_file = stage.file("ca.pem", own["RootCert"])
    signed = openssl("req", "-x509", "-key", key, "-subj", "/CN=node", "-CA", ca_file, "-CAkey", f"{stage.directory}/own.key")

    def tls(certificate, key):
        files = {"ca_file": ca_file, "cert_file": certificate, "key_file": key}
        return {"internal_rpc": files | {"verify_incoming": True, "verify_outgoing": True}}

    as_node = tls(stage.file("node.pem", signed), key)
    server = stage.start("server", tls=as_node, connect={"ca_config": own}).ready()
    leaf, roots = stage.start("client", joins=server, tls=as_node).ready().identity("server.dc1.consul")
    same(active(roots)["RootCert"], own["RootCert"])
    as_service = tls(stage.file("leaf.pem", leaf["CertPEM"]), stage.file("leaf.key", leaf["PrivateKeyPEM"]))
    false_server = stage.start("false-server", tls=as_service).ready()
    for name, joins, files in [("false-client", server, as_service), ("misled", false_server, as_node)]:
        client = stage.start(name, joins=joins, tls=files)
        client.wait_for("/v1/agent/members", lambda members: len(members) > 1)
        same(client.ask("catalog/nodes").status, 500)
        (server if joins is server else client).logs("issued to a service, not to a node")


@story
def a_ca_goes_on_signing_after_a_move_from_consul_and_back(stage):
    consul = stage.start("consul", is_consul=True)
    ours = stage.start("ours", connect={"test_ca_leaf_root_change_spread": "24h"}).ready()
    ours.call(ROOTS)
    seen = ours.identity()[0]["ModifyIndex"]
    root, first = consul.ready().configure(PrivateKeyBits=384), consul.identity()
    same(ours.ask("snapshot", consul.ask("snapshot").body).status, 200)
    # The leaf's root is gone, so its renewal is not put off.
    all_connect(first, (ours.call(f"{LEAF}/web?index={seen}"), ours.call(ROOTS)), ours.identity_under(root))
    rotated = ours.identity_under(ours.configure(PrivateKeyBits=256))
    same(consul.ask("snapshot", ours.ask("snapshot").body).status, 200)
    same(consul.root_id(), ours.root_id())
    all_connect(first, rotated, (consul.call(f"{LEAF}/other"), consul.call("connect/ca/roots")))
