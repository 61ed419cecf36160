"""Records what real agents send each other on loopback, as texts for the tests in wire_recorded.rs.

A line has the kind (a datagram, or what either side of a stream sent), the sender of a datagram or the accepting side of
a stream, and the bytes. README.md says how to run this.
"""

import signal
import socket
import struct
import subprocess
import sys
import threading
import time

PORT = 17946
KEY = "AAECAwQFBgcICQoLDA0ODw=="
NEW_KEY = "EBESExQVFhcYGRobHB0eHyAhIiMkJSYnKCkqKywtLi8="
# More datagrams of the same length from the same sender are the same messages again.
REPEATED_MAX = 1


class Capture:
    """Collects the datagrams and streams of all agents while it is open."""

    def __enter__(self):
        self.lines, self.streams, self.is_done = [], {}, False
        self.socket = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(3))
        self.socket.bind(("lo", 0))
        self.socket.settimeout(0.2)
        self.thread = threading.Thread(target=self.run)
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.is_done = True
        self.thread.join()

    def run(self):
        while not self.is_done:
            try:
                frame, (_, _, kind, _, _) = self.socket.recvfrom(1 << 17)
            except TimeoutError:
                continue
            # Each packet passes loopback twice.
            if kind == socket.PACKET_OUTGOING and frame[12:14] == b"\x08\x00":
                self.packet(frame[14:])

    def packet(self, ip):
        body = ip[(ip[0] & 15) * 4 : struct.unpack(">H", ip[2:4])[0]]
        source, target = struct.unpack(">HH", body[:4])
        if PORT not in (source, target) or b"\x7f\x00\x4d" not in (ip[12:15], ip[16:19]):
            return
        if ip[9] == socket.IPPROTO_UDP:
            self.lines.append(("datagram", ip[15], body[8:]))
        elif ip[9] == socket.IPPROTO_TCP:
            self.segment((ip[12:20], source, target), body)

    def segment(self, stream, body):
        number = struct.unpack(">I", body[4:8])[0]
        is_first = body[13] & 2
        if is_first:
            is_request = stream[2] == PORT
            side = ("request", stream[0][7], bytearray()) if is_request else ("answer", stream[0][3], bytearray())
            self.streams[stream] = (number + 1, side[2])
            self.lines.append(side)
        elif stream in self.streams:
            start, content = self.streams[stream]
            data = body[(body[12] >> 4) * 4 :]
            content[number - start : number - start + len(data)] = data

    def write(self, path):
        seen = {}
        with open(path, "w") as file:
            for kind, host, content in self.lines:
                alike = (kind, host, len(content))
                seen[alike] = seen.get(alike, 0) + 1
                if content and seen[alike] <= REPEATED_MAX:
                    file.write(f"{kind} n{host} {content.hex()}\n")


def agent(host, *arguments):
    """Starts serf on an address of its own."""
    command = ["serf", "agent", f"-node=n{host}", f"-bind=127.0.77.{host}:{PORT}", f"-rpc-addr=127.0.77.{host}:17373"]
    command += ["-profile=local", "-tag=role=web", f"-tag=dc=d{host}", "-event-handler=query:load=echo 42", *arguments]
    process = subprocess.Popen(command, stdout=subprocess.DEVNULL)
    time.sleep(0.7)
    return process


def serf(host, command, *arguments):
    subprocess.run(["serf", command, f"-rpc-addr=127.0.77.{host}:17373", *arguments])


def events():
    serf(1, "event", "deploy", "v1")
    serf(2, "event", "-coalesce=false", "restart")
    time.sleep(0.5)
    serf(1, "query", "-timeout=300ms", "-node=n2", "-tag=role=w.*", "-relay-factor=1", "load", "now")
    serf(1, "query", "-timeout=300ms", "-no-ack", "uptime")


def plain():
    """Three agents. A fourth claims the name of one. Then another one is stopped, so that the others suspect it."""
    agents = [agent(1, "-disable-compression")]
    agents += [agent(host, "-disable-compression", f"-join=127.0.77.1:{PORT}") for host in (2, 3)]
    events()
    agents.append(agent(4, "-disable-compression", f"-join=127.0.77.1:{PORT}", "-node=n2"))
    time.sleep(3)
    agents[2].send_signal(signal.SIGSTOP)
    time.sleep(6)
    agents[2].send_signal(signal.SIGCONT)
    time.sleep(2)
    serf(3, "leave")
    serf(2, "leave")
    return agents


def encrypted():
    """Two agents that compress and encrypt, through a change of keys."""
    agents = [agent(1, f"-encrypt={KEY}"), agent(2, f"-encrypt={KEY}", f"-join=127.0.77.1:{PORT}")]
    events()
    for change in ("-list", f"-install={NEW_KEY}", f"-use={NEW_KEY}", f"-remove={KEY}", f"-remove={NEW_KEY}"):
        serf(1, "keys", change)
    time.sleep(1)
    serf(2, "leave")
    return agents


def memberlist(*command):
    """What serf does not use: see members.go."""
    subprocess.run(command, check=True)
    return []


def main(path, scenario, *arguments):
    with Capture() as capture:
        for process in {"plain": plain, "encrypted": encrypted, "memberlist": memberlist}[scenario](*arguments):
            process.kill()
    capture.write(path)


main(*sys.argv[1:])
