"""A server and a client agent in dc1, and a server in dc2 that copies policies but no tokens. ACLs deny by default."""

import contextlib
import json
import pathlib
import tempfile
import uuid
from collections.abc import Iterator
from typing import Any

from lib.agents import wait_until
from lib.wire import Answer, Connection
from server import READY_SECONDS_MAX, Agent, free_port, role

ROOT = "5ec2e700-0000-4000-8000-00000000000a"

# What is checked, what was found, and what was expected.
Checks = Iterator[tuple[str, Any, Any]]


class Node(Agent):
    def send(self, method: str, path: str, body: bytes | None = None, **headers: str) -> Answer:
        with contextlib.closing(Connection("127.0.0.1", self.http_port)) as connection:
            return connection.request(method, path, body, [(name.replace("_", "-"), it) for name, it in headers.items()])

    def ask(self, path: str, token: str = ROOT, method: str = "GET", body: Any = None) -> Any:
        """The JSON of the answer to a request below /v1/, or its status if that is not 200."""
        payload = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
        answer = self.send(method, f"/v1/{path}", payload, X_Consul_Token=token)
        return json.loads(answer.body or "null") if answer.status == 200 else answer.status

    def put(self, path: str, body: Any = None) -> Any:
        """A write that must succeed."""
        answer = self.ask(path, ROOT, "PUT", body)
        assert answer is True or not isinstance(answer, int), f"PUT {path}: {answer}"
        return answer


class World(contextlib.ExitStack):
    def form(self) -> None:
        self.directory = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory(prefix="acceptance-")))
        tokens = f'tokens {{ initial_management = "{ROOT}" agent = "{ROOT}" replication = "{ROOT}" }}'
        closed = f'-hcl=primary_datacenter = "dc1" acl {{ enabled = true default_policy = "deny" {tokens} }}'
        lan, wan = free_port(), free_port()
        self.server = self.start("server", closed, *role(None, lan), f"-serf-wan-port={wan}", "-ui")
        self.client = self.start("client", closed, *role("client", lan), "-hcl=dns_config { only_passing = true }")
        joining = ["-datacenter=dc2", f"-serf-wan-port={free_port()}", f"-retry-join-wan=127.0.0.1:{wan}"]
        self.far = self.start("far", closed, *role(None, free_port()), *joining, "-hcl=acl { enable_key_list_policy = true }")
        self.agents = [self.server, self.client, self.far]
        self.far.wait_for(f"/v1/health/node/client?dc=dc1&token={ROOT}", bool)
        self.client.wait_for(f"/v1/acl/policies?dc=dc2&token={ROOT}", bool)

    def start(self, name: str, *arguments: str) -> Node:
        (self.directory / name).mkdir()
        node = Node(str(self.directory / name), name, False, list(arguments), "")
        self.callback(node.stop)
        node.launch()
        node.wait_for("/v1/status/leader", bool)
        return node

    def alone(self, name: str, *arguments: str) -> Node:
        return self.start(name, "-dev", *role(None, free_port()), "-serf-wan-port=-1", *arguments)

    def policy(self, name: str, rules: str, **more: Any) -> dict[str, str]:
        """A link to a new policy, once both datacenters have it."""
        return self.copied("policy", {"Name": name, "Rules": rules, **more})

    def copied(self, kind: str, entry: dict[str, Any]) -> dict[str, str]:
        link = {"ID": self.server.put(f"acl/{kind}", entry)["ID"]}
        wait_until(lambda: isinstance(self.far.ask(f"acl/{kind}/{link['ID']}"), dict), READY_SECONDS_MAX, "dc2 has a copy")
        return link

    def token(self, rules: str) -> str:
        return self.server.put("acl/token", {"Policies": [self.policy(uuid.uuid4().hex, rules)]})["SecretID"]
