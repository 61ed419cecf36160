"""A cluster under load moves to Quorate's servers and back: by the runbook, and with everything going wrong."""

import base64
import contextlib
import os
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

from crashes import kill_at
from lib.agents import wait_until
from lib.checks import SECONDS_MAX, same
from programs import Programs
from secured import get, put, request
from stage import STOP, Stage

SWITCH = f"switch -stop-command='{STOP}'"
# The requests of a switch: the hold, the proof of leadership, the fence, the copy, the release, and the last one.
SWITCH_STEPS = [
    "PUT .*to-quorate",
    "depth=confirmed",
    "PUT .*survivor",
    "GET .*/snapshot",
    "PUT .*/snapshot",
    'PUT .*"quorate"',
    'PUT .*"Note":""',
]
BACK_STEPS = ["PUT .*to-consul", "PUT .*/hand-back"]
WAIT_SECONDS_MAX = 5
OPERATIONS_MAX = 64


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
    put(consul, "config", {"Kind": "service-intentions", "Name": "web", "Sources": [{"Name": "lb", "Action": "allow"}]})


def assert_uses(stage: Stage, servers: list) -> None:
    for agent in stage.agents:
        assert agent.get("/v1/status/leader").partition(":")[0] in [server.address for server in servers], agent.name
        same([agent.request("GET", f"/v1/kv/{key}")[0] for key in ("data/0", "secret/a")], [200, 403])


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
    programs.waits.append(programs.longest_wait(began))
    print(f"the slowest request took {programs.waits[-1]:.2f} s")


def check_names_what_is_in_the_way(stage: Stage, _: Programs) -> None:
    straggler = stage.start_agent(is_consul=True)
    stage.await_agent(straggler)
    wait_until(lambda: straggler.name in stage.migrate("status").stdout, SECONDS_MAX, "Quorate's servers knew the agent")
    stage.expect("check", 2, f"{straggler.name}: these hosts run Consul's agent", "no rehearsal yet")
    stage.expect(SWITCH, 1, "changed nothing")
    straggler.stop()


def a_different_default_policy_stops_the_switch(stage: Stage, _: Programs) -> None:
    server = stage.servers[0]
    file = stage.directory / f"{server.name}.json"

    def restart(settings: str) -> None:
        server.kill()
        file.write_text(settings)
        server.start()
        wait_until(lambda: stage.migrate("status").returncode == 0, SECONDS_MAX, "the server was back")

    strict, problem = file.read_text(), "policy deny, but Quorate has the default policy allow"
    restart(strict.replace('"deny"', '"allow"'))
    wait_until(lambda: problem in stage.migrate("check").stdout, SECONDS_MAX, "check named the policies")
    stage.expect(SWITCH, 1, problem)
    restart(strict)
    wait_until(lambda: "no rehearsal yet" in stage.migrate("check").stdout, SECONDS_MAX, "check went further")


def a_rehearsal_finds_the_same_answers(stage: Stage, programs: Programs) -> None:
    stage.follow("Rehearse")
    for method in ("GET", "PUT"):
        assert request(stage.servers[0].address, method, "kv/data/0")[0] >= 500
    stage.await_ready()
    assert_uses(stage, stage.consul)
    programs.go_on()


def a_switch_needs_an_operator_who_accepts_its_losses(stage: Stage, _: Programs) -> None:
    stage.expect(f"{SWITCH} -token={stage.tokens['default']}", 1, "Permission denied")
    session = put(stage.consul[0].address, "session/create")["ID"]
    stage.expect(SWITCH, 1, "as their agent: s1", "-accept-losses")
    stage.expect("switch -accept-losses -stop-command=false", 1, "exit status 1")
    put(stage.consul[0].address, f"session/destroy/{session}")


def a_hold_ends_when_the_command_fails_or_dies(stage: Stage, programs: Programs) -> None:
    stage.expect("switch -stop-command=true", 1, "it still runs", "uses Consul's servers")
    programs.go_on()
    stage.expect("switch -stop-command='kill -INT $PPID; exec sleep 60'", 1, "interrupted", "uses Consul's servers")
    kill_at(stage, f"{SWITCH} -timeout=1s", SWITCH_STEPS[0])
    wait_until(lambda: "uses Consul's" in stage.migrate("status").stdout, SECONDS_MAX, "the switch was called off")
    stage.follow("If a move fails")
    programs.go_on()


