"""The queries in packaging/monitoring, and agents that use every feature that those ask about."""

import contextlib
import json
import pathlib
import re
import time
from collections.abc import Callable, Iterator

from lib import tools
from lib.checks import SECONDS_MAX, same
from lib.wire import WireError
from server import ACCEPTANCE, QUORATE_BIN, Server, free_port

MONITORING = ACCEPTANCE.parents[1] / "packaging/monitoring"


def eventually(check: Callable[[], object]) -> None:
    """Repeats a check until it raises nothing."""
    give_up = time.monotonic() + 2 * SECONDS_MAX
    while True:
        try:
            check()
            return
        except (AssertionError, OSError, WireError, tools.ToolError):
            if time.monotonic() > give_up:
                raise
        time.sleep(0.5)  # polling interval; the loop ends on a condition


def dashboard() -> dict:
    return json.loads((MONITORING / "dashboard.json").read_text())


def panel_targets() -> list[dict]:
    """The queries of all panels, including those in collapsed rows."""
    panels = [panel for outer in dashboard()["panels"] for panel in (outer, *outer.get("panels", []))]
    return [target for panel in panels if panel["type"] != "row" for target in panel["targets"]]


def alerts() -> dict[str, str]:
    """The expression of each alert."""
    text = (MONITORING / "alerts.yml").read_text()
    found = dict(re.findall(r"- alert: (\w+)\n +expr: \|\n((?: {10}.*\n)+)", text))
    same(len(found), text.count("expr:"))
    return found


@contextlib.contextmanager
def server(directory: pathlib.Path) -> Iterator[Server]:
    """A server with HTTPS, an audit log, backups, request limits and failover, which copies keys from a second datacenter."""
    tools.run(QUORATE_BIN, "tls", "ca", "create", cwd=directory)
    tools.run(QUORATE_BIN, "tls", "cert", "create", "-server", cwd=directory)
    certificate, wan_port = directory / "dc1-server-consul-0", free_port()
    features = f"""
        ports {{ https = {free_port()}, grpc = {free_port()}, serf_wan = {free_port()} }}
        tls {{ https {{ cert_file = "{certificate}.pem", key_file = "{certificate}-key.pem" }} }}
        audit {{ enabled = true, sink "file" {{ path = "{directory}/audit.json" }} }}
        backups {{ enabled = true }}
        limits {{ request_limits {{ mode = "enforcing", write_rate = 1000 }} }}
        retry_join_wan = ["127.0.0.1:{wan_port}"]
        failover {{ seeds = ["127.0.0.1:{free_port()}"], database {{ user = "quorate" }} }}
        failover {{ routes = [{{ cluster = "shop", primary_port = {free_port()} }}] }}
    """
    with contextlib.ExitStack() as stack:
        for name, settings in (("dc2", f"ports {{ serf_wan = {wan_port} }}"), ("dc1", features)):
            (directory / name).mkdir()
            arguments = (f"-datacenter={name}", '-hcl=primary_datacenter = "dc1"', f"-hcl={settings}")
            agent = Server(str(directory / name), name, is_consul=False, arguments=arguments, place=None)
            stack.callback(agent.stop)
            agent.start()
        replicate = ("operator", "datacenters", "replicate", f"-http-addr={agent.address}", "-owner=dc2", "config/")
        eventually(lambda: tools.run(QUORATE_BIN, *replicate))
        yield agent
