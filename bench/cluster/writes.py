"""Small writes to all agents of a cluster, one after the other without waiting for answers. They show, to a few
milliseconds, when the cluster takes writes, whatever single requests hang on.
"""

import asyncio
import itertools
import threading
import time

from lib.agents import HTTP_PORT, POLL_SECONDS, Agent
from server import ServerError

# The pause between two writes.
PACE_SECONDS = 0.007
# A write that takes longer is given up; by then others are on their way.
WRITE_SECONDS_MAX = 2
# Far longer than either program needs to replace a leader.
OUTAGE_SECONDS_MAX = 60
REQUEST = b"PUT /v1/kv/bench-probe HTTP/1.1\r\nHost: agent\r\nConnection: close\r\nContent-Length: 1\r\n\r\nx"


class Writes(threading.Thread):
    """Writes for as long as it is used as a context."""

    def __init__(self, agents: list[Agent]):
        super().__init__(daemon=True)
        self._addresses = [agent.address for agent in agents]
        # When the acknowledged writes began and ended.
        self._acknowledged: list[tuple[float, float]] = []
        self._is_over = False

    def __enter__(self) -> "Writes":
        self.start()
        return self

    def __exit__(self, *_) -> None:
        self._is_over = True
        self.join()

    def run(self) -> None:
        """Writes until the context ends."""
        asyncio.run(self._write())

    async def _write(self) -> None:
        tasks = set()
        for address in itertools.cycle(self._addresses):
            if self._is_over:
                return
            task = asyncio.create_task(self._write_once(address))
            tasks.add(task)
            task.add_done_callback(tasks.discard)
            await asyncio.sleep(PACE_SECONDS)

    async def _write_once(self, address: str) -> None:
        began = time.monotonic()
        try:
            async with asyncio.timeout(WRITE_SECONDS_MAX):
                reader, writer = await asyncio.open_connection(address, HTTP_PORT)
                writer.write(REQUEST)
                answer = await reader.read()
                writer.close()
        except (OSError, TimeoutError):
            return
        if answer.startswith(b"HTTP/1.1 200") and answer.rstrip().endswith(b"true"):
            self._acknowledged.append((began, time.monotonic()))

    def next_after(self, moment: float) -> float:
        """Waits for a write that began after `moment`, and returns how long after it that was acknowledged."""
        while True:
            if ends := [end for began, end in self._acknowledged if began >= moment]:
                return min(ends) - moment
            if time.monotonic() > moment + OUTAGE_SECONDS_MAX:
                raise ServerError(f"nobody could write for {OUTAGE_SECONDS_MAX} s")
            time.sleep(POLL_SECONDS)

    def longest_gap(self, moment: float) -> float:
        """The longest time without an acknowledgement since `moment`."""
        ends = sorted([moment, *(end for _, end in self._acknowledged if end >= moment)])
        return max(after - before for before, after in itertools.pairwise([*ends, time.monotonic()]))
