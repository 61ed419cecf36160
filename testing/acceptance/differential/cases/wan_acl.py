"""ACLs in a federation. dc1 is the primary, dc2 replicates tokens, and dc3 only policies and roles.

Consul's replication lags, so a case waits for what it has written. ACLs are not removed between cases.
"""

import itertools
import time

from closed import MANAGEMENT, UNKNOWN, Token, fresh, policy, token
from compare import FIXED_IDS, INDEX_KEYS, TIME
from federation import IS_MIXED_FEDERATION, Federation, Json, Layout, Pair, await_answer, federated, fields, long_case, picking
from story import Both, case

from cases.acl_login import issuer, login, method, rule
from cases.wan import KEYRING, MEMBERS, register

READS_KEYS = 'key_prefix "" { policy = "read" }'
READS_CATALOG = 'service_prefix "" { policy = "read" } node_prefix "" { policy = "read" }'
REPLICATION = "/v1/acl/replication"
TTL_SECONDS = 1
LISTS = {"policy": "/v1/acl/policies", "role": "/v1/acl/roles"}


def secured(**more: Json) -> Json:
    ttls = dict.fromkeys(("token_ttl", "policy_ttl", "role_ttl"), f"{TTL_SECONDS}s")
    tokens = dict.fromkeys(("initial_management", "agent", "replication"), MANAGEMENT)
    return {"acl": {"enabled": True, "default_policy": "deny", "tokens": tokens} | ttls | more}


def layout(**more: Json) -> Layout:
    plain, replicating = secured(**more), secured(enable_token_replication=True, **more)
    return Layout({"s1": plain, "s2": replicating, "c2": replicating, "s3": plain, "c3": plain}, MANAGEMENT)


SECURED = layout()


def await_copies(federation: Federation, secondary: str, kind: str) -> None:
    def contents(name: str, listed: Json) -> Json:
        if not IS_MIXED_FEDERATION:
            return fields("ID", "Hash")(listed)
        # The programs have different hashes, and each has its own built-in policies.
        ids = sorted(entry["ID"] for entry in listed if not entry["ID"].startswith(FIXED_IDS))
        entries = (federation.get(name, f"/v1/acl/{kind}/{it}") or {} for it in ids)
        return [{key: entry[key] for key in entry.keys() - INDEX_KEYS - {"Hash"}} for entry in entries]

    if wanted := contents("s1", federation.get("s1", LISTS[kind])):
        federation.wait_for(secondary, LISTS[kind], lambda listed: contents(secondary, listed) == wanted)


def await_replication(at: Pair, last: Token) -> None:
    """Waits until the secondaries have all policies and roles, and dc2 has this token. The token itself is not used."""
    for federation in at.federations:
        for name, kind in itertools.product(("s2", "s3"), LISTS):
            await_copies(federation, name, kind)
    await_answer(at["s2"], f"/v1/acl/token/{last.accessor}", 200)


def read_everywhere(at: Pair, label: str, secret: str | None, *targets: str) -> None:
    for name, agent in at.asked.items():
        if name not in at.killed:
            with agent.holding(label, secret):
                for target in targets:
                    agent.get(target)


def has_failed(status: Json) -> bool:
    """Consul 1.8 reports only the time of a failure. A newer agent in front of it adds an empty message."""
    return bool(status.get("LastErrorMessage") or TIME.match(status["LastError"]))


@picking
def progress(status: Json) -> Json:
    """The status without its numbers and times. Whether a round failed while the servers started is a matter of chance."""
    plain = {name: value > 0 if name.endswith("Index") else value for name, value in status.items()}
    errors = {name: type(status.get(name)).__name__ for name in ("LastError", "LastErrorMessage") if status["Enabled"]}
    return plain | errors | {"LastSuccess": TIME.sub("<time>", status["LastSuccess"])}


@case
def what_is_replicated(both: Both) -> None:
    with federated(both, SECURED) as at:
        rules = policy(at["s1"], READS_KEYS)
        role = at["s1"].put("/v1/acl/role", {"Name": "reader", "Policies": [{"ID": rules}]}).take("ID")
        reader = token(at["s1"], Roles=[{"ID": role}])
        await_replication(at, reader)
        routes = [f"policy/{rules}", f"role/{role}", "role/name/reader", f"token/{reader.accessor}"]
        for route in (*routes, "policies", "roles", "tokens"):
            read_everywhere(at, "management", MANAGEMENT, f"/v1/acl/{route}")
            at["s1"].get(f"/v1/acl/{route}?dc=dc3")
        for label, secret in (("reader", reader.secret), ("unknown", UNKNOWN), ("none", None)):
            read_everywhere(at, label, secret, "/v1/acl/token/self", *(f"/v1/kv/a?dc=dc{number}" for number in (1, 2, 3)))
        for agent in at.asked.values():
            with agent.holding("none", None):
                for query in ("", "?dc=dc2", "?dc=dc9"):
                    agent.get(REPLICATION + query, select=progress)


