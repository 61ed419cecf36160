"""The timeouts of `http_config`. No check depends on how fast the machine is."""

import contextlib
import socket
import time

from lib.checks import SECONDS_MAX, same
from stage import staged, until


def send(agent, request):
    connection = socket.socket()
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    connection.settimeout(SECONDS_MAX)
    connection.connect(("127.0.0.1", agent.http_port))
    connection.sendall(request)
    return connection


@staged
def a_slow_body_is_refused_and_a_head_may_take_longer(stage):
    agent = stage.start('http_config { read_timeout = "1s" write_timeout = "1s" read_header_timeout = "1h" }')
    with send(agent, b"GET /v1/status/leader HTTP/1.1\r\n") as slow_head:
        with send(agent, b"PUT /v1/kv/a HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\nabc") as slow_body:
            answer = slow_body.makefile("rb").read()
            assert answer.startswith(b"HTTP/1.1 408") and b"read_timeout" in answer, answer
        # Longer than both timeouts, and than the default for a head.
        same(agent.ask("PUT", "/v1/kv/a", b"").status, 200)
        index = agent.ask("GET", "/v1/kv/a").header("X-Consul-Index")
        answer = agent.ask("GET", f"/v1/kv/a?index={index}&wait=10s")
        assert answer.status == 200 and answer.seconds >= 10, answer
        slow_head.sendall(b"Host: a\r\n\r\n")
        same(slow_head.recv(12), b"HTTP/1.1 200")
    assert "restart: http_config.read_header_timeout" in agent.reload("")


@staged
def only_an_idle_connection_is_closed(stage):
    agent = stage.start('http_config { idle_timeout = "1s" }')
    request = b"OPTIONS /v1/kv/a HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\nx"

    def outlasts_the_timeout():
        with contextlib.suppress(ConnectionError), send(agent, b"") as connection:
            for _ in range(40):
                connection.sendall(request)
                if not connection.recv(4096):
                    return False
                time.sleep(0.05)
            return connection.recv(4096) == b""
        return False

    # A stall of this program makes the connection idle, so it may take more than one attempt.
    until("a busy connection stays open", outlasts_the_timeout)


@staged
def a_slow_reader_is_disconnected(stage):
    agent = stage.start('http_config { write_timeout = "1s" }')
    same(agent.ask("PUT", "/v1/kv/a", b"x" * 500_000).status, 200)
    # More than the kernel buffers. The client keeps reading, so it never counts as stalled.
    with send(agent, b"GET /v1/kv/a?raw HTTP/1.1\r\nHost: a\r\n\r\n" * 100) as connection:
        with contextlib.suppress(ConnectionResetError):
            same(connection.recv(12), b"HTTP/1.1 200")

        def is_closed():
            with contextlib.suppress(ConnectionError):
                connection.recv(4096)
            return agent.metric("quorate_http_connections") == 1

        until("the connection is closed", is_closed)


TESTS = [a_slow_body_is_refused_and_a_head_may_take_longer, only_an_idle_connection_is_closed, a_slow_reader_is_disconnected]
