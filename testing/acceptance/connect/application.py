"""A TCP service that knows nothing of TLS, and its clients."""

import contextlib
import pathlib
import socket
import struct
import threading

from lib.checks import SECONDS_MAX, same
from lib.sidecars import LOOPBACK, until


class Application:
    """Greets with its name, echoes, and answers the end of the data with `bye`. `reset` makes it reset the connection."""

    def __init__(self, name: str, path: pathlib.Path | None = None):
        self.name, self.accepted = name, 0
        self.listener = socket.create_server(str(path), family=socket.AF_UNIX) if path else socket.create_server((LOOPBACK, 0))
        self.port = 0 if path else self.listener.getsockname()[1]
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            connection = self.listener.accept()[0]
            self.accepted += 1
            threading.Thread(target=self.serve, args=[connection], daemon=True).start()

    def serve(self, connection):
        with connection, contextlib.suppress(OSError):
            connection.sendall(f"{self.name}\n".encode())
            while data := connection.recv(1 << 16):
                if data == b"reset":
                    connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                    return
                connection.sendall(data)
            connection.sendall(b"bye")


def connect(to: int | pathlib.Path) -> socket.socket:
    connection = socket.socket(socket.AF_INET if isinstance(to, int) else socket.AF_UNIX)
    connection.settimeout(SECONDS_MAX)
    connection.connect((LOOPBACK, to) if isinstance(to, int) else str(to))
    return connection


def line(connection) -> str:
    return connection.makefile("rb", buffering=0).readline().decode().strip()


def echoes(connection) -> None:
    connection.sendall(b"ping\n")
    same(line(connection), "ping")


def greeted(to) -> socket.socket:
    """A connection that has reached an application."""
    connection = connect(to)
    assert line(connection)
    return connection


def who(to) -> str:
    """The application that answers a new connection; empty if a proxy hangs up."""
    with contextlib.suppress(ConnectionResetError), connect(to) as connection:
        if name := line(connection):
            echoes(connection)
        return name
    return ""


def reaches(to, name: str) -> None:
    until(f"{to} leads to {name!r}", lambda: who(to) == name)


def is_reset(connection) -> bool:
    try:
        connection.recv(1)
    except ConnectionResetError:
        return True
    return False
