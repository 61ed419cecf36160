"""Three servers with ACLs, hosts of the log analyser, and the command line."""

import json
import os
import pathlib
import re
import shutil
import subprocess
import time
import urllib.request

from server import DIE_WITH_PARENT, QUORATE_BIN, Agent, ServerError, free_port

ROOT = pathlib.Path(__file__).resolve().parents[3]
FILES = ROOT / "crates/grid/examples/log_analyser"
# The hosts get the policy that the guide gives them, and no more.
POLICY = re.search(r"## Tokens.*?```hcl\n(.*?)```", (ROOT / "docs/operating/grid.md").read_text(), re.DOTALL)[1]
MANAGEMENT_TOKEN, HOST_TOKEN = (f"{digit * 8}-0000-4000-8000-000000000000" for digit in "12")
# The grid is back within 10 s of any fault. A multiple of that is a failure, not a slow machine.
SECONDS_MAX = 90
# Each try starts a process.
POLL_SECONDS = 0.1
LOG_LINES_SHOWN = 30


def expect(holds, what: str, *evidence) -> None:
    if not holds:
        raise ServerError("\n".join([f"expected that {what}", *map(str, evidence)]))


class Stage:
    def __init__(self, directory: pathlib.Path, program: pathlib.Path):
        self.directory, self.program = directory, program
        gossip = [free_port() for _ in range(3)]
        self.servers = [self._server(f"server-{number}", port, gossip) for number, port in enumerate(gossip)]
        self.processes: dict[str, subprocess.Popen] = {}
        self.last_command = None

    def _server(self, name: str, gossip_port: int, all_gossip_ports: list[int]) -> Agent:
        (self.directory / name).mkdir()
        tokens = f'tokens {{ initial_management = "{MANAGEMENT_TOKEN}", agent = "{MANAGEMENT_TOKEN}" }}'
        arguments = ["-server", "-bootstrap-expect=3", f"-server-port={free_port()}", f"-serf-lan-port={gossip_port}"]
        arguments += ["-retry-interval=1s", *(f"-retry-join=127.0.0.1:{port}" for port in all_gossip_ports)]
        arguments += [f'-hcl=acl {{ enabled = true, default_policy = "deny", {tokens} }}']
        return Agent(str(self.directory / name), name, False, arguments, "")

    def start_new_cluster(self) -> None:
        """Kills the servers if they run, and starts them without data."""
        for server in self.servers:
            if server.process:
                server.kill()
                shutil.rmtree(self.directory / server.node / "data")
        for server in self.servers:
            server.launch()
        for server in self.servers:
            server.wait_for(f"/v1/acl/token/self?token={MANAGEMENT_TOKEN}", bool)
        self.quorate("acl", "policy", "create", "-name=hosts", f"-rules={POLICY}")
        self.quorate("acl", "token", "create", "-policy-name=hosts", f"-secret={HOST_TOKEN}")

    def start(self, name: str, command: list, token: str) -> None:
        """Starts a process, whose output goes to a log of this name."""
        with (self.directory / f"{name}.log").open("ab") as log:
            command, environment = [*DIE_WITH_PARENT, *command], self._environment(token)
            self.processes[name] = subprocess.Popen(command, stdout=log, stderr=log, env=environment)

    def start_host(self, name: str, *prefix: str, program: str | None = None) -> None:
        """The host `c` has a server of its own. The command line asks the first."""
        server = self.servers[{"b": 1, "c": 2}.get(name, 0)]
        self.start(name, [*prefix, program or self.program, "quorate", server.address, name], HOST_TOKEN)

    def _environment(self, token: str) -> dict[str, str]:
        return os.environ | {"CONSUL_HTTP_ADDR": self.servers[0].address, "CONSUL_HTTP_TOKEN": token, "NO_COLOR": "1"}

    def quorate(self, *arguments, code: int | None = 0, text: str = "") -> str:
        """All that a command prints for this input. It must end with this code, unless that is None."""
        command, environment = [QUORATE_BIN, *arguments], self._environment(MANAGEMENT_TOKEN)
        options = {"capture_output": True, "text": True, "timeout": 2 * SECONDS_MAX}
        done = subprocess.run(command, input=text, env=environment, **options)
        self.last_command = f"{arguments} ended with {done.returncode}:\n{done.stdout}{done.stderr}"
        expect(code in (None, done.returncode), f"the exit code is {code}", self.last_command)
        return done.stdout + done.stderr

    def says(self, pattern: str, *arguments, **options) -> None:
        printed = self.quorate(*arguments, **options)
        expect(re.search(pattern, printed), f"it prints {pattern!r}", self.last_command)

    def apply(self, descriptor: str) -> str:
        return self.quorate("grid", "apply", f"-wait={SECONDS_MAX}s", "logs", "-", text=descriptor)

    def http(self, path: str, body: dict | None = None):
        """A GET, or a PUT of this body."""
        data, method = (None, "GET") if body is None else (json.dumps(body).encode(), "PUT")
        url, headers = f"http://{self.servers[0].address}/v1/{path}", {"X-Consul-Token": MANAGEMENT_TOKEN}
        request = urllib.request.Request(url, data, headers, method=method)
        with urllib.request.urlopen(request, timeout=SECONDS_MAX) as answer:
            return json.load(answer)

    def until(self, what: str, condition):
        """Repeats `condition` until it is true, and returns its value. A request may fail during an election."""
        give_up = time.monotonic() + SECONDS_MAX
        while time.monotonic() < give_up:
            try:
                if value := condition():
                    return value
            except (OSError, ServerError):
                pass
            time.sleep(POLL_SECONDS)
        raise ServerError(f"after {SECONDS_MAX} s, still waiting until {what}\nthe last command {self.last_command}")

    def until_status(self, *patterns: str) -> str:
        """Waits for a status that has all of these."""

        def matching() -> str | None:
            status = self.quorate("grid", "status", "logs", code=None)
            return status if all(re.search(it, status, re.MULTILINE) for it in patterns) else None

        return self.until(f"the status has {patterns}", matching)

    def log(self, name: str) -> str:
        return (self.directory / f"{name}.log").read_text(errors="replace")

    def logs(self) -> str:
        """The end of each log, without the many lines about single connections."""
        lines = []
        for name in self.processes:
            telling = [it for it in self.log(name).splitlines() if "remote::status" not in it]
            lines += [f"--- {name} ---", *telling[-LOG_LINES_SHOWN:]]
        return "\n".join(lines)

    def stop(self) -> None:
        for process in [*self.processes.values(), *(it.process for it in self.servers if it.process)]:
            process.kill()
            process.wait()
