"""The server port itself: who may connect, bad input, limits, snapshots, and a server that stops."""

import contextlib
import json
import random
import signal
from concurrent.futures import ThreadPoolExecutor

from lib.checks import same
from lib.members import MANAGER, QUORATE, Member, eventually
from lib.mixed import NO_ACLS, NO_TLS, Stage
from lib.rpc import ENROLMENT, FIN, GRPC, PING, PLAIN, RAFT, SNAPSHOT, SYN, TLS, YAMUX, Link, frame, pack, request, unpack

WAITING, HELD = "consul.rpc.queries_blocking", "quorate.consul_rpc.held_bytes"
MIB = 1 << 20
PING_CALL = request("Status.Ping", {})
# It can't be compressed, and is longer than the window of a stream.
LARGE = random.Random(1).randbytes(500_000)


def link(stage: Stage, *first: int, is_anonymous: bool = False) -> Link:
    return Link(stage.server, stage.agent, *first, is_anonymous=is_anonymous)


def gauge(server: Member, name: str) -> float:
    return next(gauge["Value"] for gauge in server.must("GET", "agent/metrics")["Gauges"] if gauge["Name"] == name)


def says(text: str, words: str) -> None:
    assert words in text, f"{text[:300]!r} lacks {words!r}"


def written(member: Member, key: str) -> int:
    """Writes a key, and returns the index to wait on."""
    member.must("PUT", f"kv/{key}", "old")
    return member.must("GET", f"kv/{key}")[0]["ModifyIndex"]


