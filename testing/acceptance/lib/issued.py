"""Checks the certificates that servers issue to client agents."""

import socket
import ssl

from lib.agents import wait_until
from lib.checks import SECONDS_MAX
from lib.jwt import openssl
from lib.members import Member

HTTPS_PORT, DNS_NAME = 8501, "agent.test"


def active_root(member: Member) -> str:
    wait_until(lambda: "RootCert" in member.request("GET", "connect/ca/roots")[1], SECONDS_MAX, "there was a CA")
    return next(root["RootCert"] for root in member.must("GET", "connect/ca/roots")["Roots"] if root["Active"])


def serves_https(agent: Member, root: str) -> bool:
    """Whether a client that trusts only this root accepts the agent under its configured name."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(cadata=root)
    try:
        with socket.create_connection((agent.address, HTTPS_PORT), SECONDS_MAX) as plain:
            context.wrap_socket(plain, server_hostname=DNS_NAME).close()
    except ssl.SSLCertVerificationError:
        return False
    return True


def rotate_root(member: Member) -> str:
    """Gives the CA a new key, and returns the new root."""
    old, configuration = active_root(member), member.must("GET", "connect/ca/configuration")
    configuration["Config"]["PrivateKey"] = openssl("ecparam", "-genkey", "-noout", "-name", "prime256v1").decode()
    member.must("PUT", "connect/ca/configuration", configuration)
    new = active_root(member)
    assert new != old
    return new
