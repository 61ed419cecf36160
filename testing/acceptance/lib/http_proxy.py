"""An HTTP proxy on loopback that leads every name to one local port, and notes what it was asked for."""

import contextlib
import socket
import socketserver
import threading


class Tunnel(socketserver.StreamRequestHandler):
    rbufsize = 0

    def handle(self):
        head = [self.rfile.readline()]
        while head[-1].strip():
            head.append(self.rfile.readline())
        method, target, _ = head[0].decode().split()
        headers = {name.lower(): value.strip() for name, _, value in (line.decode().partition(":") for line in head[1:])}
        self.server.targets.append(target)
        if headers.get("proxy-authorization") != self.server.authorization:
            self.wfile.write(b"HTTP/1.1 407 Proxy Authentication Required\r\n\r\n")
            return
        with socket.create_connection(("127.0.0.1", self.server.port)) as server:
            if method == "CONNECT":
                self.wfile.write(b"HTTP/1.0 200 Connection established\r\nVia: test\r\n\r\n")
            else:
                path = "/" + target.split("/", 3)[3]
                server.sendall(f"{method} {path} HTTP/1.1\r\n".encode() + b"".join(head[1:]))
            threading.Thread(target=copy, args=(self.connection, server), daemon=True).start()
            copy(server, self.connection)


def copy(source, sink):
    with contextlib.suppress(OSError):
        while chunk := source.recv(1 << 16):
            sink.sendall(chunk)
        sink.shutdown(socket.SHUT_WR)


class Proxy(socketserver.ThreadingTCPServer):
    """`authorization` is the Proxy-Authorization that it requires."""

    daemon_threads = True

    def __init__(self, port, authorization=None):
        super().__init__(("127.0.0.1", 0), Tunnel)
        self.port, self.authorization, self.targets = port, authorization, []
        self.address = f"127.0.0.1:{self.server_address[1]}"
        threading.Thread(target=self.serve_forever, args=(None,), daemon=True).start()

    def handle_error(self, *_):
        """Agents are killed in the middle of their requests."""
