"""What changes of rights do to questions that wait, to shared answers, and to what an agent keeps in the catalog."""

import re
import time

from cases.acl_matrix import NARROW, READ_ONLY, error_only, fill_catalog, fill_keys, register
from cases.txn import check
from closed import ANONYMOUS, MANAGEMENT, PLACES, RECOVERY, TOKENS, UNKNOWN, Pair, leader_of, policy, shared, token
from compare import Disagreement, compare
from sides import done
from story import WATCH_SECONDS, Outcome, Watcher, case, exchange, poll, shown, view_of

WAITING = ["/v1/kv/seen", "/v1/kv/?keys", "/v1/catalog/nodes", "/v1/catalog/services", "/v1/health/service/seen"]
WAITING += ["/v1/health/node/seen"]


def parked_at(side) -> int:
    metrics = done(side, "GET", "/v1/agent/metrics?format=prometheus").decode()
    return int(float(re.search(r"^consul_rpc_queries_blocking (\S+)", metrics, re.MULTILINE)[1]))


def lose_rights(agent, secret: str, method: str, target: str, body=None) -> None:
    """Questions that wait at Quorate must end at once, with what Consul answers to a new question after the change.

    Consul itself lets them wait. So with Consul on both sides, only new questions are compared.
    """
    watchers = []
    if agent.subject.laws:
        with agent.holding("losing", secret):
            watchers = [Watcher(agent.subject, question) for question in WAITING]
            for watcher in watchers:
                watcher.look()
        leader = leader_of("deny")
        before, give_up = parked_at(leader), time.monotonic() + WATCH_SECONDS / 2
        for watcher in watchers:
            watcher.park()
        while parked_at(leader) < before + len(watchers) and time.monotonic() < give_up:
            time.sleep(0.005)  # polling interval; the loop ends on a condition
    agent.request(method, target, body)
    with agent.holding(f"lost by {method} {target}", secret):
        for watcher in watchers:
            watcher.join()
            agent.outcomes.append(judged(agent, watcher))
        for question in WAITING:
            agent.get(question)


def judged(agent, watcher: Watcher) -> Outcome:
    expected = exchange(agent.reference, "GET", watcher.question, None, None, False)
    if watcher.woke:
        normalizers = (agent.reference.normalizer, agent.subject.normalizer)
        found, _ = compare(expected, watcher.answer, normalizers, view_of(watcher.question))
    else:
        found = [Disagreement("wake-up", "a different answer", "not woken")]
    return Outcome(f"{watcher.question} parked", found, shown(expected), watcher.shown())


@case
def a_waiting_token_loses_its_rights(both):
    with shared(both, "deny") as (server, client):
        fill_keys(server)
        fill_catalog(server)
        for number, agent in enumerate((server, client)):
            ids = token(server, READ_ONLY)
            lose_rights(agent, ids.secret, "DELETE", f"/v1/acl/token/{ids.accessor}")
            ids = token(server, READ_ONLY)
            lose_rights(agent, ids.secret, "PUT", f"/v1/acl/token/{ids.accessor}", {})
            id = policy(server, READ_ONLY)
            ids = token(server, Policies=[{"ID": id}])
            lose_rights(agent, ids.secret, "PUT", f"/v1/acl/policy/{id}", {"Name": f"emptied-{number}", "Rules": ""})
            role = {"Name": "team", "Policies": [{"ID": policy(server, READ_ONLY)}]}
            id = server.put("/v1/acl/role", role).take("ID")
            lose_rights(agent, token(server, Roles=[{"ID": id}]).secret, "DELETE", f"/v1/acl/role/{id}")


@case
def waiting_for_what_is_partly_hidden(both):
    with shared(both, "deny") as (server, client):
        fill_keys(server)
        fill_catalog(server)
        narrow = token(server, NARROW).secret
        for number, agent in enumerate((server, client)):
            with agent.holding("narrow", narrow):
                agent.watch(["/v1/kv/?recurse", "/v1/kv/own/?keys"], "PUT", f"/v1/kv/own/{number}", "x")
                changed = {"Node": "own", "Address": f"10.9.9.{number}"}
                agent.watch(["/v1/catalog/nodes", "/v1/catalog/service/seen"], "PUT", "/v1/catalog/register", changed)


@case
def shared_answers_never_cross_tokens(both):
    with shared(both, "deny") as (server, client):
        fill_keys(server)
        fill_catalog(server)
        secrets = {"management": MANAGEMENT, "narrow": token(server, NARROW).secret, "none": None}
        paths = ["health/service/seen", "catalog/service/seen", "catalog/services", "kv/?recurse"]
        for agent in (server, client):
            for name, secret in [*secrets.items()] * 2:
                with agent.holding(name, secret):
                    for path in paths:
                        agent.get(f"/v1/{path}")
                    for path in paths[:3]:
                        agent.get(f"/v1/{path}?cached")


@case
def filters_and_hidden_entries(both):
    with shared(both, "deny") as (server, _):
        fill_catalog(server)
        with server.holding("narrow", token(server, NARROW).secret):
            for name in ("secret", "seen", "missing"):
                server.get(f"/v1/catalog/nodes?filter=Node=={name}")
                server.get(f"/v1/health/service/seen?filter=Node.Node=={name}")


@case
def a_check_that_names_the_wrong_service(both):
    with shared(both, "deny") as (server, _):
        register(server, "seen", "seen")
        with server.holding("narrow", token(server, NARROW).secret):
            server.put("/v1/txn", [check("set", "seen", "seen", ServiceID="seen", ServiceName="own")], opaque=True)


