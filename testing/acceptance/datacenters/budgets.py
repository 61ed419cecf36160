"""A slow datacenter uses up the budget of its own link, and nothing else."""

import collections
import resource
import select

from clients import blocking, send_all
from node import Node
from story import becomes, long_scenario, same
from wan import Wan, federate

# As in the manual.
REQUESTS_MAX, BLOCKING_QUERIES_MAX = 1024, 4096
EXCESS = 200
# Slow, but a heartbeat is still answered in time.
SLOW_ROUND_TRIP_SECONDS = 0.8


def start(wan: Wan) -> Node:
    """Returns a server that takes enough connections from one client, with links to west and north."""
    files_max = max(4 * BLOCKING_QUERIES_MAX, resource.getrlimit(resource.RLIMIT_NOFILE)[1])
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    east = wan.server("east", limits={"http_max_conns_per_client": 2 * BLOCKING_QUERIES_MAX})
    federate(east, wan.server("west"), wan.server("north"))
    return east


@long_scenario
def too_many_requests(wan: Wan) -> None:
    """Requests beyond the budget get 429, and those within it get their answers."""
    east = start(wan)
    wan.set_path("east", "west", SLOW_ROUND_TRIP_SECONDS)
    requests = send_all(east, [f"kv/{number}?dc=west" for number in range(REQUESTS_MAX + EXCESS)])
    same([east.put(f"kv/a?dc={name}", b"1") for name in ("east", "north")], [True, True])
    statuses = collections.Counter(request.getresponse().status for request in requests)
    assert statuses.keys() == {404, 429} and statuses[404] >= REQUESTS_MAX, statuses
    same(east.value("a", "west"), None)


@long_scenario
def too_many_blocking_queries(wan: Wan) -> None:
    """Blocking queries have their own budget, and clients that hang up free their share."""
    east = start(wan)
    path = blocking(east, "kv/NUMBER?dc=west")
    queries = send_all(east, [path.replace("NUMBER", str(number)) for number in range(BLOCKING_QUERIES_MAX + EXCESS)])
    by_file, answered = {query.sock.fileno(): query for query in queries}, select.poll()
    for file in by_file:
        answered.register(file, select.POLLIN)
    becomes(lambda: len(answered.poll(0)), EXCESS)
    same({by_file[file].getresponse().status for file, _ in answered.poll(0)}, {429})
    same(east.value("a", "west"), None)
    same(east.ask("GET", blocking(east, "kv/a?dc=north&wait=10ms")).status, 404)
    for query in queries:
        query.close()
    becomes(lambda: east.ask("GET", f"{path}&wait=10ms").status, 404)
