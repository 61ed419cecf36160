"""Docker Compose runs packaging/compose.yaml, and Prometheus watches it with the sample configuration."""

import pathlib

import prometheus
from lib import tools
from lib.checks import call, same
from lib.monitored import MONITORING, eventually


def compose(*arguments: str) -> str:
    return tools.run("docker-compose", "-f", MONITORING.parent / "compose.yaml", *arguments)


def all_ports_answer() -> None:
    for offset in (0, 10, 20):
        same(call(8500 + offset, "kv/kept?raw"), "yes")
        for transport in ("+tcp", "+notcp"):
            found = tools.run("dig", "@127.0.0.1", "-p", 8600 + offset, transport, "+short", "consul.service.consul")
            same(len(set(found.split())), 3)


def compose_keeps_its_data_and_alerts_follow_its_outages(directory: pathlib.Path) -> None:
    try:
        compose("up", "--wait")
        eventually(lambda: call(8500, "kv/kept", "yes"))
        eventually(all_ports_answer)
        with prometheus.scraping((MONITORING / "prometheus.yml").read_text(), directory):
            eventually(lambda: same(len(prometheus.query("consul_autopilot_healthy == 1")), 3))
            prometheus.expect_alerts()
            compose("stop", "server-1")
            prometheus.expect_alerts("AgentDown", "ServerUnhealthy", "NoFailureTolerance")
            compose("stop", "server-2")
            prometheus.expect_alerts("AgentDown", "NoLeader", "NoFailureTolerance")
            compose("down")
            prometheus.expect_alerts("AgentDown", "NoLeader")
            compose("up", "--wait")
            eventually(all_ports_answer)
            prometheus.expect_alerts()
    except Exception:
        print(compose("logs", "--tail=25"))
        raise
    finally:
        compose("down", "--volumes")


TESTS = [compose_keeps_its_data_and_alerts_follow_its_outages]
