"""A small system with something on every page: two datacenters with ACLs, databases, a grid and actors."""

import contextlib
import json
import os
import pathlib
import subprocess
import tempfile

import identities
import mariadb
from cluster import ROOT, Agent, eventually, process, proxy, three_servers
from server import ACCEPTANCE

DESCRIPTOR = (ACCEPTANCE.parents[1] / "crates/grid/examples/log_analyser/three_hosts.hcl").read_text()
SECURED = f"""-hcl=primary_datacenter = "east"
    acl {{
      enabled = true, default_policy = "deny", enable_token_replication = true
      tokens {{ initial_management = "{ROOT}", agent = "{ROOT}", replication = "{ROOT}", dns = "{ROOT}" }}
    }}
    connect {{ enabled = true }}
    ui_config {{ dashboard_url_templates {{ service = "https://grafana.example/?s={{{{Service.Name}}}}" }} }}"""

# The address of each kind of page, and a text that shows that it has loaded.
PAGES = {
    "home": ("", "1 instance of checkout is failing"),
    "timeline": ("timeline", "The history reaches back to"),
    "services": ("services", "payments"),
    "service": ("services/checkout", "checkout.service.east.consul"),
    "instance": ("services/checkout?node=app-2&id=checkout-2", "connection refused"),
    "nodes": ("nodes", "app-3"),
    "node": ("nodes/app-2", "checkout-2"),
    "proxied-service": ("services/billing", "Books invoices"),
    "intentions": ("connect", "by request"),
    "graph": ("connect/graph", "Callers are on the left"),
    "envoys": ("connect/envoys", "No Envoy is connected"),
    "connection": ("connect/check?source=billing&destination=ledger", "Allowed."),
    "entries": ("connect/config", "Modify index"),
    "entry": ("connect/config?kind=service-splitter&name=search", "Weight"),
    "ca": ("connect/ca", "LeafCertTTL"),
    "keys": ("kv/config/", "features.json"),
    "key": ("kv/config/features.json/edit", "gift_cards"),
    "locks": ("locks", "jobs/invoices"),
    "servers": ("servers", "Log index"),
    "datacenters": ("datacenters?service=web", "4 passing"),
    "access": ("acls/tokens", "deploy"),
    "permission": ("acls/explain?on=config/", "Allowed."),
    "login": ("login", "kept in this tab"),
    "databases": ("databases", "shop"),
    "database": ("databases/shop", "writable"),
    "grids": ("grids", "logs"),
    "grid": ("grids/logs", "host a"),
    "actors": ("actors", "bank"),
    "actor-cluster": ("actors/bank", "account"),
}


class Shop(contextlib.ExitStack):
    def start(self):
        self.directory = self.enter_context(tempfile.TemporaryDirectory(prefix="ui-"))
        self.databases = self.enter_context(mariadb.topology())
        self.servers = three_servers(self, self.directory, "-datacenter=east", SECURED, self.databases.argument)
        self.agent = self.servers[0]
        self.api = self.agent.api
        west = ["-server", "-bootstrap-expect=1", "-datacenter=west", f"-retry-join-wan=127.0.0.1:{self.agent.wan}"]
        west += ["-hcl=acl { enable_key_list_policy = true }"]
        self.west = self.enter_context(Agent(self.directory, "west-1", SECURED, *west))
        self.client = self.join("worker-1")
        self.address = self.enter_context(proxy(self.directory, self.agent))
        self.fill()
        eventually(lambda: self.api("connect/ca/roots")["Roots"])
        identities.fill(self.agent)
        self.start_libraries()
        self.databases.wait_until_watched(self.agent.address, ROOT)

    def join(self, name):
        """A client agent, whose local programs need no token."""
        arguments = [f"-retry-join=127.0.0.1:{self.agent.lan}", f'-hcl=acl {{ tokens {{ default = "{ROOT}" }} }}']
        agent = self.enter_context(Agent(self.directory, name, "-datacenter=east", SECURED, *arguments))
        eventually(lambda: agent.api(f"health/node/{name}"))
        return agent

    def fill(self):
        trouble = {
            "checkout-2": ("critical", "dial tcp 10.0.1.2:8080: connection refused"),
            "search-1": ("warning", "429 Too Many Requests: the index is being rebuilt"),
        }
        for service, count in {"web": 4, "checkout": 3, "payments": 2, "search": 2, "mail": 1}.items():
            for n in range(1, count + 1):
                status, output = trouble.get(f"{service}-{n}", ("passing", "200 OK"))
                self.agent.register(f"app-{n}", service, status, output, f"10.0.1.{n}", ID=f"{service}-{n}", Tags=["v2"])
        eventually(lambda: not self.west.register("app-9", "web"))
        self.api("kv/config/features.json", json.dumps({"gift_cards": True, "basket_max": 40}, indent=2).encode())
        for key in ("web/workers", "checkout/timeout", "log-level"):
            self.api(f"kv/config/{key}", b"8")
        self.api(f"kv/jobs/invoices?acquire={self.api('session/create', {'Name': 'invoice run'})['ID']}", b"")
        self.agent.token("deploy", 'key_prefix "config/" { policy = "write" }')

    def example(self, name, *arguments):
        program = pathlib.Path(os.environ["ACTOR_EXAMPLES"], name)
        return self.enter_context(process(program, *arguments, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, bufsize=0))

    def start_libraries(self):
        self.bank = self.example("bank", self.client.address)
        self.bank.stdin.write(b"show ada\nshow bob\n")
        self.hosts = {name: self.example("log_analyser", "quorate", self.client.address, name) for name in "abc"}
        eventually(lambda: self.api("grid/logs?cas=0", DESCRIPTOR.encode()))
        eventually(lambda: self.api("grid/logs")["State"] == "in place")
