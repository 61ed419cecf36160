"""A certificate names a role and a datacenter. Agents that were started with the wrong one are refused."""

import re
from typing import Any

from lib.tools import run
from node import Node
from server import QUORATE_BIN
from story import becomes, long_scenario, refused, same, scenario, wait
from wan import Wan, federate, linked, ready

WRONG_CERTIFICATES = ["dc1-client", "dc2-server"]


def make_certificates(wan: Wan) -> None:
    """Makes a CA and what it signs, with the documented commands."""
    for line in "ca create", "cert create -client -dc=dc1", *(f"cert create -server -dc=dc{number}" for number in (1, 2, 3)):
        run(QUORATE_BIN, "tls", *line.split(), cwd=wan.directory)


def tls(wan: Wan, certificate: str) -> dict[str, Any]:
    """The block `tls` of an agent that verifies everything."""
    stem = wan.directory / f"{certificate}-consul-0"
    files = {"ca_file": f"{wan.directory}/consul-agent-ca.pem", "cert_file": f"{stem}.pem", "key_file": f"{stem}-key.pem"}
    checks = {"verify_incoming": True, "verify_outgoing": True}
    return {"defaults": files | checks, "internal_rpc": {"verify_server_hostname": True}}


def lax_tls(wan: Wan, certificate: str) -> dict[str, Any]:
    """That of one that checks no names. It starts with a wrong certificate, so it is up to the others to refuse it."""
    return {"defaults": tls(wan, certificate)["defaults"]}


def stays_out(joiner: Node, server: Node) -> None:
    """Waits until a refusal is logged, and checks that `joiner` has neither the data of `server` nor a vote."""

    def is_logged() -> bool:
        pairs = (joiner, server), (server, joiner)
        lines = [line for it, peer in pairs for line in it.log.read_text().splitlines() if f"{peer.address}:" in line]
        return any(re.search("certificate|not a server", line) for line in lines)

    wait(is_logged, f"{joiner} and {server} refuse each other")
    assert joiner.ask("GET", "kv/secret?stale").status != 200
    same([peer["Node"] for peer in server.read("operator/raft/configuration")["Servers"] if peer["Voter"]], [server.name])


@scenario
def tls_names(wan: Wan) -> None:
    """A link comes up only to a server whose certificate names its datacenter."""
    make_certificates(wan)
    key = run(QUORATE_BIN, "keygen").strip()
    one, two = (wan.server(name, encrypt=key, tls=tls(wan, f"{name}-server")) for name in ("dc1", "dc2"))
    three = wan.server("dc3", encrypt=key, tls=lax_tls(wan, "dc2-server"))
    federate(one, two)
    wan.client(one, encrypt=key, tls=tls(wan, "dc1-client")).put("kv/a?dc=dc2", b"1")
    same(two.value("a"), b"1")
    ready(three)
    three.command(f"join -wan {one.address}")
    becomes(lambda: one.link("dc3"), "down")
    assert "server.dc3.consul" in one.row("dc3")["Error"], one.row("dc3")
    refused(one.ask("PUT", "kv/a?dc=dc3", b"1"), 500)
    refused(three.ask("PUT", "kv/a?dc=dc1", b"1"), 500)
    three.restart(tls=tls(wan, "dc3-server"))
    linked(one, two, three)


@long_scenario
def false_follower(wan: Wan) -> None:
    """A server of dc1 with a client's or dc2's certificate gets no data and no vote, until it has the right one."""
    make_certificates(wan)
    server = wan.server("dc1", tls=tls(wan, "dc1-server"))
    wait(lambda: server.put("kv/secret", b"1"), "it takes writes")
    joiners = [wan.add_node("dc1", server=True, retry_join=[server.address], tls=lax_tls(wan, it)) for it in WRONG_CERTIFICATES]
    for joiner in joiners:
        joiner.start()
    for joiner in joiners:
        stays_out(joiner, server)
    for joiner in joiners:
        joiner.restart(tls=tls(wan, "dc1-server"))
    becomes(lambda: len(server.read("status/peers")), 3)


@scenario
def false_leader(wan: Wan) -> None:
    """Nor can such a server make a real one its follower."""
    make_certificates(wan)
    for certificate in WRONG_CERTIFICATES:
        server = wan.server("dc1", tls=lax_tls(wan, certificate))
        wait(lambda it=server: it.put("kv/secret", b"1"), "it takes writes")
        joiner = wan.add_node("dc1", server=True, retry_join=[server.address], tls=tls(wan, "dc1-server"))
        joiner.start()
        stays_out(joiner, server)
        server.restart(tls=tls(wan, "dc1-server"))
        becomes(lambda it=joiner: it.ask("GET", "kv/secret?stale&raw").body, b"1")
