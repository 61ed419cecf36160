"""What happens to bytes and connections: slow readers, half-close, resets, limits and shutdown."""

import os
import select
import socket

from application import Application, connect, echoes, greeted, is_reset, reaches, who
from lib.checks import SECONDS_MAX, same
from lib.sidecars import listens, started, until
from server import QUORATE_BIN, free_port

# Several times what the kernel buffers of all sockets on the way can hold.
BUFFERED_BYTES_MAX = 512 << 20


def a_slow_reader_loses_nothing(port):
    """Writes without reading until the way is full, closes its half, and then reads all."""
    with greeted(port) as connection:
        block, sent = os.urandom(100_003), bytearray()
        while select.select([], [connection], [], 0.5)[1]:
            sent += block[: connection.send(block)]
            assert len(sent) < BUFFERED_BYTES_MAX, "the proxies buffer without a limit"
        same(who(port), "db")
        connection.shutdown(socket.SHUT_WR)
        assert connection.makefile("rb").read() == sent + b"bye"


def streams_end_as_they_would_without_proxies():
    with started() as mesh:
        public, local = free_port(), free_port()
        mesh.intend("web", "db")
        mesh.api("acl/policy", {"Name": "register", "Rules": 'service "db-proxy" { policy = "write" }'})
        token = mesh.api("acl/token", {"Policies": [{"Name": "register"}], "ServiceIdentities": [{"ServiceName": "db"}]})
        flags = ["-service=db", f"-listen=:{public}", f"-service-addr=127.0.0.1:{Application('db').port}"]
        db = mesh.proxy("db", *flags, "-register", "-register-id=a", f"-token={token['SecretID']}")
        mesh.proxy("web", "-service=web", f"-upstream=db:{local}")
        reaches(local, "db")
        same([list(mesh.api(f"agent/{kind}")) for kind in ["services", "checks"]], [["db-proxy-a"], ["db-proxy-a-ttl"]])

        a_slow_reader_loses_nothing(local)
        with connect(local) as early:
            early.sendall(b"before the handshake ")
            early.shutdown(socket.SHUT_WR)
            same(early.makefile("rb").read(), b"db\nbefore the handshake bye")
        with greeted(local) as connection:
            connection.sendall(b"reset")
            assert is_reset(connection)

        held = greeted(local)
        db.terminate()
        assert is_reset(held)
        same(db.wait(SECONDS_MAX), 0)
        db.logs("Closing the remaining connections")
        same((mesh.api("agent/services"), listens(public)), ({}, False))


def connections_are_limited():
    with started() as mesh:
        mesh.intend("db", "db")
        application, local = Application("db"), free_port()
        public = mesh.register("db", application.port, {"Upstreams": [{"DestinationName": "db", "LocalBindPort": local}]})
        command = ["prlimit", "--nofile=144", QUORATE_BIN, "connect", "proxy"]
        proxy = mesh.run("db", *command, CONNECT_SIDECAR_FOR="db", CONSUL_HTTP_TOKEN=mesh.token("db"))
        held = [until("there is room", lambda: greeted(local)) for _ in range(4)]
        same(who(local), "")
        proxy.logs("the limit of 4 connections")
        for connection in held:
            echoes(connection)
            connection.close()
        reaches(local, "db")

        mesh.register("db", application.port, {"Config": {"handshake_timeout_ms": 50}}, public)
        proxy.logs("Starting listener", times=3)
        same(who(public), "")
        proxy.logs("TLS handshake: no answer within 50 ms")


TESTS = [streams_end_as_they_would_without_proxies, connections_are_limited]
