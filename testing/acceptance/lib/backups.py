"""What the two programs for `quorate snapshot agent` share."""

import contextlib
import json
import pathlib
import re
import subprocess
import tempfile
import time

from lib import network
from lib.checks import SECONDS_MAX, call, run_all, same
from server import ACCEPTANCE, DIE_WITH_PARENT, QUORATE_BIN, ClosedServer, exit_on_sigterm

# The permissions that docs/operating/backups.md lists.
RULES = """
acl = "write"
key "consul-snapshot/lock" { policy = "write" }
session_prefix "" { policy = "write" }
service "consul-snapshot" { policy = "write" }
"""
ALIVE, SAVING = "Consul Snapshot Agent Alive", "Consul Snapshot Agent Saving Snapshots"


def until(condition):
    """Waits for a true value, and returns it."""
    give_up = time.monotonic() + 2 * SECONDS_MAX
    while not (value := condition()):
        assert time.monotonic() < give_up, "it did not happen in time"
        time.sleep(0.1)  # polling interval
    return value


def saved(output: str) -> list[str]:
    """The names of the snapshots that a log reports."""
    return [f"consul-{found}.snap" for found in re.findall(r"Saved snapshot: id=(\d{19})", output)]


def shifted(name: str, hours: int) -> str:
    """The name that a snapshot would have got so much later."""
    return re.sub(r"\d{19}", lambda found: str(int(found[0]) + hours * 3600 * 10**9), name)


class Site:
    """A server with ACLs, and the snapshot agents that use it."""

    def __init__(self, root: str, server: ClosedServer):
        self.root, self.server = root, server
        self.management = call(server.http_port, "acl/bootstrap", {})["SecretID"]
        self.call("acl/policy", {"Name": "snapshots", "Rules": RULES})
        self.token = self.call("acl/token", {"Policies": [{"Name": "snapshots"}]})["SecretID"]
        self.environment = {"CONSUL_HTTP_ADDR": server.address, "CONSUL_HTTP_TOKEN": self.token}
        self.environment |= {"AWS_EC2_METADATA_DISABLED": "true", "HOME": root}

    def call(self, path: str, body=None):
        return call(self.server.http_port, path, body, self.management)

    def folder(self) -> pathlib.Path:
        return pathlib.Path(tempfile.mkdtemp(dir=self.root))

    def configuration(self, **block) -> str:
        """The flag for a file with this block."""
        path = self.folder() / "snapshots.json"
        path.write_text(json.dumps({"snapshot_agent": block}, indent=1))
        return f"-config-file={path}"

    def snapshot(self, *arguments: str, error: str = "", **variables: str) -> str:
        """Runs a command to its end, which is a success or this error. Returns its output."""
        options = {"env": self.environment | variables, "cwd": self.root, "timeout": 3 * SECONDS_MAX}
        ended = subprocess.run([QUORATE_BIN, "snapshot", *arguments], capture_output=True, text=True, check=False, **options)
        assert ended.returncode == int(bool(error)) and error in ended.stderr, ended
        assert self.token not in ended.stdout + ended.stderr
        return ended.stdout + ended.stderr

    def once(self, *flags: str, **options: str) -> str:
        return self.snapshot("agent", "-interval=0", *flags, **options)

    @contextlib.contextmanager
    def daemon(self, *flags: str):
        """A running snapshot agent, whose `log()` is its output so far. It must stop cleanly, unless it was waited for."""
        path = self.folder() / "log"
        with path.open("w") as log:
            command = [*DIE_WITH_PARENT, QUORATE_BIN, "snapshot", "agent", *flags]
            process = subprocess.Popen(command, env=self.environment, cwd=path.parent, stdout=log, stderr=log)
        process.log = path.read_text
        try:
            until(lambda: "Snapshot agent running" in process.log())
            yield process
            if process.returncode is None:
                process.terminate()
                same(process.wait(SECONDS_MAX), 0)
        except Exception:
            print(process.log()[-4000:])
            raise
        finally:
            process.kill()
            process.wait()

    def checks(self) -> list[tuple[str, str]]:
        return sorted((check["Name"], check["Status"]) for check in self.call("agent/checks").values())


def main(tests, *fixtures) -> int:
    """Runs the tests where there is only loopback, so that no default endpoint can be reached."""
    subprocess.run([ACCEPTANCE / "lib/install", "iproute2", "openssl"], check=True)
    network.enter()
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    assert not subprocess.check_output(["ip", "route"])
    exit_on_sigterm()
    with tempfile.TemporaryDirectory(prefix="backups-") as root, contextlib.ExitStack() as stack:
        server = ClosedServer(root)
        stack.callback(server.stop)
        server.start()
        site = Site(root, server)
        return run_all(tests, site, *(stack.enter_context(fixture(site)) for fixture in fixtures))
