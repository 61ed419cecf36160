"""A secondary follows a primary of the other kind: ACLs, config entries, intentions and the CA."""

import functools
import json
import os
import shutil
import tempfile
import uuid
from concurrent.futures import ThreadPoolExecutor

from lib import rpc, x509
from lib.checks import same
from lib.issued import active_root, rotate_root
from lib.jwt import Issuer
from lib.members import MANAGER, QUORATE, Member, eventually
from lib.mixed import AUTO_ENCRYPT, NO_ACLS, Stage
from move_stories import federation
from server import ServerError

MANAGEMENT_POLICY = "acl/policy/00000000-0000-0000-0000-000000000001"
WRITES_KEYS = 'key_prefix "" { policy = "write" }'
COPIES_ACLS = 'acl = "write"\noperator = "write"\n'
COPIES_ALL = COPIES_ACLS + 'service_prefix "" { policy = "read", intentions = "read" }'


def in_both_roles(story):
    """Runs a story under a primary of each kind."""

    @functools.wraps(story)
    def both(stage: Stage):
        story(stage, *stage.under_consul)
        story(stage, *stage.under_quorate)

    return both


def policy(server: Member, rules: str, **fields) -> dict:
    return server.must("PUT", "acl/policy", {"Name": str(uuid.uuid4()), "Rules": rules} | fields)


def token(server: Member, *policies: dict, **fields) -> dict:
    return server.must("PUT", "acl/token", {"Policies": [{"ID": it["ID"]} for it in policies]} | fields)


def can_write(server: Member, holder: dict, key: str = "key") -> bool:
    status, text = server.request("PUT", f"kv/{key}", 1, holder["SecretID"])
    assert status in (200, 403), text
    return status == 200


def set_protocol(server: Member, service: str, protocol: str = "http") -> None:
    server.must("PUT", "config", {"Kind": "service-defaults", "Name": service, "Protocol": protocol})


def allow(server: Member, source: str, destination: str) -> str:
    intention = {"SourceName": source, "DestinationName": destination, "Action": "allow"}
    return "connect/intentions/" + server.must("POST", "connect/intentions", intention)["ID"]


def replicate_with(server: Member, secret: str) -> None:
    server.must("PUT", "agent/token/replication", {"Token": secret})


def global_data(server: Member) -> dict:
    fields = {
        "acl/policies": ("ID", "Name", "Description"),
        "acl/roles": ("ID", "Name"),
        "acl/tokens": ("AccessorID", "Description"),
        "config/service-defaults": ("Name", "Protocol"),
        "connect/intentions": ("SourceName", "DestinationName", "Action"),
    }
    lists = {path: [it for it in server.get(path) or [] if not it.get("Local")] for path in fields}
    return {path: sorted([it.get(name, "") for name in names] for it in lists[path]) for path, names in fields.items()}


def await_copy(primary: Member, secondary: Member) -> None:
    wanted = global_data(primary)
    assert any(wanted.values()), "the primary does not answer"
    try:
        eventually(lambda: global_data(secondary) == wanted, "the secondary had everything")
    except ServerError:
        same(global_data(secondary), wanted)
        raise


def await_conflicts(secondary: Member, count: int) -> None:
    def held() -> int:
        overview = secondary.get("operator/datacenters")
        return sum(bool(it["Conflicts"]) for it in overview["Datacenters"][0]["Replication"] or []) if overview else 0

    eventually(lambda: held() == count, f"{count} copies waited for consent")


@in_both_roles
def changes_from_either_side_reach_both(_: Stage, primary: Member, secondary: Member):
    """hashicorp/consul#6327: config entries that were written in a secondary stayed there, and were deleted."""
    await_copy(primary, secondary)
    rules, local = policy(primary, WRITES_KEYS), token(secondary, Local=True)
    role = secondary.must("PUT", "acl/role", {"Name": "writer", "Policies": [{"ID": rules["ID"]}]})
    writer, stays_there = token(secondary, Roles=[{"ID": role["ID"]}]), token(primary, rules, Local=True)
    set_protocol(secondary, "web")
    intention = allow(primary, "web", "db")
    await_copy(primary, secondary)
    same([can_write(secondary, it) for it in (writer, stays_there)], [True, False])
    same(primary.must("GET", "config/service-defaults/web")["Protocol"], "http")
    secondary.must("DELETE", f"acl/token/{writer['AccessorID']}")
    for path in (intention, "config/service-defaults/web", f"acl/role/{role['ID']}", f"acl/policy/{rules['ID']}"):
        primary.must("DELETE", path)
    await_copy(primary, secondary)
    assert not can_write(secondary, writer) and secondary.get("acl/token/self", local["SecretID"])
    status = primary.must("GET", "acl/replication?dc=dc2")
    same((status["Running"], status["SourceDatacenter"], status["ReplicationType"]), (True, "dc1", "tokens"))


