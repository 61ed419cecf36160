"""The rows of the table. Each sets up readers, measures a series of changes, and checks that the readers are current."""

# The modules of the acceptance programs are found only at run time.
# mypy: disable-error-code="import-not-found"

import argparse
import http.client
import pathlib
import socket
import time
from collections.abc import Callable, Sequence
from functools import partial
from typing import NamedTuple

import catalog
from catalog import FLAPPING, STEADY, TIMEOUT_SECONDS
from lib.agents import HTTP_PORT, Agent, wait_until
from meters import cpu_seconds
from readers import Watcher, expect_addresses, resolve

# More A records than these may not fit in a DNS message over TCP.
RECORDS_MAX = 2000
# The first changes pay for subscriptions and for the gossip about agents that have just joined.
WARM_UP_SECONDS = 2


class Cost(NamedTuple):
    """The cost of one change, the changes per second that were reached, and each watcher's answers per change."""

    server_ms: float
    agents_ms: float
    kilobytes: float
    rate: float
    answers: float


class Bench:
    """A server with its client agents."""

    def __init__(self, server: Agent, agents: list[Agent], given: argparse.Namespace) -> None:
        self.server = server
        self.agents = agents
        self.given = given
        self.connection = http.client.HTTPConnection(server.address, HTTP_PORT, timeout=TIMEOUT_SECONDS)
        self.change = 0

    def flip(self, node: int = FLAPPING) -> None:
        """Makes a check fail or pass, in turns."""
        self.change += 1
        catalog.commit(self.connection, [catalog.check(node, "big", self.change)])

    def write(self) -> None:
        """Changes one key."""
        self.change += 1
        catalog.commit(self.connection, [catalog.key(0, self.change)])

    def watch(self, path: str) -> list[Watcher]:
        """Starts a watcher at each agent, and waits until it has the last change."""
        watchers = [Watcher(agent.address, path) for agent in self.agents]
        self.expect(watchers)
        return watchers

    def expect(self, watchers: Sequence[Watcher]) -> None:
        """Waits until all have the last change."""
        for watcher in watchers:
            watcher.expect(self.change)

    def verify_dns(self, agents: list[Agent]) -> None:
        """The instance must leave these agents' DNS answers, and return."""
        for _ in range(2):
            self.flip()
            for agent in agents:
                wait_until(partial(self._is_dns_current, agent), TIMEOUT_SECONDS, f"DNS at {agent.name} was current", 0.1)

    def _is_dns_current(self, agent: Agent) -> bool:
        name, instances = ("big", int(self.given.nodes)) if self.given.nodes <= RECORDS_MAX else ("flapping.big", 1)
        return resolve(agent.address, name, socket.SOCK_STREAM) == instances - self.change % 2

    def measure(self, change: Callable[[], None], watchers: Sequence[Watcher] = ()) -> Cost:
        """Counts until the watchers have caught up, so that late work is included."""
        self._repeat(change, WARM_UP_SECONDS)
        self.expect(watchers)
        before = self._counters(watchers)
        changes = self._repeat(change, self.given.seconds)
        self.expect(watchers)
        server, agents, traffic, seconds, answers = ((new - old) / changes for old, new in zip(before, self._counters(watchers)))
        return Cost(server * 1000, agents * 1000, traffic / 1000, 1 / seconds, answers)

    def _repeat(self, change: Callable[[], None], seconds: int) -> int:
        began = time.monotonic()
        changes = 0
        while time.monotonic() < began + seconds:
            change()
            changes += 1
            time.sleep(max(0, began + changes / self.given.rate - time.monotonic()))
        return changes

    def _counters(self, watchers: Sequence[Watcher]) -> list[float]:
        interface = pathlib.Path(f"/proc/{self.server.process.pid}/net/dev").read_text().partition("eth0:")[2].split()
        return [
            cpu_seconds([self.server.process.pid]),
            cpu_seconds([agent.process.pid for agent in self.agents]),
            int(interface[0]) + int(interface[8]),  # bytes received and sent
            time.monotonic(),
            sum(watcher.answers / len(watchers) for watcher in watchers),
        ]


def nobody(bench: Bench) -> Cost:
    """Only the writes and the idle work, which all other rows include."""
    return bench.measure(bench.flip)


def agent_dns(bench: Bench) -> Cost:
    """Each agent was asked for `big` once."""
    for agent in bench.agents:
        expect_addresses(agent.address)
    cost = bench.measure(bench.flip)
    bench.verify_dns(bench.agents)
    return cost


def tag(bench: Bench) -> Cost:
    """Each agent has a watcher of an instance that doesn't change."""
    bench.flip(STEADY)
    watchers = bench.watch("health/service/big?tag=steady")
    cost = bench.measure(bench.flip)
    bench.flip(STEADY)
    bench.expect(watchers)
    catalog.commit(bench.connection, [catalog.check(STEADY, "big")])
    return cost


def server_dns(bench: Bench) -> Cost:
    """The server is asked for `big` after each change."""

    def change() -> None:
        bench.flip()
        expect_addresses(bench.server.address)

    cost = bench.measure(change)
    bench.verify_dns([bench.server])
    return cost


def service(bench: Bench) -> Cost:
    """Each agent has a watcher of all instances."""
    bench.flip()
    return bench.measure(bench.flip, bench.watch("health/service/big?wait=5m"))


def prefix(bench: Bench) -> Cost:
    """Each agent has a watcher of all keys."""
    catalog.commit(bench.connection, [catalog.key(number) for number in range(bench.given.keys)])
    bench.write()
    return bench.measure(bench.write, bench.watch("kv/big/?recurse"))


ROWS = {"nobody": nobody, "agent-dns": agent_dns, "tag": tag, "server-dns": server_dns, "service": service, "prefix": prefix}
