"""Each kind of token at each route and DNS question: default policy allow and deny, at a server and at a client agent.

Most things exist four times, named for what the narrow token may do with them: `own` it may write, `seen` it may read,
`secret` it is denied. About `other` its rules say nothing, so the default policy decides.
"""

import os
import re

from cases.coordinate import coordinate
from cases.txn import check, kv, node, service
from closed import ANONYMOUS, CLIENT, MANAGEMENT_POLICY, NOBODY, RECOVERY, UNKNOWN, policy, shared, token
from story import case

# All kinds of tokens are tried at the server that denies by default. Doing so elsewhere doubles the time.
EVERY_TOKEN = os.environ.get("EVERY_TOKEN") == "1"
FEW_TOKENS = ["none", "unknown", "recovery", "narrow"]
NAMES = ["own", "seen", "secret", "other"]
NAMED = ["agent", "event", "key", "node", "query", "service", "session"]
READ_ONLY = "\n".join(f'{resource}_prefix "" {{ policy = "read" }}' for resource in NAMED)
READ_ONLY += '\nacl = "read"\nkeyring = "read"\noperator = "read"'
NARROW = "\n".join(
    f'{kind}_prefix "own" {{ policy = "write" }}\n{kind}_prefix "se" {{ policy = "read" }}\n'
    f'{kind} "secret" {{ policy = "deny" }}'
    for kind in NAMED
)
NARROW += f'\nkey "own/secret" {{ policy = "deny" }}\nagent "{CLIENT}" {{ policy = "read" }}\noperator = "deny"'
# Rights to everything but the catalog's nodes and the ACL system, from two policies.
ROLE = ["\n".join(f'{resource}_prefix "" {{ policy = "write" }}' for resource in NAMED if resource != "node")]
ROLE += ['node_prefix "" { policy = "deny" }\nacl = "deny"\nkeyring = "write"\noperator = "write"']
REFUSAL = re.compile("Permission denied|ACL not found")
KEYS = [*NAMES, "own/a", "own/secret", "own/tree/a", "seen/a", "other/a"]


def tokens(server) -> dict[str, str | None]:
    """The secret of each kind of token."""
    server.put("/v1/acl/role", {"Name": "team", "Policies": [{"ID": policy(server, ROLE[0])}]})
    deleted = token(server, READ_ONLY)
    server.delete(f"/v1/acl/token/{deleted.accessor}")
    made = {
        "deleted": deleted,
        "management": token(server, Policies=[{"ID": MANAGEMENT_POLICY}]),
        "no rights": token(server),
        "read-only": token(server, READ_ONLY),
        "narrow": token(server, NARROW),
        "role": token(server, ROLE[1], Roles=[{"Name": "team"}]),
        "service identity": token(server, ServiceIdentities=[{"ServiceName": "own"}]),
        "node identity": token(server, NodeIdentities=[{"NodeName": "own", "Datacenter": "dc1"}]),
    }
    return {"none": None, "unknown": UNKNOWN, "recovery": RECOVERY} | {name: ids.secret for name, ids in made.items()}


def matrix(prepare):
    """Declares a case. `prepare(server, client)` fills the cluster, and returns what is done with each token."""

    def under(both, default_policy):
        with shared(both, default_policy) as (server, client):
            secrets = tokens(server)
            step = prepare(server, client)
            for agent in (server, client):
                is_thorough = EVERY_TOKEN or (default_policy == "deny" and agent is server)
                for name in secrets if is_thorough else FEW_TOKENS:
                    agent.forget_ids()
                    step(agent, name, secrets[name])

    def story(both):
        both.in_parallel(under, ("allow", "deny"))

    story.__name__, story.__module__ = prepare.__name__, prepare.__module__
    return case(story)


def register(agent, on: str, name: str, **more):
    """An instance with a check, on a node with a check of its own. All addresses differ."""
    instance = {"Service": name, "Port": 80, "Tags": ["v1"], "Address": f"10.1.{NAMES.index(on)}.{NAMES.index(name)}"}
    checks = [{"CheckID": "host", "Status": "passing"}, {"CheckID": name, "ServiceID": name, "Status": "passing"}]
    body = {"Node": on, "Address": f"10.0.0.{NAMES.index(on)}", "Service": instance, "Checks": checks}
    agent.put("/v1/catalog/register", body | more)


def fill_catalog(server) -> None:
    """Each service on the node of its own name. The node `seen` has all services, the service `seen` all nodes."""
    for on, name in dict.fromkeys(pair for name in NAMES for pair in ((name, name), ("seen", name), (name, "seen"))):
        register(server, on, name)


def fill_keys(server) -> None:
    server.put("/v1/txn", [kv("set", key, "eA==") for key in KEYS])


