"""Servers and datacenters that join, die, return and leave."""

import tempfile

from federation import OPEN, Json, Layout, await_answer, eventually, federated, fields, fixed_release, long_case, wan_address
from server import Server, free_port
from story import Answer, Both, Side, case, exchange

from cases.wan import KEYRING, MEMBERS, register, without_our_column
from cases.wan_query import execute, prepare

# Serf's numbers.
ALIVE, LEFT, FAILED = 1, 3, 4


def await_member(agent: Both, member: str, status: int | None) -> None:
    def status_in(members: Json) -> int | None:
        return next((entry["Status"] for entry in members if entry["Name"] == member), None)

    agent.get(MEMBERS, until=lambda members: status_in(members) == status, select=status_in)


def await_datacenters(agent: Both, count: int) -> None:
    agent.get("/v1/catalog/datacenters", until=lambda names: len(names) == count, unordered=True)


def first_read(side: Side) -> object:
    # Unless a read is consistent, Consul's new leader may answer it before it has applied its log.
    mode = "&consistent" if side.laws is None or fixed_release("s1") else ""
    answer = exchange(side, "GET", f"/v1/kv/a?dc=dc1&raw{mode}", None, None, False)
    return (answer.status, answer.body) if isinstance(answer, Answer) else str(answer)


@long_case
def a_restarted_server_keeps_its_members(both: Both) -> None:
    with federated(both, OPEN) as at:
        at["s1"].put("/v1/kv/a", "x")
        at.kill("s1")
        # It has no `retry_join_wan`.
        at.start("s1")
        at["c2"].agree("the first read finds the key", first_read)
        at["c2"].get("/v1/kv/a?dc=dc1")
        at["s1"].get(MEMBERS, select=fields("Name", "Status"))


@case
def a_datacenter_dies(both: Both) -> None:
    with federated(both, OPEN) as at:
        for datacenter in ("dc2", "dc3"):
            register(at, datacenter)
        prepare(at["s1"], "next", {"Datacenters": ["dc3", "dc2"]})
        prepare(at["s1"], "none", {"Datacenters": ["dc3"]})
        at.kill("s3")
        execute(at["c1"], "next")
        await_member(at["s1"], "s3.dc3", FAILED)
        for agent in (at["s1"], at["c1"]):
            for route in ("kv/a?", "kv/a?stale&", "health/service/web?", "status/leader?"):
                agent.get(f"/v1/{route}dc=dc3")
            agent.put("/v1/kv/a?dc=dc3", "x")
            for name in ("web.service", "far.node", "next.query"):
                agent.dns(f"{name}.dc3.consul")
            for name in ("next", "none"):
                execute(agent, name)
            await_datacenters(agent, 3)
        await_member(at["s2"], "s3.dc3", FAILED)
        at["s1"].get(KEYRING)
        at["s1"].get(f"{KEYRING}?local-only=true")
        at.command("s1", "members", "-wan", select=without_our_column)
        at.command("s1", "force-leave", "-wan", "s3.dc3")
        for name in ("s1", "s2"):
            await_member(at[name], "s3.dc3", LEFT)
            await_datacenters(at[name], 2)
        at["c1"].get("/v1/kv/a?dc=dc3")
        at["c1"].dns("web.service.dc3.consul")
        execute(at["c1"], "next")
        at["s1"].get(KEYRING, unordered=True)
        at.command("s1", "force-leave", "-wan", "-prune", "s3.dc3")
        await_member(at["s1"], "s3.dc3", None)


@long_case
def joining_and_leaving(both: Both) -> None:
    apart = {"retry_join_wan": [], "autopilot": {"cleanup_dead_servers": False, "server_stabilization_time": "0s"}}
    with federated(both, Layout({"s1": {}, "s2": apart, "s2b": apart, "s2c": apart, "s3": {}})) as at:
        for member in ("s2b.dc2", "s2c.dc2"):
            await_member(at["s2"], member, ALIVE)
        at["s2"].get("/v1/status/peers", until=lambda peers: len(peers) == 3)
        at["s1"].get("/v1/kv/a?dc=dc2")
        at.command("s2b", "join", "-wan", wan_address("s3"))
        for name in at.asked:
            at[name].get(MEMBERS, until=lambda members: len(members) == 5, select=fields("Name", "Status"))
            at[name].put(f"/v1/kv/{name}?dc=dc2", "x")
            at[name].get("/v1/kv/?keys&dc=dc2&consistent")
        at.kill("s2c")
        for name in ("s1", "s2"):
            await_member(at[name], "s2c.dc2", FAILED)
        await_answer(at["s1"], "/v1/kv/s1?dc=dc2", 200)
        at.command("s2", "force-leave", "s2c")
        await_member(at["s1"], "s2c.dc2", LEFT)
        at.command("s3", "leave")
        await_member(at["s1"], "s3.dc3", LEFT)
        await_datacenters(at["s1"], 2)
        at.kill("s3")


@long_case
def a_datacenter_without_a_leader(both: Both) -> None:
    votes_at_once = {"autopilot": {"server_stabilization_time": "0s"}}
    with federated(both, Layout({"s1": {}, "s2": votes_at_once, "s2b": {}})) as at:
        at["s2"].get("/v1/operator/raft/configuration", until=lambda raft: sum(it["Voter"] for it in raft["Servers"]) == 2)
        register(at, "dc2")
        at.kill("s2b")
        at["s1"].get("/v1/status/leader?dc=dc2", until=lambda leader: leader == "")
        at["s1"].get("/v1/catalog/service/web?dc=dc2&stale")
        at["s1"].dns("web.service.dc2.consul")
        at["s1"].get("/v1/catalog/service/web?dc=dc2")
        # Forwarding needs no local leader.
        at["s2"].put("/v1/kv/a?dc=dc1", "x")
        at["s2"].get("/v1/kv/a?dc=dc1")


def after_a_failed_join(side: Side, flag: str) -> str:
    """What becomes of a server that joins a port where nobody listens."""
    arguments = (f"-serf-wan-port={free_port()}", f"{flag}=127.0.0.1:{free_port()}")
    arguments += ("-retry-max-wan=1", "-retry-interval-wan=1ms")
    with tempfile.TemporaryDirectory(prefix="differential-wan-") as directory:
        server = Server(directory, is_consul=side.laws is None, arguments=arguments, place=None)
        server.launch()
        try:
            if not eventually(lambda: server.process.poll() is not None or "joining failed" in server.log_tail()):
                return f"the {side.name} reports nothing"
            if server.process.poll() is not None:
                return "exits"
            server.wait_until_ready()
            return "serves"
        finally:
            server.kill()


@long_case
def a_join_that_fails(both: Both) -> None:
    for flag in ("-join-wan", "-retry-join-wan"):
        both.agree(f"a server whose {flag} fails", lambda side, flag=flag: after_a_failed_join(side, flag))
