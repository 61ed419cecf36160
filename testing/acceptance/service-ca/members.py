"""Agents on loopback with service identities switched on."""

import contextlib
import json

from lib import reference
from lib.agents import wait_until
from lib.checks import SECONDS_MAX, call, same
from lib.wire import Connection
from lib.x509 import active, openssl
from server import Agent, free_port

ROOTS, LEAF, CONFIGURATION = "agent/connect/ca/roots", "agent/connect/ca/leaf", "connect/ca/configuration"
MANAGEMENT = "5ec2e700-0000-4000-8000-000000000001"


def until(what, condition):
    return wait_until(condition, SECONDS_MAX, what)


class Member(Agent):
    """A server of its own, or with `joins` a client agent."""

    def __init__(self, directory, joins=None, is_consul=False, connect=None, **settings):
        directory.mkdir()
        self.ports = {kind: free_port() for kind in ("server", "serf-lan", "serf-wan")}
        role = {"retry_join": [joins.at("serf-lan")], "retry_interval": "1s"} if joins else {"server": True, "bootstrap": True}
        connect = {"enabled": not joins, "test_ca_leaf_root_change_spread": "100ms"} | (connect or {})
        (directory / "agent.json").write_text(json.dumps(role | {"connect": connect, "primary_datacenter": "dc1"} | settings))
        arguments = [f"-config-file={directory}/agent.json", *(f"-{kind}-port={port}" for kind, port in self.ports.items())]
        super().__init__(str(directory), directory.name, is_consul, arguments, reference.VERSION)

    def at(self, kind):
        return f"127.0.0.1:{self.ports[kind]}"

    def ready(self):
        self.wait_for("/v1/connect/ca/roots", lambda roots: roots["Roots"])
        return self

    def call(self, path, body=None, token=MANAGEMENT):
        return call(self.http_port, path, body, token)

    def ask(self, path, body=None, token=MANAGEMENT):
        """The raw answer to a GET, or with a body to a PUT."""
        payload = json.dumps(body).encode() if isinstance(body, dict) else body
        with contextlib.closing(Connection("127.0.0.1", self.http_port, SECONDS_MAX)) as connection:
            return connection.request("GET" if body is None else "PUT", f"/v1/{path}", payload, [("X-Consul-Token", token)])

    def refuses(self, status, words, *request, **options):
        answer = self.ask(*request, **options)
        assert words.encode() in answer.body, answer.body
        same(answer.status, status)

    def logs(self, words):
        until(f"{words!r} is logged", lambda: words in self.log_path.read_text())

    def identity(self, service="web"):
        return self.call(f"{LEAF}/{service}"), self.call(ROOTS)

    def identity_under(self, root_id):
        """The identity, once the agent has this active root and a leaf from it."""
        roots = until("the root has arrived", lambda: (it := self.call(ROOTS))["ActiveRootID"] == root_id and it)
        signer = active(roots)["SigningKeyID"].upper()
        until("the leaf is new", lambda: signer in openssl("x509", "-noout", "-text", given=self.identity()[0]["CertPEM"]))
        return self.identity()

    def configure(self, **config):
        """Returns the id of the active root."""
        self.call(CONFIGURATION, {"Provider": "consul", "Config": config})
        return self.root_id()

    def root_id(self):
        return self.call("connect/ca/roots")["ActiveRootID"]

    def token(self, name, rules):
        policy = self.call("acl/policy", {"Name": name, "Rules": rules})
        return self.call("acl/token", {"Policies": [{"ID": policy["ID"]}]})


class Stage:
    """The agents and files of one test."""

    def __init__(self, directory):
        self.directory, self.members = directory, []

    def start(self, name, **settings):
        self.members.append(Member(self.directory / name, **settings))
        self.members[-1].launch()
        return self.members[-1]

    def secondary(self, primary, **settings):
        return self.start("far", datacenter="dc2", retry_join_wan=[primary.at("serf-wan")], retry_interval_wan="1s", **settings)

    def file(self, name, text):
        (self.directory / name).write_text(text)
        return str(self.directory / name)

    def own_root(self, key, subject, *more):
        certificate = openssl("req", "-x509", "-key", self.file("own.key", key), "-subj", subject, *more)
        return {"PrivateKey": key, "RootCert": certificate}
