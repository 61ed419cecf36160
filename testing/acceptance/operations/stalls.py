"""Consensus goes on while the thread that serves HTTP does not run."""

import contextlib
import ctypes
import os
import pathlib
from collections.abc import Iterator

from lib.agents import Agent, leader_of
from stage import Checks, Stage, eventually, require, writes

# Far more than the election time-out.
STALL_SECONDS = 5
# From <linux/ptrace.h> and <linux/wait.h>. A signal would stop all threads of the process.
PTRACE_DETACH, PTRACE_SEIZE, PTRACE_INTERRUPT = 17, 0x4206, 0x4207
WAIT_FOR_THREADS = 0x40000000


def ptrace(request: int, thread: int) -> None:
    """A request that takes no arguments."""
    if ctypes.CDLL(None, use_errno=True).ptrace(request, thread, None, None) != 0:
        raise OSError(ctypes.get_errno(), f"ptrace of thread {thread} failed")


@contextlib.contextmanager
def http_stalled(server: Agent) -> Iterator[None]:
    """Stops a server's HTTP thread between two requests."""
    tasks = pathlib.Path(f"/proc/{server.process.pid}/task").iterdir()
    task = next(task for task in tasks if (task / "comm").read_text() == "http\n")
    require(lambda: "(http) S" in (task / "stat").read_text(), "the HTTP thread was idle")
    thread = int(task.name)
    ptrace(PTRACE_SEIZE, thread)
    ptrace(PTRACE_INTERRUPT, thread)
    os.waitpid(thread, WAIT_FOR_THREADS)
    try:
        yield
    finally:
        ptrace(PTRACE_DETACH, thread)


def term(server: Agent) -> str:
    """Every election changes it."""
    return server.get("/v1/agent/self")["Stats"]["raft"]["term"]


def stalled_http(stage: Stage) -> Checks:
    """The leader's heartbeats, then an election."""
    servers = stage.servers(3)
    client = stage.client("c1")
    leader = leader_of(servers)
    first, second = (server for server in servers if server is not leader)
    before = term(leader)
    with http_stalled(leader):
        yield "the leader serves no HTTP", leader.get("/v1/status/leader", timeout=STALL_SECONDS) is None
        yield "it still takes writes from other agents", writes(client, "stalled")
    yield "there was no election", term(first) == term(second) == before
    with http_stalled(first), http_stalled(second):
        leader.kill()
        yield "stalled followers elect a leader", eventually(lambda: writes(client, "elected"))


STORIES = [stalled_http]
