"""Clients that read and write a few keys: alone, by check-and-set, and in transactions."""

import base64
import json
import time

from clients import Client
from lib.agents import Agent

# Keys are used for this long and then left alone: short histories are checked quickly.
GENERATION_SECONDS = 5
REGISTERS = 4


class Registers(Client):
    """Reads and writes a few keys, alone and in pairs that are always written together."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        # The value and index that this client saw last, by subject.
        self._seen: dict[str, tuple[str | None, int]] = {}
        # The highest index of a stale read, by agent and subject.
        self._stale: dict[tuple[str, str], int] = {}

    def act(self) -> None:
        """One read or write."""
        generation, number = int(time.monotonic() / GENERATION_SECONDS), self.dice.randrange(REGISTERS)
        subject = f"{'pair' if number == 0 else 'key'}/{generation}/{number}"
        keys = [f"{subject}/left", f"{subject}/right"] if number == 0 else [subject]
        agent, choice = self.agent(), self.dice.random()
        if choice < 0.4:
            self._get(agent, subject, keys)
        elif choice < 0.5:
            self._get_stale(agent, subject, keys)
        elif choice < 0.7:
            value = self.value()
            self.call(subject, ("put", value), lambda: self._write(agent, keys, "set", value))
        elif choice < 0.95:
            value, (expected, index) = self.value(), self._seen.get(subject, (None, 0))
            self.call(subject, ("cas", value, expected), lambda: self._write(agent, keys, "cas", value, index))
        else:
            self.call(subject, ("delete",), lambda: self._write(agent, keys, "delete"))

    def _get(self, agent: Agent, subject: str, keys: list[str]) -> None:
        """A read that must not be stale: neither may its index be lower than one that was seen before."""
        lowest = self.record.indices.get(subject, 0)
        consistency = self.dice.choice(["", "consistent"])
        seen = (None, 0)

        def read():
            nonlocal seen
            *seen, index = self._read(agent, keys, consistency)
            if index < lowest:
                problem = f"{agent.name} answered a read of {subject} with index {index} after {lowest} had been seen"
                self.record.violations.append(problem)
            self.record.indices[subject] = max(index, self.record.indices.get(subject, 0))
            return seen[0]

        self.call(subject, ("get",), read)
        self._seen[subject] = tuple(seen)

    def _get_stale(self, agent: Agent, subject: str, keys: list[str]) -> None:
        """A read that may be old, but no older than the last one from the same agent."""
        *_, index = self._read(agent, keys, "stale")
        place = (f"{agent.name} {agent.data}", subject)
        if index < self._stale.get(place, 0):
            problem = f"a stale read of {subject} at {agent.name} went back from index {self._stale[place]} to {index}"
            self.record.violations.append(problem)
        self._stale[place] = index

    def _read(self, agent: Agent, keys: list[str], consistency: str) -> tuple[str | None, int, int]:
        """The value, its index, and that of the whole answer. Two halves of a pair are always equal."""
        path = f"/v1/kv/{keys[0].removesuffix('/left')}?{'recurse&' if len(keys) > 1 else ''}{consistency}"
        answer = self.ask(agent, "GET", path, also=(404,))
        entries = answer.json() if answer.status == 200 else []
        found = {(entry["Value"], entry["ModifyIndex"]) for entry in entries}
        if len(found) > 1 or len(entries) not in (0, len(keys)):
            self.record.violations.append(f"{agent.name} showed half a transaction: {entries}")
        value, index = next(iter(found), (None, 0))
        return value and base64.b64decode(value).decode(), index, answer.index

    def _write(self, agent: Agent, keys: list[str], verb: str, value: str = "", index: int = 0) -> bool:
        """Writes one key with a plain request, two in a transaction. Returns whether it was carried out."""
        if len(keys) == 1:
            method = "DELETE" if verb == "delete" else "PUT"
            path = f"/v1/kv/{keys[0]}" + (f"?cas={index}" if verb == "cas" else "")
            return self.ask(agent, method, path, value.encode()).json()
        encoded = base64.b64encode(value.encode()).decode()
        # If the first half is as expected, so is the second.
        verbs = [verb, "set" if verb == "cas" else verb]
        operations = [
            {"KV": {"Verb": each, "Key": key, "Value": encoded, "Index": index if each == "cas" else 0}}
            for each, key in zip(verbs, keys, strict=True)
        ]
        return self.ask(agent, "PUT", "/v1/txn", json.dumps(operations).encode(), also=(409,)).status == 200