@case
def writes_through_a_secondary(both: Both) -> None:
    with federated(both, SECURED) as at:
        for name in ("c2", "s3"):
            agent = at[name]
            rules = policy(agent, READS_KEYS)
            role = agent.put("/v1/acl/role", {"Name": f"from-{name}"}).take("ID")
            made = token(agent, Policies=[{"ID": rules}])
            await_replication(at, made)
            agent.put(f"/v1/acl/token/{made.accessor}/clone", {"Description": "clone"})
            for route, rest in [
                (f"token/{made.accessor}", {"Policies": []}),
                (f"role/{role}", {"Name": name}),
                (f"policy/{rules}", {"Name": name, "Rules": ""}),
            ]:
                agent.put(f"/v1/acl/{route}", {"Description": "changed"} | rest)
                at["s1"].get(f"/v1/acl/{route}")
                agent.delete(f"/v1/acl/{route}")
                at["s1"].get(f"/v1/acl/{route}")
            await_answer(at["s2"], f"/v1/acl/token/{made.accessor}", 403)
            agent.put("/v1/acl/policy", {"Name": "global-management"})
            with agent.holding("none", None):
                agent.put("/v1/acl/policy", {"Name": "refused"})
                agent.put("/v1/acl/bootstrap")
                agent.put("/v1/acl/bootstrap?dc=dc1")


@case
def local_tokens(both: Both) -> None:
    with federated(both, SECURED) as at:
        manages = {"Local": True, "Policies": [{"Name": "global-management"}]}
        token(at["c3"], **manages)
        for name in ("s1", "c2"):
            local = token(at[name], **manages)
            targets = [f"/v1/kv/a?dc=dc{number}" for number in (1, 2, 3)]
            read_everywhere(at, f"local of {name}", local.secret, "/v1/acl/token/self", *targets)
            read_everywhere(at, "management", MANAGEMENT, f"/v1/acl/token/{local.accessor}")
            with at[name].holding("local", local.secret):
                token(at[name], Local=True)
                token(at[name])
                policy(at[name], "")
            at[name].put(f"/v1/acl/token/{local.accessor}/clone", {})
            for is_local in (True, False):
                at[name].put(f"/v1/acl/token/{local.accessor}", {"Local": is_local, "Description": "changed", "Policies": []})
            at[name].delete(f"/v1/acl/token/{local.accessor}")
            at[name].get(f"/v1/acl/token/{local.accessor}")


@case
def a_local_token_for_a_different_datacenter(both: Both) -> None:
    with federated(both, SECURED) as at:
        remote = fresh()
        at["s1"].put("/v1/acl/token?dc=dc2", remote.fields() | {"Local": True})
        for name in ("s1", "s2"):
            at[name].get("/v1/acl/tokens", select=lambda tokens: remote.accessor in str(tokens))
        at["s1"].delete(f"/v1/acl/token/{remote.accessor}?dc=dc2")
        read_everywhere(at, "management", MANAGEMENT, f"/v1/acl/token/{remote.accessor}")


@case
def permissions_for_one_datacenter(both: Both) -> None:
    with federated(both, SECURED) as at:
        scoped = token(
            at["s1"],
            Policies=[{"ID": policy(at["s1"], READS_KEYS + ' event "e" { policy = "write" }', Datacenters=["dc2"])}],
            ServiceIdentities=[{"ServiceName": "web", "Datacenters": ["dc3"]}],
            NodeIdentities=[{"NodeName": "s1", "Datacenter": "dc1"}],
        )
        await_replication(at, scoped)
        for datacenter in ("dc1", "dc2", "dc3"):
            read_everywhere(at, "scoped", scoped.secret, f"/v1/kv/a?dc={datacenter}", f"/v1/health/state/any?dc={datacenter}")
            with at["c3"].holding("scoped", scoped.secret):
                at["c3"].put(f"/v1/event/fire/e?dc={datacenter}")
                at["c3"].post(f"/v1/internal/acl/authorize?dc={datacenter}", [{"Resource": "key", "Access": "read"}])


@case
def permissions_for_the_pool(both: Both) -> None:
    with federated(both, SECURED) as at:
        some = token(at["s1"], 'node "s2.dc2" { policy = "read" } node "s3" { policy = "read" } keyring = "read"')
        await_replication(at, some)
        agent = at["s2"]
        for label, secret in (("none", None), ("some", some.secret)):
            with agent.holding(label, secret):
                agent.get(MEMBERS, select=fields("Name"))
                agent.get("/v1/catalog/datacenters", unordered=True)
                agent.get("/v1/coordinate/datacenters", shape=True)
                agent.get(KEYRING, unordered=True)
                agent.put("/v1/agent/force-leave/nobody.dc3?wan=1")
                for route in ("snapshot", "operator/raft/configuration", "status/leader"):
                    agent.get(f"/v1/{route}?dc=dc1")


