"""/v1/coordinate/, and lists sorted by `near`.

Consul collects updates for five seconds before it writes them, and at some time its agent adds its own node's. So a
step waits for updates to arrive, and the own node is left out of lists.
"""

from story import case

SORTED = ["catalog/nodes", "catalog/service/web", "health/service/web", "health/checks/web", "health/state/passing"]


def coordinate(seconds, **others):
    """A place on a line."""
    return {"Vec": [seconds, 0, 0, 0, 0, 0, 0, 0], "Error": 1.5, "Adjustment": 0, "Height": 0.00001, **others}


def register(both, node):
    web = {"Service": {"Service": "web"}, "Check": {"Name": "alive", "ServiceID": "web", "Status": "passing"}}
    both.put("/v1/catalog/register", {"Node": node, "Address": "10.0.0.1", **web})


def update(both, node, coord, segment=""):
    both.put("/v1/coordinate/update", {"Node": node, "Segment": segment, "Coord": coord})


def others(both):
    """What is compared of a list: all nodes but the agents' own."""
    return lambda body: [of_node for of_node in body if of_node["Node"] not in both.reference.agents]


def arrived(both, count, query=""):
    """Compares the list once it has this many coordinates of registered nodes."""
    ours = others(both)
    return both.get(f"/v1/coordinate/nodes{query}", until=lambda body: len(ours(body)) == count, select=ours)


@case
def updates_and_their_lists(both):
    register(both, "n-b")
    register(both, "n-a")
    update(both, "nobody", coordinate(1))
    update(both, "n-b", coordinate(1.5, Error=0.25, Adjustment=-1e-7, Height=1e21))
    update(both, "n-a", coordinate(2))
    update(both, "n-a", coordinate(123456.789e-9), "alpha")
    arrived(both, 3)
    for query in ["?segment", "?segment=alpha", "?segment=beta", "?stale", "?consistent", "?dc=dc1", "?pretty"]:
        both.get(f"/v1/coordinate/nodes{query}", select=others(both))
    for node in ["n-a", "n-b", "N-A", "n-a?segment=alpha", "n-a?segment", "n-b?segment=alpha", "nobody", ""]:
        both.get(f"/v1/coordinate/node/{node}")
    both.put("/v1/catalog/deregister", {"Node": "n-a"})
    arrived(both, 1)
    both.get("/v1/coordinate/node/n-a")


@case
def a_node_that_goes_wakes_who_waits(both):
    register(both, "n-a")
    update(both, "n-a", coordinate(1), "alpha")
    arrived(both, 1, "?segment=alpha")
    questions = [f"/v1/coordinate/{question}" for question in ("nodes?segment=alpha", "nodes?segment=beta", "node/n-a")]
    both.watch(questions, "PUT", "/v1/catalog/deregister", {"Node": "n-a"})


@case
def coordinates_that_are_refused(both):
    register(both, "n-a")
    for coord in [{}, {"Vec": []}, {"Vec": [1]}, {"Vec": None}, coordinate(1, Vec=[0] * 9), coordinate("x"), 7, []]:
        update(both, "n-a", coord)
    for body in [None, "", "{", "[]", "{}", "null", '{"Node":"n-a"}', '{"Node":7}', '{"Coord":{"Vec":[1e999]}}']:
        both.put("/v1/coordinate/update", body)
    for query in ["dc=elsewhere", "partition=team", "ns=team"]:
        both.put(f"/v1/coordinate/update?{query}", {"Node": "n-a", "Coord": coordinate(1)})


@case
def options_of_coordinates(both):
    for route in ["nodes", "node/nobody", "datacenters"]:
        for query in ["index=x", "wait=x", "stale&consistent", "dc=elsewhere", "ns=team", "partition=team", "filter=x"]:
            both.get(f"/v1/coordinate/{route}?{query}", select=lambda body: body if isinstance(body, str) else "a list")
    for route in ["", "nodes/", "node", "datacenters/", "nothing"]:
        both.get(f"/v1/coordinate/{route}", select=lambda body: body if isinstance(body, str) else "a list")


@case
def datacenters_with_their_servers(both):
    both.get("/v1/coordinate/datacenters")


@case
def near_sorts_by_distance(both):
    for node in ["a-far", "b-unknown", "c-close", "d-close"]:
        register(both, node)
    update(both, both.own_node(), coordinate(0))
    update(both, "a-far", coordinate(0.2))
    update(both, "c-close", coordinate(0.01))
    update(both, "d-close", coordinate(0.01))
    arrived(both, 3)
    both.get(f"/v1/coordinate/node/{both.own_node()}", until=bool)
    for route in SORTED:
        for near in ["_agent", "a-far", "A-FAR", "c-close", "b-unknown", "nobody", "_ip", ""]:
            both.get(f"/v1/{route}?near={near}")
    both.get("/v1/health/node/a-far?near=c-close")
    both.get("/v1/catalog/services?near=c-close")
    both.get("/v1/health/service/web?near=a-far&passing&filter=Node.Node!=d-close")


@case
def near_compares_coordinates_of_the_same_segment(both):
    for node in ["a", "b", "c"]:
        register(both, node)
    update(both, "a", coordinate(0), "alpha")
    update(both, "b", coordinate(3), "alpha")
    update(both, "b", coordinate(0), "beta")
    update(both, "c", coordinate(1), "beta")
    update(both, "c", coordinate(1), "alpha")
    arrived(both, 5)
    for near in ["a", "b", "c"]:
        both.get(f"/v1/health/service/web?near={near}")
