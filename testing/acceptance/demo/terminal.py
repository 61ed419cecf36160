"""A running `quorate demo`, as its user sees it."""

import contextlib
import os
import pathlib
import re
import select
import subprocess
import tempfile
from typing import Any, Self

from lib import dns
from lib.checks import call, same
from server import DIE_WITH_PARENT, QUORATE_BIN

PROMPT = "\ndemo> "
# Longer than the demo itself waits for anything, so that its own message shows.
SILENCE_SECONDS_MAX = 90


class Demo:
    """Starts immediately. Its temporary directory is also its home and its working directory."""

    def __init__(self, *flags: str, databases: bool = False, **environment: str):
        self._temporary = tempfile.TemporaryDirectory(prefix="demo with space-")
        self.directory = self._temporary.name
        self.process = subprocess.Popen(
            [*DIE_WITH_PARENT, os.path.abspath(QUORATE_BIN), "demo", *["-databases=false"] * (not databases), *flags],
            env=os.environ | {"TMPDIR": self.directory, "HOME": self.directory} | environment,
            cwd=self.directory,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            bufsize=0,
            start_new_session=True,
        )

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.process.terminate()
        self.process.wait(SILENCE_SECONDS_MAX)
        self._temporary.cleanup()

    def read(self) -> str:
        """What it prints up to the next prompt, or to its end."""
        text = b""
        while not text.endswith(PROMPT.encode()):
            assert select.select([self.process.stdout], [], [], SILENCE_SECONDS_MAX)[0], f"it hangs after {text!r}"
            if not (byte := self.process.stdout.read(1)):
                break
            text += byte
        return text.decode()

    def ready(self) -> None:
        """Waits for the first prompt, and notes the ports that were printed."""
        text = self.read()
        assert text.endswith(PROMPT), text
        self.http_port = int(re.search(r"Web UI: http://127.0.0.1:(\d+)/ui/", text)[1])
        self.dns_port = int(re.search(r"dig @127.0.0.1 -p (\d+)", text)[1])

    def type(self, line: str, *expected: str) -> str:
        """The answer to a command. It must contain these texts."""
        self.process.stdin.write(f"{line}\n".encode())
        text = self.read()
        assert all(part in text for part in expected) and "could not" not in text, f"not {expected} in:\n{text}"
        return text

    def call(self, path: str, body: Any = None) -> Any:
        """Asks the agent that serves the UI."""
        return call(self.http_port, path, body)

    def resolve(self, name: str) -> list[int]:
        """The ports in a name's SRV records."""
        answer = dns.read(dns.ask_tcp(self.dns_port, dns.question(name, "SRV"), SILENCE_SECONDS_MAX)).answer
        return [int(record.data.split()[2]) for record in answer]

    def children(self) -> dict[int, str]:
        """The command lines of the other live processes in its session, by id. Orphans stay in the session."""
        found = {}
        for pid in map(int, filter(str.isdigit, os.listdir("/proc"))):
            with contextlib.suppress(ProcessLookupError, FileNotFoundError):
                if os.getsid(pid) == self.process.pid != pid and (line := pathlib.Path(f"/proc/{pid}/cmdline").read_text()):
                    found[pid] = line
        return found

    def ends_cleanly(self, code: int) -> None:
        """Checks the exit code, and that no process and no file is left."""
        same((self.process.wait(SILENCE_SECONDS_MAX), self.children(), os.listdir(self.directory)), (code, {}, []))
