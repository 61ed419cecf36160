"""Runs the example kafka_relay, with topics and a directory of its own."""

import contextlib
import os
import subprocess
from collections.abc import Callable, Iterator

from broker import SECONDS_MAX, Broker
from lib.agents import wait_until
from lib.checks import same
from server import DIE_WITH_PARENT


class Relay:
    def __init__(self, broker: Broker, name: str, partitions: int = 1, target: dict[str, str] | None = None) -> None:
        self.broker, self.source, self.target, self.directory = broker, name, f"{name}-copy", broker.directory / name
        self.directory.mkdir()
        broker.create(self.source, partitions)
        broker.create(self.target, 1, target)

    @contextlib.contextmanager
    def running(self, *options: str) -> Iterator[subprocess.Popen[bytes]]:
        """Kills it at the end."""
        command = [*DIE_WITH_PARENT, os.environ["KAFKA_RELAY"], self.broker.address, self.source, self.target, *options]
        environment = os.environ | {"LD_LIBRARY_PATH": os.environ.get("KAFKA_LIBRARIES", "")}
        with (self.directory / "stderr").open("w") as log:
            self.process = subprocess.Popen(command, cwd=self.directory, stderr=log, env=environment)
        try:
            yield self.process
        except Exception:
            print(*self.lines("stderr")[-20:], sep="\n")
            raise
        finally:
            self.process.kill()
            self.process.wait()

    def finish(self, *options: str) -> None:
        with self.running(*options) as process:
            same(process.wait(SECONDS_MAX), 0)

    def fail(self, words: str, *options: str) -> None:
        with self.running(*options):
            self.expect_error(words)

    def expect_error(self, words: str) -> None:
        same(self.process.wait(SECONDS_MAX), 1)
        assert words in self.lines("stderr")[-1], words

    def wait_until(self, condition: Callable[[], object], what: str) -> None:
        wait_until(lambda: self.process.poll() is not None or condition(), SECONDS_MAX, what)
        same(self.process.poll(), None)

    def lines(self, name: str) -> list[str]:
        path = self.directory / name
        return path.read_text().splitlines() if path.exists() else []

    def copies(self, at_least: int) -> list[str]:
        """The values in the target. Their numbers show that the grid's state has seen each once."""
        records = self.broker.read(self.target, at_least)
        same([int(record.headers()[-1][1]) for record in records], list(range(1, len(records) + 1)))
        return [record.value().decode() for record in records]

    def expect(self, *values: str) -> None:
        same(self.copies(len(values)), list(values))
