"""A cluster under load moves to Quorate's servers and back: by the runbook, and with everything going wrong."""

import base64
import contextlib
import os
import re
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import gateways
from crashes import kill_at
from lib.agents import Agent, wait_until
from lib.checks import SECONDS_MAX, same
from programs import Programs
from secured import get, put, request
from server import CONSUL_SERVERS
from stage import STOP, Loopback, Stage

SWITCH = f"switch -stop-command='{STOP}'"
# The requests of a switch: the first hold, the proof of leadership, the fence, the second hold, the copy, the release, and the last one.
SWITCH_STEPS = [
    "PUT .*to-quorate",
    "depth=confirmed",
    "PUT .*survivor",
    "PUT (?=.*to-quorate).*survivor",
    "GET .*/snapshot",
    "PUT .*/snapshot",
    'PUT .*"quorate"',
    'PUT .*"Note":""',
]
BACK_STEPS = ["PUT .*to-consul", "PUT .*/hand-back"]
OPERATIONS_MAX = 64
IS_OLD = CONSUL_SERVERS == "1.8.7"
CONFIG_ENTRIES = [
    {"Kind": "proxy-defaults", "Name": "global", "Config": {"local_connect_timeout_ms": 900}},
    {"Kind": "service-resolver", "Name": "web", "ConnectTimeout": "3s"},
    *gateways.ENTRIES,
]
if not IS_OLD:
    CONFIG_ENTRIES += [
        {"Kind": "service-intentions", "Name": "web", "Sources": [{"Name": "lb", "Action": "allow"}]},
        {"Kind": "mesh", "TransparentProxy": {"MeshDestinationsOnly": True}},
    ]


def fill(stage: Stage, keys: int) -> None:
    consul = stage.consul[0].address
    for first in range(0, keys, OPERATIONS_MAX):
        names = [f"data/{number}" for number in range(first, min(keys, first + OPERATIONS_MAX))]
        values = [base64.b64encode(os.urandom(50).hex().encode()).decode() for _ in names]
        put(
            consul, "txn", [{"KV": {"Verb": "set", "Key": key, "Value": value}} for key, value in zip(names, values, strict=True)]
        )
    put(consul, "kv/secret/a", 1)
    same(request(consul, "POST", "query", {"Name": "nearest", "Service": {"Service": "web"}})[0], 200)
    put(consul, "acl/role", {"Name": "programs", "Policies": [{"Name": "program"}]})
    for entry in CONFIG_ENTRIES:
        put(consul, "config", entry)
    gateways.register(consul)
    stage.virtual_ips = {} if IS_OLD else gateways.assign_virtual_ips(consul)


def assert_uses(stage: Stage, servers: list) -> None:
    for agent in stage.agents:
        assert agent.get("/v1/status/leader").partition(":")[0] in [server.address for server in servers], agent.name
        same([agent.request("GET", f"/v1/kv/{key}")[0] for key in ("data/0", "secret/a")], [200, 403])
    gateways.assert_kept(stage.agents[0], stage.virtual_ips)


@contextlib.contextmanager
def switching(stage: Stage, programs: Programs) -> Iterator[None]:
    began = time.monotonic()
    yield
    programs.switches.append((began, time.monotonic()))
    same([server.name for server in stage.consul if get(server.address, "agent/self")], [])
    assert_uses(stage, stage.servers)
    programs.go_on()


@contextlib.contextmanager
def timed(programs: Programs) -> Iterator[None]:
    began = time.monotonic()
    yield
    programs.go_on()
    print(f"the slowest request took {programs.longest_wait(began):.2f} s")


def check_names_what_is_in_the_way(stage: Stage, _: Programs) -> None:
    straggler = stage.start_agent(is_consul=True)
    stage.await_agent(straggler)
    stage.await_output("status", straggler.name)
    stage.expect("check", 2, f"{straggler.name}: these hosts run Consul's agent", "no rehearsal yet")
    stage.expect(SWITCH, 1, "changed nothing")
    stage.expect("finish", 1, "has not completed a switch")
    straggler.stop()
    stage.await_output("check", f"{straggler.name} (-accept-loss=left-agents)")
    stage.prune(straggler)


