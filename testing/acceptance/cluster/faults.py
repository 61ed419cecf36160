"""The faults. Each is a generator: it begins the fault, yields what it did in a few words, and ends it when it is
resumed. What needs longer than the runner waits takes its time before it yields.

`@fault` puts one into the deck. With `stops_writes` there is no majority while it lasts; otherwise writes must go on.
"""

import http.client
import random
import time
from collections.abc import Callable, Iterator
from typing import NamedTuple

from cluster import CLIENT_AGENTS, SERVERS, SPARE_SERVERS, WHOLE_SECONDS_MAX, Cluster, Machine
from lib.agents import raft_servers, wait_until
from lib.network import Fault as WayFault
from lib.network import cut, split
from load import BLOB_BYTES

# On a small disk a log file is no larger than this. What is written after a whole file needs the next one.
LOG_FILE_BYTES = 20_000_000
# Well past the time after which autopilot takes a server for dead.
PARTITION_SECONDS = 3
CLOCK_STEPS_SECONDS = [-86_400, -30, -2, 2, 30, 86_400]


class Fault(NamedTuple):
    """A kind of fault."""

    name: str
    begin: Callable[[Cluster, random.Random], Iterator[str]]
    stops_writes: bool


DECK: list[Fault] = []


def fault(stops_writes: bool = False):
    """Adds a kind of fault to the deck."""

    def add(begin):
        DECK.append(Fault(begin.__name__.replace("_", " "), begin, stops_writes))
        return begin

    return add


@fault()
def leader_cut_off(cluster: Cluster, _dice: random.Random):
    """Nothing gets to or from the leader."""
    leader = cluster.leader()
    cluster.isolate(leader)
    yield leader.name
    cluster.network.heal()


@fault()
def leader_mute(cluster: Cluster, _dice: random.Random):
    """The leader hears the others, but they don't hear it."""
    leader = cluster.leader()
    cluster.network.set_faults(cut({leader.name}, set(cluster.network.hosts)))
    yield leader.name
    cluster.network.heal()


@fault()
def leader_deaf(cluster: Cluster, _dice: random.Random):
    """The others hear the leader, but it doesn't hear them."""
    leader = cluster.leader()
    cluster.network.set_faults(cut(set(cluster.network.hosts), {leader.name}))
    yield leader.name
    cluster.network.heal()


@fault()
def follower_cut_off(cluster: Cluster, dice: random.Random):
    """Nothing gets to or from one follower."""
    follower = dice.choice(cluster.followers())
    cluster.isolate(follower)
    yield follower.name
    cluster.network.heal()


@fault()
def leader_lost_after_a_partition(cluster: Cluster, dice: random.Random):
    """A follower is cut off until gossip has given it up. The moment it is back, the leader is cut off.

    Two of the three servers that the operator started are healthy and connected throughout, so writes must go on.
    """
    leader, follower = cluster.leader(), dice.choice(cluster.followers())
    cluster.isolate(follower)
    checks = lambda: leader.get(f"/v1/health/node/{follower.name}") or []  # noqa: E731
    has_failed = lambda: any(check["Status"] == "critical" for check in checks())  # noqa: E731
    wait_until(has_failed, WHOLE_SECONDS_MAX, f"{follower.name} had failed")
    time.sleep(PARTITION_SECONDS)  # not waiting for anything: this is how long the fault lasts
    leader = cluster.leader()
    cluster.isolate(leader)
    yield f"{follower.name}, then {leader.name}"
    cluster.network.heal()


@fault()
def leaders_lost_in_turn(cluster: Cluster, dice: random.Random):
    """One leader after the other is cut off, each soon after the one before is back."""
    names = []
    for _ in range(3):
        names.append(cluster.leader().name)
        cluster.isolate(cluster.agents[names[-1]])
        time.sleep(dice.uniform(1.5, 4))  # long enough for TCP to back off
        cluster.network.heal()
        time.sleep(dice.uniform(0.2, 2))
    names.append(cluster.leader().name)
    cluster.isolate(cluster.agents[names[-1]])
    yield ", ".join(names)
    cluster.network.heal()


@fault()
def bridge(cluster: Cluster, dice: random.Random):
    """Two servers reach each other only through the third."""
    one, other = dice.sample(sorted(cluster.servers), 2)
    cluster.network.set_faults(split({one}, {other}))
    yield f"{one} and {other} don't reach each other"
    cluster.network.heal()


@fault(stops_writes=True)
def all_servers_cut_off(cluster: Cluster, _dice: random.Random):
    """No server reaches any other."""
    cluster.network.set_faults(split(cluster.servers, cluster.servers))
    yield "from each other"
    cluster.network.heal()


@fault()
def packets_lost(cluster: Cluster, dice: random.Random):
    """Some of all packets between all agents are lost."""
    loss = dice.choice([0.02, 0.1, 0.2])
    names = set(cluster.network.hosts)
    cluster.network.set_faults({way: WayFault(loss=loss) for way in cut(names, names)})
    yield f"{loss:.0%}"
    cluster.network.heal()


@fault()
def packets_late(cluster: Cluster, dice: random.Random):
    """Everything that one server sends arrives late, and in a different order."""
    name, longest = dice.choice(sorted(cluster.servers)), dice.choice([0.01, 0.05, 0.1])
    late = WayFault(delay_seconds=(longest / 2, longest))
    cluster.network.set_faults({way: late for way in cut({name}, set(cluster.network.hosts))})
    yield f"from {name}, by up to {longest * 1000:.0f} ms"
    cluster.network.heal()


@fault()
def leader_killed(cluster: Cluster, _dice: random.Random):
    """SIGKILL."""
    leader = cluster.leader()
    leader.kill()
    yield leader.name
    leader.start()


