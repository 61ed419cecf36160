"""The connections to Consul's servers, where they depend on how the real program treats streams and sockets."""

import contextlib
import gzip
import os
import signal
import socket

from lib.agents import HTTP_PORT
from lib.checks import SECONDS_MAX, same
from lib.members import MANAGER, Member
from stage import Stage

# More than twice the streams that a server lets wait, from enough addresses to stay within the limit for each client.
QUERIES, CLIENTS = 700, 10


def park(agent: Member, number: int, index: int) -> socket.socket:
    """Sends a blocking query that the agent can't share with the others."""
    client = socket.create_connection((agent.address, HTTP_PORT), SECONDS_MAX, (f"127.0.1.{1 + number % CLIENTS}", 0))
    target = f"/v1/kv/burst?keys&separator={number}&index={index}"
    client.sendall(f"GET {target} HTTP/1.1\r\nHost: agent\r\nX-Consul-Token: {MANAGER}\r\n\r\n".encode())
    return client


def a_burst_of_blocking_queries_holds_up_no_write(stage: Stage) -> None:
    stage.agent.must("PUT", "kv/burst", 1)
    index = stage.agent.must("GET", "kv/burst")[0]["ModifyIndex"]
    with contextlib.ExitStack() as stack:
        stage.server.process.send_signal(signal.SIGSTOP)
        try:
            clients = [stack.enter_context(park(stage.agent, number, index)) for number in range(QUERIES)]
            for client in clients[: QUERIES // 2]:
                client.close()
        finally:
            stage.server.process.send_signal(signal.SIGCONT)
        stage.agent.must("PUT", "kv/burst/new", 2)
        same({client.recv(12) for client in clients[QUERIES // 2 :]}, {b"HTTP/1.1 200"})


def long_values_and_snapshots_arrive_whole(stage: Stage) -> None:
    value = os.urandom(500_000)
    same(stage.agent.exchange("PUT", "kv/long", value).status, 200)
    assert stage.agent.exchange("GET", "kv/long?raw").body == value
    for _ in range(5):
        archive = stage.agent.exchange("GET", "snapshot").body
        assert value in gzip.decompress(archive)
        same(stage.agent.exchange("PUT", "snapshot", archive, token="").status, 403)


TRANSPORT_TESTS = [a_burst_of_blocking_queries_holds_up_no_write, long_values_and_snapshots_arrive_whole]
