"""What gRPC can't do is reported."""

import contextlib
import json
from typing import Any

from lib.checks import SECONDS_MAX, same
from lib.sidecars import LOOPBACK, MANAGEMENT, until
from lib.wire import Connection
from routing import route
from stage import Stage

EDITED = route({"PathPrefix": "/old/"}, PrefixRewrite="/new/", RequestHeaders={"Set": {"a": "b"}}, RequestTimeout="1m")


def warnings(stage: Stage, kind: str, name: str, **fields: Any) -> str:
    """Those in the answer to a write."""
    body = json.dumps({"Kind": kind, "Name": name} | fields).encode()
    with contextlib.closing(Connection(LOOPBACK, stage.agent.http_port, SECONDS_MAX)) as connection:
        answer = connection.request("PUT", "/v1/config", body, [("X-Consul-Token", MANAGEMENT)])
    same((answer.status, json.loads(answer.body)), (200, True))
    return "\n".join(value for name, value in answer.headers if name.lower() == "x-quorate-warning")


def names_the_edits(text: str) -> None:
    assert "PrefixRewrite" in text and "RequestHeaders" in text and "RequestTimeout" not in text, text


def a_write_names_what_has_no_effect(stage: Stage) -> None:
    same(warnings(stage, "service-defaults", "written", Protocol="http"), "")
    same(warnings(stage, "service-router", "written", Routes=[EDITED]), "")
    names_the_edits(warnings(stage, "service-defaults", "written", Protocol="grpc"))
    names_the_edits(warnings(stage, "service-router", "written", Routes=[EDITED]))
    entry = {"Kind": "service-router", "Name": "written", "Routes": [EDITED]}
    ended = stage.command("config", "write", "-", text=json.dumps(entry))
    same((ended.returncode, ended.stdout), (0, "Config entry written: service-router/written\n"))
    names_the_edits(ended.stderr)
    same(warnings(stage, "service-router", "written", Routes=[route({"PathPrefix": "/a/"}, RetryOn=["unavailable"])]), "")


def explain_names_it_too(stage: Stage) -> None:
    stage.add("explained")
    stage.write("service-router", "explained", Routes=[EDITED])
    names_the_edits(stage.command("explain", "connection", "unconnected", "explained").stdout)

    same(stage.call("explained"), "explained")
    until("the log has it", lambda: "PrefixRewrite" in "".join(it for it in stage.log().splitlines() if "caller-1" in it))
    ended = stage.command("explain", "connection", "caller", "explained")
    names_the_edits("".join(line for line in ended.stdout.splitlines() if line.startswith("PROBLEM")))
    stage.write("service-router", "explained", Routes=[])
    ended = stage.command("explain", "connection", "caller", "explained")
    assert ended.returncode == 0 and "1 of 1 instances" in ended.stdout, ended

    stage.api("agent/service/register", {"ID": "named", "Name": "explained", "Address": "host.invalid", "Port": 1})
    until("it is named", lambda: "no IP address" in stage.command("explain", "connection", "caller", "explained").stdout)


TESTS = [a_write_names_what_has_no_effect, explain_names_it_too]
