"""What Consul's agent decides by itself: its own routes by a token's rules, and connections by intentions."""

import itertools
import json
import uuid
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from lib.archive import restore_entries
from lib.checks import same
from lib.members import HTTP_PORT, MANAGER, QUORATE, Member, eventually
from lib.mixed import Stage
from server import ACCEPTANCE

RECORDED_RULES = ACCEPTANCE / "../../crates/server/acl/tests/consul.jsonl"
NAMES = ["", "we", "web", "web-sidecar-proxy", "Web", "policy", "*", 'é"$x\\']
IGNORING_CASE = ["intention", "node", "query", "service", "session"]
SEES_AGENTS = 'agent_prefix "" { policy = "read" }'


def policy(server: Member, rules: str, **fields: Any) -> dict:
    return server.must("PUT", "acl/policy", {"Name": uuid.uuid4().hex, "Rules": rules} | fields)


def token(server: Member, *rules: str, **fields: Any) -> str:
    links = [{"ID": policy(server, text)["ID"]} for text in rules]
    return server.must("PUT", "acl/token", {"Policies": links} | fields)["SecretID"]


def granted(member: Member, secret: str, resource: str) -> list[tuple[str, str]]:
    """What this member itself lets a token do."""
    accesses = ["read", "write"] + (["list", "write-prefix"] if resource == "key" else [])
    cases = [{"Resource": resource, "Segment": name, "Access": access} for name, access in itertools.product(NAMES, accesses)]
    answers = member.must("POST", "internal/acl/authorize", cases, secret)
    return [(answer.get("Segment", ""), answer["Access"]) for answer in answers if answer["Allow"]]


def own_route(agent: Member, secret: str) -> int:
    return agent.request("GET", "agent/self", token=secret)[0]


def is_in_legacy_mode(agent: Member) -> bool:
    return agent.must("GET", "agent/self")["Member"]["Tags"].get("acls") == "2"


def settled(agent: Member) -> Member:
    eventually(lambda: not is_in_legacy_mode(agent), "the agent had left the legacy mode")
    return agent


def rules_that_consul_reads_differently_mean_the_same(stage: Stage) -> None:
    """The repeated JSON key is from patroni/patroni#1129."""
    server, agent = stage.server, settled(stage.agent)
    for resource, secret in [
        ("key", token(server, 'key "web" { policy = "Deny" }', 'key "web" { policy = "write" } key "we" { policy = "Read" }')),
        ("key", token(server, '{"key_prefix": {"": {"policy": "write"}}, "key_prefix": {"web": {"policy": "deny"}}}')),
        ("node", token(server, "\ufeff" + json.dumps({"node": {name: {"policy": "read"} for name in ["policy", NAMES[-1]]}}))),
        ("query", token(server, TemplatedPolicies=[{"TemplateName": "builtin/dns"}])),
        ("intention", token(server, 'service "we" { policy = "write" }', ServiceIdentities=[{"ServiceName": "web"}])),
    ]:
        expected = granted(server, secret, resource)
        assert expected, resource
        same(granted(agent, secret, resource), expected)


def a_shared_policy_gains_nothing_from_another_token(stage: Stage) -> None:
    """Consul's agent merges the rules of a service into the policy that it has cached."""
    shared = [{"ID": policy(stage.server, 'service "web" { policy = "read" }')["ID"]}]
    writer = token(stage.server, Policies=shared, ServiceIdentities=[{"ServiceName": "web"}])
    assert ("web", "write") in granted(settled(stage.agent), writer, "service")
    same(granted(stage.agent, token(stage.server, Policies=shared), "service"), [("web", "read")])


def a_changed_policy_reaches_a_cached_token(stage: Stage) -> None:
    """With concurrent requests, as in hashicorp/consul#5219, and with a policy that counts only elsewhere."""
    server = stage.server
    agent = settled(stage.add_agent(stage.consul, server, acl={"token_ttl": "1h"}).ready())
    here, elsewhere = policy(server, SEES_AGENTS), policy(server, SEES_AGENTS.replace("read", "deny"), Datacenters=["dc2"])
    role = server.must("PUT", "acl/role", {"Name": "both", "Policies": [{"ID": here["ID"]}, {"ID": elsewhere["ID"]}]})
    secret = token(server, Roles=[{"ID": role["ID"]}])
    with ThreadPoolExecutor(8) as clients:
        same(set(clients.map(lambda _: own_route(agent, secret), range(16))), {200})
    own = agent.must("GET", "acl/token/self", token=secret)
    same(own["Roles"], [{"ID": role["ID"], "Name": "both"}])
    server.must("PUT", f"acl/policy/{here['ID']}", here | {"Rules": ""})
    eventually(lambda: own_route(agent, secret) == 403, "the permission was gone")
    server.must("PUT", f"acl/policy/{here['ID']}", here)
    eventually(lambda: own_route(agent, secret) == 200, "the permission was back")
    server.must("DELETE", f"acl/token/{own['AccessorID']}")
    eventually(lambda: own_route(agent, secret) == 403, "the token was gone")
    agent.kill()