def only_callers_with_a_certificate_are_heard(stage: Stage) -> None:
    greetings = {PLAIN: PING_CALL, YAMUX: frame(0, SYN, kind=PING), SNAPSHOT: pack({}), GRPC: b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"}
    for first, greeting in greetings.items():
        for before, is_anonymous in (((), True), ((TLS,), True), ((TLS,), False)):
            with link(stage, *before, first, is_anonymous=is_anonymous) as caller:
                caller.send(greeting)
                same((first, before, caller.ends_silently()), (first, before, is_anonymous))
    stage.server.logs("set verify_outgoing on the calling node")
    for first in ((RAFT,), (TLS, RAFT), (TLS, TLS), (TLS, ENROLMENT), (TLS, ord("Q")), (TLS, 200)):
        with link(stage, *first) as caller:
            caller.send(PING_CALL)
            assert caller.ends_silently(), first


def a_caller_without_a_certificate_can_only_ask_for_one(stage: Stage) -> None:
    for data, words in (
        (request("KVS.List", {"Token": MANAGER}), "can't find method"),
        (request("AutoEncrypt.Sign", {"CSR": "x" * 100_000}), "limit of 65536 bytes"),
    ):
        with link(stage, ENROLMENT, is_anonymous=True) as caller:
            says(caller.exchange(data)[0], words)
            assert caller.ends_silently()


def bad_requests_get_a_reason_and_change_nothing(stage: Stage) -> None:
    write = {"Op": "set", "DirEnt": {"Key": "refused"}}
    header = request("KVS.Get", None)[:-1]
    kind, many = pack("proxy-defaults"), pack({"Config": [None] * 300_000})
    for data, words in (
        (request("Status.RaftStats", {}), "rpc: can't find method Status.RaftStats"),
        (request("KVS.Apply", write), "Permission denied"),
        (request("KVS.Apply", write | {"Token": MANAGER, "Namespace": "other"}), 'the field "Namespace"'),
        (request("KVS.Apply", write | {"Token": MANAGER, "Datacenter": "dc9"}), "No path to datacenter"),
        (request("Health.ServiceNodes", {"ServiceName": "web", "HealthFilterType": 2}), 'the field "HealthFilterType"'),
        (request("KVS.Get", [1]), "must be a struct"),
        (header + b"\xc1", "no MessagePack value"),
        (header + b"\x91" * 1000 + b"\xc0", "nested deeper"),
        (header + b"\xdd\x00\x10\x00\x00", "more than 262144 values"),
        (request("Internal.EventFire", {"Name": "a", "Payload": many}), "more than 262144 values"),
        (request("ConfigEntry.Apply", kind + many), "more than 262144 values"),
        (request("ConfigEntry.Apply", kind + pack({"Entry": many})), "more than 262144 values"),
        (header + pack(bytes(9 * MIB)), "longer than this server's limit"),
    ):
        with link(stage, TLS, PLAIN) as caller:
            says(caller.exchange(data)[0], words)
    same(stage.agent.request("GET", "kv/refused")[0], 404)
    for data in (b"GET / HTTP/1.1\r\n\r\n", frame(2, SYN), frame(1, 0, bytes(MIB))):
        with link(stage, TLS, YAMUX) as caller:
            caller.send(data)
            assert caller.ends_silently(), data[:12]
    with link(stage, TLS, SNAPSHOT) as caller:
        caller.send(pack({"Op": 9, "Token": MANAGER}))
        says(unpack(caller.reader)["Error"], "not an operation")


def abandoned_calls_hold_nothing(stage: Stage) -> None:
    """Consul keeps such queries until their wait ends, and once kept the connections too (hashicorp/consul#149)."""
    query = request("KVS.Get", {"Key": "left", "Token": MANAGER, "MinQueryIndex": written(stage.agent, "left")})
    streams = range(1, 2000, 2)
    with link(stage, TLS, YAMUX) as caller:
        caller.send(b"".join(frame(stream, SYN, query) for stream in streams))
        eventually(lambda: gauge(stage.server, WAITING) >= 1000, "all queries waited")
        caller.send(b"".join(frame(stream, FIN) for stream in streams[:500]))
        eventually(lambda: gauge(stage.server, WAITING) < 600, "the queries of closed streams had ended")
        assert gauge(stage.server, HELD) > 2 * MIB
    eventually(lambda: gauge(stage.server, WAITING) < 100 and gauge(stage.server, HELD) < MIB / 8, "all was given back")


def an_agent_can_have_more_watches_than_its_backlog_of_streams(stage: Stage) -> None:
    """Agents hung while opening streams (hashicorp/consul#1154)."""
    count = 300
    agent = stage.add_agent(stage.consul, stage.server, limits={"http_max_conns_per_client": 2 * count}).ready()
    path = f"kv/watched?raw&index={written(agent, 'watched')}"
    with ThreadPoolExecutor(count) as pool:
        answers = pool.map(agent.get, [path] * count)
        eventually(lambda: gauge(stage.server, WAITING) >= count, "all queries waited")
        agent.must("PUT", "kv/watched", "new")
        same(set(answers), {"new"})
    agent.kill()


def snapshots_arrive_whole_and_so_do_their_errors(stage: Stage) -> None:
    """Connections were reset before the end of the answer (hashicorp/consul#6826)."""
    agent = stage.agent
    for number in range(3):
        same(agent.exchange("PUT", f"kv/large/{number}", LARGE).body.strip(), b"true")
    says(agent.command("snapshot", "save", "whole.snap").stdout, "Saved and verified")
    archive = (stage.directory / "whole.snap").read_bytes()
    agent.must("DELETE", "kv/large?recurse")
    same(agent.request("GET", "snapshot", token="")[0], 403)
    for unread in (archive, b"damaged"):
        same(agent.exchange("PUT", "snapshot", unread, token="").status, 403)
    for damaged in (b"", archive[: len(archive) // 2], LARGE * 20):
        says(agent.exchange("PUT", "snapshot", damaged).body.decode(), "failed to restore the snapshot")
    same(agent.request("GET", "kv/large/0")[0], 404)
    says(agent.command("snapshot", "restore", "whole.snap").stdout, "Restored snapshot")
    assert agent.exchange("GET", "kv/large/2?raw").body == LARGE


def the_port_is_shut_without_the_setting(stage: Stage) -> None:
    server = stage.add_server(QUORATE, **NO_TLS, **dict.fromkeys(stage.allowed)).ready()
    with Link(server, stage.agent, PLAIN) as caller:
        caller.send(PING_CALL)
        assert caller.ends_silently()
    server.logs("allow_consul_agents")
    server.kill()


def only_a_connection_that_says_nothing_times_out(stage: Stage) -> None:
    """Idle streams were closed after the time for a handshake, and the next write failed (hashicorp/consul#23923)."""
    with link(stage, TLS, YAMUX) as caller:
        caller.send(frame(1, SYN, PING_CALL))
        answer = caller.next_body()
        stage.agent.must("PUT", "kv/idle", 1)
        with link(stage) as silent:
            assert silent.ends_silently()
        caller.send(frame(1, 0, PING_CALL))
        same(caller.next_body(), answer)
        stage.agent.must("PUT", "kv/idle", 2)


def one_address_can_use_up_only_its_own_share(stage: Stage) -> None:
    server, greedy = stage.server, stage.add_agent(stage.consul, stage.server).ready()
    stage.agent.exchange("PUT", "kv/large/0", LARGE)
    unfinished = request("KVS.Apply", bytes(MIB))[: MIB // 4]
    unread = request("KVS.Get", {"Key": "large/0", "Token": MANAGER})
    for data, count in ((unfinished, 600), (unread, 300)):
        with Link(server, greedy, TLS, YAMUX) as caller:
            for number in range(count):
                caller.send(frame(2 * number + 1, SYN, data))
            while b"RPC rate limit exceeded" not in caller.next_body()[1]:
                pass
            assert stage.agent.exchange("GET", "kv/large/0?raw").body == LARGE
        eventually(lambda: greedy.exchange("GET", "kv/large/0?raw").body == LARGE, "its share was free again")
    with contextlib.ExitStack() as links:
        # The agent itself has at least one of its 100.
        for _ in range(100):
            caller = links.enter_context(Link(server, greedy, TLS, PLAIN))
            caller.send(PING_CALL)
            is_refused = caller.ends_silently()
        assert is_refused
        with link(stage, TLS, PLAIN) as other:
            same(other.call("Status.Ping")[0], "")
    greedy.kill()


def limits_follow_a_reload_and_reach_the_agents_clients(stage: Stage) -> None:
    server = stage.add_server(QUORATE, **NO_TLS, **NO_ACLS).ready()
    agent = stage.add_agent(stage.consul, server, **NO_TLS, **NO_ACLS, limits={"kv_max_value_size": 16 * MIB}).ready()
    says(agent.exchange("PUT", "kv/huge", bytes(12 * MIB)).body.decode(), "longer than this server's limit")
    index = written(agent, "limited")
    changes = {"max_query_time": "100ms", "limits": {"request_limits": {"mode": "enforcing", "write_rate": 0}}}
    server.data.with_suffix(".json").write_text(json.dumps(server.settings | changes))
    server.must("PUT", "agent/reload")
    same(agent.request("PUT", "kv/limited", "new")[0], 429)
    same(agent.get(f"kv/limited?raw&index={index}&wait=10m"), "old")


def a_server_that_stops_sends_watches_to_the_next(stage: Stage) -> None:
    """They used to fail with EOF (hashicorp/consul#8312)."""
    first = stage.add_server(QUORATE, autopilot={"server_stabilization_time": "1s"}).ready()
    servers = [first, stage.add_follower(first), stage.add_follower(first)]
    eventually(lambda: (first.get("operator/autopilot/health") or {}).get("FailureTolerance"), "all servers voted")
    # An agent of 1.8 repeats a call only within this time of its start.
    agent = stage.add_agent(stage.consul, first, performance={"rpc_hold_timeout": "20s"}).ready()
    with ThreadPoolExecutor(20) as pool:
        paths = [f"kv/moved?raw&stale&index={written(agent, 'moved')}"] * 20
        answers = pool.map(agent.request, ["GET"] * 20, paths)
        used = eventually(lambda: next((server for server in servers if gauge(server, WAITING) >= 20), None), "all waited")
        used.process.send_signal(signal.SIGTERM)
        same(used.process.wait(), 0)
        agent.must("PUT", "kv/moved", "new")
        same(set(answers), {(200, '"new"')})


TESTS = [
    only_callers_with_a_certificate_are_heard,
    a_caller_without_a_certificate_can_only_ask_for_one,
    bad_requests_get_a_reason_and_change_nothing,
    abandoned_calls_hold_nothing,
    an_agent_can_have_more_watches_than_its_backlog_of_streams,
    snapshots_arrive_whole_and_so_do_their_errors,
    the_port_is_shut_without_the_setting,
]
LONG_TESTS = [
    only_a_connection_that_says_nothing_times_out,
    one_address_can_use_up_only_its_own_share,
    limits_follow_a_reload_and_reach_the_agents_clients,
    a_server_that_stops_sends_watches_to_the_next,
]
