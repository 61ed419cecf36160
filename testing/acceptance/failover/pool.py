"""An application with SQLAlchemy's connection pool. Like most, it keeps a connection that gets a read-only error."""

import contextlib
import itertools
import subprocess
import threading
import time
from collections.abc import Callable, Iterator

import pymysql
import sqlalchemy
from databases import SECONDS_MAX, wait
from stage import Stage
from writers import PAUSE_SECONDS, Row

# Above those of the stage's own writers.
IDS = itertools.count(10**9)


class Pool:
    """A thread for each connection. Its rows are counted with the stage's."""

    def __init__(self, stage: Stage, address: Callable[[], tuple[str, int]], size: int = 8, pause: float = PAUSE_SECONDS) -> None:
        self.stage, self.address, self.pause = stage, address, pause
        self.rows: list[list[Row]] = [[] for _ in range(size)]
        self._stop = threading.Event()
        self._engine = sqlalchemy.create_engine(
            "mysql+pymysql://", creator=self._connect, pool_size=size, max_overflow=0, isolation_level="AUTOCOMMIT"
        )

    @contextlib.contextmanager
    def running(self) -> Iterator["Pool"]:
        """Writes for the time of the context. Each thread has written once when that begins."""
        threads = [threading.Thread(target=self._run, args=(rows,), daemon=True) for rows in self.rows]
        for thread in threads:
            thread.start()
        try:
            wait(lambda: all(self.rows), "the pool writes")
            yield self
        finally:
            self._stop.set()
        for thread in threads:
            thread.join()

    def wait_until_at(self, port: int) -> None:
        """Waits until each thread has written a new row to this server."""
        since = time.monotonic()
        is_there = lambda rows: rows[-1].database.port == port and rows[-1].sent > since
        wait(lambda: all(map(is_there, self.rows)), "all pooled connections commit again")

    def pause_until(self, new_port: int) -> float:
        """Waits until each thread writes to this server. Returns the longest time for which one had no commit."""
        self.wait_until_at(new_port)
        moves = [[pair for pair in itertools.pairwise(rows) if pair[0].database is not pair[1].database] for rows in self.rows]
        return max(after.acknowledged - before.acknowledged for *_, (before, after) in moves)

    def _connect(self) -> pymysql.Connection:
        try:
            host, port = self.address()
        except (ValueError, subprocess.CalledProcessError) as error:
            raise pymysql.OperationalError("the lookup has failed") from error
        return pymysql.connect(host=host, port=port, user="pooled", read_timeout=SECONDS_MAX)

    def _run(self, rows: list[Row]) -> None:
        while not self._stop.wait(self.pause):
            with contextlib.suppress(sqlalchemy.exc.DBAPIError), self._engine.connect() as session:
                port = session.exec_driver_sql("SELECT @@port").scalar()
                id, sent = next(IDS), time.monotonic()
                session.exec_driver_sql(f"INSERT INTO test.t (id) VALUES ({id})")
                rows.append(Row(id, next(it for it in self.stage.databases if it.port == port), sent, time.monotonic()))
                self.stage.writers.rows.append(rows[-1])


def by_key(stage: Stage) -> tuple[str, int]:
    host, port = (stage.published() or "").split(":")
    return host, int(port)


def by_name(stage: Stage) -> tuple[str, int]:
    """The SRV record has the port. If a failover comes between the two lookups, the connection fails."""
    (address,), (port,) = stage.resolve("primary", "A"), stage.dig("primary")
    return address, port
