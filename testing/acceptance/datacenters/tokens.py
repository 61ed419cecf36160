"""Datacenters whose ACLs deny by default, and their tokens."""

from typing import Any

from node import Node
from story import RequestError, wait
from wan import Wan, linked

MANAGEMENT = "5ec2e700-0000-4000-8000-000000000001"
Token = dict[str, Any]


def secured(primary: str, **acl: Any) -> dict[str, Any]:
    """The settings of an agent, with these further keys of `acl`."""
    tokens = dict.fromkeys(["initial_management", "agent", "replication"], MANAGEMENT)
    usual = {"enabled": True, "default_policy": "deny", "enable_token_replication": True, "tokens": tokens}
    return {"primary_datacenter": primary, "acl": usual | acl, "retry_interval_wan": "1s"}


def start_primary(wan: Wan, name: str) -> Node:
    """Starts a datacenter with its own ACLs, and waits until they work."""
    server = wan.server(name, **secured(name))
    server.token = MANAGEMENT
    wait(lambda: server.read("acl/token/self"), f"{server} has its first token")
    return server


def start_secondary(wan: Wan, name: str, primary: Node, **acl: Any) -> Node:
    """Starts a datacenter that joins a primary, and waits until the two reach each other."""
    server = wan.server(name, retry_join_wan=[primary.address], **secured(primary.datacenter, **acl))
    server.token = MANAGEMENT
    linked(primary, server)
    wait(lambda: server.read("acl/token/self"), f"{server} knows the first token")
    return server


def create(agent: Node, **fields: Any) -> Token:
    """A new token that may do everything."""
    return agent.put("acl/token", {"Policies": [{"Name": "global-management"}]} | fields)


def delete(agent: Node, token: Token) -> None:
    """Revokes a token."""
    agent.call("DELETE", f"acl/token/{token['AccessorID']}")


def works(agent: Node, token: Token) -> bool:
    """Whether a token may read keys at this agent."""
    answer = agent.ask("GET", "kv/absent", token=token["SecretID"])
    if answer.status not in (403, 404):
        raise RequestError(f"{agent}: {answer.status} {answer.body!r}")
    return answer.status == 404


def stores(agent: Node, token: Token) -> bool:
    """Whether an agent's datacenter has a token in its own state."""
    return token["AccessorID"] in {entry["AccessorID"] for entry in agent.read("acl/tokens")}
