"""Mutual TLS between agents: strangers are refused, and `reload` replaces the certificates and their authority."""

import pathlib
import socket
import ssl

from lib.agents import Agent, have_formed
from stage import SECONDS_MAX, Checks, Stage, eventually, reads, require, start, status, writes

SERVER_PORT = 8300
# The server's answer to the byte that asks for TLS (docs/internals/peer.md).
SECURED_BYTES = 3
AUTHORITY = "consul-agent-ca.pem"


def issue(stage: Stage, name: str) -> pathlib.Path:
    """Makes a directory with a new authority, a certificate for servers and one for client agents."""
    stage.output(None, "tls", "ca", "create")
    stage.output(None, "tls", "cert", "create", "-server")
    stage.output(None, "tls", "cert", "create", "-client")
    directory = stage.directory / name
    directory.mkdir()
    for file in list(stage.directory.glob("*.pem")):
        file.rename(directory / file.name)
    return directory


def install(directory: pathlib.Path, issuer: pathlib.Path, trusted: list[pathlib.Path]) -> None:
    """Puts the certificates of one authority into a directory, beside the authorities to trust."""
    directory.mkdir(exist_ok=True)
    for file in issuer.glob("dc1-*.pem"):
        (directory / file.name).write_bytes(file.read_bytes())
    (directory / AUTHORITY).write_text("".join((authority / AUTHORITY).read_text() for authority in trusted))


def tls(directory: pathlib.Path, kind: str) -> dict:
    """The `tls` block of a "server" or "client" with these files."""
    own = f"{directory}/dc1-{kind}-consul-0"
    files = {"ca_file": str(directory / AUTHORITY), "cert_file": f"{own}.pem", "key_file": f"{own}-key.pem"}
    return {"internal_rpc": files | {"verify_incoming": True, "verify_outgoing": True, "verify_server_hostname": True}}


def presents(server: Agent, issuer: pathlib.Path) -> bool:
    """Whether OpenSSL finds a server's certificate valid under this authority."""
    context = ssl.create_default_context(cafile=issuer / AUTHORITY)
    context.load_cert_chain(issuer / "dc1-client-consul-0.pem", issuer / "dc1-client-consul-0-key.pem")
    with socket.create_connection((server.address, SERVER_PORT), SECONDS_MAX) as connection:
        connection.sendall(b"T")
        for _ in range(SECURED_BYTES):
            connection.recv(1)
        try:
            context.wrap_socket(connection, server_hostname="server.dc1.consul").close()
        except ssl.SSLCertVerificationError:
            return False
    return True


def is_refused(stage: Stage, server: Agent, name: str, reason: str, settings: dict) -> bool:
    """Whether a client agent with this `tls` block can't write, and says why. Gossip needs no certificate."""
    stranger = stage.start(name, tls=settings, retry_join=[server.address], performance={"rpc_hold_timeout": "500ms"})
    require(lambda: status(stranger, server) == "alive", f"{name} had found the server")
    says_why = eventually(lambda: writes(stranger, name) or reason in stranger.log.read_text())
    stranger.kill()
    return says_why and server.request("GET", f"/v1/kv/{name}")[0] == 404


def tls_strangers(stage: Stage) -> Checks:
    """Both sides verify each other."""
    own, foreign, mixed = issue(stage, "own"), issue(stage, "foreign"), stage.directory / "mixed"
    [server] = stage.servers(1, tls=tls(own, "server"))
    yield "an agent with a certificate writes", writes(stage.client("c1", tls=tls(own, "client")), "secured")
    yield "one without TLS is refused", is_refused(stage, server, "plain", "only connections with TLS", {})
    settings = {"internal_rpc": {"ca_file": str(own / AUTHORITY), "verify_outgoing": True}}
    yield "one without a certificate is refused", is_refused(stage, server, "anonymous", "TLS failed", settings)
    settings = tls(mixed, "client")
    install(mixed, foreign, [own])
    yield "one with a foreign certificate is refused", is_refused(stage, server, "stranger", "TLS failed", settings)
    install(mixed, own, [foreign])
    yield "an agent refuses a server that it does not trust", is_refused(stage, server, "wary", "TLS failed", settings)


def tls_rotation(stage: Stage) -> Checks:
    """Trust both authorities, replace the certificates, drop the old authority."""
    old, new, live = issue(stage, "old"), issue(stage, "new"), stage.directory / "live"
    install(live, old, [old])
    servers = stage.servers(3, tls=tls(live, "server"))
    agents = [*servers, stage.client("c1", tls=tls(live, "client"))]
    steps = [("both authorities", old, [old, new]), ("new certificates", new, [old, new]), ("one authority", new, [new])]
    for step, issuer, trusted in steps:
        install(live, issuer, trusted)
        for agent in agents:
            stage.output(agent, "reload")
        yield f"{step}: servers present the {issuer.name} certificate", all(presents(one, issuer) for one in servers)
        yield f"{step}: every agent takes writes", eventually(lambda: all(writes(one, "during") for one in agents))
    outdated = stage.directory / "outdated"
    install(outdated, old, [new])
    yield "an old certificate is refused", is_refused(stage, servers[0], "c2", "TLS failed", tls(outdated, "client"))

    # Open connections keep their certificates. Restarts force the agents that only reloaded to open new ones.
    for server in servers:
        server.stop()
        require(lambda: writes(agents[-1], server.name), f"a write succeeded without {server.name}")
        start(server)
        yield f"{server.name} catches up over new connections", eventually(lambda: reads(server, server.name))
        require(lambda: have_formed(servers), "all servers voted")
    yield "the client agent connects with its reloaded certificate", eventually(lambda: writes(agents[-1], "after"))


STORIES = [tls_strangers, tls_rotation]
