"""`limits.request_limits`."""

import contextlib
import threading

from lib.checks import call, same
from stage import staged, until

ROOT = "5ec2e700-0000-4000-8000-000000000001"
ACL = f'acl {{ enabled = true default_policy = "deny" tokens {{ initial_management = "{ROOT}" agent = "{ROOT}" }} }}\n'


def limits(mode, rates):
    return f'limits {{ request_limits {{ mode = "{mode}" {rates} }} }}'


@staged
def a_server_limits_its_own_clients_and_those_of_agents(stage):
    server, client = stage.start(limits("enforcing", "write_rate = 0")), stage.start("", "client")
    for agent in [server, client]:
        # The leader's own writes are not limited.
        server.wait_for(f"/v1/health/node/{agent.node}", bool)
        answer = agent.ask("PUT", "/v1/kv/a", b"1")
        assert answer.status == 503 and b"can only be performed by the leader" in answer.body, answer
        same(agent.ask("PUT", "/v1/txn", b'[{"KV": {"Verb": "set", "Key": "a"}}]').status, 503)
        same(agent.ask("PUT", "/v1/txn", b'[{"KV": {"Verb": "get-tree", "Key": "a"}}]').status, 200)
        same(agent.ask("GET", "/v1/kv/a").status, 404)
    server.logs("RPC exceeded allowed rate limit")

    same(server.reload(limits("permissive", "write_rate = 0")), "")
    session = call(server.http_port, "session/create", {"TTL": "1h", "NodeChecks": []})["ID"]
    assert server.metric('consul_rpc_rate_limit_exceeded{limit_type="global/write",mode="permissive"}') >= 1

    server.reload(limits("enforcing", "read_rate = 0 write_rate = 0"))
    for agent in [server, client]:
        answer = agent.ask("GET", "/v1/kv/a")
        same([answer.status, answer.header("Retry-After")], [429, "1"])
        for path in ["status/peers", "operator/raft/configuration", "operator/autopilot/configuration", "agent/self"]:
            assert call(agent.http_port, path)
        same(agent.ask("PUT", f"/v1/session/renew/{session}").status, 200)
        same(agent.ask("GET", "/v1/kv/quorate/leases/db:3306").status, 404)
    same(server.ask("PUT", "/v1/snapshot", server.ask("GET", "/v1/snapshot").body).status, 200)
    call(client.http_port, "agent/service/register", {"Name": "late"})

    server.reload(limits("disabled", "read_rate = 0 write_rate = 0"))
    same(client.ask("PUT", "/v1/kv/a", b"1").status, 200)
    until("the agent has synced", lambda: call(server.http_port, "catalog/service/late"))


@staged
def the_allowance_grows_with_time_and_not_with_reloads(stage):
    slow = limits("enforcing", "read_rate = 0.0001")
    server = stage.start(slow)
    server.ask("GET", "/v1/kv/a")
    server.reload(slow)
    same(server.ask("GET", "/v1/kv/a").status, 429)
    server.reload(limits("enforcing", "write_rate = 1"))
    for status in [200, 503, 200]:
        until(f"a write gets {status}", lambda status=status: server.ask("PUT", "/v1/kv/a", b"1").status == status)


@contextlib.contextmanager
def flood(agent, *requests):
    """Repeats each of these requests without a token. Begins once all have been refused for their rate."""
    is_over, limited = threading.Event(), set()

    def repeat(request):
        while not is_over.is_set():
            if b"rate limit exceeded" in agent.ask(*request).body:
                limited.add(request)

    threads = [threading.Thread(target=repeat, args=[request]) for request in requests]
    for thread in threads:
        thread.start()
    try:
        until("the flood is limited", lambda: len(limited) == len(requests))
        yield
    finally:
        is_over.set()
        for thread in threads:
            thread.join()


def register_web(server, agent):
    call(agent.http_port, "agent/service/register", {"Name": "web", "Check": {"TTL": "1h", "Status": "passing"}}, ROOT)
    until("it passes", lambda: health_of_web(server) == ["passing"])


def health_of_web(server):
    return [check["Status"] for check in call(server.http_port, "health/checks/web", None, ROOT)]


def others_are_served(server, agent):
    register_web(server, agent)
    session = call(agent.http_port, "session/create", {"TTL": "1h", "NodeChecks": []}, ROOT)["ID"]
    with flood(agent, ("PUT", "/v1/kv/flood", b"1"), ("PUT", "/v1/catalog/deregister", b'{"Node": "other"}')):
        for target in [f"kv/{number}" for number in range(3)] + [f"session/renew/{session}"]:
            same(agent.ask("PUT", f"/v1/{target}?token={ROOT}").status, 200)
        same(agent.ask("PUT", f"/v1/agent/check/fail/service:web?token={ROOT}").status, 200)
        until("the failure is in the catalog", lambda: health_of_web(server) == ["critical"])


@staged
def a_flood_without_a_token_starves_nobody_on_a_server(stage):
    server = stage.start(ACL + limits("enforcing", "write_rate = 2"))
    server.wait_for(f"/v1/acl/token/self?token={ROOT}", bool)
    others_are_served(server, server)


@staged
def a_flood_through_a_client_agent_starves_nobody(stage):
    server, client = stage.start(ACL + limits("enforcing", "write_rate = 2")), stage.start(ACL, "client")
    server.wait_for(f"/v1/health/node/{client.node}?token={ROOT}", bool)
    others_are_served(server, client)


@staged
def a_flood_leaves_room_in_the_rate_of_a_client_agent(stage):
    server, client = stage.start(ACL), stage.start(ACL + "limits { rpc_rate = 2 rpc_max_burst = 20 }", "client")
    server.wait_for(f"/v1/health/node/{client.node}?token={ROOT}", bool)
    others_are_served(server, client)
    answers = (client.ask("GET", f"/v1/kv/absent?token={ROOT}") for _ in range(1000))
    refused = next(answer for answer in answers if answer.status != 404)
    same((refused.status, refused.body), (429, b"RPC rate limit exceeded"))


@staged
def a_failure_overtakes_a_backlog_of_registrations(stage):
    server, client = stage.start(limits("enforcing", "write_rate = 2")), stage.start("", "client")
    register_web(server, client)
    for number in range(200):
        call(client.http_port, "agent/service/register", {"Name": f"flood-{number}"})
    same(client.ask("PUT", "/v1/agent/check/fail/service:web").status, 200)
    until("the failure is in the catalog", lambda: health_of_web(server) == ["critical"])
    assert len(call(server.http_port, "catalog/services")) < 200, "it waited for all registrations"


TESTS = [
    a_server_limits_its_own_clients_and_those_of_agents,
    the_allowance_grows_with_time_and_not_with_reloads,
    a_flood_without_a_token_starves_nobody_on_a_server,
    a_flood_through_a_client_agent_starves_nobody,
    a_flood_leaves_room_in_the_rate_of_a_client_agent,
    a_failure_overtakes_a_backlog_of_registrations,
]
