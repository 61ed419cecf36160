"""Requests that scan the whole history, or have large answers."""

import base64
import concurrent.futures
import contextlib
import http.client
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


def fill(server, undos):
    """Makes scans slow. The keys exist after an odd number of undos."""
    for batch in range(80):
        ask(server, "PUT", "txn", [{"KV": {"Verb": "set", "Key": f"k/{batch}/{it}", "Value": ""}} for it in range(64)])
    ask(server, "DELETE", "kv/k/?recurse")
    for _ in range(undos):
        ask(server, "PUT", f"history/undo/{last_index(server)}")


def new_token(server, rules):
    policy = ask(server, "PUT", "acl/policy", {"Name": "own", "Rules": rules})
    return ask(server, "PUT", "acl/token", {"Policies": [{"ID": policy["ID"]}]})


def send(stack, server, token, method, path, body=""):
    """A connection on which a request was sent."""
    connection = stack.enter_context(socket.create_connection(("127.0.0.1", server.http_port), SECONDS_MAX))
    head = f"Host: x\r\nX-Consul-Token: {token['SecretID']}\r\nContent-Length: {len(body)}"
    connection.sendall(f"{method} /v1/{path} HTTP/1.1\r\n{head}\r\n\r\n{body}".encode())
    return connection


def start_flood(stack, *request):
    """The connections of many equal requests, once the first was answered."""
    flood = [send(stack, *request) for _ in range(FLOOD)]
    first, *_ = select.select(flood, [], [], SECONDS_MAX)[0]
    same(first.recv(12, socket.MSG_PEEK), b"HTTP/1.1 200")
    return flood


def answer_on(connection):
    answer = http.client.HTTPResponse(connection)
    answer.begin()
    return answer.status, answer.read()


@staged
def a_flood_of_scans_delays_nobody_else(stage):
    server = start(stage)
    fill(server, undos=14)
    index = last_index(server)
    token = new_token(server, 'key_prefix "own/" { policy = "read" }')
    with contextlib.ExitStack() as stack:
        # A long name must not multiply the cost of a scan.
        flood = start_flood(stack, server, token, "GET", f"history/timeline?node={'%C3%89' * 10_000}")
        same(ask(server, "PUT", f"history/undo/{index}?dry-run&prefix=k/1/")["Possible"], 64)
        same(ask(server, "PUT", "config", {"Kind": "service-defaults", "Name": "web"}), True)
        answered = len(select.select(flood, [], [], 0)[0])
        assert answered < FLOOD / 2, f"the operator had to wait for {answered} scans"


@staged
def a_waiting_request_learns_nothing_from_after_its_token_was_deleted(stage):
    server = start(stage)
    fill(server, undos=13)
    rules = 'key_prefix "" { policy = "write" }'
    trees = [json.dumps([{"KV": {"Verb": "get-tree", "Key": prefix}}]) for prefix in ("k/", "password")]
    for slow, last in [
        (("GET", "history/timeline?prefix=nothing/"), ("GET", "history/kv/password")),
        (("PUT", "txn", trees[0]), ("PUT", "txn", trees[1])),
    ]:
        ask(server, "PUT", "kv/password", "old")
        token = new_token(server, rules)
        with contextlib.ExitStack() as stack:
            start_flood(stack, server, token, *slow)
            waiting = send(stack, server, token, *last)
            ask(server, "DELETE", f"acl/token/{token['AccessorID']}")
            ask(server, "PUT", "kv/password", "new")
            _, body = answer_on(waiting)
            assert base64.b64encode(b'"new"') not in body, last
        ask(server, "DELETE", f"acl/policy/{token['Policies'][0]['ID']}")


@staged
def a_waiting_undo_is_refused_once_its_token_is_deleted(stage):
    server = start(stage)
    fill(server, undos=13)
    large = last_index(server)
    ask(server, "PUT", "kv/kept", "new")
    index = last_index(server)
    token = new_token(server, 'key_prefix "" { policy = "write" }')
    with contextlib.ExitStack() as stack:
        start_flood(stack, server, token, "PUT", f"history/undo/{large}?dry-run")
        waiting = send(stack, server, token, "PUT", f"history/undo/{index}")
        ask(server, "DELETE", f"acl/token/{token['AccessorID']}")
        same(answer_on(waiting)[0], 403)
    same(ask(server, "GET", "kv/kept?raw"), "new")


@staged
def scans_end_when_their_clients_hang_up(stage):
    server = start(stage)
    fill(server, undos=13)
    token = new_token(server, 'key_prefix "" { policy = "write" }')
    with contextlib.ExitStack() as stack:
        flood = start_flood(stack, server, token, "GET", f"history/as-of/k/?recurse&at={last_index(server)}")
        for connection in flood:
            connection.shutdown(socket.SHUT_WR)
        answered = sum(connection.recv(1) != b"" for connection in flood)
    assert answered < FLOOD / 2, f"{answered} scans were run for nobody"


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


TESTS = [
    a_flood_of_scans_delays_nobody_else,
    a_waiting_request_learns_nothing_from_after_its_token_was_deleted,
    a_waiting_undo_is_refused_once_its_token_is_deleted,
    scans_end_when_their_clients_hang_up,
    concurrent_reads_of_versions_take_bounded_memory,
]
