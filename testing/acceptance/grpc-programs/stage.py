"""An agent with ACLs, instances of gRPC services, and a program that calls them as the service `caller`."""

import collections
import contextlib
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import grpc
from lib.checks import SECONDS_MAX, same
from lib.sidecars import LOOPBACK, MANAGEMENT, SETTINGS, Mesh, until
from server import DIE_WITH_PARENT, QUORATE_BIN, free_port

GRPCIO = [sys.executable, "-B", str(pathlib.Path(__file__).with_name("caller.py"))]
STATUSES = {status.value[0]: status for status in grpc.StatusCode}


class Instance(grpc.GenericRpcHandler):
    """Answers most methods with its name."""

    def __init__(self, name: str):
        self.name = name
        self.is_broken = False
        self.hanging = 0
        self.attempts: collections.Counter[bytes] = collections.Counter()
        self.server = grpc.server(ThreadPoolExecutor(32), [self])
        self.port = self.server.add_insecure_port(f"{LOOPBACK}:0")
        self.server.start()

    def service(self, details: grpc.HandlerCallDetails) -> grpc.RpcMethodHandler:
        methods = {"Deadline": self.deadline, "Fail": self.fail, "Hang": self.hang}
        return grpc.unary_unary_rpc_method_handler(methods.get(details.method.rpartition("/")[2], self.introduce))

    def introduce(self, _: bytes, context: grpc.ServicerContext) -> bytes:
        if self.is_broken:
            context.abort(grpc.StatusCode.INTERNAL, self.name)
        return self.name.encode()

    def deadline(self, _: bytes, context: grpc.ServicerContext) -> bytes:
        """Its name, and how long the caller will wait, to the nearest 20 s."""
        return f"{self.name} {20 * round(context.time_remaining() / 20)}".encode()

    def fail(self, request: bytes, context: grpc.ServicerContext) -> None:
        """Fails with the status in a header, and says which attempt this was."""
        self.attempts[request] += 1
        context.abort(grpc.StatusCode[dict(context.invocation_metadata())["status"]], str(self.attempts[request]))

    def hang(self, _: bytes, context: grpc.ServicerContext) -> bytes:
        ended = threading.Event()
        self.hanging += 1
        if context.add_callback(ended.set):
            ended.wait()
        return b""


class Stage(Mesh):
    def __init__(self, directory: str, settings: str, program: list[str]):
        self.grpc_port = free_port()
        super().__init__(directory, False, (f"-hcl={settings}", f"-grpc-port={self.grpc_port}"))
        self.instances: list[Instance] = []
        self.program = program
        self.caller: subprocess.Popen | None = None

    def start(self) -> None:
        self.agent.launch()
        until("the agent leads", lambda: self.api("kv/ready", True))
        server = {"server_uri": f"{LOOPBACK}:{self.grpc_port}", "channel_creds": [{"type": "insecure"}]}
        node = {"id": "caller-1", "cluster": "caller", "metadata": {"token": self.token("caller")}}
        variables = os.environ | {"GRPC_XDS_BOOTSTRAP_CONFIG": json.dumps({"xds_servers": [server], "node": node})}
        pipe = subprocess.PIPE
        self.caller = subprocess.Popen([*DIE_WITH_PARENT, *self.program], stdin=pipe, stdout=pipe, text=True, env=variables)

    def stop(self) -> None:
        if self.caller:
            self.caller.kill()
            self.caller.wait()
        for instance in self.instances:
            instance.server.stop(0)
        super().stop()

    def write(self, kind: str, name: str, **fields: Any) -> None:
        same(self.api("config", {"Kind": kind, "Name": name} | fields), True)

    def add(self, service: str, name: str = "", **fields: Any) -> Instance:
        """Starts and registers an instance."""
        instance = Instance(name or service)
        self.instances.append(instance)
        self.write("service-defaults", service, Protocol="grpc")
        check = {"CheckID": instance.name, "TTL": "1h", "Status": "passing"}
        own = {"ID": instance.name, "Name": service, "Address": LOOPBACK, "Port": instance.port, "Check": check}
        self.api("agent/service/register", own | fields)
        until("it is in the catalog", lambda: instance.name in [it["CheckID"] for it in self.api(f"health/checks/{service}")])
        return instance

    def set_health(self, instance: str, status: str) -> None:
        self.api(f"agent/check/update/{instance}", {"Status": status})

    def calls(self, service: str, count: int, method: str = "/test/Name", **order: Any) -> collections.Counter[str]:
        """How often each answer came. That of a failed call is its status and its message."""
        order = {"Service": service, "Method": method, "Count": count, "Headers": {}, "Holds": False, "Closes": False} | order
        print(json.dumps(order), file=self.caller.stdin, flush=True)
        outcomes = json.loads(self.caller.stdout.readline())
        return collections.Counter(f"{STATUSES[it['Code']].name} {it['Text']}" if it["Code"] else it["Text"] for it in outcomes)

    def call(self, service: str, method: str = "/test/Name", **order: Any) -> str:
        [answer] = self.calls(service, 1, method, **order)
        return answer

    def reaches(self, service: str, *names: str) -> None:
        """Waits until calls go to exactly these instances."""
        until(f"{service} is {names}", lambda: same(set(self.calls(service, 40)), set(names)) or True)

    def command(self, *words: str, text: str = "") -> subprocess.CompletedProcess:
        variables = os.environ | {"CONSUL_HTTP_ADDR": self.agent.address, "CONSUL_HTTP_TOKEN": MANAGEMENT}
        options = {"capture_output": True, "text": True, "timeout": SECONDS_MAX}
        return subprocess.run([QUORATE_BIN, *words], input=text, env=variables, check=False, **options)

    def log(self) -> str:
        return self.agent.log_path.read_text()


@contextlib.contextmanager
def staged(program: list[str], has_mesh: bool = True) -> Iterator[Stage]:
    settings = SETTINGS if has_mesh else SETTINGS.replace("connect { enabled = true", "connect { enabled = false")
    with tempfile.TemporaryDirectory(prefix="acceptance-") as directory:
        stage = Stage(directory, settings, program)
        try:
            stage.start()
            if has_mesh:
                until("there is a root", lambda: stage.api("connect/ca/roots")["Roots"])
            yield stage
        finally:
            stage.stop()
