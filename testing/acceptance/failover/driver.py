"""What the stories of actions.py and relay_logs.py share: the way to crates/failover/mysql."""

import json
import os
import select
import subprocess

from databases import Database, wait
from server import ACCEPTANCE, ServerError

TARGET = ACCEPTANCE.parents[1] / os.environ.get("CARGO_TARGET_DIR", "target")
DRIVE = os.environ.get("DRIVE", TARGET / "debug/examples/drive")
# Only an action that hangs takes so long.
ANSWER_SECONDS_MAX = 120
STORIES = {}


class Driver:
    """The example `drive`, with its settings from `environment`."""

    def __init__(self, **environment: str):
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        self.process = subprocess.Popen([DRIVE], text=True, env=os.environ | environment, **pipes)

    def ask(self, database, *words) -> dict:
        """The result, with the key `Ok` or `Err`."""
        print(database, *words, file=self.process.stdin, flush=True)
        if not select.select([self.process.stdout], [], [], ANSWER_SECONDS_MAX)[0]:
            self.process.kill()
            raise ServerError(f"no answer within {ANSWER_SECONDS_MAX} s to {words} on {database}")
        return json.loads(self.process.stdout.readline())

    def __call__(self, database, *words):
        """What a call that must succeed returns."""
        result = self.ask(database, *words)
        assert "Ok" in result, (words, result)
        return result["Ok"]

    def channel(self, database: Database) -> dict:
        """The first channel."""
        return self(database, "Probe")["channels"][0]

    def symptom(self, database) -> str | None:
        """What a probe fails with."""
        return self.ask(database, "Probe").get("Err", {}).get("symptom")


def story(*options: str):
    """Registers a story whose servers have these options."""
    return lambda function: STORIES.setdefault(function.__name__, (function, options))[0]


def insert(primary: Database, ids) -> None:
    primary.run(*(f"INSERT INTO test.t (id) VALUES ({id})" for id in ids))


def settle(primary: Database, *replicas: Database) -> None:
    wait(lambda: all(replica.ids() >= primary.ids() for replica in replicas), "the replicas have all rows")
