"""Clients that take locks, hold them for a while, and give them back in every way there is."""

import json
import time

from clients import PAUSE_SECONDS, Client, Unanswered, Unsent
from linearizability import UNKNOWN, Call

LOCKS = 4
# Consul's shortest.
TTL_SECONDS = 10
# How often a client leaves a lock to the end of its session's time.
ABANDON_SECONDS = 12


class Locks(Client):
    """Takes locks with sessions of its own, and gives them back in every way there is."""

    def __init__(self, *arguments, node: str):
        super().__init__(*arguments)
        # The node that sessions belong to. It must stay in the catalog, or they end with it.
        self.node = node

    def act(self) -> None:
        """The life of one session."""
        abandoned = self.record.abandoned_at + ABANDON_SECONDS < time.monotonic()
        if abandoned:
            self.record.abandoned_at = time.monotonic()
        session = self._create(TTL_SECONDS if abandoned else 0)
        touched: set[str] = set()
        try:
            for _ in range(self.dice.randrange(1, 5)):
                lock = f"lock/{self.dice.randrange(LOCKS)}"
                touched.add(lock)
                self._use(lock, session)
        except Unanswered:
            pass
        if not abandoned:
            self._destroy(session, touched)

    def _create(self, ttl_seconds: int) -> str:
        body = {"Name": self.name, "Node": self.node, "Checks": [], "LockDelay": "0s"}
        created = time.monotonic()
        if ttl_seconds:
            body["TTL"] = f"{ttl_seconds}s"
        session = self.ask(self.agent(), "PUT", "/v1/session/create", json.dumps(body).encode()).json()["ID"]
        if ttl_seconds:
            for lock in range(LOCKS):
                # It may end by itself, but not before its time is over.
                self.record.histories[f"lock/{lock}"].append(Call("ttl", created + ttl_seconds, ("end", session)))
        return session

    def _use(self, lock: str, session: str) -> None:
        """Tries to take the lock, holds it for a moment, and perhaps releases it."""
        if self.call(lock, ("acquire", session), lambda: self._change(lock, "acquire", session)):
            self.record.locks_taken += 1
            self.stopping.wait(self.dice.uniform(0, 4 * PAUSE_SECONDS))
            if self.dice.random() < 0.7:
                self.call(lock, ("release", session), lambda: self._change(lock, "release", session))
        else:
            self.call(lock, ("get",), lambda: self._holder(lock))

    def _change(self, lock: str, verb: str, session: str) -> bool:
        return self.ask(self.agent(), "PUT", f"/v1/kv/{lock}?{verb}={session}", self.name.encode()).json()

    def _holder(self, lock: str) -> str | None:
        answer = self.ask(self.agent(), "GET", f"/v1/kv/{lock}", also=(404,))
        return answer.json()[0].get("Session") if answer.status == 200 else None

    def _destroy(self, session: str, touched: set[str]) -> None:
        """Ends the session, and tries until that is certain."""
        while True:
            called = time.monotonic()
            answered, answer = float("inf"), UNKNOWN
            try:
                answer = self.ask(self.agent(), "PUT", f"/v1/session/destroy/{session}").json()
                answered = time.monotonic()
            except Unsent:
                called = None
            except Unanswered:
                pass
            for lock in touched if called else ():
                self.record.histories[lock].append(Call(self.name, called, ("end", session), answered, answer))
            if answer is not UNKNOWN or self.stopping.wait(5 * PAUSE_SECONDS):
                return
