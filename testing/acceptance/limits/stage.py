"""Agents on loopback, each with a configuration directory."""

import contextlib
import functools
import pathlib
import subprocess
import tempfile
import time

from lib.checks import SECONDS_MAX, same
from lib.wire import Connection
from server import QUORATE_BIN, Agent, free_port, role


def until(what, condition):
    """Repeats a condition until it is true, and returns its value."""
    give_up = time.monotonic() + SECONDS_MAX
    while not (value := condition()):
        assert time.monotonic() < give_up, f"never: {what}"
        time.sleep(0.05)
    return value


class Configured(Agent):
    """An agent. DIR in its configuration stands for its own directory."""

    def __init__(self, directory, arguments, wan_port=-1):
        self.directory = directory
        (directory / "config").mkdir(parents=True)
        arguments = [f"-config-dir={directory}/config", f"-serf-wan-port={wan_port}", *arguments]
        super().__init__(str(directory), directory.name, False, arguments, "")

    def configure(self, text, name="agent.hcl"):
        draft = self.directory / "draft"
        draft.write_text(text.replace("DIR", str(self.directory)))
        draft.rename(self.directory / "config" / name)

    def start(self):
        self.launch()
        self.wait_for("/v1/status/leader", bool)

    def reload(self, text):
        self.configure(text)
        answer = self.ask("PUT", "/v1/agent/reload")
        same(answer.status, 200)
        return answer.body.decode()

    def ask(self, method, target, body=None, headers=()):
        with contextlib.closing(Connection("127.0.0.1", self.http_port, SECONDS_MAX)) as connection:
            return connection.request(method, target, body, list(headers))

    def logs(self, words):
        until(f"{words!r} is logged", lambda: words in self.log_path.read_text())

    def metric(self, name):
        lines = self.get("/v1/agent/metrics?format=prometheus")[1].decode().splitlines()
        return next(float(line.split()[-1]) for line in lines if line.startswith(f"{name} "))


class Stage:
    """One cluster."""

    def __init__(self, directory):
        self.directory, self.agents, self.gossip_port = directory, [], free_port()

    def start(self, text, place="leader"):
        agent = Configured(self.directory / place, role(place, self.gossip_port))
        self.agents.append(agent)
        agent.configure(text)
        agent.start()
        return agent

    def certificate(self, name):
        """Creates a CA and a server's certificate in a new directory, and returns that."""
        directory = self.directory / name
        directory.mkdir()
        for command in ["ca create", "cert create -server"]:
            subprocess.run([QUORATE_BIN, "tls", *command.split()], cwd=directory, check=True, capture_output=True)
        return directory


def https(port, directory, more=""):
    """The configuration of HTTPS with the files in a directory."""
    files = f'cert_file = "{directory}/dc1-server-consul-0.pem" key_file = "{directory}/dc1-server-consul-0-key.pem"'
    return f"ports {{ https = {port} }} tls {{ https {{ {files} {more} }} }}\n"


def staged(test):
    """Gives a test a stage of its own."""

    @functools.wraps(test)
    def run():
        with tempfile.TemporaryDirectory(prefix="limits-") as directory:
            stage = Stage(pathlib.Path(directory))
            try:
                test(stage)
            except Exception:
                print(*(agent.log_tail() for agent in stage.agents), sep="\n")
                raise
            finally:
                for agent in stage.agents:
                    agent.kill()

    return run