def the_cluster_switches(stage: Stage, programs: Programs) -> None:
    stage.await_ready()
    with timed(programs), switching(stage, programs):
        assert "Not confirmed" not in stage.follow("Switch")
    stage.expect("abort", 1, "Nothing to abort")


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
    stage.expect("status", 2, "WARNING: Consul runs on")
    assert_uses(stage, stage.servers)


def back_refuses_what_would_harm_consul(stage: Stage, _: Programs) -> None:
    quorate, consul = stage.servers[0].address, stage.consul[0].address
    put(quorate, "config", {"Kind": "tcp-route", "Name": "newer"})
    put(consul, "kv/precious", 1)
    stage.expect("back -accept-losses", 1, "tcp-route/newer", "not empty")
    same([request(quorate, "DELETE", "config/tcp-route/newer")[0], request(consul, "DELETE", "kv/precious")[0]], [200, 200])


def the_cluster_goes_back(stage: Stage, programs: Programs) -> None:
    if not stage.consul[0].is_running():
        stage.start_empty_consul()
    stage.await_ready()
    with timed(programs):
        assert "Not confirmed" not in stage.follow("Go back")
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


def no_request_failed_and_nothing_was_lost(_: Stage, programs: Programs) -> None:
    programs.stop_and_verify()


def no_request_waited_long(_: Stage, programs: Programs) -> None:
    assert max(programs.waits) <= WAIT_SECONDS_MAX, programs.waits


def a_switch_is_given_up_after_consul_lost_its_quorum(stage: Stage, _: Programs) -> None:
    stage.await_ready()
    kill_at(stage, SWITCH, "PUT .*/snapshot")
    same(sum(server.is_running() for server in stage.consul), 1)
    stage.follow("If a move fails")
    stage.start_consul()
    assert_uses(stage, stage.consul)


def servers_that_leave_are_no_fence(stage: Stage, _: Programs) -> None:
    stage.await_ready()
    stage.expect("switch -stop-command='quorate leave -http-addr=$MIGRATE_HOST:8500'", 1, "must not make them leave")
    assert_uses(stage, stage.consul)
    stage.follow("If a move fails")
    stage.start_consul()


def a_late_rerun_moves_an_agent_that_was_down(stage: Stage, _: Programs) -> None:
    absent = stage.agents[-1]
    put(absent.address, "kv/last?flags=1")
    absent.kill()
    wait_until(lambda: get(stage.servers[0].address, "agent/members?filter=Status==4"), SECONDS_MAX, "the agent had failed")
    stage.await_ready()
    kill_at(stage, f"{SWITCH} -timeout=4s", "PUT .*/snapshot")
    wait_until(lambda: "unfinished" in stage.migrate("status").stdout, SECONDS_MAX, "the switch was called off")
    stage.expect(SWITCH, 0, f"Not confirmed by {absent.name}")
    absent.start()
    same(wait_until(lambda: absent.get("/v1/kv/last"), SECONDS_MAX, "the agent answered")[0]["Flags"], 1)
    assert_uses(stage, stage.servers)


ROUND_TRIP = [
    a_rehearsal_finds_the_same_answers,
    the_cluster_switches,
    the_cluster_goes_back,
    quorates_servers_are_no_longer_needed,
    no_request_failed_and_nothing_was_lost,
    no_request_waited_long,
]
TROUBLE = [
    a_different_default_policy_stops_the_switch,
    check_names_what_is_in_the_way,
    a_rehearsal_finds_the_same_answers,
    a_switch_needs_an_operator_who_accepts_its_losses,
    a_hold_ends_when_the_command_fails_or_dies,
    the_switch_keeps_writes_that_bypass_the_agents,
    a_new_agent_ignores_the_empty_consul,
    back_refuses_what_would_harm_consul,
    the_cluster_goes_back,
    a_switch_is_killed_at_each_step,
    the_way_back_is_killed_at_each_step,
    no_request_failed_and_nothing_was_lost,
]
OUTAGES = [
    a_switch_is_given_up_after_consul_lost_its_quorum,
    servers_that_leave_are_no_fence,
    a_late_rerun_moves_an_agent_that_was_down,
]
