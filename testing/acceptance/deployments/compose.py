"""Docker Compose runs packaging/compose.yaml, and Prometheus watches it with the sample configuration."""

import functools
import pathlib
import re

import prometheus
from lib import tools
from lib.checks import call, same
from lib.monitored import MONITORING, eventually

MANUAL = MONITORING.parents[1] / "docs/operating/containers.md"
START = re.findall(r"(?s)```sh\n(.*?)```", MANUAL.read_text())[0]
FILE = MONITORING.parent / "compose.yaml"


def all_ports_answer(token: str) -> None:
    for offset in (0, 10, 20):
        same(call(8500 + offset, "kv/kept?raw", token=token), "yes")
        refusal = tools.run("curl", "--silent", f"127.0.0.1:{8500 + offset}/v1/kv/kept")
        assert "Permission denied" in refusal, refusal
        for transport in ("+tcp", "+notcp"):
            found = tools.run("dig", "@127.0.0.1", "-p", 8600 + offset, transport, "+short", "consul.service.consul")
            same(len(set(found.split())), 3)


def compose_keeps_its_data_and_alerts_follow_its_outages(directory: pathlib.Path) -> None:
    compose = functools.partial(tools.run, "docker-compose", "--env-file", directory / "secrets.env", "-f", FILE)
    try:
        start = START.replace("docker compose", "docker-compose").replace("packaging/compose.yaml", str(FILE))
        tools.run("bash", "-ec", start, cwd=directory)
        token = re.search("CONSUL_HTTP_TOKEN=(.*)", (directory / "secrets.env").read_text())[1]
        eventually(lambda: call(8500, "kv/kept", "yes", token))
        eventually(lambda: all_ports_answer(token))
        authorization = f"    authorization: {{credentials: {token}}}\n"
        with prometheus.scraping((MONITORING / "prometheus.yml").read_text() + authorization, directory):
            eventually(lambda: same(len(prometheus.query("consul_autopilot_healthy == 1")), 3))
            prometheus.expect_alerts()
            compose("stop", "server-1")
            prometheus.expect_alerts("AgentDown", "ServerUnhealthy", "NoFailureTolerance")
            compose("stop", "server-2")
            prometheus.expect_alerts("AgentDown", "NoLeader", "NoFailureTolerance")
            compose("down")
            prometheus.expect_alerts("AgentDown", "NoLeader")
            compose("up", "--wait")
            eventually(lambda: all_ports_answer(token))
            prometheus.expect_alerts()
    except Exception:
        print(compose("logs", "--tail=25"))
        raise
    finally:
        compose("down", "--volumes")


TESTS = [compose_keeps_its_data_and_alerts_follow_its_outages]
