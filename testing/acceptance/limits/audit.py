"""The audit log."""

import json
import os
import socket
import urllib.parse

from lib.checks import call, same
from stage import staged, until

ROOT = "5ec2e700-0000-4000-8000-000000000001"
ACL = f"""acl {{
  enabled = true default_policy = "deny" tokens {{ initial_management = "{ROOT}" agent_recovery = "s3cret-recovery" }}
}}
"""
AUDIT = 'audit { enabled = true sink "a" { type = "file" format = "json" path = "DIR/audit/a.json" } }\n'


def events(agent, endpoint, name="audit/a.json"):
    path = agent.directory / name
    lines = path.read_text().split("\n")[:-1] if path.exists() else []
    found = [json.loads(line) for line in lines if line.startswith("{")]
    assert all(list(event) == ["created_at", "event_type", "payload"] for event in found)
    return [event["payload"] for event in found if event["payload"]["request"]["endpoint"] == endpoint]


def completed(agent, endpoint, name="audit/a.json"):
    until(f"{endpoint} is audited", lambda: len(events(agent, endpoint, name)) >= 2)
    start, end = events(agent, endpoint, name)
    same(list(start), ["id", "version", "type", "timestamp", "auth", "request", "stage"])
    same([start["stage"], end["stage"], end["type"]], ["OperationStart", "OperationComplete", "HTTPEvent"])
    same(start["request"], end["request"])
    return end


@staged
def events_name_the_token_but_no_secret(stage):
    server, client = stage.start(ACL + AUDIT), stage.start(ACL + AUDIT, "client")
    server.wait_for(f"/v1/acl/token/self?token={ROOT}", bool)
    token = call(server.http_port, "acl/token", {"Description": 'a "b"\nc'}, ROOT)
    secret, accessor = token["SecretID"], token["AccessorID"]
    for agent in [server, client]:
        headers = [("Authorization", f"Bearer {secret}"), ("User-Agent", 'x"y'), ("X-Forwarded-For", "192.0.2.1")]
        agent.ask("PUT", "/v1/kv/denied?cas=0", b"s3cret", headers)
        event = completed(agent, "/v1/kv/denied")
        same([event["auth"]["accessor_id"], event["response"]], [accessor, {"status": "403"}])
        shown = [event["request"][key] for key in ["operation", "user_agent", "host", "query_params", "headers"]]
        same(shown, ["PUT", 'x"y', agent.address, {"cas": "0"}, {"X-Forwarded-For": "192.0.2.1"}])

        def is_described(agent=agent):
            agent.ask("GET", f"/v1/kv/again?token={secret}")
            auth = {"accessor_id": accessor, "description": token["Description"], "create_time": token["CreateTime"]}
            return any(event["auth"] == auth for event in events(agent, "/v1/kv/again"))

        until("the token is described", is_described)
        anonymous = "00000000-0000-0000-0000-000000000002"
        for target, endpoint, who, status in [
            ("/v1/kv/unknown?%74oken=s3cret", "/v1/kv/unknown", "", "403"),
            ("/v1/agent/self?token=s3cret-recovery", "/v1/agent/self", f"agent-recovery:{agent.node}", "200"),
            (f"/v1/acl/token/{secret}", "/v1/acl/token/<hidden>", anonymous, "403"),
            ("/v1//kv/unclean?raw?token=s3cret", "/v1//kv/unclean", anonymous, "307"),
            ("/v1/kv/slip&token=s3cret", "/v1/kv/slip&token=<hidden>", anonymous, "403"),
            ("/v1/kv/malformed?token=s3cret;", "/v1/kv/malformed", anonymous, "500"),
            ("/" + "x" * 9000, "/" + "x" * 2047, anonymous, "404"),
        ]:
            agent.ask("GET", target)
            event = completed(agent, endpoint)
            same([event["auth"]["accessor_id"], event["response"]["status"]], [who, status])
        assert event["request"]["truncated"]
        text = (agent.directory / "audit/a.json").read_text()
        assert not any(word in text for word in [ROOT, secret, "s3cret"]), text
    server.ask("DELETE", f"/v1/acl/token/{accessor}?token={ROOT}")
    same(completed(server, f"/v1/acl/token/{accessor}")["response"]["status"], "200")