def no_condition_of_an_intention_is_lost(stage: Stage) -> None:
    server, allow = stage.server, {"Name": "web", "Action": "allow"}
    domain = server.must("GET", "connect/ca/roots")["TrustDomain"]
    keys = {"Remote": {"URI": "https://sso.test/keys"}}
    server.must("PUT", "config", {"Kind": "jwt-provider", "Name": "sso", "JSONWebKeySet": keys})
    for name, fields in {
        "plain": {"Sources": [allow]},
        "jwt": {"Sources": [allow], "JWT": {"Providers": [{"Name": "sso"}]}},
        "peer": {"Sources": [allow | {"Peer": "other"}]},
        "path": {"Sources": [{"Name": "web", "Permissions": [{"Action": "allow", "HTTP": {"PathExact": "/"}}]}]},
        "CAPITALS": {"Sources": [allow]},
    }.items():
        server.must("PUT", "config", {"Kind": "service-defaults", "Name": name, "Protocol": "http"})
        entry = {"Kind": "service-intentions", "Name": name} | fields
        if name in ("jwt", "peer"):
            restore_entries(HTTP_PORT, [entry], MANAGER, server.address)
            eventually(lambda name=name: server.get(f"config/service-intentions/{name}"), "the entry was restored")
        else:
            server.must("PUT", "config", entry)
        connection = {"Target": name.lower(), "ClientCertURI": f"spiffe://{domain}/ns/default/dc/dc1/svc/web"}
        for member in (server, stage.agent):
            same((name, member.must("POST", "agent/connect/authorize", connection)["Authorized"]), (name, name == "plain"))


def is_accepted(server: Member, rules: str) -> bool:
    """Our servers refuse rules that would miss their aim. The tests of the crate `acl` say which."""
    status, text = server.request("PUT", "acl/policy", {"Name": uuid.uuid4().hex, "Rules": rules})[:2]
    assert status == 200 or "Failed to parse ACL rules" in text, text
    return status == 200


def all_recorded_rules_mean_the_same(stage: Stage) -> None:
    """Consul's rules can't forbid a name in every spelling, so its agent may grant more for a name with capitals."""
    agent = settled(stage.agent)
    for case in map(json.loads, RECORDED_RULES.read_text().splitlines()[1:]):
        resource = case["resource"]
        is_known = not (stage.is_older and resource in ("mesh", "peering"))
        if case["deny"] != "refused" and is_known and all(is_accepted(stage.server, it) for it in case["policies"]):
            secret = token(stage.server, *case["policies"])
            ours, theirs = granted(stage.server, secret, resource), granted(agent, secret, resource)
            if resource in IGNORING_CASE:
                theirs = [(name, access) for name, access in theirs if name == name.lower() or (name, access) in ours]
            same((case, theirs), (case, ours))


def an_exact_rule_stays_exact_in_the_legacy_mode(stage: Stage) -> None:
    """An agent of 1.8 stays in that mode while it knows a server without ACLs, even a failed one."""
    server = stage.add_server(QUORATE, autopilot={"cleanup_dead_servers": False}).ready()
    without_acls = stage.add_follower(server, acl=None, read_replica=True)
    eventually(lambda: len(server.must("GET", "agent/members")) == 2, "the second server had joined")
    agent = stage.add_agent(stage.consul, server).ready()
    without_acls.kill()
    eventually(lambda: has_one_server(agent), "it had failed")
    eventually(lambda: own_route(agent, MANAGER) == 200 and own_route(agent, "") == 403, "the agent enforced ACLs")
    secret = token(server, 'service "we" { policy = "write" } service_prefix "web-" { policy = "read" }')
    for resource in ("service", "intention"):
        same(granted(agent, secret, resource), granted(server, secret, resource))
    same(is_in_legacy_mode(agent), stage.is_older)
    agent.kill()
    server.kill()


def has_one_server(agent: Member) -> bool:
    return '"known_servers":"1"' in agent.request("GET", "agent/self")[1]


def a_secondary_resolves_tokens_without_its_primary(stage: Stage) -> None:
    """hashicorp/consul#3583."""
    primary, secondary = stage.federate(QUORATE, QUORATE)
    secret = token(primary, SEES_AGENTS)
    eventually(lambda: secret in secondary.request("GET", "acl/tokens")[1], "the token was replicated")
    primary.kill()
    agent = stage.add_agent(stage.consul, secondary).ready()
    same([own_route(agent, secret), own_route(agent, "")], [200, 403])


TESTS = [
    rules_that_consul_reads_differently_mean_the_same,
    a_shared_policy_gains_nothing_from_another_token,
    a_changed_policy_reaches_a_cached_token,
    no_condition_of_an_intention_is_lost,
]
LONG_TESTS = [
    all_recorded_rules_mean_the_same,
    an_exact_rule_stays_exact_in_the_legacy_mode,
    a_secondary_resolves_tokens_without_its_primary,
]
