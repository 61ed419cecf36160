"""Starts MariaDB, Quorate and the order service on loopback, and finds out who has which role."""

import http.client
import json
import os
import pathlib
import pwd
import shutil
import subprocess
from contextlib import closing
from typing import Any

from machine import WAIT_SECONDS_MAX, Failed, Machine, output, wait

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parents[1]
DATABASES, SERVERS, HOSTS = ([f"{kind}-{n}" for n in (1, 2, 3)] for kind in ("db", "server", "host"))
# The order service talks only to this client agent, which finds a live server by itself.
AGENT = "agent"
USER = pwd.getpwuid(os.getuid()).pw_name


def programs() -> tuple[str, str]:
    """The paths of `quorate` and `orders`. Cargo builds them unless the environment names both."""
    os.environ["PATH"] += ":/usr/sbin"
    if missing := [it for it in ("mariadbd", "mariadb", "mariadb-install-db", "dig", "setpriv") if not shutil.which(it)]:
        raise Failed(f"{missing[0]} is missing. On Debian: apt install mariadb-server bind9-dnsutils util-linux")
    quorate, examples = os.environ.get("QUORATE_BIN"), os.environ.get("ACTOR_EXAMPLES")
    build = ["cargo", "build", "--package=quorate", "--bin=quorate", "--package=quorate-grid", "--example=orders"]
    if not (quorate and examples) and subprocess.run(build, cwd=ROOT, check=False).returncode != 0:
        raise Failed("the build has failed")
    built = ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "debug"
    return quorate or f"{built}/quorate", f"{examples or built / 'examples'}/orders"


