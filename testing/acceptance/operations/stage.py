"""What a story works with: a host and a directory of its own, agents on that host, and the command line."""

import json
import os
import pathlib
import subprocess
import time
from collections.abc import Callable, Iterator

from lib import network
from lib.agents import HTTP_PORT, Agent, have_formed
from server import DIE_WITH_PARENT, QUORATE_BIN, ServerError

# What must hold, and whether it does.
Checks = Iterator[tuple[str, object]]

# The slowest step waits for gossip to reap members, which it does every 30 s. This allows for two rounds.
SECONDS_MAX = 70
# A dozen stories poll at once, some with a process per try. The pace of `wait_until` would starve their agents.
POLL_SECONDS = 0.1
LOG_LINES_SHOWN = 40
STATUSES = ["none", "alive", "leaving", "left", "failed"]
SETTINGS = {
    # A member has failed after 3 s of suspicion: soon, but not because the machine is busy. Extra retransmissions make
    # sure that news reaches everybody without a full exchange.
    "gossip_lan": {
        "gossip_interval": "50ms",
        "probe_interval": "500ms",
        "probe_timeout": "250ms",
        "suspicion_mult": 6,
        "retransmit_mult": 8,
    },
    # A busy machine should cause no election, and a request should outlast one.
    "performance": {"raft_multiplier": 10, "rpc_hold_timeout": "7s"},
    "retry_interval": "500ms",
}
# Dead servers stay, so autopilot can't do the work of a command under test.
AUTOPILOT = {"cleanup_dead_servers": False, "server_stabilization_time": "1s", "last_contact_threshold": "2s"}


class Stage:
    """The agents of one story, each with an address of its own."""

    def __init__(self, net: network.Network, directory: pathlib.Path):
        self._number = len(net.hosts) + 1
        self._host = net.add_host(f"h{self._number}")
        self._agents: list[Agent] = []
        self._last_command = ""
        self.directory = directory
        directory.mkdir()

    def start(self, name: str, *flags: str, **settings) -> Agent:
        """Starts an agent at a new address with these flags and configuration keys, and waits until it answers."""
        address = network.SUBNET.format(self._number, len(self._agents) + 1)
        self._host.add_address(address)
        file = self.directory / f"{name}.json"
        file.write_text(json.dumps(SETTINGS | settings))
        agent = Agent(self._host, self.directory, [f"-config-file={file}", *flags], name=name, address=address)
        self._agents.append(agent)
        start(agent)
        return agent

    def servers(self, count: int, **settings) -> list[Agent]:
        """Forms a cluster of s1, s2, and so on. These must be the story's first agents."""
        join = [network.SUBNET.format(self._number, number + 1) for number in range(count)]
        settings |= {"server": True, "bootstrap_expect": count, "retry_join": join, "autopilot": AUTOPILOT}
        servers = [self.start(f"s{number + 1}", **settings) for number in range(count)]
        require(lambda: have_formed(servers), "the servers voted")
        self.wait_until_acquainted()
        return servers

    def client(self, name: str, **settings) -> Agent:
        """Adds a client agent by `join`. After a restart it has only its data directory to find the others."""
        agent = self.start(name, **settings)
        self.output(agent, "join", self._agents[0].address)
        self.wait_until_acquainted()
        return agent

    def wait_until_acquainted(self) -> None:
        """Waits until all running agents see each other alive, and are healthy in the catalog."""
        running = [agent for agent in self._agents if agent.is_running()]
        require(lambda: all(status(a, b) == "alive" for a in running for b in running), "all knew each other")
        require(lambda: all(health(agent, agent) == "passing" for agent in running), "all nodes were healthy")

    def command(self, agent: Agent | None, *arguments: str) -> tuple[int, str]:
        """Runs a command in the story's directory. Returns its exit code and all that it printed."""
        done = subprocess.run(
            [*DIE_WITH_PARENT, os.path.abspath(QUORATE_BIN), *arguments],
            env=os.environ | ({"CONSUL_HTTP_ADDR": f"{agent.address}:{HTTP_PORT}"} if agent else {}),
            cwd=self.directory,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=SECONDS_MAX,
        )
        self._last_command = f"--- last command: {' '.join(arguments)} (exit code {done.returncode}) ---\n{done.stdout}"
        return done.returncode, done.stdout

    def output(self, agent: Agent | None, *arguments: str) -> str:
        """What a command printed. It must succeed."""
        code, printed = self.command(agent, *arguments)
        if code != 0:
            raise ServerError(f"quorate {' '.join(arguments)} exited with {code}: {printed}")
        return printed

    def evidence(self) -> str:
        """What helps to understand a failure."""
        return "\n".join([self._last_command, *(agent.log_tail(LOG_LINES_SHOWN) for agent in self._agents)])

    def kill_all(self) -> None:
        """Ends the story's agents."""
        for agent in self._agents:
            if agent.is_running():
                agent.kill()


def eventually(condition: Callable[[], object]) -> bool:
    """Whether a condition becomes true in time."""
    give_up = time.monotonic() + SECONDS_MAX
    while not condition():
        if time.monotonic() > give_up:
            return False
        time.sleep(POLL_SECONDS)
    return True


def require(condition: Callable[[], object], what: str) -> None:
    """Waits for something that the rest of a story depends on."""
    if not eventually(condition):
        raise ServerError(f"after {SECONDS_MAX} s, still waiting until {what}")


def start(agent: Agent) -> None:
    """Starts an agent's process, and waits until it answers."""
    agent.start()
    require(lambda: not agent.is_running() or status(agent, agent), f"{agent.name} answered")
    if not agent.is_running():
        raise ServerError(f"{agent.name} exited with {agent.process.returncode}")


def pool(observer: Agent) -> dict[str, str]:
    """The status of each member that an agent knows; empty only if the agent does not answer."""
    return {member["Name"]: STATUSES[member["Status"]] for member in observer.get("/v1/agent/members") or []}


def status(observer: Agent, member: Agent) -> str | None:
    """What one agent says of another in gossip: a status, or "absent". `None` if it does not answer."""
    members = pool(observer)
    return members.get(member.name, "absent") if members else None


def health(observer: Agent, member: Agent) -> str | None:
    """The status of a node's serfHealth in the catalog, or "absent". `None` if there is no answer."""
    checks = observer.get(f"/v1/health/node/{member.name}")
    if checks is None:
        return None
    return next((check["Status"] for check in checks if check["CheckID"] == "serfHealth"), "absent")


def writes(agent: Agent, key: str) -> bool:
    """Whether a write through this agent is acknowledged. The value is the key's name."""
    try:
        return agent.request("PUT", f"/v1/kv/{key}", key)[0] == 200
    except OSError:
        return False


def reads(agent: Agent, key: str, mode: str = "consistent") -> bool:
    """Whether this agent returns what `writes` wrote."""
    return agent.get(f"/v1/kv/{key}?raw&{mode}") == key


def logs(agent: Agent, text: str) -> bool:
    """Whether a text appears in an agent's log in time."""
    return eventually(lambda: text in agent.log.read_text(errors="replace"))
