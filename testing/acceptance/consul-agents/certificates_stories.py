"""Consul's agents get certificates for themselves and for services."""

import contextlib
import functools
import select
import socket
import subprocess

from lib.checks import SECONDS_MAX, same
from lib.issued import DNS_NAME, HTTPS_PORT, active_root, rotate_root, serves_https
from lib.jwt import AUDIENCE, ISSUER, Issuer
from lib.members import MANAGER, QUORATE, TLS, Member, eventually
from lib.mixed import AUTO_ENCRYPT, Stage
from move_stories import Cluster
from server import DIE_WITH_PARENT

HTTPS = {"ports": {"https": HTTPS_PORT}}
SERVICE_PORT, UPSTREAM_PORT = 7000, 7001
issuer = functools.cache(Issuer)


@functools.cache
def server_of(stage: Stage) -> Member:
    """As in Consul, `connect` need not be set. Without coordinates, nothing writes by itself."""
    method = {"jwt_validation_pub_keys": [issuer().public_key], "bound_issuer": ISSUER, "bound_audiences": [AUDIENCE]}
    method |= {"claim_mappings": {"sub": "node"}, "claim_assertions": ['value.node == "${node}"']}
    introductions = {"authorization": {"enabled": True, "static": method}}
    return stage.add_server(QUORATE, connect=None, auto_config=introductions, disable_coordinates=True).ready()


def with_auto_encrypt(stage: Stage, server: Member, name: str = DNS_NAME, **changes) -> Member:
    settings = AUTO_ENCRYPT | HTTPS | {"auto_encrypt": {"tls": True, "dns_san": [name]}, "disable_coordinates": True}
    return stage.add_agent(stage.consul, server, **(settings | changes))


@functools.cache
def encrypted(stage: Stage) -> Member:
    return with_auto_encrypt(stage, server_of(stage)).ready()


def with_auto_config(stage: Stage, subject: str) -> Member:
    settings = {"intro_token": issuer().token(sub=subject), "server_addresses": [server_of(stage).address]}
    return stage.add(stage.consul, TLS | HTTPS | {"auto_config": settings | {"enabled": True, "dns_sans": [DNS_NAME]}})


@functools.cache
def introduced(stage: Stage) -> Member:
    server_of(stage)
    return with_auto_config(stage, f"n{len(stage.members) + 2}").ready()


def auto_encrypt_gets_its_names_from_the_active_root(stage: Stage) -> None:
    """With any other root the agent would renew without end, as in hashicorp/consul#10071."""
    assert serves_https(encrypted(stage), active_root(server_of(stage)))


def each_certificate_has_a_greater_index(stage: Stage) -> None:
    first, second = (encrypted(stage).must("GET", f"agent/connect/ca/leaf/{name}")["ModifyIndex"] for name in ("a", "b"))
    server_of(stage).must("PUT", "kv/later", 1)
    assert first < second < server_of(stage).must("GET", "kv/later")[0]["ModifyIndex"]


def auto_config_brings_the_key_the_token_and_the_policy(stage: Stage) -> None:
    agent = introduced(stage)
    same(agent.request("GET", "agent/self", token="")[0], 403)
    assert '"EncryptVerifyIncoming":true' in agent.request("GET", "agent/self")[1]
    assert serves_https(agent, active_root(server_of(stage)))


def a_refused_agent_learns_why(stage: Stage) -> None:
    server = server_of(stage)
    closed = stage.add_server(QUORATE, auto_encrypt=None, auto_config=server.settings["auto_config"])
    for agent, reason in [
        (with_auto_encrypt(stage, server, acl={"tokens": None}), "lacks permission 'node:write'"),
        (with_auto_encrypt(stage, server, "server.dc1.consul"), "is a name of servers"),
        (with_auto_config(stage, "somebody-else"), "Failed JWT claim assertion"),
        (with_auto_encrypt(stage, closed.ready()), "set auto_encrypt.allow_tls"),
    ]:
        agent.logs(reason)
        agent.kill()
    closed.kill()


def a_follower_enrols_an_agent_with_an_rsa_key_and_no_ca_file(stage: Stage) -> None:
    follower = stage.add_follower(server_of(stage)).ready()
    key = {"ca_config": {"private_key_type": "rsa", "private_key_bits": 2048}}
    agent = with_auto_encrypt(stage, follower, connect=key, **dict.fromkeys(TLS)).ready()
    assert serves_https(agent, active_root(follower))
    agent.kill()


