"""Agents that can reach nothing but loopback, and that inherit no environment variable."""

import contextlib
import itertools
import json
import os
import pathlib
import re
import ssl
import subprocess
import tempfile
import urllib.request

from lib import network
from lib.agents import wait_until
from lib.checks import SECONDS_MAX, same
from mocks import MARK
from server import DIE_WITH_PARENT, QUORATE_BIN

QUORATE = os.path.abspath(QUORATE_BIN)
CA, CERTIFICATE, KEY = "consul-agent-ca.pem", "dc1-server-consul-0.pem", "dc1-server-consul-0-key.pem"
AWS_NAMES = ["*.eu-test-1.amazonaws.com", "*.eu-test-1.api.aws"]
_numbers = itertools.count(1)


@contextlib.contextmanager
def isolated():
    """A network namespace with only loopback, an empty environment, and a directory with certificates."""
    network.enter()
    network.ip("link", "set", "lo", "up")
    same([link["ifname"] for link in json.loads(subprocess.check_output(["ip", "-j", "link", "show", "up"])) if link], ["lo"])
    os.environ.clear()
    with tempfile.TemporaryDirectory(prefix="cloud-join-") as directory:
        os.chdir(directory)
        subprocess.check_output([QUORATE, "tls", "ca", "create"])
        subprocess.check_output([QUORATE, "tls", "cert", "create", "-server", *(f"-additional-dnsname={it}" for it in AWS_NAMES)])
        yield


def tls():
    """For a mock. Clients may present a certificate."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(CERTIFICATE, KEY)
    context.load_verify_locations(CA)
    context.verify_mode = ssl.CERT_OPTIONAL
    return context


def write(name, content):
    path = pathlib.Path(name).absolute()
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(content if isinstance(content, str) else json.dumps(content))
    return str(path)


class Agent:
    """Runs within a `with` block, at an address of its own. Afterwards its log must be free of secrets."""

    def __init__(self, *flags, environment=None, binary=QUORATE, **config):
        number = next(_numbers)
        self.name, self.address = f"n{number}", f"127.1.{number // 200}.{number % 200 + 1}"
        own = {"node_name": self.name, "data_dir": self.name, "bind_addr": self.address, "client_addr": self.address}
        usual = {"log_level": "trace", "retry_interval": "1s", "ports": {"dns": -1}, "disable_update_check": True}
        file = write(f"{self.name}.json", own | usual | config)
        self._command, self._environment = [binary, "agent", f"-config-file={file}", *flags], environment or {}
        self._log = pathlib.Path(f"{self.name}.log")

    def __enter__(self):
        with self._log.open("w") as log:
            self.process = subprocess.Popen([*DIE_WITH_PARENT, *self._command], stdout=log, stderr=log, env=self._environment)
        return self

    def __exit__(self, failure, *_):
        self.process.kill()
        self.process.wait()
        if failure:
            print(self.log()[-3000:])
        assert self._command[0] != QUORATE or MARK not in self.log(), self.log()

    def log(self):
        return self._log.read_text(errors="replace")

    def line(self, pattern):
        """The first whole line of the log that matches."""

        def look():
            has_ended, found = self.process.poll() is not None, re.search(f"(?m)^.*({pattern}).*\n", self.log())
            assert found or not has_ended, "the agent has ended"
            return found

        return wait_until(look, SECONDS_MAX, f"the log has {pattern}")[0]

    def get(self, path, body=None):
        """The JSON of a GET, or with a body of a PUT; `None` for any failure."""
        request = urllib.request.Request(f"http://{self.address}:8500/v1/{path}", body, method="PUT" if body else "GET")
        with contextlib.suppress(OSError), urllib.request.urlopen(request, timeout=SECONDS_MAX) as answer:
            return json.load(answer)

    def wait_for(self, path, count):
        """Waits until a list has so many items."""
        wait_until(lambda: len(self.get(path) or []) == count, SECONDS_MAX, f"{path} has {count} items")


def discovered(entry, **environment):
    """The addresses that an agent finds, without the usual port."""
    with Agent(retry_join=[entry], environment=environment) as agent:
        return addresses_in(agent.line("discovered machines"))


def addresses_in(line):
    return sorted(it.removesuffix(":8301") for it in line.rpartition("=")[2].strip('"\n').split())


def fails(entry, words, **environment):
    """Checks that an agent logs why its lookup has failed."""
    with Agent(retry_join=[entry], environment=environment) as agent:
        agent.line(f"joining failed.*{words}")