@case
def rights_for_everybody(both):
    # In a shared cluster, the client agent's cache would keep these rights for the cases that follow.
    pair = Pair(both, {"acl": {"enabled": True, "default_policy": "deny", "tokens": TOKENS}}, PLACES)
    with pair.at(both, *PLACES) as (server, client):
        fill_keys(server)
        register(server, "seen", "seen")
        anonymous = {"Description": "Anonymous Token"}
        for more in ({"Policies": [{"ID": policy(server, NARROW)}]}, {}):
            server.put(f"/v1/acl/token/{ANONYMOUS}", anonymous | more)
            for agent in (server, client):
                with agent.holding("none", None):
                    agent.get("/v1/kv/?keys")
                    agent.dns("seen.service.consul")
                # A token doesn't add to the anonymous one's rights; it replaces them.
                with agent.holding("no rights", token(server).secret):
                    agent.get("/v1/kv/?keys")
    pair.check_alive()
    pair.stop()


@case
def rights_in_other_datacenters(both):
    with shared(both, "deny") as (server, _):
        register(server, "seen", "seen")
        for places in (["dc2"], ["dc2", "dc1"]):
            grants = [{"Policies": [{"ID": policy(server, READ_ONLY, Datacenters=places)}]}]
            grants += [{"ServiceIdentities": [{"ServiceName": "web", "Datacenters": places}]}]
            grants += [{"NodeIdentities": [{"NodeName": "seen", "Datacenter": places[-1]}]}]
            for more in grants:
                with server.holding(f"{list(more)} in {places}", token(server, **more).secret):
                    server.get("/v1/catalog/service/seen")


def synced(agent, *services: str) -> None:
    """Waits until the catalog has exactly these of the agent's services."""
    names = lambda node: sorted(set(node["Services"]) - {"consul"})  # noqa: E731
    agent.get(f"/v1/catalog/node/{agent.own_node()}", until=lambda node: names(node) == sorted(services), select=names)


@case
def registrations_keep_their_token(both):
    writes = lambda name: f'service "{name}" {{ policy = "write" }}'  # noqa: E731
    is_passing = lambda checks: checks[0]["Status"] == "passing"  # noqa: E731
    with shared(both, "deny") as (server, client):
        for agent in (server, client):
            web, db = token(server, writes("web")), token(server, writes("db"))
            for name, ids in (("web", web), ("db", db)):
                with agent.holding(name, ids.secret):
                    agent.put("/v1/agent/service/register", {"Name": name, "Check": {"TTL": "1h"}})
            synced(agent, "web", "db")
            # The agent's own token could write this change, but the registration's no longer can.
            server.put(f"/v1/acl/token/{web.accessor}", {})
            for name in ("web", "db"):
                agent.put(f"/v1/agent/check/pass/service:{name}")
            agent.get("/v1/health/checks/db", until=is_passing)
            poll(agent.subject, "GET", "/v1/health/checks/web", None, is_passing)
            agent.get("/v1/health/checks/web")
            # Consul 1.13.9 needs the registration's token for removing, too.
            server.put(f"/v1/acl/token/{web.accessor}", {"ServiceIdentities": [{"ServiceName": "web"}]})
            for name in ("web", "db"):
                agent.put(f"/v1/agent/service/deregister/{name}")
            synced(agent)


@case
def registrations_without_a_token_use_the_default(both):
    with shared(both, "deny") as (server, client):
        for agent in (server, client):
            agent.put("/v1/agent/token/default", {"Token": token(server, 'service "web" { policy = "write" }').secret})
            with agent.holding("none", None):
                for name in ("web", "db"):
                    agent.put("/v1/agent/service/register", {"Name": name})
            synced(agent, "web")
            agent.put("/v1/agent/token/default", {"Token": ""})
            agent.put("/v1/agent/service/deregister/web")
            synced(agent)


@case
def setting_the_agents_tokens(both):
    unchanged = {"default": "", "acl_token": "", "agent": MANAGEMENT, "acl_agent_token": MANAGEMENT}
    unchanged |= {"replication": "", "acl_replication_token": "", "nothing": "", "": ""}
    with shared(both, "deny") as agents:
        for agent in agents:
            for name, secret in unchanged.items():
                agent.put(f"/v1/agent/token/{name}", {"Token": secret})
            for body in ("", "{", "[]", {"Token": 1}, {"Nope": 1}, {}):
                agent.put("/v1/agent/token/replication", body)
            agent.get("/v1/agent/token/default")
            agent.put("/v1/agent/token/agent_recovery", {"Token": "<no value>"})
            for name in ("agent_recovery", "agent_master", "acl_agent_master_token"):
                agent.put(f"/v1/agent/token/{name}", {"Token": f"as-{name}"})
                for secret in (f"as-{name}", RECOVERY):
                    with agent.holding(secret, secret):
                        agent.get("/v1/agent/self", select=error_only)
            agent.put("/v1/agent/token/agent_recovery", {"Token": RECOVERY})
            agent.get("/v1/agent/self", select=lambda body: MANAGEMENT in str(body) or RECOVERY in str(body))


@case
def what_would_disturb_the_agent(both):
    """Routes that the matrix leaves out, because they would act or never end if they were allowed."""
    with shared(both, "deny") as (server, client):
        secrets = {"none": None, "unknown": UNKNOWN, "narrow": token(server, NARROW).secret}
        for agent in (server, client):
            for name, secret in secrets.items():
                with agent.holding(name, secret):
                    agent.put("/v1/agent/leave")
                    agent.put("/v1/agent/reload")
                    agent.get("/v1/agent/host")
                    agent.get("/v1/operator/autopilot/health")
            with agent.holding("none", None):
                agent.get("/v1/agent/metrics/stream")
