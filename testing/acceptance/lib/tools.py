"""What the programs share that manage a closed server with somebody else's tool."""

import contextlib
import json
import pathlib
import subprocess
import sys
import tempfile

from lib.wire import Connection
from server import ACCEPTANCE, DIE_WITH_PARENT, ClosedServer, ServerError, exit_on_sigterm

INSTALLED = ACCEPTANCE.parents[1] / "target/acceptance"
# The slowest command takes some ten seconds.
COMMAND_SECONDS_MAX = 180


class ToolError(Exception):
    """A command failed."""


def run(*command, **options) -> str:
    """Runs a command to its end and returns what it printed. The options are those of `subprocess.run`."""
    command = [str(word) for word in command]
    ended = subprocess.run(
        [*DIE_WITH_PARENT, *command], capture_output=True, text=True, timeout=COMMAND_SECONDS_MAX, **options
    )
    if ended.returncode != 0:
        raise ToolError(f"{' '.join(command)} exited with {ended.returncode}\n{ended.stdout}{ended.stderr}")
    return ended.stdout


def call(port: int, method: str, path: str, body=None, token: str = "", header: str = "X-Consul-Token"):
    """The JSON of the answer to a request below /v1/, or its status if that is not 200."""
    with contextlib.closing(Connection("127.0.0.1", port)) as connection:
        payload = None if body is None else json.dumps(body).encode()
        answer = connection.request(method, f"/v1/{path}", payload, [(header, token)] if token else [])
    return json.loads(answer.body or "null") if answer.status == 200 else answer.status


def main(checks) -> None:
    """Starts a closed server and reports on `checks(server, directory)`, which yields (name, found, expected)."""
    exit_on_sigterm()
    passed = failed = 0
    with tempfile.TemporaryDirectory(prefix="acceptance-") as directory:
        server = ClosedServer(directory)
        try:
            server.start()
            for name, found, expected in checks(server, pathlib.Path(directory)):
                passed, failed = passed + (found == expected), failed + (found != expected)
                if found != expected:
                    print(f"{name}: {found!r} instead of {expected!r}")
        except (ServerError, ToolError) as error:
            failed += 1
            print(error)
        finally:
            server.stop()
        if failed:
            print(server.log_tail())
    print(f"{passed} passed, {failed} failed")
    sys.exit(1 if failed else 0)