@case
def the_token_of_a_query_that_fails_over(both: Both) -> None:
    with federated(both, SECURED) as at:
        register(at, "dc3")
        reader = token(at["s1"], READS_CATALOG)
        await_replication(at, reader)
        local = token(at["s2"], Local=True, Policies=[{"Name": "global-management"}])
        secrets = {"none": "", "global": reader.secret, "local": local.secret}
        service = {"Service": "web", "Failover": {"Datacenters": ["dc3"]}}
        for name, stored in secrets.items():
            at["s2"].post("/v1/query", {"Name": name, "Token": stored, "Service": service})
            at["c2"].dns(f"{name}.query.consul")
            for label, secret in secrets.items():
                with at["c2"].holding(label, secret):
                    at["c2"].get(f"/v1/query/{name}/execute")
        for label, secret in reversed(secrets.items()):
            at["c2"].put("/v1/agent/token/default", {"Token": secret})
            with at["c2"].holding(f"by default {label}", None):
                at["c2"].dns("web.service.dc3.consul")
                at["c2"].get("/v1/catalog/service/web?dc=dc3")


@case
def logins(both: Both) -> None:
    with federated(both, SECURED) as at:
        bearer = issuer().token(sub="web")
        for agent in (at["c3"], at["c2"]):
            agent.put("/v1/acl/auth-method", method(TokenLocality="global"))
            agent.put("/v1/acl/auth-method", method())
            agent.put("/v1/acl/binding-rule", rule())
        read_everywhere(at, "management", MANAGEMENT, "/v1/acl/auth-methods", "/v1/acl/binding-rules?dc=dc2")
        for name in ("s1", "c3"):
            login(at[name], bearer)
        with at["c2"].holding("local login", login(at["c2"], bearer).take("SecretID")):
            at["c2"].post("/v1/acl/logout")
        at["c2"].put("/v1/acl/auth-method?dc=dc1", method(TokenLocality="global"))
        at["c2"].put("/v1/acl/binding-rule?dc=dc1", rule())
        with at["c2"].holding("none", None):
            made = at["c2"].post("/v1/acl/login?dc=dc1", {"AuthMethod": "sso", "BearerToken": bearer})
        with at["c2"].holding("global login", made.take("SecretID")):
            await_answer(at["c2"], "/v1/acl/token/self", 200)
            at["c2"].post("/v1/acl/logout")
        at["s1"].get(f"/v1/acl/token/{made.take('AccessorID')}")


@long_case
def a_revoked_token_ends_everywhere(both: Both) -> None:
    with federated(both, SECURED) as at:
        reader = token(at["s1"], READS_KEYS)
        await_replication(at, reader)
        read_everywhere(at, "reader", reader.secret, "/v1/kv/a")
        for verb, body, text in (("PUT", {}, "Permission denied"), ("DELETE", None, "ACL not found")):
            at["s1"].request(verb, f"/v1/acl/token/{reader.accessor}", body)
            for agent in at.asked.values():
                with agent.holding("reader", reader.secret):
                    await_answer(agent, "/v1/kv/a", 403, text)


def lose_the_primary(at: Pair) -> None:
    used, unused = (token(at["s1"], READS_KEYS + ' agent_prefix "" { policy = "read" }') for _ in range(2))
    await_replication(at, unused)
    # The server decides about the first, and the agent that is asked about the second.
    targets = ("/v1/kv/a", "/v1/agent/monitor?loglevel=none")
    # While Consul starts to replicate, an agent can cache a token without its policies.
    for agent in at.asked.values():
        await_answer(agent, targets[1], 400)
        # It can also fail to resolve the anonymous token, and then goes by the down policy.
        with agent.holding("none", None):
            await_answer(agent, targets[1], 403)
    for label, secret in (("used", used.secret), ("none", None), ("management", MANAGEMENT)):
        read_everywhere(at, label, secret, *targets)
    at.kill("s1")
    # No answer shows that a cached token has expired; only the clock does.
    time.sleep(TTL_SECONDS)
    for name in ("s2", "s3"):
        await_answer(at[name], "/v1/status/leader?dc=dc1", 500)
    for label, secret in (("used", used.secret), ("unused", unused.secret), ("unknown", UNKNOWN), ("none", None)):
        read_everywhere(at, f"{label}, primary away", secret, *targets)


@case
def the_primary_is_away(both: Both) -> None:
    with federated(both, SECURED) as at:
        lose_the_primary(at)
        for agent in (at["c2"], at["s3"]):
            for route in ("tokens", "policies", "token/self"):
                agent.get(f"/v1/acl/{route}", select=picking(bool))
            token(agent, Local=True)
            token(agent)
            policy(agent, "")
            agent.get(REPLICATION, until=has_failed, select=progress)
        at["c2"].put("/v1/kv/a?dc=dc3", "x")


@long_case
def the_other_down_policies(both: Both) -> None:
    for down_policy in ("allow", "deny", "async-cache"):
        with both.noting(down_policy), federated(both, layout(down_policy=down_policy)) as at:
            lose_the_primary(at)
