"""Just enough of a MariaDB server to pass for a writable primary without replicas."""

import socketserver
import threading

MORE = 8


def start(address: tuple[str, int]) -> None:
    """Starts one, which runs until the program ends."""
    socketserver.ThreadingTCPServer.allow_reuse_address = socketserver.ThreadingTCPServer.daemon_threads = True
    threading.Thread(target=socketserver.ThreadingTCPServer(address, Session).serve_forever, daemon=True).start()


class Session(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        self.send(0, [bytes([10]) + bytes(48)])
        self.receive()
        self.send(2, [bytes(7)])
        while request := self.receive():
            *statements, last = request.split("; ")
            self.send(1, [packet for text in statements for packet in answer(text, MORE)] + answer(last, 0))

    def send(self, first: int, packets: list[bytes]) -> None:
        numbered = enumerate(packets, first)
        self.wfile.write(b"".join(len(it).to_bytes(3, "little") + bytes([number]) + it for number, it in numbered))

    def receive(self) -> str:
        return self.rfile.read(int.from_bytes(self.rfile.read(4)[:3], "little")).decode(errors="replace")


def answer(statement: str, more: int) -> list[bytes]:
    """The packets that answer a statement."""
    if "@@version" in statement:
        columns, rows = ["version", "id"], [["10.11.6-MariaDB", "1"]]
    elif "SELECT" in statement or "SHOW" in statement:
        columns, rows = ["Variable_name", "Value"], [["server_id", "1"]] if "VARIABLES" in statement else []
    else:
        return [bytes([0, 0, 0, more, 0, 0, 0])]
    end = bytes([0xFE, 0, 0, more, 0])
    return [bytes([2]), *(counted(["", "", "", "", name]) for name in columns), end, *map(counted, rows), end]


def counted(texts: list[str]) -> bytes:
    return b"".join(bytes([len(text)]) + text.encode() for text in texts)
