"""All commands of docs/operating/security.md, as a reader would type them, and what the page promises of the result."""

import os
import pathlib
import re
import signal
import socket
import struct
import subprocess
from collections.abc import Callable

PAGE = pathlib.Path(__file__).resolve().parents[3] / "docs/operating/security.md"
SECONDS_MAX = 60
SERVER = {"CONSUL_HTTP_ADDR": "https://127.0.0.1:8501", "CONSUL_CACERT": "consul-agent-ca.pem"}
CLIENT = {"CONSUL_HTTP_ADDR": "https://127.0.0.2:8501", "CONSUL_CACERT": "client-agents.pem"}


def resolves(name: str, at: str) -> bool:
    """Whether the DNS of an agent has an address for a name."""
    labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
    with socket.socket(type=socket.SOCK_DGRAM) as client:
        client.settimeout(10)
        client.sendto(struct.pack("!6H", 1, 0, 1, 0, 0, 0) + labels + struct.pack("!BHH", 0, 1, 1), (at, 8600))
        return struct.unpack("!6H", client.recv(512)[:12])[3] > 0


def listens(address: str, port: int) -> bool:
    with socket.socket() as client:
        return client.connect_ex((address, port)) == 0


def check(directory: pathlib.Path, environment: dict[str, str], becomes: Callable[[str, Callable[[], bool]], bool]) -> list[bool]:
    """Runs the page in an empty directory."""

    def says(line: str, at: dict[str, str], token: str = "") -> str:
        ended = subprocess.run(
            ["quorate", *line.split()],
            cwd=directory,
            env={**environment, **at, "CONSUL_HTTP_TOKEN": token},
            capture_output=True,
            text=True,
        )
        return ended.stdout + ended.stderr

    commands = "".join(re.findall(r"```sh\n(.*?)```", PAGE.read_text(), re.DOTALL))
    # The agents stay in the shell's process group when it has ended.
    shell = subprocess.Popen(
        ["bash", "-e", "-o", "pipefail", "-c", commands], cwd=directory, env=environment, stdout=subprocess.DEVNULL, process_group=0
    )
    results = []
    try:
        assert shell.wait(SECONDS_MAX) == 0, "a command of the page failed"
        web = (directory / "web.token").read_text().strip()
        logs = [directory / "s1.log", directory / "c1.log"]
        checks = {
            "DNS finds the service at the client agent": lambda: resolves("web.service.consul", "127.0.0.2"),
            "and at the server": lambda: resolves("web.service.consul", "127.0.0.1"),
            "the application reads its key": lambda: says("kv get web/greeting", CLIENT, web) == "hello\n",
            "it can't write others": lambda: "403" in says("kv put other 1", CLIENT, web),
            "nobody reads it without a token": lambda: all("403" in says("kv get web/greeting", at) for at in [SERVER, CLIENT]),
            "the client agent can't pass as a server": lambda: "certificate" in says("members", {**SERVER, "CONSUL_HTTP_ADDR": CLIENT["CONSUL_HTTP_ADDR"]}),
            "there is no plain HTTP": lambda: not listens("127.0.0.1", 8500) and not listens("127.0.0.2", 8500),
            "no log has the token": lambda: all(web not in log.read_text() for log in logs),
        }
        results = [becomes(what, holds) for what, holds in checks.items()]
        return results
    finally:
        os.killpg(shell.pid, signal.SIGKILL)
        if not results or not all(results):
            for log in directory.glob("*.log"):
                print(f"-- {log.stem}\n{log.read_text()[-4_000:]}")