def a_write_holds_in_our_secondary_when_it_returns(stage: Stage):
    secondary = stage.under_consul.secondary
    writer = token(secondary, rules := policy(secondary, WRITES_KEYS))
    assert can_write(secondary, writer)
    secondary.must("DELETE", f"acl/policy/{rules['ID']}")
    assert not can_write(secondary, writer)
    secondary.must("GET", allow(secondary, "a", "b"))
    set_protocol(secondary, "a")
    entry = secondary.must("GET", "config/service-defaults/a")
    swap = functools.partial(secondary.must, "PUT", f"config?cas={entry['ModifyIndex']}")
    same([swap({"Kind": "service-defaults", "Name": "a", "Protocol": it}) for it in ("grpc", "tcp")], [True, False])
    same(secondary.must("GET", "config/service-defaults/a")["Protocol"], "grpc")


def the_management_policy_can_be_edited(stage: Stage):
    """hashicorp/consul#22116: a secondary copied no more policies once this one had the text of a different release."""
    primary, secondary = stage.under_quorate
    primary.must("PUT", MANAGEMENT_POLICY, primary.must("GET", MANAGEMENT_POLICY) | {"Description": "edited"})
    await_copy(primary, secondary)


def check_trust(primary: Member, secondary: Member, service: str) -> None:
    eventually(lambda: active_root(secondary) == active_root(primary), "the secondary had the root")
    paths = (f"agent/connect/ca/leaf/{service}", "connect/ca/roots")
    ends = [[eventually(functools.partial(it.get, path), path) for path in paths] for it in (primary, secondary)]
    same(x509.handshake(*ends), "ok")


@in_both_roles
def services_trust_each_other(_: Stage, primary: Member, secondary: Member):
    check_trust(primary, secondary, "web")


@in_both_roles
def the_secondary_signs_under_a_new_root(stage: Stage, primary: Member, secondary: Member):
    rotate_root(primary)
    check_trust(primary, secondary, "later")
    stage.add_agent(QUORATE, secondary, **AUTO_ENCRYPT).ready().kill()


def consuls_agent_enrols_in_our_secondary(stage: Stage):
    primary = stage.add_server(stage.consul).ready()
    secondary = stage.add_secondary(QUORATE, primary, allow_consul_agents=True).ready()
    active_root(secondary)
    agent = stage.add_agent(stage.consul, secondary, **AUTO_ENCRYPT).ready()
    assert can_write(agent, token(agent, policy(agent, WRITES_KEYS)))


@in_both_roles
def logins_work_on_both_sides(_: Stage, primary: Member, secondary: Member):
    """hashicorp/consul#9363: a secondary could not store a global token from an auth method of the primary."""
    issuer = Issuer()
    primary.must("PUT", "acl/role", {"Name": "guest", "Policies": [{"ID": policy(primary, WRITES_KEYS)["ID"]}]})
    for server, name in ((primary, "global"), (secondary, "local")):
        server.must("PUT", "acl/auth-method", {"Name": name, "Type": "jwt", "TokenLocality": name, "Config": issuer.settings()})
        server.must("PUT", "acl/binding-rule", {"AuthMethod": name, "BindType": "role", "BindName": "guest"})
        guest = server.must("POST", "acl/login", {"AuthMethod": name, "BearerToken": issuer.token(sub="a")}, "")
        await_copy(primary, secondary)
        same([can_write(it, guest) for it in (primary, secondary)], [server is primary, True])
        secondary.must("POST", "acl/logout", token=guest["SecretID"])
        await_copy(primary, secondary)
        assert not can_write(primary, guest) and not can_write(secondary, guest)


