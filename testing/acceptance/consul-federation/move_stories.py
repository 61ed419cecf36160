"""Federated datacenters move to Quorate one at a time, and back."""

import functools
import uuid

from lib.checks import same
from lib.members import MANAGER, QUORATE, Member, eventually
from lib.mixed import AUTO_ENCRYPT, Stage
from server import ServerError

# Serf's numbers for a member's status.
ALIVE, LEFT = 1, 3
# Enough to reach each server, since Consul takes the next one after any error.
ROUNDS = 6


class Site:
    """A datacenter that begins with Consul's servers."""

    def __init__(self, stage: Stage, name: str, primary: "Site | None" = None, **changes):
        self.stage, self.name = stage, name
        self.changes = {"acl": {"enable_token_replication": True}} | changes
        self.ours: list[Member] = []
        self.serving = self.start_consul(retry_join_wan=primary and [primary.server.address])
        self.server.ready().must("PUT", "kv/site", name)

    @property
    def server(self) -> Member:
        return self.serving[0]

    def start(self, binary, count: int, **changes) -> list[Member]:
        first = self.stage.add_server(binary, self.name, bootstrap=count == 1 or None, bootstrap_expect=count, **self.changes, **changes)
        return [first, *(self.stage.add_follower(first) for _ in range(count - 1))]

    def start_consul(self, **changes) -> list[Member]:
        return self.start(self.stage.consul, 2, **changes)

    def start_ours(self, count: int = 1, **changes) -> None:
        self.ours = self.start(QUORATE, count, migrate_from_consul=True, retry_join=[self.server.address], **changes)

    def migrate(self, *words: str) -> None:
        result = self.ours[0].migrate(*words)
        assert result.returncode == 0, result.stdout

    def await_command(self, *words: str, saying: str = "") -> None:
        """Repeats a command until it succeeds, or says something."""
        last = None

        def is_done() -> bool:
            nonlocal last
            last = self.ours[0].migrate(*words)
            return saying in last.stdout if saying else last.returncode == 0

        try:
            eventually(is_done, f"migrate {words[0]} was as expected")
        except ServerError as error:
            raise AssertionError(f"{error}: {last.stdout}") from None

    def switch(self, before_each_stop: str = ":") -> None:
        self.await_command("rehearse", f"-compare-addr={self.server.address}:8500")
        self.await_command("check")
        kills = " ".join(f"{server.name}) kill -9 {server.process.pid};;" for server in self.serving)
        self.migrate("switch", f"-stop-command={before_each_stop}; sh -c \"$MIGRATE_LOCK_OUT\" && case $MIGRATE_NODE in {kills} esac")
        self.serving = self.ours

    def start_empty(self, **changes) -> None:
        def live_servers() -> set[str]:
            members = self.server.must("GET", "agent/members")
            return {it["Name"] for it in members if it["Status"] == ALIVE and it["Tags"]["role"] == "consul"}

        eventually(lambda: live_servers() == {server.name for server in self.ours}, "the old servers counted as failed")
        self.empty = self.start_consul(**{"retry_join": [self.server.address]} | changes)

    def back(self, *flags: str) -> None:
        self.await_command("check", *flags)
        self.migrate("back", *flags)
        self.serving = self.empty

    def sees_only_the_servers_of(self, other: "Site") -> bool:
        members = [it for it in self.server.get("agent/members?wan=1") or [] if it["Tags"]["dc"] == other.name]
        present = {it["Name"]: it["Status"] for it in members if it["Status"] != LEFT and "stand-in" not in it["Name"]}
        return present == {f"{server.name}.{other.name}": ALIVE for server in other.serving}


def check_federation(primary: Site, secondary: Site) -> None:
    """hashicorp/consul#4588: other datacenters went on calling a server that had been replaced."""
    ways = (primary, secondary), (secondary, primary)
    # Both first: when Consul 1.8.7 asks a dead server about a token, it allows everything (hashicorp/consul#11136).
    for here, there in ways:
        eventually(functools.partial(here.sees_only_the_servers_of, there), f"{here.name} knew {there.name}'s servers")
    for here, there in ways:
        path = f"kv/site?raw&dc={there.name}"
        eventually(functools.partial(here.server.get, path), f"{here.name} reached {there.name}")
        for _ in range(ROUNDS):
            same(here.server.must("GET", path), there.name)
            same(here.server.request("PUT", path, token="")[0], 403)
    newest = secondary.server.must("PUT", "acl/policy", {"Name": str(uuid.uuid4())})

    def policies(site: Site) -> set[str]:
        return {policy["ID"] for policy in site.server.must("GET", "acl/policies")}

    def are_copied() -> bool:
        if QUORATE not in (primary.server.binary, secondary.server.binary):
            # Consul may list at one server and fetch from another that lags. It then lacks the policy until the next change.
            primary.server.must("PUT", f"acl/policy/{newest['ID']}", newest)
        return policies(primary) == policies(secondary)

    eventually(are_copied, "the policies were copied")


