"""What all clients of the load have in common: connections to the agents, and a record of what they saw."""

import collections
import http.client
import itertools
import json
import random
import threading
import time
from dataclasses import dataclass, field

from lib.agents import HTTP_PORT, Agent
from linearizability import Call

# Longer than an election, and as long as a client would wait.
ANSWER_SECONDS_MAX = 3
# How long clients use other agents after that, so that not all of them hang on the same one.
AVOIDED_SECONDS_MAX = 2
# The pause between the requests of one client, so that a few processors serve agents and clients.
PAUSE_SECONDS = 0.02


class Unanswered(Exception):
    """The agent gave no usable answer, so the outcome is unknown."""


class Unsent(Unanswered):
    """Nothing listened, so the request had no effect. In a history it would only excuse wrong answers."""


@dataclass
class Answer:
    """An answer with status 200, or one that the caller expects."""

    status: int
    index: int
    body: bytes

    def json(self):
        """The body."""
        return json.loads(self.body)


@dataclass
class Record:
    """What all clients have seen."""

    # Of each key, pair of keys and lock.
    histories: dict[str, list[Call]] = field(default_factory=lambda: collections.defaultdict(list))
    # Every key that was written only once, and those whose write was acknowledged.
    attempted: set[str] = field(default_factory=set)
    acknowledged: set[str] = field(default_factory=set)
    # When any agent acknowledged a write.
    moments: list[float] = field(default_factory=list)
    violations: list[str] = field(default_factory=list)
    refusals: collections.Counter = field(default_factory=collections.Counter)
    # The highest index that any answer to a question had.
    indices: dict[str, int] = field(default_factory=dict)
    locks_taken: int = 0
    abandoned_at: float = 0.0


class Client(threading.Thread):
    """One client with a connection to each agent. Repeats `act` until it is stopped."""

    def __init__(self, name: str, agents: list[Agent], record: Record, seed: int):
        super().__init__(name=name, daemon=True)
        self.agents, self.record, self.dice = agents, record, random.Random(f"{seed} {name}")
        self.stopping = threading.Event()
        self._connections: dict[str, http.client.HTTPConnection] = {}
        # Until when to leave agents alone that gave no answer.
        self._avoided: dict[str, float] = {}
        self._values = itertools.count(1)

    def run(self) -> None:
        """Works until it is stopped."""
        while not self.stopping.is_set():
            try:
                self.act()
            except Unanswered:
                pass
            except (ValueError, KeyError, TypeError) as error:
                self.record.violations.append(f"{self.name} got an answer that it can't read: {error!r}")
            self.stopping.wait(self.dice.uniform(0, 2 * PAUSE_SECONDS))

    def act(self) -> None:
        """A few requests."""
        raise NotImplementedError

    def agent(self) -> Agent:
        """Any agent, but rather one that has answered."""
        now = time.monotonic()
        return self.dice.choice([each for each in self.agents if self._avoided.get(each.name, 0) < now] or self.agents)

    def value(self) -> str:
        """A value that no other write uses."""
        return f"{self.name}-{next(self._values)}"

    def ask(self, agent: Agent, method: str, path: str, body: bytes | None = None, also: tuple = ()) -> Answer:
        """One exchange. Any status but 200 and those in `also` is a refusal that leaves the outcome open."""
        connection = self._connections.get(agent.name)
        if connection is None:
            connection = http.client.HTTPConnection(agent.address, HTTP_PORT, timeout=ANSWER_SECONDS_MAX)
            self._connections[agent.name] = connection
        try:
            connection.request(method, path, body)
            answer = connection.getresponse()
            text = answer.read()
        except (OSError, http.client.HTTPException) as error:
            connection.close()
            self._avoided[agent.name] = time.monotonic() + self.dice.uniform(0, AVOIDED_SECONDS_MAX)
            self.record.refusals[type(error).__name__] += 1
            raise (Unsent if isinstance(error, ConnectionRefusedError) else Unanswered) from error
        if answer.status != 200 and answer.status not in also:
            self.record.refusals[f"{answer.status} {text.decode(errors='replace')[:100]}"] += 1
            if 400 <= answer.status < 500 and answer.status != 429:
                self.record.violations.append(f"{agent.name} refused {method} {path}: {answer.status} {text[:200]!r}")
            raise Unanswered
        return Answer(answer.status, int(answer.getheader("X-Consul-Index") or 0), text)

    def call(self, subject: str, what: tuple, act):
        """Does `act`, and records it in the history of its subject."""
        called = time.monotonic()
        try:
            answer = act()
        except Unsent:
            raise
        except Unanswered:
            self.record.histories[subject].append(Call(self.name, called, what))
            raise
        self.record.histories[subject].append(Call(self.name, called, what, time.monotonic(), answer))
        return answer
