"""Agents of Consul and of Quorate, by default with ACLs, TLS and a gossip key.

Each has a loopback address of its own and the standard ports, so they need a network namespace.
"""

import contextlib
import json
import os
import pathlib
import subprocess
from typing import Any

from lib import dns
from lib.agents import DNS_PORT, HTTP_PORT, wait_until
from lib.checks import SECONDS_MAX
from lib.wire import Answer, Connection, WireError
from server import DIE_WITH_PARENT, LOG_LINES_SHOWN, QUORATE_BIN

MANAGER = "aaaaaaaa-1111-4111-8111-111111111111"
GOSSIP_KEY = "ZGlmZmVyZW50aWFsLWdvc3NpcC1rZXktbnVtYmVyLTE="
QUORATE = pathlib.Path(QUORATE_BIN).resolve()
RPC_PORT = 8300
TLS = {"ca_file": "consul-agent-ca.pem", "verify_outgoing": True, "verify_server_hostname": True}
ACL = {"enabled": True, "default_policy": "deny", "token_ttl": "1ms", "policy_ttl": "1ms", "role_ttl": "1ms"}
# Asking more often would take the processor from the agents.
POLL_SECONDS = 0.05


def eventually(condition, what: str):
    """Repeats `condition` until it is true, and returns its value. Raises `ServerError` if that takes too long."""
    return wait_until(condition, SECONDS_MAX, what, POLL_SECONDS)


def merged(settings: dict, changes: dict) -> dict:
    """Merges blocks key by key. None removes a key."""
    result = dict(settings)
    for key, value in changes.items():
        result[key] = merged(settings.get(key, {}), value) if isinstance(value, dict) else value
    return {key: value for key, value in result.items() if value is not None}


class Member:
    """An agent, whose data stays when a different program takes its place."""

    def __init__(self, directory: pathlib.Path, number: int, settings: dict):
        self.name, self.address, self.data = f"n{number}", f"127.0.0.{number}", directory / f"n{number}"
        own = {"node_name": self.name, "bind_addr": self.address, "client_addr": self.address, "data_dir": str(self.data)}
        self.settings = own | {"disable_update_check": True, "retry_interval": "1s"} | settings
        self.log = self.data.with_suffix(".log")
        self.denials = 0

    def start(self, binary: pathlib.Path) -> None:
        self.binary = binary
        self.data.with_suffix(".json").write_text(json.dumps(self.settings))
        with self.log.open("a") as log:
            command = [*DIE_WITH_PARENT, binary, "agent", f"-config-file={self.name}.json"]
            self.process = subprocess.Popen(command, cwd=self.data.parent, stdout=log, stderr=log)

    def ready(self) -> "Member":
        """Waits until the agent has registered itself with its own token, and the leader has heard of it by gossip."""

        def is_registered() -> bool:
            assert self.process.poll() is None, f"{self.name} has ended"
            self.repeat_denied_sync()
            return "consul-network-segment" in self.request("GET", f"catalog/node/{self.name}")[1]

        eventually(is_registered, f"{self.name} had registered itself")
        # A session needs this check.
        eventually(lambda: "serfHealth" in self.request("GET", f"health/node/{self.name}")[1], f"the leader knew {self.name}")
        return self

    def repeat_denied_sync(self) -> None:
        """A secondary of Consul 1.8 may sync before it has its token's policy, and then waits a minute or two.

        A change of the token makes it try again.
        """
        log = self.log.read_text(errors="replace")
        denials = log.count("Node info update blocked by ACLs")
        if denials > self.denials and "ACL policies: The ACL system is currently in legacy mode" in log:
            tokens = ("unknown", self.settings["acl"]["tokens"]["agent"])
            # Until the policies are there, this is denied too.
            if [self.request("PUT", "agent/token/agent", {"Token": token})[0] for token in tokens] == [200, 200]:
                self.denials = denials

    def logs(self, text: str) -> None:
        """Waits until the log contains the text."""
        eventually(lambda: text in self.log.read_text(errors="replace"), f"{self.name} had logged {text!r}")

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def exchange(self, method: str, path: str, body: bytes | None = None, token: str = MANAGER) -> Answer:
        """The whole answer to a request below /v1/."""
        with contextlib.closing(Connection(self.address, HTTP_PORT, SECONDS_MAX)) as connection:
            return connection.request(method, f"/v1/{path}", body, [("X-Consul-Token", token)])

    def request(self, method: str, path: str, body: Any = None, token: str = MANAGER) -> tuple[int, str]:
        """The status and the text of an answer below /v1/. The status is 0 if there is none."""
        try:
            answer = self.exchange(method, path, None if body is None else json.dumps(body).encode(), token)
        except (OSError, WireError) as error:
            return 0, str(error)
        return answer.status, answer.body.decode()

    def must(self, method: str, path: str, body: Any = None, token: str = MANAGER) -> Any:
        status, text = self.request(method, path, body, token)
        assert status == 200, f"{method} {path}: {status} {text}"
        return json.loads(text or "null")

    def get(self, path: str, token: str = MANAGER) -> Any:
        """The JSON at this path, or None after any failure."""
        status, text = self.request("GET", path, token=token)
        return json.loads(text) if status == 200 else None

    def lookup(self, name: str, kind: str = "A") -> dns.Message:
        return dns.read(dns.ask_udp(DNS_PORT, dns.question(name, kind), SECONDS_MAX, self.address))

    def migrate(self, step: str, *flags: str) -> subprocess.CompletedProcess:
        """Runs a step of `migrate`. Those that compare settings are given all servers, and no agent has odd names."""
        usual = [f"-settings-addr={{ip}}:{HTTP_PORT}", "-accept-loss=agent-names"]
        return self.command("migrate", step, *(usual if step in ("check", "switch", "back") else []), *flags)

    def command(self, *words: str) -> subprocess.CompletedProcess:
        """Runs a command of this agent's program against it. Errors are part of `stdout`."""
        environment = os.environ | {"CONSUL_HTTP_ADDR": f"{self.address}:{HTTP_PORT}", "CONSUL_HTTP_TOKEN": MANAGER}
        output = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
        command = [*DIE_WITH_PARENT, self.binary, *words]
        return subprocess.run(command, cwd=self.data.parent, env=environment, timeout=3 * SECONDS_MAX, check=False, **output)


