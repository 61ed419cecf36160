"""What the kernel says about processes."""

import os
import pathlib

from lib.agents import Agent

TICKS_PER_SECOND = os.sysconf("SC_CLK_TCK")
# The positions of user and system time after the name in /proc/PID/stat.
TIMES = slice(11, 13)


def cpu_seconds(agents: list[Agent]) -> float:
    """The processor time that these agents have used so far."""
    stats = [pathlib.Path(f"/proc/{agent.process.pid}/stat").read_text().rpartition(")")[2].split() for agent in agents]
    return sum(int(ticks) for stat in stats for ticks in stat[TIMES]) / TICKS_PER_SECOND


def resident_megabytes(agent: Agent) -> float:
    """The memory that this agent holds, the pages of its program included."""
    lines = pathlib.Path(f"/proc/{agent.process.pid}/smaps_rollup").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith("Rss:")) * 1024 / 1e6
