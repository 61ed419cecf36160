"""Sites with delay between them, and the agents in them. A datacenter's site has its name.

Packets between sites pass the relay of `lib.network`, since not every kernel has netem. This program reaches each host
without delay, like a client on that host.
"""

import concurrent.futures
import itertools
import os
import pathlib
from typing import Any

from lib.network import CUT, Fault, Host, Network
from node import Node
from story import becomes, wait

ROUND_TRIP_SECONDS = 0.05
# These only shorten the start, and keep metrics. Raft, gossip and links have their default timing.
SETTINGS = {
    "retry_interval": "1s",
    "autopilot": {"server_stabilization_time": "0s"},
    "telemetry": {"prometheus_retention_time": "1m", "disable_hostname": True},
}
# Other programs on this machine must neither hold up packets nor cause elections.
NICENESS = -3


class Wan:
    """The process must have entered its own namespaces."""

    def __init__(self, directory: pathlib.Path, is_consul: bool = False):
        os.setpriority(os.PRIO_PROCESS, 0, NICENESS)
        self.directory, self.is_consul, self.network = directory, is_consul, Network()
        self.nodes: list[Node] = []
        self._sites: dict[str, str] = {}
        self._paths: dict[frozenset[str], Fault] = {}
        self._cut_off: set[str] = set()

    def add_host(self, name: str, site: str) -> Host:
        """Connects a new host in a site."""
        host = self.network.add_host(name)
        self._sites[name] = site
        self._route()
        return host

    def add_node(self, datacenter: str, site: str = "", **settings: Any) -> Node:
        """An agent on a new host, not yet started."""
        site = site or datacenter
        host = self.add_host(f"{site}-{list(self._sites.values()).count(site) + 1}", site)
        self.nodes.append(Node(host, self.directory, SETTINGS | {"datacenter": datacenter} | settings, self.is_consul))
        return self.nodes[-1]

    def cluster(self, datacenter: str, count: int = 3, **settings: Any) -> list[Node]:
        """Starts the servers of a datacenter, and returns immediately."""
        servers = [self.add_node(datacenter, **settings) for _ in range(count)]
        bootstrap(servers)
        return servers

    def server(self, datacenter: str, **settings: Any) -> Node:
        """Starts a datacenter with one server, and returns immediately."""
        if self.is_consul:
            # It waits for an election timeout even when it is alone.
            settings["performance"] = {"raft_multiplier": 1}
        return self.cluster(datacenter, 1, **settings)[0]

    def client(self, server: Node, **settings: Any) -> Node:
        """Starts a client agent beside a server, and waits until it is in the catalog."""
        client = self.add_node(server.datacenter, retry_join=[server.address], **settings)
        client.token = server.token
        client.start()
        wait(lambda: client.read(f"health/node/{client}"), f"{client} is registered")
        return client

    def federation(self, *datacenters: str) -> list[Node]:
        """Starts and federates datacenters of one server each. The first is the primary."""
        servers = [self.server(name, primary_datacenter=datacenters[0]) for name in datacenters]
        federate(*servers)
        return servers

    def set_path(self, one: str, other: str, round_trip_seconds: float, loss: float = 0.0) -> None:
        """Sets the distance between two sites, and the share of packets that are lost each way."""
        self._paths[frozenset((one, other))] = Fault(loss, (round_trip_seconds / 2,) * 2)
        self._route()

    def cut_off(self, site: str) -> None:
        """No packet enters or leaves this site."""
        self._cut_off.add(site)
        self._route()

    def reconnect(self, *sites: str) -> None:
        """Ends the cuts of these sites."""
        self._cut_off -= set(sites)
        self._route()

    def heal(self) -> None:
        """Ends all cuts."""
        self.reconnect(*self._cut_off)

    def end(self) -> None:
        """Kills all agents."""
        for node in filter(Node.is_running, self.nodes):
            node.kill()

    def _route(self) -> None:
        faults, usual = {}, Fault(0.0, (ROUND_TRIP_SECONDS / 2,) * 2)
        for sender, receiver in itertools.permutations(self._sites, 2):
            sites = frozenset((self._sites[sender], self._sites[receiver]))
            if len(sites) == 2:
                faults[sender, receiver] = CUT if sites & self._cut_off else self._paths.get(sites, usual)
        self.network.set_faults(faults)


def bootstrap(servers: list[Node]) -> None:
    """Starts agents as the servers of a new cluster."""
    for server in servers:
        others = [other.address for other in servers if other is not server]
        server.settings |= {"server": True, "bootstrap_expect": len(servers), "retry_join": others}
        server.start()


def ready(*servers: Node) -> None:
    """Waits until each has a leader, and all servers of its cluster vote."""
    for server in servers:
        wait(lambda it=server: it.read("status/leader"), f"{server} has a leader")
        becomes(lambda it=server: len(it.read("status/peers")), server.settings["bootstrap_expect"])


def leader(servers: list[Node]) -> Node:
    """Waits until one of these says that it leads."""
    return wait(lambda: next((it for it in servers if it.read("status/leader") == f"{it.address}:8300"), None), "a leader")


def federate(first: Node, *others: Node) -> None:
    """Joins servers over the WAN, and waits until each reaches all of their datacenters."""
    ready(first, *others)
    for server in others:
        server.put(f"agent/join/{first.address}?wan=1")
    linked(first, *others)


def linked(*servers: Node) -> None:
    """Waits until each of these reaches the datacenters of the others."""

    def reach_all(server: Node) -> None:
        for datacenter in {other.datacenter for other in servers}:
            wait(lambda name=datacenter: server.read(f"status/leader?dc={name}"), f"{server} reaches {datacenter}")

    with concurrent.futures.ThreadPoolExecutor(len(servers)) as pool:
        list(pool.map(reach_all, servers))