def name_a_different_default_policy(stage: Stage, server: Agent) -> None:
    file = stage.directory / f"{server.name}.json"

    def restart(settings: str, expected: str) -> None:
        server.kill()
        file.write_text(settings)
        stage.start_server(server)
        stage.await_output("check", expected)

    strict, problem = file.read_text(), f"{server.name} has the default policy allow, but q1 has the default policy deny"
    restart(strict.replace('"deny"', '"allow"'), problem)
    stage.expect(SWITCH, 1, problem)
    restart(strict, "no rehearsal yet")


def a_different_default_policy_stops_the_switch(stage: Stage, _: Programs) -> None:
    name_a_different_default_policy(stage, stage.servers[2])


def wrong_addresses_are_named(stage: Stage, _: Programs) -> None:
    stage.expect("check -join=127.0.0.2", 1, "with a gossip port")
    far = Agent(Loopback, stage.directory, ["-server", "-bootstrap", "-datacenter=dc2"], name="far", address="127.0.3.2")
    stage.everyone.append(far)
    far.start()
    wait_until(lambda: get(far.address, "catalog/services"), SECONDS_MAX, "dc2 had a leader")
    stage.expect(f"rehearse -compare-addr={far.address}:8500", 1, '-compare-addr is in datacenter "dc2"')
    far.kill()


def a_rehearsal_finds_the_same_answers(stage: Stage, programs: Programs) -> None:
    scratch = stage.add("scratch", "127.0.3.3", {}, "-dev", is_consul=True)
    (stage.directory / "scratch.json").write_text("{}")
    scratch.start()
    wait_until(lambda: scratch.get("/v1/catalog/services"), SECONDS_MAX, "the scratch Consul had a leader")
    compared = f"rehearse -compare-addr={stage.consul[0].address}:8500"
    stage.expect(f"{compared} -back-addr={stage.consul[0].address}:8500", 1, "all of its data is replaced")
    ended = stage.migrate(f"{compared} -back-addr={scratch.address}:8500")
    # There is no way back to the old release, so only the way here is compared.
    tables = len(re.findall(rf"config entries +{len(CONFIG_ENTRIES)} +0 +0", ended.stdout))
    assert ended.returncode == 0 and tables == (1 if IS_OLD else 2), ended
    scratch.kill()
    assert ("too old for this state" if IS_OLD else "In the way of going back: nothing") in stage.follow("Rehearse")
    for method in ("GET", "PUT"):
        assert request(stage.servers[0].address, method, "kv/data/0")[0] >= 500
    stage.await_ready()
    assert_uses(stage, stage.consul)
    programs.go_on()


def federation_through_gateways_is_a_loss_of_its_own(stage: Stage, _: Programs) -> None:
    consul = stage.consul[0].address
    gateway = {"Service": "bridge", "Kind": "mesh-gateway", "Port": 443, "Meta": {"consul-wan-federation": "1"}}
    put(consul, "catalog/register", gateways.NODE | {"Service": gateway})
    stage.follow("Rehearse")
    stage.expect("check -accept-loss=other", 2, "federation through mesh gateways: bridge (-accept-loss=gateways)")
    stage.expect("check -accept-loss=gateways", 0, "(accepted)")
    put(consul, "catalog/deregister", gateways.NODE | {"ServiceID": "bridge"})


def waiting_servers_ask_consul_about_tokens(stage: Stage, _: Programs) -> None:
    consul = stage.consul[0].address
    revoked, demoted = (put(consul, "acl/token", {"Policies": [{"Name": "global-management"}]}) for _ in range(2))

    def statuses() -> set[int]:
        routes, tokens = ("operator/migration", "agent/metrics"), (revoked["SecretID"], demoted["SecretID"])
        return {request(stage.servers[0].address, "GET", route, token=token)[0] for route in routes for token in tokens}

    stage.follow("Rehearse")
    wait_until(lambda: statuses() == {200}, SECONDS_MAX, "the tokens were accepted")
    same(request(consul, "DELETE", f"acl/token/{revoked['AccessorID']}")[0], 200)
    put(consul, f"acl/token/{demoted['AccessorID']}", {"Policies": [{"Name": "agent"}]})
    wait_until(lambda: statuses() == {403}, SECONDS_MAX, "the tokens were refused")