@in_both_roles
def a_weak_replication_token_deletes_nothing(_: Stage, primary: Member, secondary: Member):
    """hashicorp/consul#6284: the replication of intentions went on with the old token."""
    weak, strong = (token(primary, policy(primary, rules)) for rules in (COPIES_ACLS, COPIES_ALL))
    set_protocol(primary, "kept")
    intention = allow(primary, "web", "kept")
    await_copy(primary, secondary)
    replicate_with(secondary, weak["SecretID"])

    def is_refused() -> bool:
        # A query that is waiting still has the old token.
        set_protocol(primary, str(uuid.uuid4()))
        allow(primary, str(uuid.uuid4()), "kept")
        return " all services" in secondary.log.read_text()

    eventually(is_refused, "the secondary had logged why it can't copy")
    assert secondary.get("config/service-defaults/kept") and secondary.get(intention)
    replicate_with(secondary, strong["SecretID"])
    await_copy(primary, secondary)


def a_deleted_replication_token_ends_in_our_secondary(stage: Stage):
    primary, secondary = stage.under_consul
    own = token(secondary, policy(secondary, COPIES_ALL))
    replicate_with(secondary, own["SecretID"])
    policy(secondary, "")
    primary.must("DELETE", f"acl/token/{own['AccessorID']}")
    eventually(lambda: secondary.request("GET", "acl/policies", token=own["SecretID"])[0] == 403, "the token was refused")
    replicate_with(secondary, MANAGER)


@in_both_roles
def a_restore_in_the_primary_is_copied(_: Stage, primary: Member, secondary: Member):
    changed, deleted = policy(primary, "", Description="before"), token(primary)
    set_protocol(primary, "restored")
    archive = primary.exchange("GET", "snapshot").body
    primary.must("PUT", f"acl/policy/{changed['ID']}", changed | {"Description": "after"})
    primary.must("DELETE", f"acl/token/{deleted['AccessorID']}")
    set_protocol(primary, "restored", "grpc")
    await_copy(primary, secondary)
    same(primary.exchange("PUT", "snapshot", archive).status, 200)
    token(primary, policy(primary, ""))
    set_protocol(primary, "newer")
    await_copy(primary, secondary)


def more_tokens_than_fit_a_batch_are_copied(stage: Stage):
    primary, secondary = stage.under_consul
    rules = policy(primary, WRITES_KEYS)
    with ThreadPoolExecutor(8) as pool:
        tokens = list(pool.map(lambda _: token(primary, rules), range(2_100)))
    await_copy(primary, secondary)
    last = max(tokens, key=lambda it: it["AccessorID"])
    same(secondary.must("GET", f"acl/token/{last['AccessorID']}")["SecretID"], last["SecretID"])


def consul_denies_what_it_cannot_enforce(stage: Stage):
    primary, secondary = stage.under_quorate
    set_protocol(primary, "shop")
    permissions = [{"Action": "allow", "HTTP": {"Header": [{"Name": "role", "Contains": "admin"}]}}]
    sources = [{"Name": "*", "Action": "allow"}, {"Name": "web", "Permissions": permissions}]
    primary.must("PUT", "config", {"Kind": "service-intentions", "Name": "shop", "Sources": sources})
    path = "connect/intentions/match?by=destination&name=shop"
    copied = eventually(lambda: secondary.must("GET", path)["shop"], "the intentions were copied")
    same([(it["SourceName"], it["Action"]) for it in copied], [("web", "deny"), ("*", "allow")])
    primary.must("DELETE", "config/service-intentions/shop")


