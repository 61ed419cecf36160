"""A catalog with the service `big` on every node, a prefix of keys, and the changes to both."""

import base64
import http.client
import json
from typing import Any

# The node whose instance of `big` keeps changing, and one whose instance doesn't. Each has a tag that no other has.
FLAPPING, STEADY = 0, 1
TAGS = {FLAPPING: ["flapping"], STEADY: ["steady"]}
# The size of the other services.
INSTANCES_EACH = 20
# Consul's limit for a transaction.
OPERATIONS_MAX = 64
# A saturated server may be this late.
TIMEOUT_SECONDS = 120

Operation = dict[str, Any]


def marker(change: int) -> str:
    """What an answer contains once it reflects this change. It is valid base64, so it can be a key's value in JSON."""
    return f"change{change:010}"


def check(node: int, service: str, change: int = 0) -> Operation:
    """Sets the check of an instance. Odd changes make it fail."""
    names = {"Node": f"host-{node}", "CheckID": service, "Name": service, "ServiceID": service}
    result = {"Status": "critical" if change % 2 else "passing", "Output": marker(change)}
    return {"Check": {"Verb": "set", "Check": names | result}}


def key(number: int, change: int = 0) -> Operation:
    """Sets a key to a value of 128 bytes."""
    value = base64.b64decode(marker(change)).ljust(128)
    return {"KV": {"Verb": "set", "Key": f"big/{number}", "Value": base64.b64encode(value).decode()}}


def registration(node: int, services: int) -> list[Operation]:
    """Adds a node with checked instances of `big` and of that many other services."""
    name = f"host-{node}"
    address = f"10.{100 + (node >> 16)}.{node >> 8 & 255}.{node & 255}"
    operations: list[Operation] = [{"Node": {"Verb": "set", "Node": {"Node": name, "Address": address}}}]
    for service in ["big", *(f"small-{node // INSTANCES_EACH}-{number}" for number in range(services))]:
        instance = {"ID": service, "Service": service, "Port": 8080, "Tags": TAGS.get(node, [])}
        operations += [{"Service": {"Verb": "set", "Node": name, "Service": instance}}, check(node, service)]
    return operations


def commit(connection: http.client.HTTPConnection, operations: list[Operation]) -> None:
    """Applies the operations in order, in as few transactions as possible."""
    for first in range(0, len(operations), OPERATIONS_MAX):
        connection.request("PUT", "/v1/txn", json.dumps(operations[first : first + OPERATIONS_MAX]).encode())
        answer = connection.getresponse()
        text = answer.read()
        if answer.status != 200:
            raise http.client.HTTPException(f"a transaction failed: {answer.status} {text!r}")


def load(connection: http.client.HTTPConnection, nodes: int, services: int) -> None:
    """Registers all nodes."""
    commit(connection, [operation for node in range(nodes) for operation in registration(node, services)])
