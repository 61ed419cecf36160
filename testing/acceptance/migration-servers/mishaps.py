"""Settings that differ, a supervisor that restarts Consul, and a host that misses whole steps. Requests would fail, so there is no load."""

import contextlib
import json
import threading

import stories
from lib.agents import Agent, wait_until
from lib.checks import SECONDS_MAX, same
from secured import SERVERS, get, put, request
from stage import Stage
from stories import SWITCH, assert_uses


def the_servers_have_rehearsed(stage: Stage, _: None) -> None:
    stage.follow("Rehearse")
    stage.await_ready()


def settings_that_differ_or_are_not_known_are_losses(stage: Stage, _: None) -> None:
    unnamed = stage.shell("quorate migrate check")
    assert unnamed.returncode == 2 and "q2, q3, s1, s2, s3 (-accept-loss=unread-settings)" in unnamed.stdout, unnamed
    server = next(it for it in stage.consul if not get(it.address, "status/leader").startswith(it.address))
    file = stage.directory / f"{server.name}.json"
    usual = json.loads(file.read_text())
    odd = {"leave_on_terminate": True, "session_ttl_min": "2s", "limits": {"rpc_rate": 9000}}
    for settings in (usual | odd, usual):
        server.kill()
        file.write_text(json.dumps(settings))
        stage.start_consul()
        if settings is not usual:
            stage.await_output("check", f"2s on {server.name} (-accept-loss=setting-session_ttl_min)")
            stage.await_output(SWITCH, "-accept-loss=leave-on-terminate")
            stage.await_output("check", "-accept-loss=setting-RPCRateLimit")
    stage.await_ready()


def take_down(stage: Stage) -> Agent:
    """Kills the last host, and removes it from the pool."""
    host = stage.agents.pop()
    host.kill()

    def is_gone() -> bool:
        put(stage.servers[0].address, f"agent/force-leave/{host.name}")
        return host.name not in stage.migrate("status").stdout

    wait_until(is_gone, SECONDS_MAX, f"{host.name} had left", 0.2)
    return host


def bring_up(stage: Stage, host: Agent, servers: list[Agent]) -> None:
    host.start()
    leader = wait_until(lambda: host.get("/v1/status/leader"), SECONDS_MAX, f"{host.name} had a leader")
    assert leader.partition(":")[0] in [server.address for server in servers], leader
    same(put(host.address, f"kv/from/{host.name}"), True)
    assert get(servers[0].address, f"kv/from/{host.name}")


def denials_that_depend_on_case_and_hosts_that_have_left_are_losses(stage: Stage, _: None) -> None:
    consul = stage.consul[0].address
    policy = put(consul, "acl/policy", {"Name": "capitals", "Rules": 'key_prefix "secret" { policy = "Deny" }'})
    put(consul, "config", {"Kind": "service-intentions", "Name": "Web", "Sources": [{"Name": "api", "Action": "deny"}]})
    rebooting = stage.start_agent(is_consul=True)
    stage.await_output("status", rebooting.name)
    rebooting.process.terminate()
    rebooting.wait_for_end()
    stage.await_output("check", f"{rebooting.name} (-accept-loss=left-agents)")
    stage.expect("check", 2, "capitals (-accept-loss=capital-deny)", "Web, web (-accept-loss=intention-case)")
    for path in (f"acl/policy/{policy['ID']}", "config/service-intentions/Web"):
        same(request(consul, "DELETE", path)[0], 200)
    stage.prune(rebooting)
    stage.await_ready()


@contextlib.contextmanager
def supervised(stage: Stage, servers: list[Agent]):
    """Starts each of these servers again a second after it has ended. Those end with their threads."""
    is_over = threading.Event()

    def supervise(server: Agent) -> None:
        while not is_over.wait(0.01):
            if not server.is_running() and not is_over.wait(1):
                stage.start_server(server)

    threads = [threading.Thread(target=supervise, args=[server]) for server in servers]
    originals = [server.process for server in servers]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        is_over.set()
        for thread in threads:
            thread.join()
        for server, original in zip(servers, originals, strict=True):
            if server.process is not original:
                server.kill()


def a_supervisor_that_restarts_consul_stops_the_switch(stage: Stage, _: None) -> None:
    with supervised(stage, stage.consul):
        stage.expect(SWITCH, 1, "running again; the stop command must prevent restarts", "uses Consul's servers")
        same(put(stage.agents[0].address, "kv/after/restart"), True)
    stage.start_consul()
    stage.await_ready()
    assert_uses(stage, stage.consul)


def a_server_that_returns_after_the_switch_is_stopped_and_reported(stage: Stage, _: None) -> None:
    leader = next(it for it in stage.consul if get(it.address, "status/leader").startswith(it.address))
    with supervised(stage, [leader]):
        # Consul may hang if it gets SIGTERM while it starts.
        kill = 'kill -9 $(cat "$PID_FILES/$MIGRATE_HOST.pid") || true'
        stage.expect(f"switch -stop-command='{kill}'", 1, f"{leader.name} may have run again after the switch", "uses Quorate's servers")
    assert get(stage.servers[0].address, "kv/after/restart")


def all_hosts_and_a_server_miss_the_way_back(stage: Stage, _: None) -> None:
    stage.follow("Switch")
    stale = stage.servers[-1]
    stale.kill()
    # So nobody can tell the first one that returns.
    hosts = [take_down(stage) for _ in list(stage.agents)]
    stage.start_empty_consul()
    stage.await_output("check", f"{stale.name}: these Quorate servers have failed")
    stage.shell(f"quorate force-leave {stale.name}").check_returncode()
    stage.await_ready()
    stage.follow("Go back")
    stories.assert_consul_lists_its_servers(stage)
    for server in stage.servers[:-1]:
        server.kill()
    for host in hosts:
        bring_up(stage, host, stage.consul)
        stage.agents.append(host)
    stale.start()
    wait_until(lambda: get(host.address, f'agent/members?filter=Name=="{stale.name}"+and+Status==1'), SECONDS_MAX, "it was back")
    stage.agents.append(stage.start_agent())
    stage.await_agent(stage.agents[-1])
    stale.kill()
    assert_uses(stage, stage.consul)


def a_host_misses_the_switch_and_the_finish_and_consul_comes_back(stage: Stage, _: None) -> None:
    for server in stage.servers:
        server.start()
    stage.await_ready()
    remembered = stage.agents[-1].data / "gossip/successors-v1"
    wait_until(lambda: remembered.read_text().count("\n") == len(stage.servers), SECONDS_MAX, "the host knew the servers")
    host = take_down(stage)
    stage.await_ready()
    stage.follow("Switch")
    stories.the_migration_is_finished(stage, None)
    for server in stage.consul:
        (server.data / "raft/peers.json").unlink()
    stage.start_consul()
    stage.expect("status", 2, "WARNING: Consul runs on s")
    # Nothing but the file leads the host to Quorate's servers.
    file = stage.directory / f"{host.name}.json"
    file.write_text(json.dumps(json.loads(file.read_text()) | {"retry_join": SERVERS}))
    (host.data / "gossip/local.members").unlink()
    bring_up(stage, host, stage.servers)


STEPS = [
    the_servers_have_rehearsed,
    settings_that_differ_or_are_not_known_are_losses,
    denials_that_depend_on_case_and_hosts_that_have_left_are_losses,
    a_supervisor_that_restarts_consul_stops_the_switch,
    a_server_that_returns_after_the_switch_is_stopped_and_reported,
    all_hosts_and_a_server_miss_the_way_back,
    a_host_misses_the_switch_and_the_finish_and_consul_comes_back,
]
