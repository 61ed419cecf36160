"""The clients that care about changes: blocking queries and DNS queries, at an agent's default ports."""

import http.client
import socket
import threading

from catalog import TIMEOUT_SECONDS, marker


class Watcher:
    """Repeats a blocking query until its agent ends. It doesn't parse answers, which would starve the agents."""

    def __init__(self, address: str, path: str) -> None:
        self.answers = 0
        self._connection = http.client.HTTPConnection(address, 8500)
        self._path = path
        self._body = b""
        self._error: Exception | None = None
        self._changed = threading.Condition()
        threading.Thread(target=self._watch, daemon=True).start()

    def _watch(self) -> None:
        index = "0"
        try:
            while True:
                self._connection.request("GET", f"/v1/{self._path}&index={index}")
                answer = self._connection.getresponse()
                body = answer.read()
                if answer.status != 200:
                    raise http.client.HTTPException(f"{answer.status} {body!r}")
                index = answer.headers["X-Consul-Index"]
                with self._changed:
                    self._body = body
                    self.answers += 1
                    self._changed.notify_all()
        except (OSError, http.client.HTTPException) as error:
            with self._changed:
                self._error = error
                self._changed.notify_all()

    def expect(self, change: int) -> None:
        """Waits until the latest answer reflects this change."""
        text = marker(change).encode()
        with self._changed:
            if not self._changed.wait_for(lambda: self._error or text in self._body, TIMEOUT_SECONDS) or self._error:
                raise RuntimeError(f"{self._connection.host}: {self._path} missed change {change}") from self._error


def resolve(address: str, service: str, transport: socket.SocketKind = socket.SOCK_DGRAM) -> int:
    """The number of A records in the answer for a service."""
    name = b"".join(bytes([len(label)]) + label for label in f"{service}.service.consul.".encode().split(b"."))
    query = b"\0\1\0\0\0\1\0\0\0\0\0\0" + name + b"\0\1\0\1"
    length = len(query).to_bytes(2, "big") if transport == socket.SOCK_STREAM else b""
    with socket.socket(socket.AF_INET, transport) as connection, connection.makefile("rb") as answer:
        connection.settimeout(TIMEOUT_SECONDS)
        connection.connect((address, 8600))
        connection.sendall(length + query)
        header = answer.read(len(length) + 12)[len(length) :]
    # Only NOERROR and NXDOMAIN say how many instances there are.
    if (code := header[3] & 15) not in (0, 3):
        raise RuntimeError(f"{address}: DNS error {code} for {service}")
    return int.from_bytes(header[6:8], "big")


def expect_addresses(address: str) -> None:
    """Sends one query for `big`, whose answer must not be empty."""
    if not resolve(address, "big"):
        raise RuntimeError(f"{address}: DNS has no addresses for big")
