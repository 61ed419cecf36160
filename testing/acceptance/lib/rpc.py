"""A bare client of Consul's RPC, for what a real agent would never send."""

import contextlib
import socket
import ssl
import struct
from typing import Any, BinaryIO

from lib.checks import SECONDS_MAX
from lib.members import RPC_PORT, Member

# The first bytes of connections.
PLAIN, RAFT, TLS, YAMUX, SNAPSHOT, ENROLMENT, GRPC = 0, 1, 3, 4, 5, 7, 8
# The kinds and the flags of yamux's frames.
DATA, WINDOW, PING = 0, 1, 2
SYN, ACK, FIN, RST = 1, 2, 4, 8
HEADER = struct.Struct(">BBHII")


def pack(value: Any) -> bytes:
    """MessagePack, always in the longest form."""
    match value:
        case None | bool():
            return {None: b"\xc0", False: b"\xc2", True: b"\xc3"}[value]
        case int():
            return struct.pack(">Bq", 0xD3, value)
        case str():
            return pack(value.encode())
        case bytes():
            return struct.pack(">BI", 0xDB, len(value)) + value
        case list():
            return struct.pack(">BI", 0xDD, len(value)) + b"".join(map(pack, value))
    return struct.pack(">BI", 0xDF, len(value)) + b"".join(pack(name) + pack(item) for name, item in value.items())


def take(source: BinaryIO, length: int) -> bytes:
    if len(taken := source.read(length)) < length:
        raise EOFError
    return taken


def unpack(source: BinaryIO) -> Any:
    """Reads one value, in the forms that Quorate writes. Bytes become text."""
    marker = take(source, 1)[0]
    forms = {0xCB: "d", 0xCC: "B", 0xCD: "H", 0xCE: "I", 0xCF: "Q", 0xD3: "q"} | dict(enumerate("HIHIHI", 0xDA))
    if form := forms.get(marker):
        (number,) = struct.unpack(f">{form}", take(source, struct.calcsize(f">{form}")))
    else:
        number = marker if marker < 0x80 else marker & (0x0F if marker < 0xA0 else 0x1F)
    if 0x80 <= marker < 0x90 or marker in (0xDE, 0xDF):
        return {unpack(source): unpack(source) for _ in range(number)}
    if 0x90 <= marker < 0xA0 or marker in (0xDC, 0xDD):
        return [unpack(source) for _ in range(number)]
    if 0xA0 <= marker < 0xC0 or marker in (0xDA, 0xDB):
        return take(source, number).decode(errors="replace")
    return {0xC0: None, 0xC2: False, 0xC3: True}.get(marker, number)


def request(method: str, arguments: Any) -> bytes:
    return pack({"ServiceMethod": method, "Seq": 1}) + pack(arguments)


def frame(stream: int, flags: int, body: bytes = b"", kind: int = DATA) -> bytes:
    return HEADER.pack(0, kind, flags, stream, len(body)) + body


class Link(contextlib.AbstractContextManager):
    """A connection to a server from an agent's address, after these first bytes. In TLS it shows that agent's certificate."""

    def __init__(self, server: Member, agent: Member, *first: int, is_anonymous: bool = False):
        self.socket = socket.create_connection((server.address, RPC_PORT), SECONDS_MAX, (agent.address, 0))
        self.send(bytes(first[:1]))
        if first[:1] in ((TLS,), (ENROLMENT,)):
            ca, certificate, key = (agent.data.parent / agent.settings[f"{name}_file"] for name in ("ca", "cert", "key"))
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            context.load_verify_locations(ca)
            if not is_anonymous:
                context.load_cert_chain(certificate, key)
            self.socket = context.wrap_socket(self.socket, server_hostname=f"server.{server.settings['datacenter']}.consul")
        self.reader = self.socket.makefile("rb")
        self.send(bytes(first[1:]))

    def __exit__(self, *_) -> None:
        self.reader.close()
        self.socket.close()

    def send(self, data: bytes) -> None:
        """If the server has hung up, the next read shows it."""
        with contextlib.suppress(ConnectionError, ssl.SSLError):
            self.socket.sendall(data)

    def exchange(self, data: bytes) -> tuple[str, Any]:
        """The error and the result for a request, without yamux."""
        self.send(data)
        return unpack(self.reader)["Error"], unpack(self.reader)

    def call(self, method: str, **arguments: Any) -> tuple[str, Any]:
        return self.exchange(request(method, arguments))

    def next_body(self) -> tuple[int, bytes]:
        """The stream and the body of the next frame of data."""
        while True:
            _, kind, _, stream, length = HEADER.unpack(take(self.reader, HEADER.size))
            if kind == DATA:
                return stream, take(self.reader, length)

    def ends_silently(self) -> bool:
        """Waits for the next byte, and says whether the server hung up instead."""
        try:
            return not self.reader.read(1)
        except (ConnectionError, ssl.SSLError):
            return True
