"""An agent of a datacenter, and the ways to ask it: HTTP, DNS and the command line."""

import contextlib
import json
import os
import pathlib
import subprocess
from typing import Any

from lib import dns
from lib.agents import DNS_PORT, HTTP_PORT, Agent
from lib.network import Host
from lib.wire import Answer, Connection
from server import DIE_WITH_PARENT, QUORATE_BIN
from story import SECONDS_MAX, RequestError


class Node(Agent):
    """Paths are those below /v1/. Requests carry `token` unless they name a different one."""

    def __init__(self, host: Host, directory: pathlib.Path, settings: dict[str, Any], is_consul: bool):
        self.config = directory / f"{host.name}.d"
        self.config.mkdir()
        super().__init__(host, directory, [f"-config-dir={self.config}"], is_consul)
        # `Agent` turns Consul's WAN pool off.
        self._command = [word for word in self._command if word != "-serf-wan-port=-1"]
        self.settings, self.datacenter, self.token = settings, settings["datacenter"], ""

    def __repr__(self) -> str:
        return self.name

    def start(self) -> None:
        """Starts the process with the current `settings`, and returns immediately."""
        (self.config / "settings.json").write_text(json.dumps(self.settings))
        super().start()

    def use_binary(self, path: str) -> None:
        """Sets the program for its next start."""
        self._command[0] = path

    def restart(self, **settings: Any) -> None:
        """Kills the process, and starts it with these settings replaced."""
        self.kill()
        self.settings |= settings
        self.start()

    def freeze(self) -> None:
        """Returns when all of its threads have stopped."""
        super().freeze()
        os.waitid(os.P_PID, self.process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)

    def ask(self, method: str, path: str, body: Any = None, token: str | None = None) -> Answer:
        """One request, which is never repeated. What is not bytes is sent as JSON."""
        token = self.token if token is None else token
        payload = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
        with contextlib.closing(Connection(self.address, HTTP_PORT, SECONDS_MAX)) as connection:
            return connection.request(method, f"/v1/{path}", payload, [("X-Consul-Token", token)] if token else [])

    def call(self, method: str, path: str, body: Any = None) -> Any:
        """The JSON of a request that must succeed."""
        answer = self.ask(method, path, body)
        if answer.status != 200:
            raise RequestError(f"{self}: {method} {path}: {answer.status} {answer.body!r}")
        return json.loads(answer.body or "null")

    def read(self, path: str) -> Any:
        """A GET that must succeed."""
        return self.call("GET", path)

    def put(self, path: str, body: Any = None) -> Any:
        """A PUT that must succeed."""
        return self.call("PUT", path, body)

    def value(self, key: str, datacenter: str = "") -> bytes | None:
        """The value of a key, if it exists."""
        answer = self.ask("GET", f"kv/{key}?raw&dc={datacenter or self.datacenter}")
        if answer.status not in (200, 404):
            raise RequestError(f"{self}: key {key}: {answer.status} {answer.body!r}")
        return answer.body if answer.status == 200 else None

    def register(self, service: str) -> None:
        """Registers an instance with this agent's address, on an external node."""
        entry = {"Node": f"{service}-{self.datacenter}", "Address": self.address, "Service": {"Service": service, "Port": 80}}
        self.put("catalog/register", entry | {"Check": {"Name": "alive", "Status": "passing", "ServiceID": service}})

    def resolve(self, name: str, kind: str = "A") -> dns.Message:
        """The answer to a DNS query."""
        return dns.read(dns.ask_udp(DNS_PORT, dns.question(name, kind), SECONDS_MAX, self.address))

    def addresses(self, name: str) -> set[str]:
        """The A records of a name."""
        return {record.data for record in self.resolve(name).answer if record.kind == "A"}

    def command(self, line: str) -> str:
        """What a command prints that must succeed."""
        environment = os.environ | {"CONSUL_HTTP_ADDR": f"{self.address}:{HTTP_PORT}", "CONSUL_HTTP_TOKEN": self.token}
        words = [*DIE_WITH_PARENT, QUORATE_BIN, *line.split()]
        ended = subprocess.run(words, env=environment, capture_output=True, text=True, timeout=SECONDS_MAX, check=False)
        if ended.returncode != 0:
            raise RequestError(f"{self}: quorate {line}: exit code {ended.returncode}\n{ended.stdout}{ended.stderr}")
        return ended.stdout

    def gauges(self, name: str) -> list[float]:
        """The values of a gauge, one for each set of labels."""
        return [gauge["Value"] for gauge in self.read("agent/metrics")["Gauges"] if gauge["Name"] == name]

    def datacenters(self) -> set[str]:
        """Those that it knows."""
        return set(self.read("catalog/datacenters"))

    def wan_members(self) -> set[str]:
        """The node names of the live members of its WAN pool."""
        return {member["Name"].split(".")[0] for member in self.read("agent/members?wan=1") if member["Status"] == 1}

    def federation(self) -> dict[str, Any]:
        """What `operator datacenters` shows."""
        return self.read("operator/datacenters")

    def row(self, datacenter: str) -> dict[str, Any]:
        """What it shows for one datacenter; empty if that is unknown."""
        return next((row for row in self.federation()["Datacenters"] if row["Name"] == datacenter), {})

    def link(self, datacenter: str) -> str | None:
        """The state of its link to a datacenter."""
        return self.row(datacenter).get("Link")

    def replication(self, kind: str) -> dict[str, Any]:
        """The state of its own datacenter's copy of `acls` or `keys`."""
        for copy in self.row(self.datacenter).get("Replication") or []:
            if copy["Kind"] == kind:
                return copy
        raise RequestError(f"{self} reports no copy of {kind}")

    def wan_bytes_received(self) -> int:
        """What its host has received from other sites."""
        lines = pathlib.Path(f"/proc/{self.process.pid}/net/dev").read_text().splitlines()
        return next(int(line.split(":")[1].split()[0]) for line in lines if "relay:" in line)