def federation(stage: Stage, **changes) -> tuple[Site, Site]:
    for member in stage.members:
        member.kill()
    primary = Site(stage, "dc1")
    secondary = Site(stage, "dc2", primary, **changes)
    # Each server of Consul 1.8 starts with its legacy ACLs, and leaves them some seconds later.
    for server in secondary.serving:
        eventually(functools.partial(server.get, "acl/policies"), f"{server.name} had the new ACLs")
    return primary, secondary


def a_secondary_moves_there_and_back(stage: Stage):
    primary, secondary = federation(stage)
    secondary.start_ours()
    secondary.await_command("rehearse", f"-compare-addr={secondary.server.address}:8500")
    for token, problem in ("", "no global token"), (str(uuid.uuid4()), "ACL not found"), (MANAGER, "In the way: nothing"):
        secondary.ours[0].must("PUT", "agent/token/replication", {"Token": token})
        secondary.await_command("check", saying=problem)
    secondary.switch()
    check_federation(primary, secondary)
    if stage.is_older:
        return
    primary.server.must("PUT", "kv/since?dc=dc2", 1)
    secondary.start_empty()
    secondary.await_command("check")
    check_federation(primary, secondary)
    secondary.back()
    check_federation(primary, secondary)
    same(primary.server.must("GET", "kv/since?raw&dc=dc2"), 1)


def all_move_with_the_primary_first(stage: Stage):
    primary, secondary = federation(stage, acl={"enable_token_replication": False}, connect=None, auto_encrypt=None)
    for site in (primary, secondary):
        site.start_ours()
        site.switch()
        check_federation(primary, secondary)
    for site in () if stage.is_older else (secondary, primary):
        site.start_empty()
        site.back()
        check_federation(primary, secondary)


def the_primary_moves_last_and_twice(stage: Stage):
    primary, secondary = federation(stage)
    for site, count in ((secondary, 1), (primary, 3)):
        site.start_ours(count)
        site.switch()
    check_federation(primary, secondary)
    secondary.server.kill()
    secondary.server.start(QUORATE)
    check_federation(primary, secondary)
    if stage.is_older:
        return
    primary.start_empty()
    for move in (primary.back, primary.switch):
        move()
        check_federation(primary, secondary)
    secondary.await_command("finish")
    check_federation(primary, secondary)


def agents_of_both_kinds_keep_their_locks(stage: Stage):
    primary, secondary = federation(stage)
    agents = [stage.add_agent(binary, secondary.server, **AUTO_ENCRYPT).ready() for binary in (QUORATE, stage.consul)]
    sessions = {agent: agent.must("PUT", "session/create")["ID"] for agent in agents}
    for agent, session in sessions.items():
        assert agent.must("PUT", f"kv/{agent.name}?acquire={session}")

    def check_agents() -> None:
        check_federation(primary, secondary)
        for agent, session in sessions.items():
            eventually(functools.partial(agent.get, "kv/site?dc=dc1"), f"{agent.name} reached dc1")
            lock = eventually(functools.partial(agent.get, f"kv/{agent.name}"), f"{agent.name} reached its servers")
            same(lock[0]["Session"], session)

    secondary.start_ours(allow_consul_agents=True)
    secondary.switch()
    check_agents()
    primary.start_ours()
    primary.switch()
    check_agents()
    if stage.is_older:
        return
    secondary.start_empty(retry_join=None)
    secondary.back(f"-join={secondary.empty[0].address}:8301")
    check_agents()


def check_names_what_would_cut_a_datacenter_off(stage: Stage):
    primary, secondary = federation(stage)
    primary.start_ours(allow_consul_datacenters=None)
    primary.await_command("check", saying="need allow_consul_datacenters")
    secondary.start_ours()
    secondary.switch()
    secondary.start_empty(retry_join_wan=[primary.server.address])
    secondary.await_command("check", saying="without retry_join_wan")


def the_finish_shuts_the_old_servers_out(stage: Stage):
    primary, secondary = federation(stage)
    old = secondary.server
    secondary.start_ours()
    secondary.switch()
    secondary.await_command("finish")
    check_federation(primary, secondary)
    eventually(lambda: "may_go_back" not in str(primary.server.must("GET", "agent/members?wan=1")), "the primary had heard")
    (old.data / "raft/peers.json").unlink()
    (old.data / "serf/remote.snapshot").unlink()
    old.settings["retry_join_wan"] = [secondary.server.address]
    old.start(stage.consul)
    old.logs("has the same name as this one")


TESTS = [a_secondary_moves_there_and_back]
LONG_TESTS = [
    the_finish_shuts_the_old_servers_out,
    all_move_with_the_primary_first,
    the_primary_moves_last_and_twice,
    agents_of_both_kinds_keep_their_locks,
    check_names_what_would_cut_a_datacenter_off,
]
