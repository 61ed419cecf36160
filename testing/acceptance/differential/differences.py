"""The list of intended differences: reads differences.toml and matches disagreements against it.

An entry names where (`case`, `request`, `place`) and what (`reference`, `subject`), each a pattern in which `*`
stands for any text, and why (`reason`). Fields left out match anything. An entry that matches nothing in a full run
is an error: it is no longer true. Entries with `in_a_cluster` matter only there, and those with `long` only
with LONG=1. Those with `race` depend on a race in Consul, and may stay unused.

Every entry pins what Quorate answers, or it would excuse any later mistake too. It does so with `subject`, or with
`answer`, a pattern for the whole answer: status line, headers and body. `subject` may be a table of patterns by place,
and each of those a table by request. Places and requests that such a table lacks are not excused.

A list of patterns stands for any one of them. `<digits>` and `<hex>` stand for a number that changes from run to run.
An entry with `needs` counts only if the environment variable of this name is set.
"""

import os
import re
import tomllib
from dataclasses import dataclass

from compare import Disagreement

FIELDS = ("case", "request", "place", "reference", "subject", "answer")
WILDCARDS = {"*": ".*", "<digits>": "[0-9]+", "<hex>": "[0-9a-f]+"}


class BadList(Exception):
    """The list is invalid."""


@dataclass
class Pin:
    """What Quorate answers at a place, to a request."""

    place: re.Pattern
    request: re.Pattern
    subject: re.Pattern

    def holds(self, request: str, found: Disagreement) -> bool:
        is_meant = self.place.fullmatch(found.place) and self.request.fullmatch(request)
        return bool(is_meant and self.subject.fullmatch(found.subject))


@dataclass
class Difference:
    """One entry of the list."""

    patterns: dict[str, re.Pattern]
    pins: list[Pin]
    reason: str
    title: str
    in_a_cluster: bool
    race: bool
    uses: int = 0

    def covers(self, case: str, request: str, found: Disagreement, answer: str = "") -> bool:
        actual = {"case": case, "request": request, "place": found.place, "reference": found.reference, "answer": answer}
        is_meant = all(expected.fullmatch(actual[name]) for name, expected in self.patterns.items())
        return is_meant and any(pin.holds(request, found) for pin in self.pins)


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
    # Those that don't apply to this run must be valid too.
    read = [read_entry(entry) for entry in entries]
    return [difference for difference, entry in zip(read, entries) if applies(entry)]


def applies(entry: dict) -> bool:
    needs = [entry["needs"]] if "needs" in entry else []
    return all(os.environ.get(name) for name in needs + (["LONG"] if entry.get("long") else []))


def read_entry(entry: dict) -> Difference:
    unknown = set(entry) - {*FIELDS, "reason", "in_a_cluster", "long", "needs", "race"}
    if unknown or not entry.get("reason") or not {"case", "place"} & set(entry):
        raise BadList(f"an entry needs a reason, and a case or a place; unknown fields: {sorted(unknown)}; entry: {entry}")
    subjects = subjects_of(entry.get("subject", "*"))
    if not subjects or (accepts_anything(entry.get("answer", "*")) and any(accepts_anything(text) for *_, text in subjects)):
        raise BadList(f"an entry must say what Quorate answers, in `subject` or `answer`; entry: {entry}")
    patterns = {name: pattern(entry[name]) for name in FIELDS if name in entry and name != "subject"}
    pins = [Pin(*map(pattern, subject)) for subject in subjects]
    title = ", ".join(f"{name} {entry[name]!r}" for name in FIELDS if name in entry)
    return Difference(patterns, pins, entry["reason"], title, entry.get("in_a_cluster", False), entry.get("race", False))


def subjects_of(subject: str | list[str] | dict) -> list[tuple[str, str, str | list[str]]]:
    """The place, the request and the value of each pin in a field `subject`."""

    def table(value) -> dict:
        return value if isinstance(value, dict) else {"*": value}

    return [(place, request, text) for place, value in table(subject).items() for request, text in table(value).items()]


def accepts_anything(text: str | list[str]) -> bool:
    return any(set(choice) == {"*"} for choice in choices(text))


def choices(text: str | list[str]) -> list[str]:
    return [text] if isinstance(text, str) else text


def pattern(text: str | list[str]) -> re.Pattern:
    """A pattern in which only the wildcards are special."""
    wildcard = f"({'|'.join(map(re.escape, WILDCARDS))})"
    parts = [[WILDCARDS.get(part) or re.escape(part) for part in re.split(wildcard, choice)] for choice in choices(text)]
    return re.compile("|".join(map("".join, parts)), re.DOTALL)
