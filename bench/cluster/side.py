"""One of the two clusters that are compared: three servers and a client agent, each on a host of its own."""

import pathlib
import shutil
import time

from lib.agents import Agent, client_arguments, have_formed, leader_of, server_arguments, wait_until
from lib.network import Network

SERVERS = 3
# Consul adds a server that was away for longer only after a while, and lets it vote 10 s later.
WHOLE_SECONDS_MAX = 90
# What Consul's manual recommends for production. Its default, 5, is meant for very small machines.
CONSUL_TUNING = ["-hcl=performance { raft_multiplier = 1 }"]
# Writes pile up while there is no leader. At the default limit of 200, Consul might refuse one that could succeed.
CONSUL_LIMITS = ["-hcl=limits { http_max_conns_per_client = 1000 }"]


class Side:
    """A cluster of Quorate with default settings, or of Consul tuned for production."""

    def __init__(self, network: Network, directory: pathlib.Path, is_consul: bool):
        self.name, self.network = "Consul" if is_consul else "Quorate", network
        prefix = self.name[0].lower()
        hosts = [network.add_host(f"{prefix}{number}") for number in range(1, SERVERS + 2)]
        join = hosts[:SERVERS]
        arguments = server_arguments(SERVERS, join) + (CONSUL_TUNING + CONSUL_LIMITS if is_consul else [])
        self.servers = [Agent(host, directory, arguments, is_consul) for host in join]
        self.client = Agent(hosts[SERVERS], directory, client_arguments(join), is_consul)

    def wait_until_whole(self) -> None:
        """Starts what has ended, and waits until all servers vote and every agent takes writes."""
        for agent in [*self.servers, self.client]:
            if not agent.is_running():
                agent.start()
        wait_until(lambda: have_formed(self.servers), WHOLE_SECONDS_MAX, f"all servers of {self.name} voted")
        for agent in [*self.servers, self.client]:
            wait_until(lambda agent=agent: takes_writes(agent), WHOLE_SECONDS_MAX, f"{agent.name} took writes")

    def leader(self) -> Agent:
        """The server that leads."""
        return leader_of(self.servers)

    def end(self) -> None:
        """Ends all agents and removes their data."""
        for agent in [*self.servers, self.client]:
            if agent.is_running():
                agent.kill()
            shutil.rmtree(agent.data, ignore_errors=True)


def takes_writes(agent: Agent) -> bool:
    """Whether a write to this agent is acknowledged."""
    try:
        return (
            agent.request("PUT", "/v1/kv/bench-whole", str(time.monotonic()).encode(), timeout=2)[1].strip() == b"true"
        )
    except OSError:
        return False
