"""Runs each check of quorate-journals against each server. Ends with 'N passed, M failed'."""

import pathlib
import subprocess
import sys
import tempfile
import time

from databases import FLAVORS, Database
from server import DIE_WITH_PARENT, exit_on_sigterm

CHECKS = ["settings", "tls", "stored_tables", "conformance", "racing_writers", "lost_commits", "frozen_writer"]
CHECKS += ["neighbours", "server_crash", "cluster", "large_values"]
# More than the checks' own timeouts, so that those report first.
SECONDS_MAX = 300


def passes(program: str, check: str, database: Database) -> bool:
    """Runs a check, and crashes the server if the check asks for that."""
    command = [*DIE_WITH_PARENT, "timeout", str(SECONDS_MAX), *DIE_WITH_PARENT, program, check, database.scheme]
    with subprocess.Popen([*command, str(database.port)], cwd=database.home, stdout=subprocess.PIPE) as process:
        if process.stdout and process.stdout.readline() == b"writing\n":
            database.kill()
            database.start()
            (database.home / "restarted").touch()
        return process.wait() == 0


def main(program: str, flavors: list[str]) -> int:
    """Returns the exit code."""
    verdicts = []
    for flavor in flavors:
        with tempfile.TemporaryDirectory(prefix="sql-journals-") as home:
            database = FLAVORS[flavor](pathlib.Path(home))
            try:
                database.set_up()
                for check in CHECKS + (["frozen_host"] if flavor == "postgres" else []):
                    started = time.monotonic()
                    verdicts.append("ok" if passes(program, check, database) else "FAILED")
                    print(f"{verdicts[-1]}: {flavor}, {check}, {time.monotonic() - started:.0f} s", flush=True)
            finally:
                database.kill()
    print(f"{verdicts.count('ok')} passed, {verdicts.count('FAILED')} failed")
    return int("FAILED" in verdicts)


if __name__ == "__main__":
    exit_on_sigterm()
    sys.exit(main(sys.argv[1], sys.argv[2:]))
