"""Services with Envoy sidecars, on an agent whose ACLs and intentions deny by default."""

import contextlib
import json
import os
import pathlib
import ssl
import subprocess
import tempfile
from dataclasses import dataclass
from urllib.parse import quote

import applications
from applications import LOOPBACK, request
from lib import tools
from lib.archive import restore_entries
from lib.checks import SECONDS_MAX, same
from lib.sidecars import MANAGEMENT, SETTINGS, Mesh, Process, until
from server import QUORATE_BIN, Server, free_port

ENVOY_BIN = os.environ["ENVOY_BIN"]


@dataclass
class Envoy:
    id: str
    # The public port, that of the admin API, and the local ones by upstream.
    port: int
    admin: int | tuple[str, int]
    upstreams: dict[str, int]
    process: Process | None = None
    is_from_consul: bool = False

    def statistics(self):
        return {it["name"]: it["value"] for it in request(self.admin, "/stats?format=json")[1]["stats"] if "name" in it}

    def wait(self):
        until(f"{self.id} is ready", lambda: request(self.admin, "/ready")[0] == 200)

    def is_content(self):
        """Fails if it has rejected anything, or got a deprecated field. Consul's agent always sends some of those."""
        counted = ("update_rejected", "config_fail", "unknown_fields", *([] if self.is_from_consul else ["deprecated_feature_use"]))
        same({name: value for name, value in self.statistics().items() if value and name.endswith(counted)}, {})
        assert self.is_from_consul or "deprecated" not in self.process.log.read_text().lower(), self.process.log.read_text()


class Stage(Mesh):
    def __init__(self, directory, settings, is_consul=False, place=None, wan_port=-1):
        self.directory, self.processes, self.grpc_port = pathlib.Path(directory), [], free_port()
        arguments = (f"-hcl={settings}", f"-serf-wan-port={wan_port}", f"-grpc-port={self.grpc_port}")
        self.agent = Server(directory, is_consul=is_consul, arguments=arguments, place=place)
        for other in self.agent.others:
            other._command += arguments[:2]
        self.program = self.agent._command[0]
        self.has_consul_agent = self.program != QUORATE_BIN

    def write(self, kind, name, **fields):
        # Consul takes none during its first moments.
        until(f"{kind} is written", lambda: self.api("config", {"Kind": kind, "Name": name} | fields))

    def restore(self, kind, name, **fields):
        """Stores an entry that can't be written, but can come from Consul or an earlier release."""
        restore_entries(self.agent.http_port, [{"Kind": kind, "Name": name} | fields], MANAGEMENT)
        until(f"{kind} is restored", lambda: self.api(f"config/{kind}/{name}"))

    def delete(self, kind, name):
        same(tools.call(self.agent.http_port, "DELETE", f"config/{kind}/{name}", token=MANAGEMENT) in (True, {}), True)

    def add(self, name, protocol="tcp", upstreams=(), instance="", proxy=None, **fields):
        """Registers an instance of a new application with its sidecar. An upstream is a name, or its fields."""
        self.write("service-defaults", name, Protocol=protocol)
        upstreams = [({"DestinationName": it} if isinstance(it, str) else it) | {"LocalBindPort": free_port()} for it in upstreams]
        instance, port = instance or name, free_port()
        check = {"CheckID": f"{instance}-up", "TTL": "1h", "Status": "passing"}
        sidecar = {"Port": port, "Proxy": {"Upstreams": upstreams} | (proxy or {}), "Checks": [check]}
        service = {"ID": instance, "Name": name, "Address": LOOPBACK, "Port": fields.get("Port") or applications.serve(protocol, instance)}
        self.api("agent/service/register", service | fields | {"Connect": {"SidecarService": sidecar}})
        return Envoy(f"{instance}-sidecar-proxy", port, free_port(), {it["DestinationName"]: it["LocalBindPort"] for it in upstreams})

    def launch(self, envoy, token, *flags, prefix=(), **variables):
        flags = flags or (f"-grpc-addr={LOOPBACK}:{self.grpc_port}",)
        own = [f"-proxy-id={envoy.id}", "-admin-bind={}:{}".format(*applications.endpoint(envoy.admin)), f"-envoy-binary={ENVOY_BIN}", *flags]
        options = ["--concurrency", "1", "--log-level", "warn", "--drain-time-s", "1", "--disable-hot-restart"]
        options += ["--file-flush-interval-msec", "20"]
        command = [*prefix, self.program, "connect", "envoy", *own, "--", *options]
        envoy.is_from_consul = self.has_consul_agent
        envoy.process = self.run(envoy.id, *command, CONSUL_HTTP_TOKEN=token, **variables)
        return envoy

    def service(self, name, *arguments, **options):
        """Adds an instance, and starts its Envoy with the service's own token."""
        return self.launch(self.add(name, *arguments, **options), self.token(name))

    def set_health(self, instance, status):
        self.api(f"agent/check/update/{instance}-up", {"Status": status})

    def identity(self, service):
        """TLS with the certificate of a service."""
        leaf = self.api(f"agent/connect/ca/leaf/{quote(service)}")
        file = self.directory / "leaf.pem"
        file.write_text(leaf["CertPEM"] + leaf["PrivateKeyPEM"])
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        context.load_cert_chain(file)
        return context

    def status(self, envoy):
        return next(it for it in reversed([None, *self.api("agent/envoys")]) if it is None or it["ProxyID"] == envoy.id)

    def command(self, *words, **variables):
        """The exit code and the output."""
        variables = os.environ | {"CONSUL_HTTP_ADDR": self.agent.address, "CONSUL_HTTP_TOKEN": MANAGEMENT} | variables
        ended = subprocess.run([self.program, *words], env=variables, capture_output=True, text=True, timeout=SECONDS_MAX, check=False)
        return ended.returncode, ended.stdout + ended.stderr

    def end_envoys(self):
        """Even an idle one takes processor time."""
        for process in self.processes:
            process.end()

    def stop(self):
        super().stop()
        for other in self.agent.others:
            other.kill()


def becomes(what, look, expected):
    until(what, lambda: same(look(), expected) or True)


def dump(envoy, resource):
    status, body, _ = request(envoy.admin, f"/config_dump?resource={resource}")
    # Envoy knows no such resource as routes until it has used one.
    return [] if status == 404 else body.get("configs", [])


def typed(message, **fields):
    return {"@type": f"type.googleapis.com/envoy.{message}"} | fields


def text(value):
    return json.dumps(value)


@contextlib.contextmanager
def staged(settings=SETTINGS, kind=Stage, **options):
    """A running stage. It ends with the warnings of its logs if DETAILS is set, or on a failure."""
    with tempfile.TemporaryDirectory(prefix="acceptance-") as directory:
        stage, shows_logs = kind(directory, settings, **options), True
        try:
            stage.start()
            yield stage
            shows_logs = bool(os.environ.get("DETAILS"))
        finally:
            stage.stop()
            for log in sorted(stage.directory.glob("*.log")) if shows_logs else []:
                lines = [line[:400] for line in log.read_text(errors="replace").splitlines() if not any(it in line for it in ["[INFO]", "no configured limit", "Deprecated field"])]
                print(f"--- {log.name} ---", *lines[-12:], sep="\n")
