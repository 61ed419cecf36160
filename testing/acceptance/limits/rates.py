"""`limits.request_limits`."""

from lib.checks import call, same
from stage import staged, until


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


TESTS = [a_server_limits_its_own_clients_and_those_of_agents, the_allowance_grows_with_time_and_not_with_reloads]
