"""Runs other people's servers for the length of a test."""

import contextlib
import subprocess
import tempfile
from collections.abc import Iterator

from server import DIE_WITH_PARENT


@contextlib.contextmanager
def background(*command: object) -> Iterator[None]:
    """Runs a command, and shows the end of its output if the test fails."""
    with tempfile.TemporaryFile("a+") as log:
        process = subprocess.Popen([*DIE_WITH_PARENT, *map(str, command)], stdout=log, stderr=log)
        try:
            yield
        except Exception:
            log.seek(0)
            print(log.read()[-2000:])
            raise
        finally:
            process.kill()
            process.wait()