@fault()
def follower_killed(cluster: Cluster, dice: random.Random):
    """SIGKILL, and again while it starts."""
    follower = dice.choice(cluster.followers())
    follower.kill()
    follower.start()
    time.sleep(dice.uniform(0, 0.5))  # not waiting for anything: the moment is part of the fault
    follower.kill()
    yield f"{follower.name}, twice"
    follower.start()


@fault()
def client_agent_killed(cluster: Cluster, _dice: random.Random):
    """SIGKILL of an agent that is no server."""
    client = cluster.agents["c2"]
    client.kill()
    yield client.name
    client.start()


@fault()
def leader_frozen(cluster: Cluster, _dice: random.Random):
    """SIGSTOP: the process does nothing, and then goes on as if no time had passed."""
    leader = cluster.leader()
    leader.freeze()
    yield leader.name
    leader.thaw()


@fault()
def follower_frozen(cluster: Cluster, dice: random.Random):
    """SIGSTOP of one that doesn't lead."""
    follower = dice.choice(cluster.followers())
    follower.freeze()
    yield follower.name
    follower.thaw()


@fault(stops_writes=True)
def all_frozen(cluster: Cluster, _dice: random.Random):
    """SIGSTOP of everything, as when a host of virtual machines stands still."""
    agents = [agent for agent in cluster.agents.values() if agent.is_running()]
    for agent in agents:
        agent.freeze()
    yield "and thawed one after the other"
    for agent in agents:
        agent.thaw()


@fault()
def disk_full(cluster: Cluster, dice: random.Random):
    """Something else uses up a server's disk, and then its log needs room."""
    machine = dice.choice([cluster.leader(), dice.choice(cluster.followers())])
    filler = machine.fill_disk()
    client = cluster.agents[CLIENT_AGENTS[1]]
    write = lambda: answers_put(client, "/v1/kv/blob", dice.randbytes(BLOB_BYTES))  # noqa: E731
    for _ in range(LOG_FILE_BYTES // BLOB_BYTES):
        wait_until(write, WHOLE_SECONDS_MAX, f"{client.name} answered a large write")
    yield machine.name
    filler.unlink()


@fault()
def clock_set(cluster: Cluster, dice: random.Random):
    """The wall clock of a server jumps, and is corrected later."""
    machine, seconds = cluster.agents[dice.choice(sorted(cluster.servers))], dice.choice(CLOCK_STEPS_SECONDS)
    machine.set_clock(seconds)
    yield f"{machine.name}, by {seconds:+} s"
    machine.set_clock(0)


@fault()
def all_restarted_in_turn(cluster: Cluster, dice: random.Random):
    """SIGTERM and a new start for one server after the other, as for an upgrade."""
    for name in dice.sample(sorted(cluster.servers), len(cluster.servers)):
        cluster.agents[name].stop()
        cluster.agents[name].start()
        cluster.wait_until_whole()
    yield "each when the one before was back"


@fault(stops_writes=True)
def power_lost(cluster: Cluster, _dice: random.Random):
    """SIGKILL of everything at once."""
    agents = [agent for agent in cluster.agents.values() if agent.is_running()]
    for agent in agents:
        agent.process.kill()
    for agent in agents:
        agent.process.wait()
    yield "everywhere"
    for agent in agents:
        agent.start()


@fault()
def server_replaced(cluster: Cluster, dice: random.Random):
    """A server dies with its disk, and an empty one of the same name takes its place."""
    machine = cluster.agents[dice.choice(sorted(cluster.servers))]

    def voting_ids() -> set[str]:
        servers = raft_servers(cluster.agents.values())
        return {server["ID"] for server in servers if server["Node"] == machine.name and server["Voter"]}

    old = wait_until(voting_ids, WHOLE_SECONDS_MAX, f"{machine.name} voted")
    machine.kill()
    machine.wipe()
    machine.start()
    yield f"{machine.name}, by an empty one"
    # The old entry has the same name, and makes the cluster look complete.
    wait_until(lambda: voting_ids() - old, WHOLE_SECONDS_MAX, f"{machine.name} voted with its new id")


@fault()
def five_servers(cluster: Cluster, _dice: random.Random):
    """Two more servers join, and leave again."""
    for name in SPARE_SERVERS:
        cluster.agents[name].start()
    cluster.servers = {*SERVERS, *SPARE_SERVERS}
    cluster.wait_until_whole()
    yield "and back to three"
    leave(cluster, [cluster.agents[name] for name in SPARE_SERVERS])
    cluster.wait_until_whole()


@fault()
def one_server(cluster: Cluster, _dice: random.Random):
    """Two servers leave, one after the other, and join again."""
    leaving = cluster.followers()
    leave(cluster, leaving)
    yield "and back to three"
    for machine in leaving:
        machine.start()
    cluster.servers = set(SERVERS)


def leave(cluster: Cluster, machines: list[Machine]) -> None:
    """Makes servers leave the cluster for good; what is left is a smaller cluster."""
    for machine in machines:
        # A request that timed out may still have worked.
        leaves = lambda: machine.process.poll() == 0 or answers_put(machine, "/v1/agent/leave")  # noqa: B023, E731
        wait_until(leaves, WHOLE_SECONDS_MAX, f"{machine.name} took the request to leave")
        machine.wait_for_end()
        machine.wipe()
        cluster.servers = cluster.servers - {machine.name}
        wait_until(cluster.is_complete, WHOLE_SECONDS_MAX, f"{machine.name} had left")


def answers_put(machine: Machine, path: str, body: bytes | None = None) -> bool:
    """Sends a PUT, and returns whether any answer came."""
    try:
        machine.request("PUT", path, body)
    except (OSError, http.client.HTTPException):
        return False
    return True