class Members(contextlib.AbstractContextManager):
    """All agents, and their CA. It prints their logs if it ends with an error."""

    def __init__(self, directory: pathlib.Path, consul: pathlib.Path):
        self.directory, self.consul = directory, consul
        self.members: list[Member] = []
        self.run_consul("tls", "ca", "create")

    def __exit__(self, error, *_) -> None:
        for member in self.members:
            member.kill()
        if error:
            self.print_logs()

    def print_logs(self) -> None:
        for member in self.members:
            lines = member.log.read_text(errors="replace").splitlines()
            print(f"--- log of {member.name} ---", *lines[-LOG_LINES_SHOWN:], sep="\n")

    def run_consul(self, *words: str) -> None:
        subprocess.run([self.consul, *words], cwd=self.directory, check=True, stdout=subprocess.DEVNULL)

    def add(self, binary: pathlib.Path, settings: dict) -> Member:
        self.members.append(member := Member(self.directory, len(self.members) + 2, settings))
        member.start(binary)
        return member

    def certificate(self, kind: str, datacenter: str) -> dict:
        """The settings for the certificate of a `server` or a `client`."""
        name = f"{datacenter}-{kind}-consul-0"
        if not (self.directory / f"{name}.pem").exists():
            self.run_consul("tls", "cert", "create", f"-{kind}", f"-dc={datacenter}")
        return {"cert_file": f"{name}.pem", "key_file": f"{name}-key.pem"}

    def server_settings(self, datacenter: str) -> dict:
        """For the first server of a datacenter. The primary is dc1."""
        return TLS | self.certificate("server", datacenter) | {
            "server": True,
            "bootstrap": True,
            "datacenter": datacenter,
            "primary_datacenter": "dc1",
            "performance": {"raft_multiplier": 1},
            "encrypt": GOSSIP_KEY,
            "acl": ACL | {"tokens": {"master": MANAGER, "agent": MANAGER, "replication": MANAGER}},
            "verify_incoming": True,
            "connect": {"enabled": True},
            "auto_encrypt": {"allow_tls": True},
        }


def client_settings(server: Member) -> dict:
    """For a client agent of this server. It still needs a certificate."""
    return TLS | {
        "datacenter": server.settings["datacenter"],
        "retry_join": [server.address],
        "encrypt": GOSSIP_KEY,
        "acl": ACL | {"tokens": {"agent": MANAGER}},
    }
