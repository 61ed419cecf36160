"""Copies between datacenters that are longer than a message."""

import json

from lib.checks import call, same
from server import free_port, role
from stage import Configured, staged, until

ROOT = "5ec2e700-0000-4000-8000-000000000001"
VALUE_BYTES, KEYS = 500_000, 140


def federate(stage, text=""):
    """Starts the servers of a primary `east` and a secondary `west`."""
    wan_ports, servers = {"east": free_port(), "west": free_port()}, []
    for name, port in wan_ports.items():
        server = Configured(stage.directory / name, role("leader", free_port()), port)
        stage.agents.append(server)
        join = f'retry_join_wan = ["127.0.0.1:{wan_ports["east"]}"] retry_interval_wan = "1s"' if name == "west" else ""
        server.configure(f'datacenter = "{name}" primary_datacenter = "east" {join}\n{text}')
        server.start()
        servers.append(server)
    return servers


def names(server):
    answer = server.ask("GET", "/v1/kv/copied/?keys")
    return json.loads(answer.body) if answer.status == 200 else []


def value(number):
    return bytes([number]) * VALUE_BYTES


def replicate(east, west):
    target = "/v1/operator/datacenters/replicate/copied/?owner=east"
    until("the prefix is replicated", lambda: east.ask("PUT", target).status == 200)
    same(east.ask("PUT", "/v1/kv/copied/old", b"1").status, 200)
    until("the first key is copied", lambda: names(west) == ["copied/old"])


@staged
def a_secondary_catches_up_on_70_megabytes_in_one_step(stage):
    east, west = federate(stage)
    replicate(east, west)
    west.kill()
    same(east.ask("DELETE", "/v1/kv/copied/old").status, 200)
    for number in range(KEYS):
        same(east.ask("PUT", f"/v1/kv/copied/{number:03}", value(number)).status, 200)
    west.start()
    copied = until("it has caught up", lambda: [name for name in names(west) if name != "copied/old"])
    same(copied, names(east))
    same(names(west), copied)
    assert all(west.ask("GET", f"/v1/kv/copied/{number:03}?raw").body == value(number) for number in range(KEYS))


@staged
def acls_of_many_pages_are_copied(stage):
    tokens = f'tokens {{ initial_management = "{ROOT}" replication = "{ROOT}" }}'
    east, west = federate(stage, f"acl {{ enabled = true enable_token_replication = true {tokens} }}")

    def policies(server):
        answer = server.ask("GET", f"/v1/acl/policies?token={ROOT}")
        return answer.status == 200 and sorted(policy["ID"] for policy in json.loads(answer.body))

    until("the first copy is made", lambda: policies(west))
    west.kill()
    for number in range(30):
        call(east.http_port, "acl/policy", {"Name": f"p{number}", "Rules": "# " + "x" * 50_000}, ROOT)
    west.start()
    until("it has caught up", lambda: policies(west) == policies(east))


TESTS = [a_secondary_catches_up_on_70_megabytes_in_one_step, acls_of_many_pages_are_copied]
