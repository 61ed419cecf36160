"""Checks whether what clients saw of one object can be explained by calls that took effect one at a time, each between
its call and its answer.

The checker is the program in testing/linearizability. LINEARIZABILITY_BIN names it; otherwise cargo builds it.
"""

import functools
import math
import os
import pathlib
import subprocess
from typing import Any, NamedTuple

UNKNOWN = object()


class Contradiction(Exception):
    """No order of the calls explains the answers."""


class Call(NamedTuple):
    """A call as its client saw it, in seconds; without an answer, `answered` is infinite and `answer` UNKNOWN."""

    client: str
    called: float
    what: tuple
    answered: float = math.inf
    answer: Any = UNKNOWN

    def __str__(self) -> str:
        what = " ".join(str(part) for part in self.what)
        if self.answer is UNKNOWN:
            return f"{self.called:10.4f} ..            {self.client}: {what} -> unknown"
        return f"{self.called:10.4f} .. {self.answered:10.4f} {self.client}: {what} -> {self.answer}"


@functools.cache
def checker() -> str:
    """The program's path."""
    if given := os.environ.get("LINEARIZABILITY_BIN"):
        return given
    root, name = pathlib.Path(__file__).resolve().parents[3], "quorate-linearizability"
    subprocess.run(["cargo", "build", "--quiet", "--profile", "test", "-p", name], cwd=root, check=True)
    return str(root / os.environ.get("CARGO_TARGET_DIR", "target") / "debug" / name)


def check(model: str, calls: list[Call]) -> None:
    """Fails unless an order of the calls on a `register` or a `lock` explains all their answers."""
    numbers = {}
    moments = sorted({moment for call in calls for moment in (call.called, call.answered)})
    ranks = {moment: str(rank) for rank, moment in enumerate(moments)}

    def word(value) -> str:
        if value is UNKNOWN:
            return "unknown"
        return str(value if value is None or isinstance(value, bool) else numbers.setdefault(value, len(numbers))).lower()

    def line(call: Call) -> str:
        head = [word(call.client), ranks[call.called], ranks[call.answered], word(call.answer)]
        return " ".join([*head, call.what[0], *map(word, call.what[1:])])

    history = "\n".join(map(line, calls))
    checked = subprocess.run([checker(), model], input=history, capture_output=True, text=True, check=False)
    if checked.returncode != 0:
        blamed = [f"> {it}" for it in calls if f"\n{ranks[it.called]}..{ranks[it.answered]} " in checked.stderr]
        raise Contradiction("\n".join([checked.stderr.partition("\n")[0], *blamed]))
