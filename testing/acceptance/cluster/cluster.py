"""The cluster under test: servers and client agents on hosts of their own, each with a small disk and a clock that can
be set.
"""

import mmap
import pathlib
import shutil
import struct
import subprocess
import time

from lib.agents import Agent, client_arguments, have_formed, leader_of, server_arguments, wait_until
from lib.network import Network, split
from load import Load
from server import IS_CONSUL

SERVERS, SPARE_SERVERS, CLIENT_AGENTS = ["s1", "s2", "s3"], ["s4", "s5"], ["c1", "c2"]
# Small enough that logs are shortened often and that the disk is soon full; large enough for two log files.
DISK_MEGABYTES = 96
# How long a fault may have consequences. On an idle machine it is a second, for Consul up to a minute.
WHOLE_SECONDS_MAX = 90 if IS_CONSUL else 40


class Machine(Agent):
    """An agent with what it runs on."""

    def __init__(self, network: Network, directory: pathlib.Path, arguments: list[str], name: str):
        super().__init__(network.hosts[name], directory, arguments, IS_CONSUL)
        self.data.mkdir()
        subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={DISK_MEGABYTES}m", name, self.data], check=True)
        offset = directory / f"{name}.clock"
        offset.write_bytes(bytes(8))
        with offset.open("r+b") as file:
            self._clock = mmap.mmap(file.fileno(), 8)
        self.environment = {"LD_PRELOAD": str(directory / "clock.so"), "CLOCK_OFFSET_FILE": str(offset)}

    def set_clock(self, offset_seconds: int) -> None:
        """Sets the wall clock to this much after the machine's."""
        self._clock[:] = struct.pack("=q", offset_seconds)

    def wipe(self) -> None:
        """Removes all data, as a new disk would."""
        for entry in self.data.iterdir():
            shutil.rmtree(entry) if entry.is_dir() else entry.unlink()

    def fill_disk(self) -> pathlib.Path:
        """Uses up all free space, by the file that is returned."""
        filler = self.data / "filler"
        with filler.open("wb", buffering=0) as file:
            try:
                while True:
                    file.write(bytes(65_536))
            except OSError:
                return filler


class Cluster:
    """The agents, the network between them, and the load."""

    def __init__(self, directory: pathlib.Path, seed: int):
        self.network, self.directory = Network(seed), directory
        for name in [*SERVERS, *SPARE_SERVERS, *CLIENT_AGENTS]:
            self.network.add_host(name)
        source = pathlib.Path(__file__).with_name("clock.c")
        subprocess.run(["cc", "-O1", "-shared", "-fPIC", "-o", directory / "clock.so", source], check=True)
        join = [self.network.hosts[name] for name in SERVERS]
        self.agents: dict[str, Machine] = {}
        for name in self.network.hosts:
            # Servers that come later join, and never form a cluster of their own.
            expect = len(SERVERS) if name in SERVERS else 0
            arguments = client_arguments(join) if name in CLIENT_AGENTS else server_arguments(expect, join)
            self.agents[name] = Machine(self.network, directory, arguments, name)
        # The names of those that should be servers of the cluster now.
        self.servers = set(SERVERS)
        # Whether the last fault is over in every respect.
        self.is_whole = False
        self.load: Load | None = None

    def form(self, seed: int) -> str:
        """Starts the servers and client agents, and the load as soon as all are there."""
        began = time.monotonic()
        for name in [*SERVERS, *CLIENT_AGENTS]:
            self.agents[name].start()
        first = self.agents[SERVERS[0]]
        wait_until(self.is_complete, WHOLE_SECONDS_MAX, "the servers formed a cluster")
        # New servers vote after a second of health, not ten; and on a busy machine health is a matter of patience.
        settings = {"CleanupDeadServers": True, "ServerStabilizationTime": "1s"}
        settings |= {"LastContactThreshold": "2s", "MaxTrailingLogs": 2_500}
        configure = lambda: first.request("PUT", "/v1/operator/autopilot/configuration", settings)[0] == 200  # noqa: E731
        wait_until(configure, WHOLE_SECONDS_MAX, "autopilot was configured")
        is_known = lambda: all(first.get(f"/v1/catalog/node/{name}") for name in CLIENT_AGENTS)  # noqa: E731
        wait_until(is_known, WHOLE_SECONDS_MAX, "the client agents were in the catalog")
        self.load = Load([self.agents[name] for name in [*SERVERS, *CLIENT_AGENTS]], CLIENT_AGENTS[0], seed)
        return f"{time.monotonic() - began:.2f} s"

    def is_complete(self) -> bool:
        """Whether exactly the servers that should are in the cluster, and vote."""
        return have_formed(self._servers())

    def leader(self) -> Machine:
        """The server that leads."""
        return leader_of(self._servers())

    def _servers(self) -> list[Machine]:
        return [self.agents[name] for name in sorted(self.servers)]

    def followers(self) -> list[Machine]:
        """All other servers."""
        leader = self.leader()
        return [server for server in self._servers() if server is not leader]

    def isolate(self, *machines: Machine) -> None:
        """Cuts these off from all others, in both directions."""
        names = {machine.name for machine in machines}
        self.network.set_faults(split(names, self.network.hosts.keys() - names))

    def start_what_ended(self) -> None:
        """Starts each agent that is down, as its supervisor would."""
        for name in [*sorted(self.servers), *CLIENT_AGENTS]:
            if not self.agents[name].is_running():
                self.agents[name].start()

    def wait_until_whole(self) -> float:
        """Waits until all servers vote and every agent takes writes again. Returns how long that took."""
        began = time.monotonic()

        def is_whole() -> bool:
            writes = all(ledger.answered_since > began for ledger in self.load.ledgers.values())
            return writes and self.is_complete()

        self.is_whole = wait_until(is_whole, WHOLE_SECONDS_MAX, "all servers voted and every agent took writes")
        return time.monotonic() - began

    def end(self, keep: bool) -> None:
        """Ends all agents. Their logs and data go with them, unless they are kept for somebody to look at."""
        agents = [agent for agent in self.agents.values() if agent.is_running()]
        for agent in agents:
            agent.thaw()
            agent.kill()
        if not keep:
            for machine in self.agents.values():
                subprocess.run(["umount", machine.data], check=True)
            shutil.rmtree(self.directory)
            return
        # The disks are in memory and end with this program.
        for machine in self.agents.values():
            kept = self.directory / f"{machine.name}.data"
            subprocess.run(["cp", "--recursive", "--sparse=always", machine.data, kept], check=True)
        print(f"the logs and data of all agents are kept in {self.directory}")