def a_switch_needs_an_operator_who_accepts_its_losses(stage: Stage, _: Programs) -> None:
    stage.await_ready()
    stage.expect(f"{SWITCH} -token={stage.tokens['default']}", 1, "Permission denied")
    session = put(stage.consul[0].address, "session/create")["ID"]
    stage.expect(SWITCH, 1, "as their agent: s1 (-accept-loss=sessions-on-servers)")
    stage.expect("switch -accept-loss=sessions-on-servers -stop-command=false", 1, "exit status 1")
    put(stage.consul[0].address, f"session/destroy/{session}")


def a_hold_ends_when_the_command_fails_or_dies(stage: Stage, programs: Programs) -> None:
    stage.expect("switch -stop-command=true", 1, "it still runs", "uses Consul's servers")
    programs.go_on()
    stage.expect("switch -stop-command='kill -INT $PPID; exec sleep 60'", 1, "interrupted", "uses Consul's servers")
    kill_at(stage, f"{SWITCH} -timeout=1s", SWITCH_STEPS[0])
    stage.await_output("status", "uses Consul's")
    stage.follow("If a move fails")
    programs.go_on()


def the_cluster_switches(stage: Stage, programs: Programs) -> None:
    stage.await_ready()
    with timed(programs), switching(stage, programs):
        assert "Not confirmed" not in stage.follow("Switch")
    stage.expect("abort", 1, "Nothing to abort")


def free_three_locks(address: str) -> list[str]:
    """One is released, one also deleted, and the session of the last is destroyed. Only that one has a lock delay."""
    keys, session = ["free/released", "free/deleted", "free/lost"], put(address, "session/create", {"LockDelay": "60s"})["ID"]
    same([put(address, f"kv/{key}?acquire={session}") for key in keys], [True] * 3)
    same([put(address, f"kv/{key}?release={session}") for key in keys[:2]], [True] * 2)
    same(request(address, "DELETE", f"kv/{keys[1]}")[0], 200)
    put(address, f"session/destroy/{session}")
    return keys


def a_late_ctrl_c_is_ignored_and_only_lost_locks_are_delayed(stage: Stage, programs: Programs) -> None:
    stage.await_ready()
    agent, marker = stage.agents[0].address, stage.directory / "stopped-one"
    keys = free_three_locks(agent)
    interrupts = f"if test -e {marker}; then kill -INT $PPID; kill -HUP $PPID; fi; touch {marker}"
    with switching(stage, programs):
        stage.expect(f"switch -stop-command='{STOP}; {interrupts}'", 0, "Going on", "uses Quorate's servers")
        session = put(agent, "session/create")["ID"]
        same([put(agent, f"kv/{key}?acquire={session}") for key in keys], [True, True, False])


def write_until_refused(address: str) -> int:
    """Counts up in a key, and returns the last number that was acknowledged."""
    count, give_up = 0, time.monotonic() + SECONDS_MAX
    while time.monotonic() < give_up and request(address, "PUT", f"kv/direct/{address}?flags={count + 1}")[0] == 200:
        count += 1
    return count


def the_switch_keeps_writes_that_bypass_the_agents(stage: Stage, programs: Programs) -> None:
    with ThreadPoolExecutor() as pool:
        counts = {server.address: pool.submit(write_until_refused, server.address) for server in stage.consul}
        the_cluster_switches(stage, programs)
    for address, count in counts.items():
        assert get(stage.servers[0].address, f"kv/direct/{address}")[0]["Flags"] >= count.result() > 0


def a_new_agent_ignores_the_empty_consul(stage: Stage, _: Programs) -> None:
    stage.start_empty_consul()
    stage.agents = [*stage.agents, stage.start_agent()]
    stage.await_agent(stage.agents[-1])
    stage.await_ready()
    stage.expect("status", 2, "WARNING: Consul runs on")
    stage.expect("finish", 1, "these Consul servers are running")
    assert_uses(stage, stage.servers)