def session(agent, on: str):
    return agent.put("/v1/session/create", {"Node": on, "NodeChecks": [], "LockDelay": "0s", "TTL": "1h"})


def only(field: str, wanted):
    """Selects the entries of a list whose field has one of these values, in order. An error stays as it is."""

    def select(body):
        if not isinstance(body, list):
            return body
        return sorted((entry for entry in body if entry[field] in wanted), key=lambda entry: entry[field])

    return select


def error_only(body):
    """Selects the text of a refusal, and nothing of an answer that follows the server's inner workings."""
    return body if isinstance(body, str) and REFUSAL.search(body) else "an answer"


def shuffled(body):
    """Selects the result of a query with the names of its nodes only, in order."""
    if not isinstance(body, dict):
        return body
    return {**body, "Nodes": sorted(instance["Node"]["Node"] for instance in body["Nodes"])}


READS = [f"kv/{key}" for key in [*NAMES, "own/missing", "missing", "own/secret?raw"]]
READS += [f"kv/{prefix}?{how}" for prefix in ("", "own/", "other") for how in ("recurse", "keys")]
READS += ["kv/?keys&separator=/", "kv/own/?keys&separator=/", "kv/secret?recurse", "kv/secret?keys", "kv/own?stale"]
READS += ["catalog/datacenters", "catalog/nodes", "catalog/services", "health/state/any", "health/state/critical"]
for route in ("catalog/service", "catalog/node", "catalog/node-services", "health/service", "health/node"):
    READS += [f"{route}/{name}" for name in ("seen", "secret", "own", "missing")]
READS += ["health/checks/seen", "health/checks/secret", "health/service/seen?passing", "catalog/service/seen?tag=v2"]
READS += ["health/connect/seen", "catalog/connect/seen", "session/list", "session/node/seen", "session/node/secret"]
READS += ["status/leader", "internal/ui/node/seen", "internal/ui/node/secret"]
READS += ["internal/ui/gateway-services-nodes/seen", "internal/ui/gateway-intentions/secret"]


@matrix
def reads(server, client):
    fill_keys(server)
    fill_catalog(server)
    for name in NAMES:
        server.put("/v1/coordinate/update", {"Node": name, "Coord": coordinate(1)})
        server.put(f"/v1/event/fire/{name}")
    sessions = [session(server, name).take("ID") for name in NAMES]
    for agent in (server, client):
        agent.get("/v1/event/list", until=lambda events: len(only("Name", NAMES)(events)) == len(NAMES), opaque=True)
    server.get("/v1/coordinate/nodes", until=lambda body: len(only("Node", NAMES)(body)) == len(NAMES), opaque=True)

    def step(agent, name, secret):
        with agent.holding(name, secret):
            for path in READS + [f"session/info/{id}" for id in sessions[1:3]]:
                agent.get(f"/v1/{path}")
            agent.get("/v1/internal/ui/nodes", select=only("Node", NAMES))
            agent.get("/v1/internal/ui/services", select=only("Name", NAMES), unordered=True)
            agent.get("/v1/internal/ui/catalog-overview", select=error_only)
            agent.get("/v1/internal/federation-states", select=error_only)
            agent.get("/v1/coordinate/nodes", select=only("Node", NAMES))
            for about in ("seen", "secret"):
                agent.get(f"/v1/coordinate/node/{about}")
                agent.get(f"/v1/event/list?name={about}")
            agent.get("/v1/event/list", select=only("Name", NAMES))
            for key in ("seen", "secret"):
                agent.put("/v1/txn", [kv("get", "own"), kv("get", key)])
                agent.put("/v1/txn", [kv("check-not-exists", f"{key}/missing")])
                agent.put("/v1/txn", [node("get", key), service("get", "seen", ID=key), check("get", "seen", key)])
            agent.put("/v1/txn", [kv("get-tree", "o")])

    return step


@matrix
def writes_of_keys_and_sessions(server, client):
    fill_catalog(server)

    def step(agent, name, secret):
        fill_keys(agent)
        sessions = [session(agent, on).take("ID") for on in ("own", "seen")]
        with agent.holding(name, secret):
            for key in ("own/new", "seen", "other"):
                agent.put(f"/v1/kv/{key}", name)
            for key in ("own", "seen"):
                agent.put(f"/v1/kv/{key}/lock?acquire={sessions[1]}")
                agent.put(f"/v1/kv/{key}?cas=0")
            for path in ("own/a", "seen/a", "own/tree?recurse", "own/?recurse", "other/?recurse"):
                agent.delete(f"/v1/kv/{path}")
            agent.put("/v1/txn", [kv("set", "own/txn", ""), kv("set", "seen", ""), kv("delete-tree", "own/")])
            agent.put("/v1/txn", [kv("set", "own/txn", ""), kv("get", "seen")])
            for on, id in zip(("own", "seen"), sessions):
                agent.put(f"/v1/session/renew/{id}")
                agent.put(f"/v1/session/destroy/{id}")
                agent.put("/v1/session/create", {"Node": on, "NodeChecks": ["missing"]})
                agent.put(f"/v1/event/fire/{on}-fired")
            agent.put(f"/v1/session/destroy/{NOBODY}")
            agent.put(f"/v1/session/renew/{NOBODY}")
        with agent.noting(f"after: {name}"):
            agent.get("/v1/kv/?keys")
            agent.put(f"/v1/session/destroy/{sessions[1]}")

    return step


