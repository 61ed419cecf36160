#!/usr/bin/env python3
"""Runs a program against three secured datacenters, which it must join itself.

    testing/acceptance/go-client/federated.py PROGRAM [ARGUMENT...]

The servers s1, s2 and s3 are alone in dc1, dc2 and dc3, and dc1 is the primary. HTTP_ADDR_s1, WAN_ADDR_s1 and so on have
their addresses. CONSUL_HTTP_ADDR is a client agent of dc1 that translates addresses. No server has a replication token.
"""

import json
import os
import pathlib
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from lib import reference
from server import DIE_WITH_PARENT, IS_CONSUL, Agent, ServerError, exit_on_sigterm, free_port, role

MANAGEMENT = "5ec2e700-0000-4000-8000-000000000002"
TOKENS = {"initial_management": MANAGEMENT, "agent": MANAGEMENT}
SETTINGS = {
    "primary_datacenter": "dc1",
    "encrypt": "ZGlmZmVyZW50aWFsLWdvc3NpcC1rZXktbnVtYmVyLTE=",
    "translate_wan_addrs": True,
    # Coordinates come with probes, which are 5 s apart by default.
    "gossip_wan": {"probe_interval": "1s", "probe_timeout": "500ms"},
    "acl": {"enabled": True, "default_policy": "deny", "enable_token_replication": True, "tokens": TOKENS},
}


def agent(directory: pathlib.Path, name: str, arguments: list[str]) -> Agent:
    below = directory / name
    below.mkdir()
    (below / "agent.json").write_text(json.dumps(SETTINGS | {"datacenter": f"dc{name[1]}"}))
    return Agent(str(below), name, IS_CONSUL, [*arguments, f"-config-file={below}/agent.json"], reference.VERSION)


def run(directory: pathlib.Path, program: list[str]) -> int:
    lan_ports = {name: free_port() for name in ("s1", "s2", "s3")}
    agents = [agent(directory, "c1", role("client", lan_ports["s1"]))]
    environment = os.environ | {"FEDERATED": "1", "CONSUL_HTTP_ADDR": agents[0].address, "CONSUL_HTTP_TOKEN": MANAGEMENT}
    for name, lan_port in lan_ports.items():
        wan_port = free_port()
        agents.append(agent(directory, name, [*role(None, lan_port), f"-serf-wan-port={wan_port}"]))
        environment |= {f"HTTP_ADDR_{name}": agents[-1].address, f"WAN_ADDR_{name}": f"127.0.0.1:{wan_port}"}
    try:
        for each in agents:
            each.launch()
        for each in agents:
            each.wait_for("/v1/status/leader", bool)
        agents[1].wait_for("/v1/acl/token/self?token=anonymous", bool)
        code = subprocess.call([*DIE_WITH_PARENT, *program], env=environment)
        for each in agents if code else []:
            print(each.node, each.log_tail(), file=sys.stderr)
        return code
    finally:
        for each in agents:
            if each.process:
                each.kill()


if __name__ == "__main__":
    exit_on_sigterm()
    try:
        with tempfile.TemporaryDirectory(prefix="go-client-") as scratch:
            sys.exit(run(pathlib.Path(scratch), sys.argv[1:]))
    except ServerError as error:
        sys.exit(f"testing/acceptance/go-client: {error}")
