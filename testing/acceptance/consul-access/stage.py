"""A Consul server with ACLs and TLS, and client agents of both kinds. Each has a loopback address of its own."""

import contextlib
import json
import pathlib
import subprocess
from typing import Any

from lib.agents import HTTP_PORT, wait_until
from lib.checks import SECONDS_MAX
from lib.jwt import AUDIENCE, ISSUER, Issuer
from lib.wire import Connection, WireError
from server import DIE_WITH_PARENT, LOG_LINES_SHOWN, QUORATE_BIN

MANAGER = "aaaaaaaa-1111-4111-8111-111111111111"
GOSSIP_KEY = "ZGlmZmVyZW50aWFsLWdvc3NpcC1rZXktbnVtYmVyLTE="
QUORATE = pathlib.Path(QUORATE_BIN).resolve()
HTTPS_PORT, DNS_NAME = 8501, "agent.test"
TLS = {"ca_file": "consul-agent-ca.pem", "verify_outgoing": True, "verify_server_hostname": True}
ACL = {"enabled": True, "default_policy": "deny", "token_ttl": "1ms", "policy_ttl": "1ms", "role_ttl": "1ms"}


class Member:
    """An agent, whose data stays when a different program takes its place."""

    def __init__(self, directory: pathlib.Path, number: int, settings: dict):
        self.name, self.address, self.data = f"n{number}", f"127.0.0.{number}", directory / f"n{number}"
        own = {"node_name": self.name, "bind_addr": self.address, "client_addr": self.address, "data_dir": str(self.data)}
        self.settings = TLS | own | {"disable_update_check": True, "retry_interval": "1s"} | settings
        self.log = self.data.with_suffix(".log")

    def start(self, binary: pathlib.Path) -> None:
        self.data.with_suffix(".json").write_text(json.dumps(self.settings))
        with self.log.open("a") as log:
            command = [*DIE_WITH_PARENT, binary, "agent", f"-config-file={self.name}.json"]
            self.process = subprocess.Popen(command, cwd=self.data.parent, stdout=log, stderr=log)

    def ready(self) -> "Member":
        """Waits until the agent reaches a server, and has registered itself with its own token."""

        def is_registered() -> bool:
            assert self.process.poll() is None, f"{self.name} has ended"
            return "consul-network-segment" in self.request("GET", f"catalog/node/{self.name}")[1]

        wait_until(is_registered, SECONDS_MAX, f"{self.name} had registered itself")
        return self

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def request(self, method: str, path: str, body: Any = None, token: str = MANAGER) -> tuple[int, str]:
        """The status and the text of an answer below /v1/. The status is 0 if there is none."""
        payload = None if body is None else json.dumps(body).encode()
        try:
            with contextlib.closing(Connection(self.address, HTTP_PORT, SECONDS_MAX)) as connection:
                answer = connection.request(method, f"/v1/{path}", payload, [("X-Consul-Token", token)])
        except (OSError, WireError) as error:
            return 0, str(error)
        return answer.status, answer.body.decode()

    def must(self, method: str, path: str, body: Any = None, token: str = MANAGER) -> Any:
        status, text = self.request(method, path, body, token)
        assert status == 200, f"{method} {path}: {status} {text}"
        return json.loads(text or "null")


class Stage(contextlib.AbstractContextManager):
    """All agents. It prints their logs if it ends with an error."""

    def __init__(self, directory: pathlib.Path, consul: pathlib.Path):
        self.directory, self.consul, self.issuer = directory, consul, Issuer()
        self.members: list[Member] = []

    def open(self) -> None:
        self.run_consul("tls", "ca", "create")
        method = {"jwt_validation_pub_keys": [self.issuer.public_key], "bound_issuer": ISSUER, "bound_audiences": [AUDIENCE]}
        self.server = self.add_server("dc1", auto_config={"authorization": {"enabled": True, "static": method}})
        self.agent = self.add_agent(self.server).ready()

    def __exit__(self, error, *_) -> None:
        for member in self.members:
            member.kill()
            if error:
                print(f"--- log of {member.name} ---", *member.log.read_text().splitlines()[-LOG_LINES_SHOWN:], sep="\n")

    def run_consul(self, *words: str) -> None:
        subprocess.run([self.consul, *words], cwd=self.directory, check=True, stdout=subprocess.DEVNULL)

    def add(self, binary: pathlib.Path, settings: dict) -> Member:
        self.members.append(member := Member(self.directory, len(self.members) + 2, settings))
        member.start(binary)
        return member

    def add_server(self, datacenter: str, **more: Any) -> Member:
        self.run_consul("tls", "cert", "create", "-server", f"-dc={datacenter}")
        settings = {
            "server": True,
            "bootstrap": True,
            "datacenter": datacenter,
            "primary_datacenter": "dc1",
            "performance": {"raft_multiplier": 1},
            "encrypt": GOSSIP_KEY,
            "acl": ACL | {"tokens": {"master": MANAGER, "agent": MANAGER, "replication": MANAGER}},
            "cert_file": f"{datacenter}-server-consul-0.pem",
            "key_file": f"{datacenter}-server-consul-0-key.pem",
            "verify_incoming": True,
            "connect": {"enabled": True},
            "auto_encrypt": {"allow_tls": True},
        }
        return self.add(self.consul, settings | more).ready()

    def add_agent(self, server: Member, **acl: Any) -> Member:
        """One of Quorate, with `auto_encrypt`."""
        settings = {
            "datacenter": server.settings["datacenter"],
            "retry_join": [server.address],
            "encrypt": GOSSIP_KEY,
            "acl": ACL | {"tokens": {"agent": MANAGER}} | acl,
            "auto_encrypt": {"tls": True, "dns_san": [DNS_NAME]},
            "ports": {"https": HTTPS_PORT},
        }
        return self.add(QUORATE, settings)

    def introduction(self, **claims: Any) -> dict:
        """All the settings of an agent with `auto_config`."""
        token = self.issuer.token(**claims)
        return {"auto_config": {"enabled": True, "intro_token": token, "server_addresses": [self.server.address]}}