@matrix
def writes_to_the_catalog(server, client):
    def step(agent, name, secret):
        for on in ("own", "seen"):
            agent.put("/v1/catalog/deregister", {"Node": on})
            register(agent, on, on)
        register(agent, "own", "seen")
        with agent.holding(name, secret):
            register(agent, "own", "own")
            register(agent, "own", "seen")
            register(agent, "seen", "own", Checks=[])
            register(agent, "seen", "own", Checks=[], Address="10.9.9.9")
            register(agent, "seen", "own", Checks=[], Address="10.9.9.8", SkipNodeUpdate=True)
            # Replacing an instance needs the right to the service that it had, too.
            register(agent, "own", "own", Checks=[], Service={"ID": "seen", "Service": "own"})
            for on in ("own", "seen"):
                agent.put("/v1/coordinate/update", {"Node": on, "Coord": coordinate(1)})
                agent.put("/v1/txn", [node("set", on, Address="10.9.9.7"), service("set", on, Service="own", ID="own")])
                agent.put("/v1/txn", [check("set", on, "txn", Status="passing", ServiceID=on, ServiceName=on)])
                for what in ({"CheckID": "host"}, {"CheckID": on}, {"ServiceID": "seen"}, {"ServiceID": "missing"}):
                    agent.put("/v1/catalog/deregister", {"Node": on, **what})
            agent.put("/v1/catalog/deregister", {"Node": "seen"})
        with agent.noting(f"after: {name}"):
            for on in ("own", "seen"):
                agent.get(f"/v1/catalog/node/{on}")

    return step


@matrix
def prepared_queries(server, client):
    fill_catalog(server)
    captured = token(server, READ_ONLY).secret
    define = lambda name, **more: {"Name": name, "Service": {"Service": "seen"}, **more}  # noqa: E731
    ids = [server.post("/v1/query", define(name)).take("ID") for name in NAMES[:3]]
    ids.append(server.post("/v1/query", define("seen-captured", Token=captured)).take("ID"))
    owner = session(server, "own").take("ID")
    ids.append(server.post("/v1/query", define("", Token=captured, Session=owner)).take("ID"))
    server.post("/v1/query", define("seen-any-", Template={"Type": "name_prefix_match"}))

    def step(agent, name, secret):
        with agent.holding(name, secret):
            agent.get("/v1/query", unordered=True)
            for id in ids[1:]:
                agent.get(f"/v1/query/{id}")
                agent.get(f"/v1/query/{id}/explain")
                agent.get(f"/v1/query/{id}/execute", select=shuffled)
            agent.get("/v1/query/seen-any-x/explain")
            for id, query in zip(ids, ("own", "seen")):
                agent.put(f"/v1/query/{id}", define(query))
                # A name that is taken: the right is checked first, and nothing is left behind.
                agent.post("/v1/query", define(query))
            agent.put(f"/v1/query/{ids[0]}", define("secret"))
            agent.put(f"/v1/query/{ids[1]}", define("own"))
        doomed = agent.post("/v1/query", define("seen-doomed")).take("ID")
        with agent.holding(name, secret):
            agent.delete(f"/v1/query/{doomed}")
        agent.delete(f"/v1/query/{doomed}")

    return step


@matrix
def the_agent(server, client):
    def step(agent, name, secret):
        for about in ("own", "seen", "secret"):
            agent.put("/v1/agent/service/register", {"Name": about, "Check": {"CheckID": about, "TTL": "1h"}})
        agent.put("/v1/agent/check/register", {"Name": "host", "TTL": "1h"})
        with agent.holding(name, secret):
            read_the_agent(agent)
            write_to_the_agent(agent)
        agent.put("/v1/agent/maintenance?enable=false")
        for path in ("service/deregister/own", "service/deregister/seen", "check/deregister/host"):
            agent.put(f"/v1/agent/{path}")

    return step


def read_the_agent(agent) -> None:
    for path in ("self", "metrics?format=prometheus", "monitor?loglevel=x"):
        agent.get(f"/v1/agent/{path}", select=error_only)
    agent.get("/v1/agent/members", select=lambda body: body if isinstance(body, str) else len(body))
    for path in ("services", "checks", "service/missing"):
        agent.get(f"/v1/agent/{path}")
    for about in ("seen", "secret"):
        for path in ("service", "health/service/id", "health/service/name"):
            agent.get(f"/v1/agent/{path}/{about}", select=lambda body: body if isinstance(body, str) else len(body))