@staged
def long_requests_are_audited(stage):
    agent = stage.start(AUDIT)
    for key, status in [("woken", "200"), ("left", "499")]:
        path = f"/v1/kv/{key}"
        same(agent.ask("PUT", f"{path}/a", b"0").status, 200)
        index = agent.ask("GET", f"{path}/?recurse").header("X-Consul-Index")
        with socket.create_connection(("127.0.0.1", agent.http_port)) as connection:
            connection.sendall(f"GET {path}?recurse&index={index} HTTP/1.1\r\nHost: a\r\n\r\n".encode())
            (start,) = until("it has started", lambda path=path: events(agent, path))
            same(start["request"]["remote_addr"], f"127.0.0.1:{connection.getsockname()[1]}")
            if key == "woken":
                agent.ask("PUT", f"{path}/a", b"1")
                connection.recv(1)
        same(completed(agent, path)["response"]["status"], status)
    with socket.create_connection(("127.0.0.1", agent.http_port), 60) as connection:
        connection.sendall(b"GET /v1/agent/monitor HTTP/1.1\r\nHost: a\r\n\r\n")
        same(completed(agent, "/v1/agent/monitor")["response"]["status"], "200")
        agent.reload(AUDIT)
        assert any(b"configuration reloaded" in line for line in connection.makefile("rb"))


@staged
def sinks_rotate_fail_and_stall_independently(stage):
    obstacle, pipe = stage.directory / "obstacle", stage.directory / "pipe"
    obstacle.touch()
    os.mkfifo(pipe)
    agent = stage.start(f"""audit {{
      enabled = true
      sink "rotated" {{ path = "DIR/audit/a.json" rotate_bytes = 1 rotate_max_files = 2 mode = "0660" }}
      sink "out" {{ path = "/dev/stdout" }}
      sink "failing" {{ path = "{obstacle}/a.json" }}
      sink "stalled" {{ path = "{pipe}" }}
    }}""")
    agent.logs("can't write the audit log")
    until("the loss is counted", lambda: agent.metric("quorate_audit_events_lost"))
    obstacle.unlink()
    same(agent.ask("PUT", "/v1/kv/last", b"1").status, 200)
    completed(agent, "/v1/kv/last", "server.log")
    completed(agent, "/v1/kv/last", obstacle / "a.json")
    same((obstacle / "a.json").stat().st_mode & 0o777, 0o600)

    def has_rotated():
        try:
            files = sorted(agent.directory.glob("audit/a-*.json"))
            found = [(file.stat().st_mode & 0o777, len(events(agent, "/v1/kv/last", file))) for file in files]
        except FileNotFoundError:
            return False
        return found == [(0o660, 0), (0o660, 1), (0o660, 1)]

    until("three files are left", has_rotated)
    until("the loss is logged", lambda: agent.get("/") and "audit events were lost" in agent.log_path.read_text())


@staged
def removed_files_come_back_and_other_files_stay(stage):
    dated = stage.directory / "b-20240101.json"
    dated.touch()
    (stage.directory / "b-20240102.json").touch()
    rotated = f'audit {{ sink "b" {{ path = "{stage.directory}/b.json" rotate_duration = "1h" rotate_max_files = 1 }} }}'
    agent = stage.start(AUDIT + rotated)
    for endpoint in ["/first", "/second"]:
        agent.ask("GET", endpoint)
        (current,) = until("there is a file", lambda: list(stage.directory.glob(f"b-{'?' * 19}.json")))
        completed(agent, endpoint)
        completed(agent, endpoint, current)
        current.unlink()
        (agent.directory / "audit/a.json").rename(agent.directory / "moved")
    assert dated.exists()


@staged
def events_show_what_acted(stage):
    agent = stage.start(AUDIT)
    padding = "&".join(f"dummy{number}=1" for number in range(30)) + "&pretty" * 30
    same(agent.ask("DELETE", f"/v1/kv/{'%61' * 1000}%2Fb?{padding}&recurse").status, 400)
    request = completed(agent, f"/v1/kv/{'a' * 1000}/b")["request"]
    same([request["query_params"], request["unknown_params"]], [{"pretty": "", "recurse": ""}, 30])
    agent.ask("GET", f"/v1/health/service/web?tag=a&tag=b&index={'0' * 300}7&index=8&wait=1ms")
    request = completed(agent, "/v1/health/service/web")["request"]
    same([request["query_params"], request["repeated_params"]], [{"index": "7", "tag": "a", "wait": "1ms"}, {"tag": ["b"]}])

    steps = [{"KV": {"Verb": "set", "Key": f"{number:0>1000}", "Value": "czNjcmV0"}} for number in range(126)]
    steps += [{"KV": {"Verb": "delete-tree", "Key": "app/"}}]
    steps += [{"Service": {"Verb": "delete", "Node": agent.node, "Service": {"ID": "web-1", "Service": "web"}}}]
    call(agent.http_port, "txn", steps)
    expected = [{"type": "KV", "verb": step["KV"]["Verb"], "name": step["KV"]["Key"]} for step in steps[:-1]]
    expected += [{"type": "Service", "verb": "delete", "name": "web-1", "node": agent.node}]
    same(completed(agent, "/v1/txn")["operations"], expected)
    call(agent.http_port, "catalog/deregister", {"Datacenter": "dc1", "Node": "db"})
    expected = [{"type": "Node", "verb": "deregister", "node": "db", "datacenter": "dc1"}]
    same(completed(agent, "/v1/catalog/deregister")["operations"], expected)
    assert "czNjcmV0" not in (agent.directory / "audit/a.json").read_text()


