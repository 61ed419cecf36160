"""A Consul server with ACLs and TLS, and client agents of both kinds."""

from typing import Any

from lib.issued import DNS_NAME, HTTPS_PORT
from lib.jwt import AUDIENCE, ISSUER, Issuer
from lib.members import QUORATE, TLS, Member, Members, client_settings


class Stage(Members):
    """Starts with one server and one agent of Quorate."""

    def open(self) -> None:
        self.issuer = Issuer()
        method = {"jwt_validation_pub_keys": [self.issuer.public_key], "bound_issuer": ISSUER, "bound_audiences": [AUDIENCE]}
        self.server = self.add_server("dc1", auto_config={"authorization": {"enabled": True, "static": method}})
        self.agent = self.add_agent(self.server).ready()

    def add_server(self, datacenter: str, **more: Any) -> Member:
        return self.add(self.consul, self.server_settings(datacenter) | more).ready()

    def add_agent(self, server: Member, **acl: Any) -> Member:
        """One of Quorate, with `auto_encrypt`."""
        settings = client_settings(server) | {"auto_encrypt": {"tls": True, "dns_san": [DNS_NAME]}}
        return self.add(QUORATE, settings | {"acl": settings["acl"] | acl, "ports": {"https": HTTPS_PORT}})

    def introduction(self, **claims: Any) -> dict:
        """All the settings of an agent with `auto_config`."""
        token = self.issuer.token(**claims)
        return TLS | {"auto_config": {"enabled": True, "intro_token": token, "server_addresses": [self.server.address]}}