def templated_policies_limit_tokens_in_consul(stage: Stage):
    """Under a default of `allow`, their `read` takes `write` away."""
    acl = {"default_policy": "allow"}
    primary, copying = stage.federate(QUORATE, stage.consul, acl=acl)
    uncopied = acl | {"enable_token_replication": False, "tokens": {"replication": None}}
    asking = stage.add_secondary(stage.consul, primary, "dc3", acl=uncopied).ready()
    names = {"key": "a", "service": "web", "node": "web", "query": "a"}
    cases = [{"Resource": resource, "Segment": name, "Access": "write"} for resource, name in names.items()]

    def writable(server: Member, holder: dict) -> set | None:
        status, text = server.request("POST", "internal/acl/authorize", cases, holder["SecretID"])
        return {it["Resource"] for it in json.loads(text) if it["Allow"]} if status == 200 else None

    def check(holder: dict, *wanted: str) -> None:
        eventually(lambda: all(writable(it, holder) == set(wanted) for it in (copying, asking)), f"only {wanted} were writable")

    def templated(name: str, **fields) -> dict:
        return {"TemplatedPolicies": [{"TemplateName": f"builtin/{name}"} | fields]}

    web = {"TemplateVariables": {"Name": "web"}}
    check(token(primary, **templated("nomad-client")), "service", "query")
    check(token(primary, **templated("nomad-client", Datacenters=["dc1"])), *names)
    check(token(primary, **templated("node", **web)), "key", "node", "query")
    for name in ("service", "api-gateway"):
        check(token(primary, **templated(name, **web)), "key", "service", "query")
    role = primary.must("PUT", "acl/role", {"Name": "dns"} | templated("dns"))
    check(token(primary, Roles=[{"ID": role["ID"]}]), "key")
    for server in (primary, copying, asking):
        server.kill()


def a_denial_with_capitals_holds_in_consul(stage: Stage):
    primary, secondary = stage.under_quorate
    rules = [policy(primary, f'key "Deny" {{ policy = "{level}" }}') for level in ("Deny", "write")]
    holder = token(primary, policy(primary, WRITES_KEYS), *rules)
    await_copy(primary, secondary)
    for server in (primary, secondary):
        same([can_write(server, holder, key) for key in ("Deny", "deny")], [False, True])


def a_secondary_may_share_the_address_of_an_agent(stage: Stage):
    primary = stage.add_server(QUORATE, allow_consul_agents=True).ready()
    agent = stage.add_agent(stage.consul, primary, ports={"serf_lan": 9301}, retry_join=[f"{primary.address}:8301"]).ready()
    secondary = stage.add_secondary(stage.consul, primary, bind_addr=agent.address, acl={"enable_token_replication": False})
    rules = policy(primary, WRITES_KEYS + 'agent_prefix "" { policy = "read" }')
    eventually(lambda: secondary.get(f"acl/policy/{rules['ID']}"), "the policies were copied")
    writer = token(primary, rules)
    assert can_write(secondary, writer) and agent.get("agent/self", writer["SecretID"])
    same(agent.must("GET", "kv/key?dc=dc2&raw"), 1)
    # A primary without a leader may be behind, and must not answer.
    followers, raft = [stage.add_follower(primary) for _ in range(2)], "operator/raft/configuration?stale"
    eventually(lambda: sum(it["Voter"] for it in primary.must("GET", raft)["Servers"]) == 3, "there were three voters")
    for follower in followers:
        follower.kill()
    eventually(lambda: primary.get("status/leader") == "", "the primary had no leader")
    with rpc.Link(primary, agent, rpc.TLS, rpc.PLAIN) as link:
        same(link.call("ACL.PolicyList", Token=MANAGER, AllowStale=True)[0], "No cluster leader")
    for member in (primary, agent, secondary):
        member.kill()


def federation_states_have_no_gateways(stage: Stage):
    secondary = stage.under_quorate.secondary
    states = eventually(lambda: secondary.get("internal/federation-states"), "there were federation states")
    same((states[0]["Datacenter"], states[0].get("MeshGateways")), ("dc1", None))
    secondary.must("PUT", "agent/service/register", {"Kind": "mesh-gateway", "Name": "gateway", "Port": 443})
    secondary.logs("keeps no list of mesh gateways")


@in_both_roles
def tokens_work_without_being_copied(stage: Stage, primary: Member, other: Member):
    """hashicorp/consul#5219: without a replication token, concurrent requests in a secondary got 403."""
    acl = {"enable_token_replication": False, "token_ttl": "1h", "tokens": {"replication": None}}
    secondary = stage.add_server(other.binary, "dc3", acl=acl, retry_join_wan=[primary.address]).ready()
    writer = token(primary, rules := policy(primary, WRITES_KEYS))
    with ThreadPoolExecutor(8) as pool:
        assert all(pool.map(lambda _: can_write(secondary, writer), range(32)))
    limited = token(primary, rules, policy(primary, 'key "secret" { policy = "deny" }', Datacenters=["dc3"]))
    assert not can_write(secondary, limited, "secret") and not can_write(secondary, token(primary, rules, Local=True))
    replicate_with(secondary, MANAGER)
    eventually(lambda: secondary.get(f"acl/policy/{rules['ID']}"), "the policies were copied")
    same([can_write(secondary, limited, key) for key in ("key", "secret")], [True, False])
    if secondary.binary == QUORATE:
        secondary.must("DELETE", f"acl/token/{limited['AccessorID']}")
        assert not can_write(secondary, limited)
    secondary.kill()