class Stage:
    """Eleven processes: three database servers, three Quorate servers and an agent, three hosts and the shop."""

    def __init__(self, machine: Machine):
        self.machine = machine
        self.quorate, self.orders = programs()
        # Where each takes requests: SQL, HTTP or orders.
        self.ports = {name: machine.port() for name in [*DATABASES, *SERVERS, AGENT, "shop"]}
        self.gossip_ports = {name: machine.port() for name in [*SERVERS, AGENT]}
        self.dns_port = machine.port()
        # The token and the TLS settings of your real cluster are not meant for this one.
        for name in [name for name in os.environ if name.startswith(("CONSUL_", "QUORATE_", "MYSQL_"))]:
            del os.environ[name]

    def start_databases(self) -> None:
        empty = self.machine.directory / "empty"
        options = [f"--defaults-file={HERE}/mariadb.cnf", f"--user={USER}"]
        install = [f"--datadir={empty}", f"--tmpdir={empty.parent}", "--skip-test-db", "--skip-log-bin"]
        self.machine.start("install", "mariadb-install-db", *options, *install)
        self.machine.finish("install")
        for name in DATABASES:
            data, port = shutil.copytree(empty, self.machine.directory / name), self.ports[name]
            own = [f"--datadir={data}", f"--tmpdir={data}", f"--socket={data}/socket", f"--port={port}", f"--server-id={port}"]
            self.machine.start(name, "mariadbd", *options, *own)
        wait("MariaDB answers", lambda: all(self.sql(name, "SELECT 1") for name in DATABASES))

        primary, *replicas = DATABASES
        self.sql(primary, (HERE / "schema.sql").read_text())
        self.sql(primary, "SET GLOBAL rpl_semi_sync_master_enabled = ON, GLOBAL read_only = OFF")
        source = f"MASTER_HOST = '127.0.0.1', MASTER_PORT = {self.ports[primary]}, MASTER_USE_GTID = slave_pos"
        for name in replicas:
            self.sql(name, f"CHANGE MASTER TO {source}, MASTER_USER = 'repl', MASTER_PASSWORD = 'other secret'; START SLAVE")
        wait("the replicas have the table", lambda: all(self.sql(name, "SELECT COUNT(*) FROM shop.orders") for name in replicas))

    def start_quorate(self) -> None:
        seeds = f'-hcl=failover {{ seeds = ["{self.address(DATABASES[0])}"] }}'
        for name in SERVERS:
            ports = [f"-server-port={self.machine.port()}", "-serf-wan-port=-1", "-dns-port=-1"]
            self._start_agent(name, f"-config-file={HERE}/server.hcl", "-ui", seeds, *ports)
        check = f'check {{ tcp = "{self.address("shop")}", interval = "1s" }}'
        shop = f'-hcl=service {{ name = "shop", port = {self.ports["shop"]}, {check} }}'
        self._start_agent(AGENT, f"-dns-port={self.dns_port}", shop)
        wait("all servers vote", lambda: len(self.get(AGENT, "status/peers")) == len(SERVERS))

    def _start_agent(self, name: str, *flags: str) -> None:
        own = [f"-node={name}", f"-data-dir={self.machine.directory / name}", "-bind=127.0.0.1"]
        ports = [f"-http-port={self.ports[name]}", f"-serf-lan-port={self.gossip_ports[name]}"]
        join = [f"-retry-join=127.0.0.1:{self.gossip_ports[server]}" for server in SERVERS if server != name]
        self.machine.start(name, self.quorate, "agent", *own, *ports, *join, "-retry-interval=1s", *flags)

    def start_service(self) -> None:
        agent = self.address(AGENT)
        for name in HOSTS:
            self.machine.start(name, self.orders, "host", name, agent, f"127.0.0.1:{self.dns_port}")
        self.start_shop()
        wait("the hosts and the shop report", lambda: len(self.get(AGENT, "kv/quorate-grid/totals/hosts/?keys")) > len(HOSTS))
        apply = [self.quorate, "grid", "apply", f"-http-addr={agent}", "totals", HERE / "totals.hcl"]
        wait("the grid is in place", lambda: output(*apply))

    def start_shop(self) -> None:
        self.machine.start("shop", self.orders, "shop", self.address("shop"), self.address(AGENT))

    def leader(self) -> str:
        """Waits until a live Quorate server leads."""

        def find() -> str | None:
            servers = self.get(AGENT, "operator/raft/configuration")["Servers"]
            return next((it["Node"] for it in servers if it["Leader"] and it["Node"] in self.machine.running), None)

        return wait("a server leads", find)

    def primary(self) -> str:
        """Waits until DNS names a live database server."""
        live = {self.ports[name]: name for name in DATABASES if name in self.machine.running}
        return wait("DNS names a primary", lambda: live.get(self.resolve("primary.orders.db.service.consul")))

    def wait_for_standby(self) -> None:
        """Waits until Quorate has found both replicas. Either may be the only one with the last order."""

        def statuses() -> list[str]:
            return [it["Status"] for it in self.get(self.leader(), "failover/cluster/orders")["Servers"]]

        wait("Quorate watches all database servers", lambda: statuses() == ["passing"] * len(DATABASES))

    def shop_port(self) -> int:
        return wait("DNS names the shop", lambda: self.resolve("shop.service.consul"))

    def ui(self) -> str:
        """On a follower, since the leader is going to be killed."""
        follower = min(self.machine.running.keys() & set(SERVERS) - {self.leader()})
        return f"http://{self.address(follower)}/ui/"

    def address(self, name: str) -> str:
        return f"127.0.0.1:{self.ports[name]}"

    def resolve(self, name: str) -> int:
        """The port in a name's SRV record."""
        match output("dig", "@127.0.0.1", "-p", self.dns_port, "+short", name, "SRV").split():
            case [_priority, _weight, port, _host]:
                return int(port)
        raise Failed(f"DNS does not know {name}")

    def get(self, agent: str, path: str) -> Any:
        with closing(http.client.HTTPConnection(self.address(agent), timeout=WAIT_SECONDS_MAX)) as connection:
            connection.request("GET", f"/v1/{path}")
            answer = connection.getresponse()
            if answer.status != 200:
                raise Failed(f"{path}: {answer.status} {answer.read().decode()}")
            return json.load(answer)

    def sql(self, database: str, statements: str) -> list[list[str]]:
        login = [f"--socket={self.machine.directory / database}/socket", f"--user={USER}"]
        rows = output("mariadb", "--no-defaults", *login, "--skip-column-names", f"--execute={statements}")
        return [row.split("\t") for row in rows.splitlines()]
