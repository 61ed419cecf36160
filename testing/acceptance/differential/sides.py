"""The two servers around the cases: what is learned about each before the first, and the cleanup after each."""

import json
from urllib.parse import quote

from compare import Disagreement, Normalizer
from laws import IndexLaws
from lib.wire import Connection, WireError
from story import Outcome, Side


def side_of(name: str, server, laws: IndexLaws | None) -> Side:
    """A connection to a started server, and its particulars: ports, version and current index."""
    connection = Connection("127.0.0.1", server.http_port)

    def body_of(path: str):
        return json.loads(connection.request("GET", path).body)

    members = body_of("/v1/agent/members")
    ports = {int(peer.rpartition(":")[2]) for peer in body_of("/v1/status/peers")} | {member["Port"] for member in members}
    connection.request("PUT", "/v1/kv/first", b"")
    normalizer = Normalizer(ports, body_of("/v1/agent/self")["Config"]["Version"], body_of("/v1/kv/first")[0]["ModifyIndex"])
    agents = {member["Name"] for member in members}
    side = Side(name, connection, normalizer, server.node, agents, laws, server.dns_port)
    clear(side)
    return side


def clear(side: Side, *more) -> list[Outcome]:
    """Removes all keys and sessions, every node but the agents' own, and whatever a case registered on that one.

    `more` are functions that remove other things. Returns a failed outcome if anything fails, because the cases that
    follow could not be trusted.
    """
    try:
        clear_agent(side)
        clear_keys_and_sessions(side)
        clear_queries(side)
        clear_catalog(side)
        for clear_more in more:
            clear_more(side)
        return []
    except (Refused, WireError, ValueError, LookupError, TypeError) as error:
        failure = Disagreement("clearing up", "cleared", f"{side.name}: {type(error).__name__} {error}")
        return [Outcome("clearing up after the case", [failure])]


class Refused(Exception):
    """The server refused a request that must succeed."""


def done(side: Side, method: str, target: str, body=None) -> bytes:
    answer = side.connection.request(method, target, body, side.token_header())
    if answer.status != 200:
        raise Refused(f"{method} {target}: {answer.status} {answer.body[:200]!r}")
    return answer.body


def clear_keys_and_sessions(side: Side) -> None:
    done(side, "DELETE", "/v1/kv/?recurse")
    for session in json.loads(done(side, "GET", "/v1/session/list")):
        done(side, "PUT", f"/v1/session/destroy/{session['ID']}")


def clear_queries(side: Side) -> None:
    for query in json.loads(done(side, "GET", "/v1/query")):
        done(side, "DELETE", f"/v1/query/{query['ID']}")


def clear_agent(side: Side) -> None:
    """Removes what is registered with the agent; otherwise it would return to the catalog."""
    done(side, "PUT", "/v1/agent/maintenance?enable=false")
    for service in json.loads(done(side, "GET", "/v1/agent/services")):
        done(side, "PUT", f"/v1/agent/service/deregister/{quote(service, safe='')}")
    for check in json.loads(done(side, "GET", "/v1/agent/checks")):
        done(side, "PUT", f"/v1/agent/check/deregister/{quote(check, safe='')}")


def clear_catalog(side: Side) -> None:
    for node in json.loads(done(side, "GET", "/v1/catalog/nodes")):
        if node["Node"] not in side.agents:
            deregister(side, {"Node": node["Node"]})
    own = json.loads(done(side, "GET", f"/v1/catalog/node/{side.own_node}"))
    for service in own["Services"]:
        if service != "consul":
            deregister(side, {"Node": side.own_node, "ServiceID": service})
    for check in json.loads(done(side, "GET", f"/v1/health/node/{side.own_node}")):
        if check["CheckID"] != "serfHealth":
            deregister(side, {"Node": side.own_node, "CheckID": check["CheckID"]})


def deregister(side: Side, what: dict) -> None:
    done(side, "PUT", "/v1/catalog/deregister", json.dumps(what).encode())
