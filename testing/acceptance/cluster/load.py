"""The load: clients that write, swap, read and lock through any agent while faults last, and remember what they saw.

Each client is a thread. A request without an answer has an unknown outcome, and the histories say so. What a single
answer already proves wrong, such as half a transaction, is a violation at once; the rest is checked at the end.
"""

import itertools
import time

from clients import Client, Record
from lib.agents import POLL_SECONDS, Agent
from locks import Locks
from registers import Registers

REGISTER_CLIENTS, LOCK_CLIENTS = 5, 3
BLOB_BYTES, BLOB_SECONDS = 300_000, 0.25


class Ledger(Client):
    """Writes new keys through one agent, as fast as it answers."""

    answered_since = 0.0

    def act(self) -> None:
        """One put. `answered_since` is when the last one that was acknowledged had begun."""
        key, began = f"ledger/{self.value()}", time.monotonic()
        self.record.attempted.add(key)
        if self.ask(self.agents[0], "PUT", f"/v1/kv/{key}", key.encode()).json():
            self.record.acknowledged.add(key)
            self.record.moments.append(time.monotonic())
            self.answered_since = began


class Filler(Client):
    """Overwrites a key with large values, so that logs are shortened and new servers need snapshots."""

    def act(self) -> None:
        """One large put."""
        self.ask(self.agent(), "PUT", "/v1/kv/blob", self.dice.randbytes(BLOB_BYTES))
        self.stopping.wait(BLOB_SECONDS)


class Load:
    """All clients."""

    def __init__(self, agents: list[Agent], node: str, seed: int):
        self.record = Record(abandoned_at=time.monotonic())
        shared = (agents, self.record, seed)
        self.ledgers = {agent.name: Ledger(f"ledger-{agent.name}", [agent], self.record, seed) for agent in agents}
        self.clients: list[Client] = [*self.ledgers.values(), Filler("filler", *shared)]
        self.clients += [Registers(f"client-{number}", *shared) for number in range(REGISTER_CLIENTS)]
        self.clients += [Locks(f"locker-{number}", *shared, node=node) for number in range(LOCK_CLIENTS)]
        for client in self.clients:
            client.start()

    def writes_since(self, moment: float, seconds: float) -> bool:
        """Whether any agent acknowledges a write that began after this moment, before so many seconds have passed."""
        give_up = time.monotonic() + seconds
        while not (writes := any(ledger.answered_since > moment for ledger in self.ledgers.values())):
            if time.monotonic() > give_up:
                break
            time.sleep(POLL_SECONDS)
        return writes

    def longest_gap(self, begin: float, end: float) -> float:
        """The longest time without an acknowledged write between two moments."""
        moments = [begin, *(moment for moment in self.record.moments if begin <= moment <= end), end]
        return max(after - before for before, after in itertools.pairwise(sorted(moments)))

    def stop(self) -> None:
        """Ends all clients, after their last requests."""
        for client in self.clients:
            client.stopping.set()
        for client in self.clients:
            client.join()
