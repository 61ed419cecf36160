"""The story: Patroni goes on while a cluster of three servers loses its leader, and again while that is cut off.

Each PostgreSQL node asks a client agent of its own. The agents run on hosts of a network that this program makes, so it
needs root. Called by `run` as failover.py is.
"""

import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent))

import server  # noqa: E402  the module next to this directory
from cluster import Cluster  # noqa: E402
from failover import Story, tell  # noqa: E402
from lib import network  # noqa: E402
from lib.agents import HTTP_PORT, Agent, client_arguments, have_formed, leader_of, server_arguments, wait_until  # noqa: E402

SERVERS, CLIENT_AGENTS = ["s1", "s2", "s3"], ["a1", "a2", "a3"]
# Consul needs 10 s for an election and as long again before a new server votes.
WHOLE_SECONDS_MAX = 60


class Quorum(Story):
    """With three servers and three client agents."""

    def __init__(self, directory: pathlib.Path):
        self.network = network.Network()
        hosts = [self.network.add_host(name) for name in [*SERVERS, *CLIENT_AGENTS]]
        join = hosts[: len(SERVERS)]
        self.servers = [Agent(host, directory, server_arguments(len(join), join), server.IS_CONSUL) for host in join]
        clients = [Agent(host, directory, client_arguments(join), server.IS_CONSUL) for host in hosts[len(SERVERS) :]]
        self.agents = [*self.servers, *clients]
        for agent in self.agents:
            agent.start()
        wait_until(lambda: have_formed(self.servers), WHOLE_SECONDS_MAX, "all servers voted")
        addresses = [f"{agent.address}:{HTTP_PORT}" for agent in clients]
        super().__init__(Cluster(directory, addresses, network.OWN_ADDRESS))

    def steps(self) -> list:
        """What happens, one after the other."""
        return [
            self.forms,
            self.takes_writes,
            self.leader_dies,
            self.stays_calm,
            self.leader_is_cut_off,
            self.stays_calm,
            self.fails_over,
            self.dead_node_returns,
            self.loses_nothing,
        ]

    def end(self) -> None:
        """Stops all that was started."""
        super().end()
        for agent in self.agents:
            if agent.is_running():
                agent.kill()

    def server_logs(self) -> str:
        """The ends of the agents' logs."""
        return "\n".join(agent.log_tail() for agent in self.agents)

    def leader_dies(self) -> None:
        """kill -9 of the leading server, which stays away"""
        leader_of(self.servers).kill()

    def leader_is_cut_off(self) -> None:
        """the dead server returns, and the one that leads now is cut off from all other agents"""
        next(agent for agent in self.servers if not agent.is_running()).start()
        wait_until(lambda: have_formed(self.servers), WHOLE_SECONDS_MAX, "all servers voted again")
        leader = leader_of(self.servers).name
        self.network.set_faults(network.split({leader}, self.network.hosts.keys() - {leader}))


if __name__ == "__main__":
    network.enter()
    server.exit_on_sigterm()
    sys.exit(tell(Quorum(pathlib.Path(sys.argv[1]))))
