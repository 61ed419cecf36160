"""Processes, ports and a directory on this machine, all of which are gone at the end."""

import contextlib
import os
import pathlib
import random
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from typing import TypeVar

T = TypeVar("T")

# Everything takes a few seconds. This leaves room for a very busy machine.
WAIT_SECONDS_MAX = 90
POLL_SECONDS = 0.1
# Below the ports that Linux gives to outgoing connections.
PORTS = range(20_000, 32_000)
LOG_LINES_SHOWN = 15
STOP_SIGNALS = [signal.SIGINT, signal.SIGTERM, signal.SIGHUP]


class Failed(Exception):
    """Something did not work."""


def wait(what: str, attempt: Callable[[], T | None]) -> T:
    """Repeats an attempt until it returns something true, and returns that."""
    give_up, reason = time.monotonic() + WAIT_SECONDS_MAX, ""
    while time.monotonic() < give_up:
        try:
            if result := attempt():
                return result
        except (Failed, OSError) as error:
            reason = f": {error}"
        time.sleep(POLL_SECONDS)
    raise Failed(f"gave up waiting until {what}{reason}")


def output(*command: object) -> str:
    """Runs a command to its end."""
    try:
        done = subprocess.run([str(it) for it in command], capture_output=True, text=True, check=False, timeout=WAIT_SECONDS_MAX)
    except subprocess.TimeoutExpired as error:
        raise Failed(error) from error
    if done.returncode != 0:
        raise Failed(f"{command[0]}: {done.stdout}{done.stderr}")
    return done.stdout


class Machine:
    """Runs processes by name."""

    def __init__(self, directory: pathlib.Path):
        self.directory = directory
        self.running: dict[str, subprocess.Popen[bytes]] = {}
        self._reservations: list[socket.socket] = []

    def port(self) -> int:
        """A free port. A socket that never listens reserves it for a server with SO_REUSEADDR."""
        reservation = socket.socket()
        self._reservations.append(reservation)
        for port in random.sample(PORTS, len(PORTS)):
            with contextlib.suppress(OSError):
                reservation.bind(("127.0.0.1", port))
                reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                return port
        raise Failed("no port is free")

    def start(self, name: str, *command: object) -> None:
        """Starts a process that dies with this script, even if the script is killed."""
        words = ["setpriv", "--pdeathsig", "KILL", "--", *map(str, command)]
        with (self.directory / f"{name}.log").open("w") as log:
            self.running[name] = subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)

    def finish(self, name: str) -> None:
        """Waits until a process has ended by itself."""
        self.running[name].wait()
        if self.running.pop(name).returncode != 0:
            raise Failed(f"{name} has failed")

    def kill(self, name: str) -> None:
        """`kill -9`, for its children too."""
        os.killpg(self.running[name].pid, signal.SIGKILL)
        self.running.pop(name).wait()

    def show_logs(self) -> None:
        for log in sorted(self.directory.glob("*.log")):
            lines = log.read_text(errors="replace").splitlines()[-LOG_LINES_SHOWN:]
            print(f"--- {log.name}", *lines, sep="\n", file=sys.stderr)


@contextlib.contextmanager
def machine() -> Iterator[Machine]:
    """Cleans up after success, failure and Ctrl-C."""
    for number in STOP_SIGNALS:
        signal.signal(number, signal.default_int_handler)
    with tempfile.TemporaryDirectory(prefix="quorate-orders-") as directory:
        here = Machine(pathlib.Path(directory))
        try:
            yield here
        except Failed:
            here.show_logs()
            raise
        finally:
            for number in STOP_SIGNALS:
                signal.signal(number, signal.SIG_IGN)
            for name in list(here.running):
                here.kill(name)
