"""A journal in a process of its own, which takes one call per line."""

import select
import subprocess
import time
from collections.abc import Callable
from typing import Self

from server import DIE_WITH_PARENT

# Longer than any stall of a busy machine.
SECONDS_MAX = 120


class Journal:
    """`connected` is the outcome of connecting: `ok`, or `error` and a message."""

    def __init__(
        self, program: str, url: str, prefix: str, seconds: int = SECONDS_MAX, durability: str = "crash",
        environment: dict[str, str] | None = None,
    ) -> None:  # fmt: skip
        command = [*DIE_WITH_PARENT, program, url, prefix, str(seconds), durability]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=environment, bufsize=0)
        self.connected = self.answer()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def send(self, call: str) -> None:
        assert self.connected == "ok" and self.process.stdin, self.connected
        self.process.stdin.write(f"{call}\n".encode())

    def has_answer(self, seconds: float = 0) -> bool:
        return bool(select.select([self.process.stdout], [], [], seconds)[0])

    def answer(self) -> str:
        assert self.process.stdout and self.has_answer(2 * SECONDS_MAX), "no answer"
        return self.process.stdout.readline().decode().strip() or "the process has ended"

    def call(self, call: str) -> str:
        self.send(call)
        return self.answer()


def wait_for(what: str, condition: Callable[[], object]) -> None:
    give_up = time.monotonic() + SECONDS_MAX
    while not condition():
        assert time.monotonic() < give_up, f"timed out waiting for {what}"
        time.sleep(0.05)  # polling interval; the loop ends on a condition


class Findings:
    """Collects what is wrong, so that one run shows all of it."""

    def __init__(self) -> None:
        self.wrong: list[str] = []

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        assert not self.wrong, "\n" + "\n".join(self.wrong)

    def expect(self, case: str, found: str, wanted: str) -> None:
        """An error only has to contain what follows the word `error`."""
        is_error = wanted.startswith("error ") and found.startswith("error ") and wanted.removeprefix("error ") in found
        if found != wanted and not is_error:
            self.wrong.append(f"{case}: expected {wanted!r}, but got {found!r}")
