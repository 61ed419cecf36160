"""The programs that use the client agents all along, and what they must have seen in the end."""

import collections
import json
import threading
import time

import clients
from clients import Client, Record
from lib import dns
from lib.agents import DNS_PORT, Agent, wait_until
from lib.checks import SECONDS_MAX, same
from linearizability import Call, check
from load import Ledger
from locks import Locks
from registers import Registers

# The clients wait as long as it takes. bench/migration/run judges how long that was.
clients.ANSWER_SECONDS_MAX = SECONDS_MAX
# For this long after a switch, a lock that is free may be refused.
LOCK_DELAY_SECONDS = 15
# Shorter than the usual timeout of a resolver.
DNS_SECONDS_MAX = 2
REFUSALS_SHOWN = 10


class Refusals(collections.Counter):
    """None is expected, so each is printed with the time by which to find it in the logs."""

    def __setitem__(self, text: str, count: int) -> None:
        if count <= REFUSALS_SHOWN:
            print(time.strftime("%T", time.gmtime()), f"{threading.current_thread().name} failed: {text}", flush=True)
        super().__setitem__(text, count)


class Holder(Client):
    """Keeps a lock whose session has the shortest TTL, and depends on its node's health."""

    session = None

    def act(self) -> None:
        agent, key = self.agents[0], f"/v1/kv/held/{self.name}"
        if self.session is None:
            self.session = self.ask(agent, "PUT", "/v1/session/create", json.dumps({"TTL": "10s"}).encode()).json()["ID"]
            self.ask(agent, "PUT", f"{key}?acquire={self.session}")
        self.ask(agent, "PUT", f"/v1/session/renew/{self.session}")
        if self.ask(agent, "GET", f"{key}?consistent").json()[0].get("Session") != self.session:
            self.record.violations.append(f"{self.name} has lost its lock")
        self.stopping.wait(0.5)


class Watcher(Client):
    """Follows the route that is its name, with blocking queries."""

    index = 0

    def act(self) -> None:
        index = self.ask(self.agents[0], "GET", f"/v1/{self.name}&index={self.index}&wait=2s", also=(404,)).index
        if index < self.index:
            self.record.violations.append(f"the index of {self.name} went back from {self.index} to {index}")
        self.index = index


class Resolver(Client):
    """Asks DNS for a service that all agents have."""

    def act(self) -> None:
        agent = self.agent()
        try:
            answer = dns.read(dns.ask_udp(DNS_PORT, dns.question("web.service.consul"), DNS_SECONDS_MAX, agent.address))
            problem = None if answer.answer else answer.rcode
        except dns.DnsError as error:
            problem = error
        if problem:
            self.record.violations.append(f"DNS at {agent.name}: {problem}")


class Programs:
    """All of them."""

    def __init__(self, agents: list[Agent]) -> None:
        # No lock is left to its TTL, which each move would renew.
        self.agents, self.record = agents, Record(refusals=Refusals(), abandoned_at=float("inf"))
        # When each switch began and ended.
        self.switches: list[tuple[float, float]] = []
        shared = (agents, self.record, 0)
        self.ledgers = [Ledger(f"ledger-{agent.name}", [agent], self.record, 0) for agent in agents[:3]]
        self.clients = [*self.ledgers, Resolver("resolver", *shared)]
        self.clients += [Holder(agent.name, [agent], self.record, 0) for agent in agents]
        self.clients += [Watcher(route, *shared) for route in ("kv/held/?recurse", "kv/lock/?keys", "health/service/web?passing")]
        self.clients += [Registers(f"client-{number}", *shared) for number in range(3)]
        self.clients += [Locks(f"locker-{number}", *shared, node=agents[0].name) for number in range(2)]
        for client in self.clients:
            client.start()

    def go_on(self) -> None:
        """Waits for new writes, and checks that no request has failed so far."""
        now = time.monotonic()
        wait_until(lambda: all(ledger.answered_since > now for ledger in self.ledgers), SECONDS_MAX, "writes went on")
        same((self.record.violations[:10], dict(self.record.refusals)), ([], {}))
        same([client.name for client in self.clients if not client.is_alive()], [])

    def longest_wait(self, since: float) -> float:
        calls = [call for history in list(self.record.histories.values()) for call in history]
        return max(call.answered - call.called for call in calls if call.answered > since)

    def is_delayed(self, call: Call) -> bool:
        is_refused = call.what[0] == "acquire" and call.answer is False
        return is_refused and any(
            began < call.answered and call.called < end + LOCK_DELAY_SECONDS for began, end in self.switches
        )

    def stop_and_verify(self) -> None:
        for client in self.clients:
            client.stopping.set()
        for client in self.clients:
            client.join()
        record = self.record
        same((record.violations[:10], dict(record.refusals)), ([], {}))
        same(record.acknowledged ^ set(self.agents[0].get("/v1/kv/ledger/?keys")), set())
        assert record.acknowledged and record.locks_taken
        for subject, calls in record.histories.items():
            check("lock" if subject.startswith("lock/") else "register", [call for call in calls if not self.is_delayed(call)])
        print(f"{len(record.acknowledged)} writes kept; {sum(map(len, record.histories.values()))} other calls are linearizable")
