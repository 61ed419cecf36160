"""Queries that span datacenters: prepared ones that fail over, those to all datacenters, shared blocking ones, and streams."""

import http.client
import json
import os
from typing import Any

from clients import blocking, send_all
from node import Node
from story import becomes, same, scenario
from wan import ROUND_TRIP_SECONDS, Wan

MISSING = "X-Quorate-Missing-Datacenters"
WATCHES = 60
# Far more than the heartbeats and gossip that cross the link meanwhile.
VALUE_BYTES = 50_000
# One for the shared query. Each of the two agents then reads once more, for the clients that came after it was sent.
COPIES_MAX = 3


def near_and_far(wan: Wan) -> list[Node]:
    """Three datacenters, of which the last two have `web`. Their order by distance is not that by name."""
    for site in "home", "near":
        wan.set_path(site, "far", 3 * ROUND_TRIP_SECONDS)
    home, near, far = wan.federation("home", "near", "far")
    near.register("web")
    far.register("web")
    becomes(lambda: home.read("catalog/datacenters"), ["home", "near", "far"])
    return [home, near, far]


@scenario
def prepared_query(wan: Wan) -> None:
    """A query keeps the order of its targets, and passes over one that is cut off, from the first try."""
    home, _, far = near_and_far(wan)
    client = wan.client(home)
    failovers = {"nearest": {"NearestN": 1}, "listed": {"Datacenters": ["near", "far"]}}
    failovers["reversed"] = {"Targets": [{"Datacenter": "far"}, {"Datacenter": "near"}]}
    for name, failover in failovers.items():
        home.call("POST", "query", {"Name": name, "Service": {"Service": "web", "Failover": failover}})

    def found(name: str) -> list[str]:
        return [entry["Node"]["Node"] for entry in client.read(f"query/{name}/execute")["Nodes"]]

    same([found(name) for name in failovers], [["web-near"], ["web-near"], ["web-far"]])
    wan.cut_off("near")
    same(found("listed"), ["web-far"])
    becomes(lambda: home.link("near"), "down")
    same(found("nearest"), ["web-far"])
    same(client.addresses("nearest.query.consul"), {far.address})
    wan.heal()
    becomes(lambda: found("nearest"), ["web-near"])
    home.register("web")
    same(found("reversed"), ["web-home"])


@scenario
def all_datacenters(wan: Wan) -> None:
    """`?dc=*` and `all-dcs` join the answers, nearest first, and name a datacenter that is missing."""
    home, near, far = near_and_far(wan)
    client = wan.client(home)

    def instances() -> tuple[list[str], str | None]:
        answer = client.ask("GET", "health/service/web?dc=*")
        same(answer.status, 200)
        return [entry["Node"]["Datacenter"] for entry in json.loads(answer.body)], answer.header(MISSING)

    same(instances(), (["near", "far"], None))
    same([check["Datacenter"] for check in client.read("health/checks/web?dc=*")], ["near", "far"])
    same(client.addresses("web.service.all-dcs.consul"), {near.address, far.address})
    same(client.resolve("absent.service.all-dcs.consul").rcode, "NXDOMAIN")
    assert {"web-near", "web-far", home.name} <= set(client.command("catalog nodes -datacenter=*").split())
    (watch,) = send_all(client, [blocking(client, "catalog/service/cache?dc=*")])
    same(client.command("catalog services -datacenter=*").split(), ["consul", "web"])
    near.register("cache")
    same([entry["Node"] for entry in json.load(watch.getresponse())], ["cache-near"])

    wan.cut_off("near")
    same(instances(), (["far"], "near"))
    answer = client.resolve("web.service.all-dcs.consul")
    same([record.data for record in answer.answer], [far.address])
    assert '"missing-datacenter=near"' in [record.data for record in answer.additional], str(answer)
    same(client.resolve("cache.service.all-dcs.consul").rcode, "SERVFAIL")
    wan.heal()
    becomes(instances, (["near", "far"], None))


@scenario
def shared_blocking_queries(wan: Wan) -> None:
    """Identical queries share one across the link, even if the first client has hung up."""
    east, _ = wan.federation("east", "west")
    client = wan.client(east)
    east.put("kv/watched?dc=west", b"old")
    path, value = blocking(east, "kv/watched?dc=west&raw"), os.urandom(VALUE_BYTES)
    first, *watches = send_all(east, [path] * (WATCHES // 2)) + send_all(client, [path] * (WATCHES // 2))
    # These queue after the watches, and then take a round trip.
    same([agent.value("watched", "west") for agent in (east, client)], [b"old", b"old"])
    first.close()
    before = east.wan_bytes_received()
    east.put("kv/watched?dc=west", value)
    assert all(watch.getresponse().read() == value for watch in watches)
    copies = (east.wan_bytes_received() - before) // VALUE_BYTES
    assert 1 <= copies <= COPIES_MAX, f"the value has crossed the link {copies} times"


def next_event(stream: http.client.HTTPResponse, name: str) -> tuple[str, Any]:
    """The id and the data of the next event other than `progress`, which must have this name."""
    fields: dict[str, str] = {}
    while "data" not in fields or fields["event"] == "progress":
        line = stream.readline().decode()
        assert line and not line.startswith(": keep-alive"), f"no {name} came"
        field, _, value = line.strip().partition(": ")
        fields = fields | {field: value} if field else {}
    same(fields["event"], name)
    return fields["id"], json.loads(fields["data"])


@scenario
def remote_changes(wan: Wan) -> None:
    """`/v1/changes` follows a different datacenter, and its ids are valid there too."""
    home, far = wan.federation("home", "far")
    home.put("kv/app/here", b"1")
    far.put("kv/app/there", b"1")
    path = "changes?prefix=app/&service=web&dc=far"
    (connection,) = send_all(home, [path])
    stream = connection.getresponse()
    _, snapshot = next_event(stream, "snapshot")
    same(snapshot["Prefixes"][0]["Written"], far.read("kv/app/?recurse"))
    far.register("web")
    last_id, change = next_event(stream, "change")
    same(change["Services"][0]["Written"], far.read("health/service/web"))
    far.call("DELETE", "kv/app/there")
    (resumed,) = send_all(far, [f"{path}&index={last_id}"])
    for events in stream, resumed.getresponse():
        _, change = next_event(events, "change")
        same((change["Prefixes"][0]["Deleted"], change["Services"]), (["app/there"], []))
