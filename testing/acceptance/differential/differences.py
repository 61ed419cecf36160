"""The list of intended differences: reads differences.toml and matches disagreements against it.

An entry names where (`case`, `request`, `place`) and what (`reference`, `subject`), each a pattern in which `*`
stands for any text, and why (`reason`). Fields left out match anything. An entry that matches nothing in a full run
is an error: it is no longer true. Entries with `in_a_cluster` matter only there, and those with `long` only
with LONG=1. Those with `race` depend on a race in Consul, and may stay unused.

`answer` is a pattern for the subject's whole answer: status line, headers and body. A list of patterns stands for any
one of them. An entry with `needs` counts only if the environment variable of this name is set.
"""

import os
import re
import tomllib
from dataclasses import dataclass

from compare import Disagreement

FIELDS = ("case", "request", "place", "reference", "subject", "answer")


class BadList(Exception):
    """The list is invalid."""


@dataclass
class Difference:
    """One entry of the list."""

    patterns: dict[str, re.Pattern]
    reason: str
    title: str
    in_a_cluster: bool
    race: bool
    uses: int = 0

    def covers(self, case: str, request: str, found: Disagreement, answer: str = "") -> bool:
        actual = (case, request, found.place, found.reference, found.subject, answer)
        return all(self.patterns[name].fullmatch(value) for name, value in zip(FIELDS, actual) if name in self.patterns)


class OnPurpose:
    """All entries, counting their uses."""

    def __init__(self, path: str, inherited=()):
        self.entries = read_list(path)
        # These may be unused: the runs for which they were written check that.
        self.inherited = [entry for other in inherited for entry in read_list(other)]

    def covers(self, case: str, request: str, found: Disagreement, answer: str = "") -> bool:
        """Whether a disagreement is on the list; every matching entry counts as used."""
        matching = [entry for entry in self.entries + self.inherited if entry.covers(case, request, found, answer)]
        for entry in matching:
            entry.uses += 1
        return bool(matching)

    def unused(self) -> list[str]:
        """The entries that matched nothing, although they should on a server that is alone."""
        return [entry.title for entry in self.entries if entry.uses == 0 and not (entry.in_a_cluster or entry.race)]


def read_list(path) -> list[Difference]:
    with open(path, "rb") as file:
        entries = tomllib.load(file).get("difference", [])
    entries = [entry for entry in entries if "needs" not in entry or os.environ.get(entry["needs"])]
    return [read_entry(entry) for entry in entries if os.environ.get("LONG") or not entry.get("long")]


def read_entry(entry: dict) -> Difference:
    unknown = set(entry) - {*FIELDS, "reason", "in_a_cluster", "long", "needs", "race"}
    if unknown or not entry.get("reason") or not {"case", "place"} & set(entry):
        raise BadList(f"an entry needs a reason, and a case or a place; unknown fields: {sorted(unknown)}; entry: {entry}")
    patterns = {name: pattern(entry[name]) for name in FIELDS if name in entry}
    title = ", ".join(f"{name} {entry[name]!r}" for name in FIELDS if name in entry)
    return Difference(patterns, entry["reason"], title, entry.get("in_a_cluster", False), entry.get("race", False))


def pattern(text: str | list[str]) -> re.Pattern:
    """A pattern in which only `*` is special."""
    choices = [text] if isinstance(text, str) else text
    return re.compile("|".join(".*".join(map(re.escape, choice.split("*"))) for choice in choices), re.DOTALL)
