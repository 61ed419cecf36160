"""An application that writes to every database server that lets it, and records each row that was acknowledged."""

import bisect
import itertools
import threading
import time
from typing import NamedTuple

import pymysql
from databases import SECONDS_MAX, Database, wait

# The pause between two writes to one server, and so the resolution of all measured times.
PAUSE_SECONDS = 0.02


class Row(NamedTuple):
    """An acknowledged write."""

    id: int
    database: Database
    sent: float
    acknowledged: float


class Writers:
    """A thread for each server, with an account that must obey `read_only`."""

    def __init__(self, databases: list[Database]):
        self.rows: list[Row] = []
        self._ids = itertools.count(1)
        self._threads: dict[Database, list[tuple[threading.Thread, threading.Event]]] = {}
        self.start(*databases)

    def start(self, *databases: Database, user: str = "app", seconds: float = SECONDS_MAX) -> None:
        """Starts a further writer for each of these, which waits this long for an answer."""
        for database in databases:
            stop = threading.Event()
            thread = threading.Thread(target=self._run, args=(database, stop, user, seconds), daemon=True)
            self._threads.setdefault(database, []).append((thread, stop))
            thread.start()

    def stop(self, *databases: Database) -> None:
        """Stops writing to these, or to all, and waits for the last answers."""
        writers = [it for database in databases or list(self._threads) for it in self._threads.pop(database, [])]
        for _, stop in writers:
            stop.set()
        for thread, _ in writers:
            thread.join()

    def write(self, database: Database, count: int) -> None:
        """Writes this many rows, each in its own transaction."""
        with database.connect("app") as session:
            for _ in range(count):
                self._insert(database, session)

    def first_row(self, since: float, but: Database | None = None) -> Row:
        """Waits for a write that was sent after `since` to be acknowledged, by any server but one."""
        # They are in the order of their acknowledgements, give or take a thread's delay.
        start = bisect.bisect(self.rows, since - SECONDS_MAX, key=lambda row: row.acknowledged)
        rows = lambda: (row for row in self.rows[start:] if row.sent > since and row.database is not but)  # noqa: E731
        return wait(lambda: next(rows(), None), "a write is acknowledged")

    def primaries(self) -> list[Database]:
        """The servers that have acknowledged writes, in turn. Two that are writable at once alternate."""
        rows = sorted(self.rows, key=lambda row: row.sent)
        return [database for database, _ in itertools.groupby(row.database for row in rows)]

    def _insert(self, database: Database, session: pymysql.Connection) -> None:
        id, sent = next(self._ids), time.monotonic()
        session.query(f"INSERT INTO test.t (id) VALUES ({id})")
        self.rows.append(Row(id, database, sent, time.monotonic()))

    def _run(self, database: Database, stop: threading.Event, user: str, seconds: float) -> None:
        session = None
        while not stop.wait(PAUSE_SECONDS):
            try:
                session = session if session and session.open else database.connect(user, seconds)
                self._insert(database, session)
            except pymysql.Error as error:
                is_read_only = error.args[0] == 1290
                session = session if is_read_only else None
