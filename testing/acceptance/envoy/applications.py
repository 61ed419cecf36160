"""What runs behind the sidecars, and how it is called."""

import contextlib
import functools
import http.client
import http.server
import json
import socket
import socketserver
import threading
from concurrent.futures import ThreadPoolExecutor

import grpc
from lib.checks import SECONDS_MAX

LOOPBACK = "127.0.0.1"
# The answer to a health check, encoded.
SERVING = b"\x08\x01"
# Servers of gRPC stop when nothing refers to them.
_grpc_servers = []


class Web(http.server.BaseHTTPRequestHandler):
    """Answers with its name and the request. /hang never answers, /flaky fails every other time, an upgrade echoes."""

    protocol_version, wbufsize = "HTTP/1.1", -1

    def do_GET(self):
        if self.headers["Upgrade"]:
            self.wfile.write(b"HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n")
            self.wfile.flush()
            self.close_connection = True
            return echo(self.connection)
        if self.path == "/hang":
            self.close_connection = True
            return self.connection.recv(1)
        self.server.flaky += self.path == "/flaky"
        headers = {name.lower(): value for name, value in self.headers.items()}
        body = json.dumps({"name": self.server.name, "path": self.path, "headers": headers}).encode()
        self.send_response(503 if self.path == "/flaky" and self.server.flaky % 2 else 200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        return self.wfile.write(body)

    do_POST = do_GET

    def log_message(self, *_):
        pass


class Echo(socketserver.BaseRequestHandler):
    def handle(self):
        echo(self.request)


class Server(socketserver.ThreadingTCPServer):
    daemon_threads, request_queue_size, flaky = True, 128, 0

    def handle_error(self, *_):
        """Proxies reset connections."""


def echo(connection):
    while data := connection.recv(4096):
        connection.sendall(data)


def serve(protocol, name, address=LOOPBACK, tls=None):
    """Starts an application, and returns its port. Only TCP and HTTP can have TLS."""
    if protocol in ("grpc", "http2"):
        methods = {"Name": grpc.unary_unary_rpc_method_handler(lambda *_: name.encode())}
        services = {"test": methods, "grpc.health.v1.Health": {"Check": grpc.unary_unary_rpc_method_handler(lambda *_: SERVING)}}
        _grpc_servers.append(grpc.server(ThreadPoolExecutor(2), [grpc.method_handlers_generic_handler(*it) for it in services.items()]))
        port = _grpc_servers[-1].add_insecure_port(f"{address}:0")
        _grpc_servers[-1].start()
        return port
    server = Server((address, 0), Web if protocol == "http" else Echo)
    if tls:
        server.socket = tls.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
    server.name = name
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server.server_address[1]


class Named:
    """TLS that asks for a server name."""

    def __init__(self, context, name):
        self.wrap_socket = functools.partial(context.wrap_socket, server_hostname=name)


def endpoint(port):
    """Wherever a port of loopback is expected, an address with a port will do."""
    return port if isinstance(port, tuple) else (LOOPBACK, port)


def connect(port, tls=None):
    connection = socket.create_connection(endpoint(port), SECONDS_MAX)
    return tls.wrap_socket(connection) if tls else connection


def echoes(connection):
    try:
        connection.sendall(b"ping-pong")
        return connection.recv(9) == b"ping-pong"
    except OSError:
        return False


def is_open(port, tls=None):
    """Whether a new connection reaches an echo."""
    try:
        with connect(port, tls) as connection:
            return echoes(connection)
    except OSError:
        return False


def request(port, path="/", method="GET", headers=(), tls=None):
    """The status, the body, as JSON if it is that, and the headers."""
    with contextlib.closing(http.client.HTTPConnection(*endpoint(port))) as connection:
        connection.sock = connect(port, tls)
        connection.putrequest(method, path, skip_host="Host" in dict(headers))
        for header in headers:
            connection.putheader(*header)
        connection.endheaders()
        answer = connection.getresponse()
        body = answer.read().decode()
        return answer.status, json.loads(body) if body.startswith("{") else body, answer.headers


def name_at(port, *arguments, **options):
    """Who answers, or the status."""
    status, body, _ = request(port, *arguments, **options)
    return body["name"] if status == 200 else status


def name_or_closed(port, *arguments, **options):
    """Who answers, the status, or "closed"."""
    try:
        return name_at(port, *arguments, **options)
    except (OSError, http.client.HTTPException):
        return "closed"


def grpc_name(channel):
    try:
        return channel.unary_unary("/test/Name")(b"", timeout=SECONDS_MAX).decode()
    except grpc.RpcError as error:
        raise AssertionError(error) from error