def back_refuses_what_would_harm_consul(stage: Stage, _: Programs) -> None:
    quorate, consul = stage.servers[0].address, stage.consul[0].address
    put(quorate, "config", {"Kind": "tcp-route", "Name": "newer"})
    put(consul, "kv/precious", 1)
    stage.expect("back", 1, "tcp-route/newer", "not empty")
    same([request(quorate, "DELETE", "config/tcp-route/newer")[0], request(consul, "DELETE", "kv/precious")[0]], [200, 200])


def assert_consul_lists_its_servers(stage: Stage) -> None:
    instances = get(stage.consul[0].address, "health/service/consul?passing")
    same([instance["Node"]["Node"] for instance in instances], [server.name for server in stage.consul])


def the_cluster_goes_back(stage: Stage, programs: Programs) -> None:
    if not stage.consul[0].is_running():
        stage.start_empty_consul()
    stage.await_ready()
    with timed(programs):
        assert "Not confirmed" not in stage.follow("Go back")
        assert_consul_lists_its_servers(stage)
    assert_uses(stage, stage.consul)
    assert request(stage.servers[0].address, "PUT", "kv/data/0")[0] >= 500


def quorates_servers_are_no_longer_needed(stage: Stage, programs: Programs) -> None:
    for server in stage.servers:
        server.stop()
    assert_uses(stage, stage.consul)
    programs.go_on()


def a_switch_is_killed_at_each_step(stage: Stage, programs: Programs) -> None:
    stage.await_ready()
    with switching(stage, programs):
        for step in SWITCH_STEPS:
            kill_at(stage, SWITCH, step)
        stage.expect(SWITCH, 0, "uses Quorate's servers")


def the_way_back_is_killed_at_each_step(stage: Stage, programs: Programs) -> None:
    stage.start_empty_consul()
    stage.await_ready()
    for step in BACK_STEPS:
        kill_at(stage, "back", step)
    stage.expect("back", 0, "uses Consul's servers")
    assert_uses(stage, stage.consul)
    programs.go_on()


def the_migration_is_finished(stage: Stage, _: Programs | None) -> None:
    stage.follow("Finish")
    running = [agent for agent in stage.everyone if agent.is_running()]

    def is_ordinary(agent: Agent) -> bool:
        members = get(agent.address, "agent/members?filter=Status==1") or []
        return {it["Name"] for it in members if "quorate" in it["Tags"]} == {it.name for it in running}

    wait_until(lambda: all(map(is_ordinary, running)), SECONDS_MAX, "all had the tags of a pool of Quorate")
    for command in ("finish", "status"):
        stage.expect(command, 0, "The migration is finished", "connect { enabled = true }")
    stage.expect("back", 1, "the migration is finished")
    stage.await_agent(stage.start_agent())
    assert_uses(stage, stage.servers)


def no_request_failed_and_nothing_was_lost(_: Stage, programs: Programs) -> None:
    programs.stop_and_verify()


ROUND_TRIP = [
    a_rehearsal_finds_the_same_answers,
    the_cluster_switches,
    the_cluster_goes_back,
    quorates_servers_are_no_longer_needed,
    no_request_failed_and_nothing_was_lost,
]
# The way back needs Consul 1.13.
BACK_AND_FORTH = [
    a_new_agent_ignores_the_empty_consul,
    back_refuses_what_would_harm_consul,
    the_cluster_goes_back,
    a_switch_is_killed_at_each_step,
    the_way_back_is_killed_at_each_step,
    a_late_ctrl_c_is_ignored_and_only_lost_locks_are_delayed,
]
TROUBLE = [
    a_different_default_policy_stops_the_switch,
    check_names_what_is_in_the_way,
    wrong_addresses_are_named,
    a_rehearsal_finds_the_same_answers,
    federation_through_gateways_is_a_loss_of_its_own,
    waiting_servers_ask_consul_about_tokens,
    a_switch_needs_an_operator_who_accepts_its_losses,
    a_hold_ends_when_the_command_fails_or_dies,
    the_switch_keeps_writes_that_bypass_the_agents,
    *([] if IS_OLD else BACK_AND_FORTH),
    the_migration_is_finished,
    no_request_failed_and_nothing_was_lost,
]