def write_to_the_agent(agent) -> None:
    agent.put("/v1/agent/service/register", {"ID": "secret", "Name": "own"})
    agent.put("/v1/agent/check/register", {"Name": "host", "TTL": "1h"})
    agent.put("/v1/agent/check/update/host", {"Status": "passing"})
    agent.put("/v1/agent/check/deregister/host")
    for about in ("own", "seen"):
        agent.put("/v1/agent/service/register", {"Name": about})
        agent.put("/v1/agent/check/register", {"Name": about, "ServiceID": about, "TTL": "1h"})
        for path in ("check/pass/{}", "service/maintenance/{}?enable=true", "service/deregister/{}"):
            agent.put(f"/v1/agent/{path.format(about)}")
    for path in ("maintenance?enable=true", "service/deregister/missing", "check/pass/missing", "force-leave/missing"):
        agent.put(f"/v1/agent/{path}")
    agent.put("/v1/agent/token/replication", {"Token": ""})
    agent.put("/v1/agent/join/127.0.0.1:1", select=error_only)


@matrix
def operators(server, client):
    def step(agent, name, secret):
        with agent.holding(name, secret):
            for path in ("raft/configuration", "autopilot/configuration", "autopilot/state", "keyring"):
                agent.get(f"/v1/operator/{path}", select=error_only)
            agent.put("/v1/operator/autopilot/configuration?cas=1", {})
            agent.delete(f"/v1/operator/raft/peer?id={NOBODY}")
            agent.post("/v1/operator/keyring", {"Key": "x"}, select=error_only)
            # A client agent of Consul fails at random if the server refuses before it has sent the body.
            if agent is server:
                agent.put("/v1/snapshot", "no archive", select=error_only)
            agent.get("/v1/snapshot", select=error_only)
            agent.get("/v1/status/peers", unordered=True)
            agent.get("/v1/coordinate/datacenters", select=error_only)

    return step


@matrix
def the_acl_system(server, client):
    ids, rules = token(server), policy(server, "")
    paths = ["policies", f"policy/{rules}", "roles", "role/name/team", "auth-methods", "binding-rules", "replication"]
    paths += ["token/self", f"token/{ids.accessor}", f"token/{ids.accessor}?expanded", f"token/{NOBODY}"]

    def step(agent, name, secret):
        with agent.holding(name, secret):
            for path in paths:
                agent.get(f"/v1/acl/{path}")
            agent.get("/v1/acl/tokens", select=only("AccessorID", {ANONYMOUS, ids.accessor}))
            for kind in ("policy", "role", "binding-rule", "auth-method"):
                agent.put(f"/v1/acl/{kind}", {})
                agent.delete(f"/v1/acl/{kind}/{NOBODY}")
            agent.put("/v1/acl/token", {"AccessorID": "x"})
            agent.put(f"/v1/acl/token/{NOBODY}/clone", {})
            agent.delete(f"/v1/acl/token/{NOBODY}")

    return step


QUESTIONS = [(f"{name}.service.consul", kind) for name in ("seen", "secret", "other") for kind in ("A", "SRV")]
QUESTIONS += [(f"{name}.node.consul", "A") for name in NAMES] + [("consul", "SOA"), ("consul", "NS")]
QUESTIONS += [(f"{address}.in-addr.arpa", "PTR") for address in ("1.0.0.10", "2.0.0.10", "1.1.1.10", "2.1.1.10")]
QUESTIONS += [(f"{name}.query.consul", "SRV") for name in ("secret", "captured")]


@matrix
def as_the_default_token(server, client):
    """DNS has no other, and HTTP uses it for requests that carry none."""
    fill_keys(server)
    fill_catalog(server)
    server.post("/v1/query", {"Name": "secret", "Service": {"Service": "seen"}})
    captured = token(server, READ_ONLY).secret
    server.post("/v1/query", {"Name": "captured", "Service": {"Service": "secret"}, "Token": captured})

    def step(agent, name, secret):
        agent.put("/v1/agent/token/default", {"Token": secret or ""})
        with agent.holding(f"none, but by default {name}", None):
            for question in QUESTIONS:
                agent.dns(*question, tcp=True)  # over UDP, three answers are chosen at random
            for path in ("kv/?keys", "kv/secret", "catalog/services", "acl/token/self", "kv/seen?token=anonymous"):
                agent.get(f"/v1/{path}")
            agent.get("/v1/agent/self", select=error_only)
        agent.put("/v1/agent/token/default", {"Token": ""})

    return step
