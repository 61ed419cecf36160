"""Relay logs of MySQL that end after any event of a transaction. Its parallel applier would wait a minute for the rest."""

import contextlib
import socket
import threading

from databases import IS_MYSQL_8, Database, wait
from driver import Driver, insert, settle, story

# A transaction of one row has its GTID, BEGIN, the table's map, the row, and the commit.
EVENTS = 5


class Gate:
    """Stands in for a source, and passes on only so many of its packets. Each event is one."""

    name = "127.0.0.1"

    def __init__(self, source: Database) -> None:
        self.source = source
        self.packets_left: int | None = None
        self.listener = socket.create_server((self.name, 0))
        self.port = self.listener.getsockname()[1]
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self) -> None:
        while True:
            replica, _ = self.listener.accept()
            source = socket.create_connection((self.source.address, self.source.port))
            for direction in self._pass_requests, self._pass_packets:
                threading.Thread(target=direction, args=(replica, source), daemon=True).start()

    def _pass_requests(self, replica: socket.socket, source: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while data := replica.recv(4096):
                source.sendall(data)

    def _pass_packets(self, replica: socket.socket, source: socket.socket) -> None:
        with contextlib.suppress(OSError), source.makefile("rb") as stream:
            while header := stream.read(4):
                packet = header + stream.read(int.from_bytes(header[:3], "little"))
                if self.packets_left == 0:
                    return
                if self.packets_left is not None:
                    self.packets_left -= 1
                replica.sendall(packet)


def stop_in_half_a_transaction(do: Driver, primary: Database, replica: Database, _: Database) -> None:
    gate = Gate(primary)
    for events in range(1, EVENTS):
        gate.packets_left = None
        replica.follow(gate, "MASTER_SSL = 0")
        insert(primary, [-events])
        settle(primary, replica)
        before = replica.channel()["Read_Master_Log_Pos"]
        gate.packets_left = events
        insert(primary, [events])
        wait(lambda before=before: gate.packets_left == 0 and replica.channel()["Read_Master_Log_Pos"] > before, "a part arrives")
        replica.run("STOP SLAVE IO_THREAD")
        wait(lambda: do.channel(replica)["is_applier_idle"], "it is read")
        do(replica, "Stop")
        assert events not in replica.ids()
    replica.follow(primary)
    settle(primary, replica)


if IS_MYSQL_8:
    story()(stop_in_half_a_transaction)
