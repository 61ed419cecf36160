"""Consul's agents while Quorate's servers crash or lose each other."""

import time

from lib.agents import wait_until
from lib.checks import same
from lib.members import QUORATE, RPC_PORT, Member, eventually
from lib.mixed import Stage
from lib.network import blocked

# Three times what a server takes to find out whether it is cut off.
WATCH_SECONDS = 18
# Less than the delay after which later members are saved.
SAVE_SECONDS_MAX = 4


def a_lone_server_finds_its_first_agent_after_a_crash(stage: Stage):
    server = stage.add_server(QUORATE).ready()
    # This agent neither misses the server nor tells it anything, so the server has to remember it.
    agent = stage.add_agent(stage.consul, server, gossip_lan={"probe_interval": "1h", "gossip_interval": "1h"})
    eventually(lambda: server.get(f"health/node/{agent.name}"), "it had joined")
    eventually(lambda: agent.request("PUT", "kv/a", 1)[0] == 200, "it wrote")
    saved = server.data / "gossip/local.members"
    wait_until(lambda: saved.exists() and agent.address in saved.read_text(), SAVE_SECONDS_MAX, "the server had saved it")
    server.kill()
    with blocked(f"to {server.address} dport 8301"):
        server.start(QUORATE)
        eventually(lambda: agent.get("kv/a"), "it was served again")


def check_watch(server: Member, agent: Member, node: str) -> None:
    instance = {"Node": node, "Address": "192.0.2.1", "Service": {"Service": "web"}}
    eventually(lambda: server.request("PUT", "catalog/register", instance)[0] == 200, "it was registered")
    eventually(lambda: node in agent.request("GET", "health/service/web?index=1")[1], f"the agent had seen {node}")


def a_subscription_leaves_a_lost_server_only_for_a_better_one(stage: Stage):
    if stage.is_older:
        return
    first = stage.add_server(QUORATE, bootstrap=None, bootstrap_expect=3, acl=None, performance={"raft_multiplier": 10})
    servers = [server.ready() for server in (first, stage.add_follower(first), stage.add_follower(first))]
    address = eventually(lambda: first.get("status/leader"), "there was a leader")
    lost, *others = sorted(servers, key=lambda it: address.startswith(f"{it.address}:"))
    agent = stage.add_agent(stage.consul, first, acl=None, retry_join=None)
    with blocked(*(f"from {agent.address} to {it.address} dport {RPC_PORT}" for it in others)):
        eventually(lambda: agent.request("PUT", f"agent/join/{first.address}")[0] == 200, "it had joined")
        check_watch(first, agent, "web-before")
    with blocked(*(f"from {it.address} to {lost.address} dport {RPC_PORT}" for it in others)):
        check_watch(others[0], agent, "web-meanwhile")
        for server in (lost, others[1]):
            server.kill()
    path = "health/service/consul?stale&index="
    eventually(lambda: agent.get(f"{path}1"), "it had subscribed at the last server")
    began = time.monotonic()
    same(len(agent.must("GET", f"{path}1000000&wait={WATCH_SECONDS}s")), 3)
    assert time.monotonic() - began >= WATCH_SECONDS


TESTS = [a_lone_server_finds_its_first_agent_after_a_crash]
LONG_TESTS = [a_subscription_leaves_a_lost_server_only_for_a_better_one]
