"""Services behind `connect proxy`, on an agent whose ACLs and intentions deny by default."""

import contextlib
import http.client
import os
import pathlib
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from typing import Any

from lib.checks import SECONDS_MAX, call
from lib.wire import WireError
from server import DIE_WITH_PARENT, IS_CONSUL, QUORATE_BIN, Server, free_port

LOOPBACK = "127.0.0.1"
MANAGEMENT = "5ec2e700-0000-4000-8000-00000000000a"
SETTINGS = f"""
connect {{ enabled = true test_ca_leaf_root_change_spread = "1s" }}
acl {{
  enabled = true
  default_policy = "deny"
  tokens {{ initial_management = "{MANAGEMENT}" agent = "{MANAGEMENT}" }}
}}"""


def until(what: str, condition: Callable[[], Any]) -> Any:
    """Repeats `condition` until it is true and doesn't fail, and returns its value."""
    give_up, found = time.monotonic() + SECONDS_MAX, None
    while time.monotonic() < give_up:
        try:
            if found := condition():
                return found
        except (OSError, AssertionError, WireError, http.client.HTTPException) as error:
            found = error
        time.sleep(0.1)  # polling interval; the loop ends on a condition
    raise AssertionError(f"still waiting until {what}: {found!r}")


class Process(subprocess.Popen):
    """A program with its output in a file."""

    def __init__(self, log: pathlib.Path, command: list, variables: dict[str, str]):
        self.log = log
        with log.open("wb") as file:
            super().__init__([*DIE_WITH_PARENT, *command], stdout=file, stderr=file, env=os.environ | variables)

    def logs(self, text: str, times: int = 1) -> None:
        """Waits for a text in the output."""
        until(f"{self.log.name} has {text!r}", lambda: self.log.read_text().count(text) >= times)

    def end(self) -> None:
        self.kill()
        self.wait()


class Mesh:
    """An agent, and the programs that use it."""

    def __init__(self, directory: str, is_consul: bool, arguments: tuple[str, ...]):
        self.directory, self.processes = pathlib.Path(directory), []
        self.agent = Server(directory, is_consul=is_consul, arguments=arguments, place=None)

    def start(self) -> None:
        self.agent.launch()
        until("the agent leads", lambda: self.api("kv/ready", True))
        until("there is a root", lambda: self.api("connect/ca/roots")["Roots"])

    def api(self, path: str, body: Any = None) -> Any:
        return call(self.agent.http_port, path, body, MANAGEMENT)

    def token(self, service: str) -> str:
        """With no more permissions than the guide asks for."""
        return self.api("acl/token", {"ServiceIdentities": [{"ServiceName": service}]})["SecretID"]

    def intend(self, source: str, destination: str, action: str = "allow") -> None:
        path = f"connect/intentions/exact?source={source}&destination={destination}"
        # Consul takes none during its first moments.
        until("the intention is written", lambda: self.api(path, {"Action": action}))

    def register(self, name: str, port: int, proxy: dict | None = None, sidecar_port: int = 0, service_id: str = "") -> int:
        """Registers a service with a sidecar that always passes its check, and returns the sidecar's port."""
        proxy = {"Config": {"local_connect_timeout_ms": SECONDS_MAX * 1000}} | (proxy or {})
        sidecar = {"Port": sidecar_port or free_port(), "Proxy": proxy, "Checks": [{"TTL": "1h", "Status": "passing"}]}
        service = {"ID": service_id or name, "Name": name, "Address": LOOPBACK, "Port": port}
        self.api("agent/service/register", service | {"Connect": {"SidecarService": sidecar}})
        return sidecar["Port"]

    def run(self, name: str, *command: Any, **variables: str) -> Process:
        log = self.directory / f"{name}-{len(self.processes)}.log"
        self.processes.append(Process(log, list(command), {"CONSUL_HTTP_ADDR": self.agent.address} | variables))
        return self.processes[-1]

    def proxy(self, service: str, *flags: str, program: Any = QUORATE_BIN) -> Process:
        """Starts a proxy with the service's token; without flags, its sidecar."""
        flags = flags or (f"-sidecar-for={service}",)
        proxy = self.run(service, program, "connect", "proxy", *flags, CONSUL_HTTP_TOKEN=self.token(service))
        proxy.logs("ready to serve")
        return proxy

    def rotate(self, key_type: str, bits: int) -> None:
        """A different kind of key needs a new root."""
        before = self.api("connect/ca/roots")["ActiveRootID"]
        self.api("connect/ca/configuration", {"Provider": "consul", "Config": {"PrivateKeyType": key_type, "PrivateKeyBits": bits}})
        assert self.api("connect/ca/roots")["ActiveRootID"] != before

    def stop(self) -> None:
        for process in self.processes:
            process.end()
        self.agent.kill()


@contextlib.contextmanager
def started(is_consul: bool = IS_CONSUL, settings: str = SETTINGS, wan_port: int = -1) -> Iterator[Mesh]:
    """A running mesh. On a failure it shows the ends of its logs."""
    with tempfile.TemporaryDirectory(prefix="acceptance-") as directory:
        mesh = Mesh(directory, is_consul, (f"-hcl={settings}", f"-serf-wan-port={wan_port}"))
        try:
            mesh.start()
            yield mesh
        except Exception:
            for log in sorted(mesh.directory.glob("*.log")):
                print(f"--- {log.name} ---", *log.read_text(errors="replace").splitlines()[-15:], sep="\n", file=sys.stderr)
            raise
        finally:
            mesh.stop()


def listens(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex((LOOPBACK, port)) == 0


def page(port: int, host: str = "localhost") -> tuple[int, str]:
    """The status and the text of /page."""
    with contextlib.closing(http.client.HTTPConnection(LOOPBACK, port, timeout=SECONDS_MAX)) as connection:
        connection.request("GET", "/page", headers={"Host": host})
        answer = connection.getresponse()
        return answer.status, answer.read().decode()
