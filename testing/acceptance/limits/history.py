"""Requests that scan the whole history, or have large answers."""

import concurrent.futures
import contextlib
import json
import select
import socket

from grids import peak_mb
from lib.checks import SECONDS_MAX, same
from rates import ACL, ROOT
from stage import staged, until

AS_ROOT = [("X-Consul-Token", ROOT)]
# Below the limit on connections from one address.
FLOOD = 150
GROWTH_MB_MAX = 400


def ask(agent, method, path, body=None):
    """The JSON of an answer to the management token."""
    answer = agent.ask(method, f"/v1/{path}", None if body is None else json.dumps(body).encode(), AS_ROOT)
    same(answer.status, 200)
    return json.loads(answer.body)


def start(stage):
    server = stage.start(ACL)
    until("old values are kept", lambda: b'"KeepValues":true' in server.ask("GET", "/v1/operator/history", None, AS_ROOT).body)
    return server


def last_index(server):
    return ask(server, "GET", "history/timeline?kind=key&limit=1")["Events"][0]["Index"]


@staged
def a_flood_of_scans_delays_nobody_else(stage):
    server = start(stage)
    for batch in range(80):
        ask(server, "PUT", "txn", [{"KV": {"Verb": "set", "Key": f"k/{batch}/{it}", "Value": ""}} for it in range(64)])
    ask(server, "DELETE", "kv/k/?recurse")
    for _ in range(14):
        ask(server, "PUT", f"history/undo/{last_index(server)}")
    index = last_index(server)
    policy = ask(server, "PUT", "acl/policy", {"Name": "own", "Rules": 'key_prefix "own/" { policy = "read" }'})
    token = ask(server, "PUT", "acl/token", {"Policies": [{"ID": policy["ID"]}]})["SecretID"]
    # A long name must not multiply the cost of a scan.
    request = f"GET /v1/history/timeline?token={token}&node={'%C3%89' * 10_000} HTTP/1.1\r\nHost: x\r\n\r\n"
    with contextlib.ExitStack() as stack:
        flood = [stack.enter_context(socket.create_connection(("127.0.0.1", server.http_port))) for _ in range(FLOOD)]
        for connection in flood:
            connection.sendall(request.encode())
        first, *_ = select.select(flood, [], [], SECONDS_MAX)[0]
        same(first.recv(12, socket.MSG_PEEK), b"HTTP/1.1 200")
        same(ask(server, "PUT", f"history/undo/{index}?dry-run&prefix=k/1/")["Possible"], 64)
        same(ask(server, "PUT", "config", {"Kind": "service-defaults", "Name": "web"}), True)
        answered = len(select.select(flood, [], [], 0)[0])
        assert answered < FLOOD / 2, f"the operator had to wait for {answered} scans"


@staged
def concurrent_reads_of_versions_take_bounded_memory(stage):
    server = start(stage)
    for number in range(6):
        same(server.ask("PUT", "/v1/kv/large", bytes([number]) * 450_000, AS_ROOT).status, 200)
    before = peak_mb(server)
    with concurrent.futures.ThreadPoolExecutor(FLOOD) as pool:
        statuses = set(pool.map(lambda _: server.ask("GET", "/v1/history/kv/large", None, AS_ROOT).status, range(FLOOD * 2)))
    assert 200 in statuses and statuses <= {200, 429, 503}, statuses
    assert peak_mb(server) - before < GROWTH_MB_MAX, f"from {before} to {peak_mb(server)} MB"


TESTS = [a_flood_of_scans_delays_nobody_else, concurrent_reads_of_versions_take_bounded_memory]
