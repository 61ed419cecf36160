"""The audit log."""

import json
import os
import socket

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


TESTS = [
    events_name_the_token_but_no_secret,
    long_requests_are_audited,
    sinks_rotate_fail_and_stall_independently,
    removed_files_come_back_and_other_files_stay,
]
