"""A Consul server, and a host whose client agent is Consul or Quorate in turns, with the same flags and data directory."""

import contextlib
import json
import os
import pathlib
import subprocess
from typing import Any

from lib import reference
from lib.agents import wait_until
from lib.checks import SECONDS_MAX, call
from server import DIE_WITH_PARENT, QUORATE_BIN, ServerError, free_port

VERSION = os.environ.get("OLDER", reference.VERSION)
CONSUL = str(reference.binary(VERSION))
ROOT_TOKEN = "11111111-2222-3333-4444-555555555555"
FIRST_KEY = "A" * 43 + "="


class Host:
    """One agent on loopback."""

    def __init__(self, root: pathlib.Path, name: str, **settings: Any):
        self.data, self.log, self.file = root / name, root / f"{name}.log", root / f"{name}.json"
        self.ports = {port: free_port() for port in ("http", "serf_lan", "server")} | {"dns": -1, "serf_wan": -1}
        self.settings = {
            "node_name": name,
            "data_dir": str(self.data),
            "pid_file": str(root / f"{name}.pid"),
            "bind_addr": "127.0.0.1",
            "ports": self.ports,
            "primary_datacenter": "dc1",
            "encrypt": FIRST_KEY,
            "connect": {"enabled": True},
            "disable_update_check": True,
            # Some tests leave the host without an agent for a while.
            "gossip_lan": {"suspicion_mult": SECONDS_MAX},
            **settings,
        }
        self.process: subprocess.Popen | None = None

    def start(self, program: str) -> None:
        self.file.write_text(json.dumps(self.settings))
        with self.log.open("w") as log:
            command = [*DIE_WITH_PARENT, program, "agent", f"-config-file={self.file}"]
            self.process = subprocess.Popen(command, stdout=log, stderr=log)
        self.logs("Consul agent running!")

    def kill(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()

    def logs(self, text: str) -> None:
        wait_until(lambda: text in self.log.read_text() or self.process.poll() is not None, SECONDS_MAX, f"{text!r} is logged")
        assert text in self.log.read_text(), self.log.read_text()

    def api(self, path: str, body: Any = None, token: str = ROOT_TOKEN) -> Any:
        return call(self.ports["http"], path, body, token)

    def files_of_consul(self) -> dict[pathlib.Path, bytes]:
        patterns = ("node-id", "acl-tokens.json", "serf/*", "services/**/*", "checks/**/*")
        return {path: path.read_bytes() for pattern in patterns for path in self.data.glob(pattern) if path.is_file()}


def eventually(check) -> None:
    """Repeats a function until its assertions hold."""

    def holds() -> bool:
        with contextlib.suppress(AssertionError):
            check()
            return True
        return False

    try:
        wait_until(holds, SECONDS_MAX, check.__name__)
    except ServerError:
        # For the assertion's message.
        check()
        raise


def quorate(*arguments: str, code: int = 0, says: str = "") -> None:
    done = subprocess.run([QUORATE_BIN, *arguments], capture_output=True, text=True, timeout=SECONDS_MAX, check=False)
    assert done.returncode == code and says in done.stdout + done.stderr, done