def the_proxies_of_both_programs_connect(stage: Stage) -> None:
    theirs, ours = encrypted(stage), stage.add_agent(QUORATE, server_of(stage), **AUTO_ENCRYPT).ready()
    theirs.must("POST", "connect/intentions", {"SourceName": "web", "DestinationName": "db", "Action": "allow"})
    upstreams = {"Proxy": {"Upstreams": [{"DestinationName": "db", "LocalBindPort": UPSTREAM_PORT}]}}
    with contextlib.ExitStack() as stack:
        service = stack.enter_context(socket.create_server(("127.0.0.1", SERVICE_PORT)))
        for agent, name, sidecar in ((ours, "db", {"Port": 21001}), (theirs, "web", upstreams)):
            connect = {"SidecarService": sidecar | {"Check": {"TTL": "1h", "Status": "passing"}}}
            agent.must("PUT", "agent/service/register", {"Name": name, "Port": SERVICE_PORT, "Connect": connect})
            flags = [f"-sidecar-for={name}", f"-http-addr={agent.address}:8500", f"-token={MANAGER}"]
            log = stack.enter_context(agent.log.open("a"))
            proxy = subprocess.Popen([*DIE_WITH_PARENT, agent.binary, "connect", "proxy", *flags], stdout=log, stderr=log)
            stack.callback(stack.enter_context(proxy).kill)
        same(eventually(lambda: passed_on(service), "a connection was passed on"), b"!")


def passed_on(service: socket.socket) -> bytes:
    """What the service gets of a byte that is sent to the upstream; nothing if a proxy hangs up."""
    with contextlib.suppress(ConnectionError), socket.create_connection(("127.0.0.1", UPSTREAM_PORT)) as client:
        client.sendall(b"!")
        if service in select.select([service, client], [], [], SECONDS_MAX)[0]:
            with service.accept()[0] as accepted:
                return accepted.recv(1)
    return b""


def a_new_root_renews_all_certificates(stage: Stage) -> None:
    """hashicorp/consul#10871 and #8681. Agents spread their renewals over 30 s."""
    agents, leaf = [encrypted(stage), introduced(stage)], "agent/connect/ca/leaf/web"
    old_root, old_leaf = active_root(server_of(stage)), agents[0].must("GET", leaf)
    new_root = rotate_root(agents[0])
    assert agents[0].must("GET", f"{leaf}?index={old_leaf['ModifyIndex']}")["CertPEM"] != old_leaf["CertPEM"]
    for agent in agents:
        eventually(functools.partial(serves_https, agent, new_root), f"{agent.name} had a certificate from the new root")
        assert serves_https(agent, old_root), "the cross-signed certificate is missing"
        agent.kill()
        agent.start(stage.consul)
        agent.ready()


def certificates_and_cached_tokens_follow_a_move(stage: Stage) -> None:
    cluster = Cluster(stage)
    agent = with_auto_encrypt(stage, cluster.old[0], acl={"token_ttl": "1h"}).ready()

    def leaf_index(service: str) -> int:
        return eventually(lambda: agent.get(f"agent/connect/ca/leaf/{service}"), "a certificate was signed")["ModifyIndex"]

    def check_tokens() -> None:
        same([agent.request("GET", "agent/self", token=token)[0] for token in (MANAGER, "")], [200, 403])

    check_tokens()
    before = max(leaf_index(f"before-{number}") for number in range(20))
    cluster.switch()
    assert leaf_index("there") > before
    if stage.is_older:
        # If Consul 1.8.7 asks a dead server about a token, it remembers that there is none, for the whole TTL.
        for server in cluster.old:
            agent.logs(f'removing server: server="{server.name} ')
    # Only once: the agent stops watching the roots after a renewal, and would take ten minutes to notice a second change.
    root = rotate_root(cluster.ours)
    eventually(lambda: serves_https(agent, root), "the agent had a certificate from the new root")
    check_tokens()
    join = cluster.start_apart()
    cluster.until_migrate("check", join)
    there = max(leaf_index(f"there-{number}") for number in range(20))
    cluster.migrate("back", join)
    assert leaf_index("back") > there
    check_tokens()


TESTS = [
    auto_encrypt_gets_its_names_from_the_active_root,
    each_certificate_has_a_greater_index,
    auto_config_brings_the_key_the_token_and_the_policy,
    a_refused_agent_learns_why,
]
LONG_TESTS = [
    a_follower_enrols_an_agent_with_an_rsa_key_and_no_ca_file,
    the_proxies_of_both_programs_connect,
    a_new_root_renews_all_certificates,
    certificates_and_cached_tokens_follow_a_move,
]
