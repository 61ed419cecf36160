"""Reduces the requests of a recording to one line for each shape: `METHOD TARGET [BODY]`.

Two requests have the same shape if they have the same method, route, parameters and fields, and the same ones are empty.
"""

import json
import re
import urllib.parse
from collections.abc import Iterable, Iterator
from typing import Any

from capture import Received
from lib.sidecars import MANAGEMENT
from server import ACCEPTANCE

# What a line has instead of an id or a secret.
ID = "1d000000-0000-4000-8000-000000000001"
UUID = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")
PEM = re.compile(r"-----BEGIN ([A-Z ]+)-----.*-----END \1-----\s*", re.DOTALL)
GOSSIP_KEY = re.compile(r"^[\w+/]{43}=$")
JWT = re.compile(r"eyJ[\w-]+\.[\w-]+\.[\w-]*")
# With these values, no query blocks or leaves the datacenter.
PARAMETERS = {"token": MANAGEMENT, "index": "0", "hash": "0", "dc": "dc1"}
# `run` serves keys here.
JWKS_PORT = 8080
# `Value` is the user's data in a transaction.
FIELDS = {"JWKSURL": f"http://127.0.0.1:{JWKS_PORT}/keys", "Value": "ZGF0YQ==", "Datacenter": "dc1", "BearerToken": "bearer"}
# The value of these fields decides which others may be there.
SELECTORS = {"verb", "kind", "type", "bindtype"}
FLAG_VALUES = {"", "0", "1", "true", "false", "yes", "no", "none"}
# The bodies of these routes are the user's data.
OPAQUE = ("/v1/kv/", "/v1/event/fire/", "/v1/snapshot")

DOCUMENT = json.loads((ACCEPTANCE.parents[1] / "crates/front/http/openapi.json").read_text())
# The most specific one first.
ROUTES = [
    re.compile(re.sub(r"\{\w+\}", ".*", path))
    for path in sorted(DOCUMENT["paths"], key=lambda path: ("{" in path, -len(path.split("{")[0]), -len(path)))
]


def lines(requests: Iterable[Received]) -> list[str]:
    """The first request of each shape, in their order. One that stops the agent comes last."""
    found: dict[object, str] = {}
    for request in requests:
        path, _, query = UUID.sub(ID, request.target).partition("?")
        parameters = [sample_parameter(pair) for pair in query.split("&") if pair]
        words = [request.method, f"{path}?{'&'.join(parameters)}" if parameters else path]
        body = sample_body(path, request.body)
        if request.body:
            words.append(json.dumps(body, separators=(",", ":")))
        shape = (request.method, route(path), frozenset(map(parameter_shape, parameters)), frozenset(fields(body)))
        found.setdefault(shape, " ".join(words))
    return sorted(found.values(), key=lambda line: line.startswith("PUT /v1/agent/leave"))


def route(target: str) -> re.Pattern[str] | None:
    return next((route for route in ROUTES if route.fullmatch(target.partition("?")[0])), None)


def sample_parameter(pair: str) -> str:
    name, _, value = pair.partition("=")
    return f"{name}={PARAMETERS[name]}" if value and name in PARAMETERS else pair


def parameter_shape(pair: str) -> str:
    """A flag with its value, and any other parameter without."""
    name, _, value = pair.partition("=")
    return pair if urllib.parse.unquote(value).lower() in FLAG_VALUES else f"{name}=*"


def sample_body(path: str, body: bytes) -> Any:
    if not body:
        return None
    return "data" if path.startswith(OPAQUE) else sample(json.loads(body))


def sample(value: Any) -> Any:
    """JSON without secrets and ids, and with one item of each shape in its lists."""
    if isinstance(value, dict):
        return {name: FIELDS[name] if member and name in FIELDS else sample(member) for name, member in value.items()}
    if isinstance(value, list):
        items: dict[object, Any] = {}
        for item in value:
            items.setdefault(frozenset(fields(item)), sample(item))
        return list(items.values())
    if isinstance(value, str):
        for pattern, stand_in in [(PEM, r"(\1)"), (JWT, "(JWT)"), (UUID, ID), (GOSSIP_KEY, "A" * 43 + "=")]:
            value = pattern.sub(stand_in, value)
    return value


def fields(value: Any, path: tuple[str, ...] = ()) -> Iterator[tuple[tuple[str, ...], str]]:
    """The path of each innermost value, with its type. An empty value or a selector stands for itself."""
    if not value or (path and path[-1].lower() in SELECTORS):
        yield path, json.dumps(value)
    elif isinstance(value, dict):
        for name, member in value.items():
            yield from fields(member, (*path, name))
    elif isinstance(value, list):
        for item in value:
            yield from fields(item, (*path, "[]"))
    else:
        yield path, type(value).__name__
