"""Clocks, and what the kernel says about processes."""

import pathlib
import statistics
import time
from collections.abc import Callable

SAMPLES = 40
# The resolution of `seconds_until`, unless its caller needs less.
POLL_SECONDS = 0.002
# Consul's longest timeout here is 60 s.
SECONDS_MAX = 90


def cpu_seconds(processes: list[int]) -> float:
    """The processor time that these have used so far. /proc counts in steps of 10 ms, which is too coarse."""
    # The id that clock_getcpuclockid(3) returns on Linux.
    return sum(time.clock_gettime(~process << 3 | 2) for process in processes)


def resident_megabytes(process: int) -> float:
    """The memory that a process holds, the pages of its program included."""
    lines = pathlib.Path(f"/proc/{process}/smaps_rollup").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith("Rss:")) * 1024 / 1e6


def median_ms(call: Callable[[], object]) -> float:
    """How long a call takes."""
    seconds = []
    for _ in range(SAMPLES):
        started = time.monotonic()
        call()
        seconds.append(time.monotonic() - started)
    return statistics.median(seconds) * 1000


def seconds_until(condition: Callable[[], object], pause_seconds: float = POLL_SECONDS) -> float:
    """How long it takes until something holds."""
    started = time.monotonic()
    while not condition():
        if time.monotonic() > started + SECONDS_MAX:
            raise TimeoutError(f"gave up after {SECONDS_MAX} s")
        time.sleep(pause_seconds)
    return time.monotonic() - started