@staged
def no_log_has_a_secret_wherever_it_was_put(stage):
    settings = ACL + AUDIT + 'log_level = "debug"'
    server, client = stage.start(settings), stage.start(settings, "client")
    server.wait_for(f"/v1/acl/token/self?token={ROOT}", bool)
    token = call(server.http_port, "acl/token", {}, ROOT)
    for agent in [server, client]:
        for secret in [token["SecretID"], "s3cret-recovery"]:
            escaped = "".join(f"%{byte:02X}" for byte in secret.encode())
            places = ["acl/explain?accessor=", "kv/a%3Ftoken=", "kv/a?", "kv/a?x=", "kv/a?dc=", "kv/a?raw=", "kv/", "nothing/"]
            places += ["acl/policy/", "ACL/token/", "%61cl/token/", "acl/tokens?filter=SecretID==", "kv/a?a;b&token="]
            for target in (f"/v1/{place}{form}" for place in places for form in [secret, escaped, escaped.replace("%", "%25")]):
                agent.ask("GET", target, None, [("User-Agent", secret), ("Via", secret)])
            agent.ask("PUT", "/v1/txn", json.dumps([{"KV": {"Verb": "get", "Key": secret}}]).encode())
        for target in ["acl/explain?accessor=unknown-s3cret", "kv/a%253FTOKEN%253Dunknown-s3cret", "kv/last"]:
            agent.ask("GET", f"/v1/{target}")
        completed(agent, "/v1/kv/last")
        agent.logs("url=/v1/kv/last")
        for path in [agent.directory / "audit/a.json", agent.log_path]:
            text = urllib.parse.unquote(urllib.parse.unquote(path.read_text()))
            same([line for line in text.splitlines() if token["SecretID"][9:] in line or "s3cret" in line][:1], [])
    # Other ids are shown by an agent that can tell.
    key = "/v1/kv/adf4238a-882b-9ddc-4a9d-5b6758e4159e"
    for agent, endpoint, accessor in [(server, key, token["AccessorID"]), (client, "/v1/kv/adf4238a-<hidden>", "<hidden>")]:
        agent.ask("GET", key)
        completed(agent, endpoint)
        agent.ask("GET", f"/v1/acl/explain?accessor={token['AccessorID']}&name=last")
        agent.ask("GET", "/v1/kv/explained")
        completed(agent, "/v1/kv/explained")
        lines = (agent.directory / "audit/a.json").read_text().splitlines()
        shown = [json.loads(line)["payload"]["request"].get("query_params") for line in lines]
        assert {"accessor": accessor, "name": "last"} in shown, shown[-4:]


@staged
def restarts_keep_the_history(stage):
    audit = 'audit { enabled = true sink "a" { path = "DIR/a.json" rotate_duration = "24h" rotate_max_files = 1 } }'
    agent = stage.start(audit + ' log_file = "DIR/b.log" log_rotate_max_files = 1 log_level = "debug"')

    def has_first_request(pattern):
        return any("/v1/kv/first" in file.read_text() for file in agent.directory.glob(pattern))

    agent.ask("GET", "/v1/kv/first")
    until("it is logged", lambda: has_first_request("a-*.json") and has_first_request("b-*.log"))
    for _ in range(4):
        agent.kill()
        agent.start()
    agent.ask("GET", "/v1/kv/last")
    until("it is audited", lambda: any("/v1/kv/last" in file.read_text() for file in agent.directory.glob("a-*.json")))
    same([has_first_request("a-*.json"), has_first_request("b-*.log")], [True, True])


TESTS = [
    events_show_what_acted,
    no_log_has_a_secret_wherever_it_was_put,
    restarts_keep_the_history,
    events_name_the_token_but_no_secret,
    long_requests_are_audited,
    sinks_rotate_fail_and_stall_independently,
    removed_files_come_back_and_other_files_stay,
]
