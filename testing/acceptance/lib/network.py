"""A network inside this machine: hosts in namespaces of their own, a switch between them, and faults on each way.

`enter()` puts the calling program into new namespaces, so nothing it makes is visible outside, two runs don't meet, and
the kernel removes everything with the program. It needs root.

Without faults, packets take the kernel's own way over a bridge. A fault on the way from one host to another routes just
these packets through a relay in this program, which loses or delays them. So each direction has its own faults, the
sender notices nothing, and the program itself always reaches every host.
"""

import contextlib
import fcntl
import heapq
import os
import random
import select
import struct
import subprocess
import sys
import threading
import time
from dataclasses import dataclass

ENTERED = "ACCEPTANCE_NETWORK"
SUBNET = "10.77.{}.{}"
# The program's own address on the switch.
OWN_ADDRESS = SUBNET.format(255, 254)
# From <linux/if_tun.h>: make a device that carries IP packets without a header before them.
TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454CA, 0x0001, 0x1000
PACKET_BYTES_MAX = 65_536
# What a real router would hold back before it drops; a second of traffic between busy servers.
DELAYED_PACKETS_MAX = 10_000


@dataclass(frozen=True)
class Fault:
    """What happens to packets from one host to another."""

    loss: float = 0.0
    # The shortest and the longest delay. Packets with different delays overtake each other.
    delay_seconds: tuple[float, float] = (0.0, 0.0)


CUT = Fault(loss=1.0)


def enter() -> None:
    """Starts this program again inside new namespaces, unless it is there already."""
    if os.environ.get(ENTERED) == str(os.getpid()):
        return
    if os.geteuid() != 0:
        sys.exit(f"{sys.argv[0]} needs root, to make network namespaces")
    os.environ[ENTERED] = str(os.getpid())
    os.execvp("unshare", ["unshare", "--net", "--mount", "--", sys.executable, "-B", *sys.argv])


class Host:
    """A network namespace with an address on the switch."""

    def __init__(self, name: str, number: int):
        self.name, self.address = name, SUBNET.format(0, number)
        ip("netns", "add", name)
        ip("link", "add", f"to-{name}", "type", "veth", "peer", "name", "eth0", "netns", name)
        ip("link", "set", f"to-{name}", "master", "switch", "up")
        self.relay = open_tunnel(f"relay-{name}")
        ip("link", "set", f"relay-{name}", "netns", name, "name", "relay")
        self.configure("addr add 127.0.0.1/8 dev lo", "link set lo up", "link set eth0 up", "link set relay up")
        self.add_address(self.address)

    def add_address(self, address: str) -> None:
        """Gives the host one more address."""
        self.configure(f"addr add {address}/16 dev eth0")

    def configure(self, *commands: str) -> None:
        """Runs commands of `ip` on this host."""
        ip("-n", self.name, "-batch", "-", text="\n".join(commands))

    def command(self, *command: str) -> list[str]:
        """A command line that runs a command on this host. The process that starts it becomes the command."""
        return ["nsenter", f"--net=/run/netns/{self.name}", "--", *command]


class Network:
    """The switch, the hosts and the faults between them."""

    def __init__(self, seed: int = 0):
        self.hosts: dict[str, Host] = {}
        self._dice = random.Random(seed)
        # By the addresses of sender and receiver, as packets name them.
        self._faults: dict[tuple[str, str], Fault] = {}
        self._relays: dict[str, int] = {}
        os.makedirs("/run/netns", exist_ok=True)
        # Its own directory of names, so that two runs can both have a host s1.
        subprocess.run(["mount", "-t", "tmpfs", "tmpfs", "/run/netns"], check=True)
        ip("link", "set", "lo", "up")
        ip("link", "add", "switch", "type", "bridge")
        ip("addr", "add", f"{OWN_ADDRESS}/16", "dev", "switch")
        ip("link", "set", "switch", "up")
        self._poll = select.poll()
        threading.Thread(target=self._relay, daemon=True).start()

    def add_host(self, name: str) -> Host:
        """Connects a new host."""
        host = self.hosts[name] = Host(name, len(self.hosts) + 1)
        self._relays[host.address] = host.relay
        self._poll.register(host.relay, select.POLLIN)
        return host

    def set_faults(self, faults: dict[tuple[str, str], Fault]) -> None:
        """Replaces all faults by these, each on the way from the first host to the second."""
        before, self._faults = self._faults, {self._way(*names): fault for names, fault in faults.items()}
        for host in self.hosts.values():
            ways = {way for way in before.keys() ^ self._faults.keys() if way[0] == host.address}
            verbs = {way: "add" if way in self._faults else "del" for way in ways}
            if ways:
                host.configure(*(f"route {verbs[way]} {way[1]} dev relay src {way[0]}" for way in ways))

    def _way(self, sender: str, receiver: str) -> tuple[str, str]:
        return self.hosts[sender].address, self.hosts[receiver].address

    def heal(self) -> None:
        """Ends all faults."""
        self.set_faults({})

    def _relay(self) -> None:
        """Passes on the packets that were sent here, after their faults."""
        delayed: list[tuple[float, int, int, bytes]] = []
        count = 0
        while True:
            wait = max(0.0, delayed[0][0] - time.monotonic()) if delayed else 0.1
            for relay, _ in self._poll.poll(wait * 1000):
                packet = os.read(relay, PACKET_BYTES_MAX)
                way = address_of(packet, 12), address_of(packet, 16)
                fault, target = self._faults.get(way, Fault()), self._relays.get(way[1])
                if target is None or self._dice.random() < fault.loss or len(delayed) >= DELAYED_PACKETS_MAX:
                    continue
                count += 1
                due = time.monotonic() + self._dice.uniform(*fault.delay_seconds)
                heapq.heappush(delayed, (due, count, target, packet))
            while delayed and delayed[0][0] <= time.monotonic():
                _, _, target, packet = heapq.heappop(delayed)
                os.write(target, packet)


def cut(some: set[str], others: set[str]) -> dict[tuple[str, str], Fault]:
    """Nothing gets from `some` to `others`; the other direction works."""
    return {(a, b): CUT for a in some for b in others if a != b}


def split(some: set[str], others: set[str]) -> dict[tuple[str, str], Fault]:
    """Nothing gets through in either direction."""
    return cut(some, others) | cut(others, some)


@contextlib.contextmanager
def blocked(*ways: str):
    """Stops TCP between this namespace's own addresses. Each way is a selector of `ip rule`."""
    rules = ["pref 2 lookup local", *(f"pref 1 {way} ipproto tcp unreachable" for way in ways)]
    # The usual rule for those addresses comes before any other.
    ip("-batch", "-", text="\n".join([*(f"rule add {rule}" for rule in rules), "rule del pref 0"]))
    try:
        yield
    finally:
        ip("-batch", "-", text="\n".join(["rule add pref 0 lookup local", *(f"rule del {rule}" for rule in rules)]))


def open_tunnel(name: str) -> int:
    """Makes a device whose packets this program reads and writes."""
    tunnel = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(tunnel, TUNSETIFF, struct.pack("16sH22x", name.encode(), IFF_TUN | IFF_NO_PI))
    return tunnel


def address_of(packet: bytes, place: int) -> str:
    """The IPv4 address at this place of a packet's header."""
    return ".".join(str(byte) for byte in packet[place : place + 4])


def ip(*arguments: str, text: str = "") -> None:
    """Runs a command of iproute2."""
    subprocess.run(["ip", *arguments], check=True, input=text.encode())