def a_primary_that_lost_its_data_deletes_nothing(stage: Stage):
    """hashicorp/consul#8210: a secondary of Consul loses whatever its primary lacks."""
    for changes, copies in (({}, 2), (NO_ACLS, 1), (NO_ACLS | {"connect": None, "auto_encrypt": None}, 1)):
        primary, secondary = stage.federate(stage.consul, QUORATE, **changes)
        if "acl" not in changes:
            policy(primary, WRITES_KEYS)
        set_protocol(primary, "web")
        await_copy(primary, secondary)
        before, archive = global_data(secondary), primary.exchange("GET", "snapshot").body
        primary.kill()
        shutil.rmtree(primary.data / "raft")
        primary.settings["retry_join_wan"] = [secondary.address]
        primary.start(stage.consul)
        await_conflicts(secondary, copies)
        same(global_data(secondary), before)
        same(primary.exchange("PUT", "snapshot", archive).status, 200)
        set_protocol(primary, "web", "grpc")
        await_copy(primary, secondary)
        await_conflicts(secondary, 0)
        primary.kill()
        secondary.kill()


def copies_continue_after_a_move_without_consent(stage: Stage):
    primary, secondary = federation(stage)

    def switch(site) -> None:
        site.start_ours()
        if site is primary:
            return site.switch()
        # The command demands the token, so it is taken away at the last moment.
        ours = site.ours[0]
        eventually(lambda: ours.request("PUT", "agent/token/replication", {"Token": MANAGER})[0] == 200, "it took the token")
        body = '{"Token": ""}'
        take_away = f"curl -sfm1 -XPUT -d '{body}' -H 'X-Consul-Token: {MANAGER}' {ours.address}:8500/v1/agent/token/replication"
        with tempfile.TemporaryDirectory() as directory:
            site.switch(f"[ -e {directory}/taken ] || {{ {take_away} && touch {directory}/taken; }}")
            same(os.listdir(directory), ["taken"])

    def back(site) -> None:
        site.start_empty()
        site.back()

    # Our secondary copies only while it is given a token, so the first copy after each move has something to delete.
    secondary.changes["acl"] = secondary.changes["acl"] | {"tokens": {"replication": None}}
    for move, site in [(switch, secondary), (switch, primary)] + ([] if stage.is_older else [(back, primary)]):
        doomed = token(primary.server)
        set_protocol(primary.server, "web")
        await_copy(primary.server, secondary.server)
        if site is primary:
            replicate_with(secondary.server, "")
        move(site)
        primary.server.must("DELETE", f"acl/token/{doomed['AccessorID']}")
        set_protocol(primary.server, "web", "grpc")
        replicate_with(secondary.server, MANAGER)
        await_copy(primary.server, secondary.server)


TESTS = [
    changes_from_either_side_reach_both,
    a_write_holds_in_our_secondary_when_it_returns,
    the_management_policy_can_be_edited,
    services_trust_each_other,
    consul_denies_what_it_cannot_enforce,
    a_denial_with_capitals_holds_in_consul,
]
LONG_TESTS = [
    templated_policies_limit_tokens_in_consul,
    a_secondary_may_share_the_address_of_an_agent,
    logins_work_on_both_sides,
    a_weak_replication_token_deletes_nothing,
    a_deleted_replication_token_ends_in_our_secondary,
    a_restore_in_the_primary_is_copied,
    the_secondary_signs_under_a_new_root,
    federation_states_have_no_gateways,
    tokens_work_without_being_copied,
    more_tokens_than_fit_a_batch_are_copied,
    consuls_agent_enrols_in_our_secondary,
    a_primary_that_lost_its_data_deletes_nothing,
    # This one stops all other agents.
    copies_continue_after_a_move_without_consent,
]
