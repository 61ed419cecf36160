"""The released commits, their binaries, and agents that can change from one binary to another."""

import json
import os
import pathlib
import subprocess
import tempfile
import time
import urllib.error
import urllib.request
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from lib import reference
from server import Agent, ServerError, free_port

ROOT = pathlib.Path(__file__).resolve().parents[3]
MANAGEMENT_TOKEN = "11111111-0000-4000-8000-000000000000"
TOKENS = f'tokens {{ initial_management = "{MANAGEMENT_TOKEN}", agent = "{MANAGEMENT_TOKEN}" }}'
KEY = "pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s="
ACL = f'-hcl=encrypt = "{KEY}" acl {{ enabled = true, default_policy = "deny", {TOKENS} }}'
# A cluster is back within seconds of any step. A multiple of that is a failure, not a slow machine.
WAIT_SECONDS_MAX = 90
POLL_SECONDS = 0.05


@dataclass(frozen=True)
class Release:
    commit: str
    # The first release is one server without ACLs, prepared queries or failover.
    has_clusters: bool

    def binary(self) -> str:
        """The binary that the environment names, or one built from git. That takes minutes, once."""
        if given := os.environ.get(f"QUORATE_BIN_{self.commit}"):
            return given
        kept = reference.cache_directory() / f"quorate-{self.commit}"
        if not kept.exists():
            kept.parent.mkdir(parents=True, exist_ok=True)
            with tempfile.TemporaryDirectory(dir=kept.parent) as source:
                tree = subprocess.run(["git", "archive", self.commit], cwd=ROOT, check=True, stdout=subprocess.PIPE)
                subprocess.run(["tar", "-x"], cwd=source, input=tree.stdout, check=True)
                build = ["cargo", "build", "--quiet", "--locked", "--release", "-p", "quorate", "--target-dir=target"]
                subprocess.run(build, cwd=source, check=True)
                pathlib.Path(source, "target/release/quorate").rename(kept)
        return str(kept)


RELEASES = [
    Release("6d91b3e", has_clusters=False),
    Release("058a797", has_clusters=True),
    Release("090f572", has_clusters=True),
    Release("424b236e", has_clusters=True),
]
# Only the last release can share a cluster with this one. The data of all others still opens.
*OUTDATED, PREVIOUS = RELEASES
# The newest format that the previous release reads.
BASELINE = 17


def expect(holds: object, what: str, *evidence: object) -> None:
    if not holds:
        raise ServerError("\n".join([f"expected that {what}", *map(str, evidence)]))


def until(what: str, condition: Callable[[], Any]) -> Any:
    """Repeats `condition` until it is true, and returns its value. A request may fail during an election."""
    give_up, problem = time.monotonic() + WAIT_SECONDS_MAX, None
    while time.monotonic() < give_up:
        try:
            if value := condition():
                return value
        except (OSError, ServerError) as error:
            problem = error
        time.sleep(POLL_SECONDS)
    raise ServerError(f"after {WAIT_SECONDS_MAX} s, still waiting until {what}; the last error: {problem}")


def request(url: str, method: str = "GET", body: bytes | None = None, token: str = "") -> tuple[bytes, int]:
    """The body and the index of a successful answer."""
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    headers = {"X-Consul-Token": token} if token else {}
    try:
        with opener.open(urllib.request.Request(url, body, headers, method=method), timeout=30) as answer:
            return answer.read(), int(answer.headers.get("X-Consul-Index", 0))
    except urllib.error.HTTPError as error:
        raise ServerError(f"{method} {url}: {error.code} {error.read().decode(errors='replace')}") from None


class Node(Agent):
    """An agent whose command line stays the same, whichever binary runs it."""

    def __init__(self, parent: pathlib.Path, name: str, arguments: list[str]) -> None:
        (parent / name).mkdir()
        self.data, self.gossip_port = parent / name / "data", free_port()
        ports = [f"-server-port={free_port()}", f"-serf-lan-port={self.gossip_port}"]
        super().__init__(str(parent / name), name, False, [*ports, *arguments], "")
        self.token = MANAGEMENT_TOKEN if ACL in arguments else ""

    def launch_with(self, binary: str) -> None:
        self._command[0] = binary
        self.launch()

    def await_leader(self) -> None:
        """Waits until it answers reads that need a leader, and is in the catalog."""
        until(f"{self.node} is in the catalog", lambda: self.read(f"health/node/{self.node}"))

    def ask(self, path: str, method: str = "GET", body: bytes | None = None) -> tuple[bytes, int]:
        return request(f"http://{self.address}/v1/{path}", method, body, self.token)

    def read(self, path: str) -> Any:
        return json.loads(self.ask(path)[0])

    def put(self, path: str, body: object = b"") -> Any:
        """Sends bytes as they are, and anything else as JSON."""
        answer, _ = self.ask(path, "PUT", body if isinstance(body, bytes) else json.dumps(body).encode())
        return json.loads(answer or b"null")
