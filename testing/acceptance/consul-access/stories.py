"""What a comparison of answers can't show: see ../consul-servers for that."""

import re
import shutil

from lib.agents import wait_until
from lib.checks import SECONDS_MAX, same
from lib.issued import DNS_NAME, HTTPS_PORT, active_root, rotate_root, serves_https
from lib.jwt import openssl
from lib.members import MANAGER, QUORATE, Member
from stage import Stage

ACCESS_TO_AGENTS = 'agent_prefix "" {{ policy = "{}" }}'


def own_route(agent: Member, token: str) -> int:
    """The status of a request that the agent decides about."""
    return agent.request("GET", "agent/self", token=token)[0]


def auto_encrypt_gets_the_names(stage: Stage) -> None:
    assert not re.search("TLS handshake failed.*timeout", stage.server.log.read_text()), "the agent waited for Consul to hang up"
    assert serves_https(stage.agent, active_root(stage.server))


def auto_encrypt_needs_the_permission(stage: Stage) -> None:
    stranger = stage.add_agent(stage.server, tokens={})
    wait_until(lambda: "Permission denied" in stranger.log.read_text(), SECONDS_MAX, "the agent reported the refusal")
    stranger.kill()


def a_role_may_have_a_policy_for_a_different_datacenter(stage: Stage) -> None:
    server, agent = stage.server, stage.agent
    server.must("PUT", "acl/policy", {"Name": "here", "Rules": ACCESS_TO_AGENTS.format("read")})
    there = server.must("PUT", "acl/policy", {"Name": "there", "Rules": ACCESS_TO_AGENTS.format("deny"), "Datacenters": ["dc9"]})
    server.must("PUT", "acl/role", {"Name": "both", "Policies": [{"Name": "here"}, {"Name": "there"}]})
    token = server.must("PUT", "acl/token", {"Roles": [{"Name": "both"}]})
    same([own_route(agent, secret) for secret in (token["SecretID"], token["AccessorID"], "")], [200, 403, 403])
    server.must("PUT", f"acl/policy/{there['ID']}", there | {"Datacenters": ["dc1"]})
    wait_until(lambda: own_route(agent, token["SecretID"]) == 403, SECONDS_MAX, "the denial counted")


def the_servers_default_decides(stage: Stage) -> None:
    agent = stage.add_agent(stage.server, default_policy="allow").ready()
    same(own_route(agent, ""), 403)
    # Without a peer's name, this request never reaches a server.
    same(agent.request("DELETE", "operator/raft/peer", token="")[0], 403)
    same(agent.request("DELETE", "operator/raft/peer")[0], 400)
    agent.must("PUT", "agent/leave")


def a_login_gives_a_token_until_the_logout(stage: Stage) -> None:
    agent = stage.agent
    agent.must("PUT", "acl/auth-method", {"Name": "jwt", "Type": "jwt", "MaxTokenTTL": "1h", "Config": stage.issuer.settings()})
    agent.must("PUT", "acl/binding-rule", {"AuthMethod": "jwt", "BindType": "service", "BindName": "${value.name}"})
    token = agent.must("POST", "acl/login", {"AuthMethod": "jwt", "BearerToken": stage.issuer.token(sub="web")})["SecretID"]
    leaf = agent.must("GET", "agent/connect/ca/leaf/web", token=token)
    assert leaf["ServiceURI"].endswith("/dc/dc1/svc/web"), leaf["ServiceURI"]
    same(openssl("x509", "-noout", "-pubkey", text=leaf["CertPEM"]), openssl("pkey", "-pubout", text=leaf["PrivateKeyPEM"]))
    same(agent.request("GET", "agent/connect/ca/leaf/db", token=token)[0], 403)
    agent.must("POST", "acl/logout", token=token)
    is_refused = lambda: agent.request("GET", "agent/connect/ca/leaf/web", token=token)[0] == 403
    wait_until(is_refused, SECONDS_MAX, "the token was refused")


def decisions_follow_the_intentions(stage: Stage) -> None:
    def allowed() -> list[str]:
        asked = {name: {"Target": "db", "ClientCertURI": f"spiffe://a.consul/ns/default/dc/dc1/svc/{name}"} for name in "ab"}
        return [name for name in asked if stage.agent.must("POST", "agent/connect/authorize", asked[name])["Authorized"]]

    same(allowed(), [])
    for source, action, expected in [("*", "allow", ["a", "b"]), ("a", "deny", ["b"])]:
        stage.agent.must("POST", "connect/intentions", {"SourceName": source, "DestinationName": "db", "Action": action})
        wait_until(lambda expected=expected: allowed() == expected, SECONDS_MAX, f"only {expected} could connect")


def a_proxy_follows_its_defaults(stage: Stage) -> None:
    proxy = {"DestinationServiceName": "shop", "Upstreams": [{"DestinationName": "stock", "LocalBindPort": 2}]}
    stage.agent.must("PUT", "agent/service/register", {"Name": "sidecar", "Kind": "connect-proxy", "Port": 1, "Proxy": proxy})
    for word, entry in [
        ("inherited", {"Kind": "proxy-defaults", "Name": "global", "Config": {"inherited": 1}}),
        ("grpc", {"Kind": "service-defaults", "Name": "stock", "Protocol": "grpc"}),
    ]:
        same(stage.agent.must("PUT", "config", entry), True)
        wait_until(lambda word=word: word in stage.agent.request("GET", "agent/service/sidecar")[1], SECONDS_MAX, word)


def what_consul_would_drop_is_refused(stage: Stage) -> None:
    stored = lambda: [stage.server.must("GET", path) for path in ("acl/tokens", "config/service-defaults")]
    before = stored()
    for path, known, name, value in [
        ("acl/token", {}, "Name", "named"),
        ("acl/token", {}, "TemplatedPolicies", [{"TemplateName": "builtin/dns"}]),
        ("acl/bootstrap", {}, "BootstrapSecret", "bbbbbbbb-1111-4111-8111-111111111111"),
        ("config", {"Kind": "service-defaults", "Name": "new"}, "MutualTLSMode", "strict"),
    ]:
        status, text = stage.agent.request("PUT", path, known | {name: value})
        assert status == 500 and name in text and "needs Quorate's servers" in text, f"{status} {text}"
    same(stored(), before)


def auto_config_brings_the_key_the_token_and_the_policy(stage: Stage) -> None:
    agent = stage.add(QUORATE, stage.introduction()).ready()
    same(own_route(agent, ""), 403)
    agent.must("PUT", "agent/leave")


def auto_config_is_taken_over_after_the_intro_token_has_expired(stage: Stage) -> None:
    agent = stage.add(stage.consul, stage.introduction()).ready()
    agent.kill()
    saved = (agent.data / "auto-config.json").read_bytes()
    agent.settings |= stage.introduction(nbf=1, exp=2)
    # A new name makes it renew the certificate, with the token that it has taken over.
    agent.settings["auto_config"]["dns_sans"] = [DNS_NAME]
    agent.settings["ports"] = {"https": HTTPS_PORT}
    agent.start(QUORATE)
    same(own_route(agent.ready(), ""), 403)
    wait_until(lambda: serves_https(agent, active_root(stage.server)), SECONDS_MAX, "the certificate had the new name")
    same((agent.data / "auto-config.json").read_bytes(), saved)
    agent.must("PUT", "agent/leave")


def dns_follows_permissions_that_only_the_servers_know(stage: Stage) -> None:
    token = stage.server.must("PUT", "acl/token", {})
    agent = stage.add_agent(stage.server, enabled=False, tokens={"agent": MANAGER, "default": token["SecretID"]}).ready()
    stage.server.must("PUT", "catalog/register", {"Node": "far", "Address": "192.0.2.1", "Service": {"Service": "quiet"}})
    found = lambda: agent.lookup("quiet.service.consul").answer
    assert not found()
    stage.server.must("PUT", f"acl/token/{token['AccessorID']}", {"Policies": [{"Name": "global-management"}]})
    wait_until(found, 60 + SECONDS_MAX, "the service was found")
    agent.must("PUT", "agent/leave")


def a_new_root_renews_the_certificate(stage: Stage) -> None:
    old, new = active_root(stage.server), rotate_root(stage.agent)
    wait_until(lambda: serves_https(stage.agent, new), SECONDS_MAX, "the agent had a certificate from the new root")
    assert serves_https(stage.agent, old), "the cross-signed certificate is missing"


def tokens_outlast_the_primary_and_local_ones_stay_there(stage: Stage) -> None:
    secondary = stage.add_server("dc2", retry_join_wan=[stage.server.address])
    agent, strict = (stage.add_agent(secondary, down_policy=policy).ready() for policy in ("extend-cache", "deny"))
    assert serves_https(agent, active_root(stage.server))
    same(agent.must("GET", "acl/replication")["SourceDatacenter"], "dc1")
    grants = {"Policies": [{"Name": "global-management"}]}
    local, shared = (stage.server.must("PUT", "acl/token", grants | {"Local": it})["SecretID"] for it in (True, False))
    same([own_route(stage.agent, local), own_route(agent, local)], [200, 403])
    same([own_route(it, shared) for it in (stage.agent, agent, strict)], [200, 200, 200])
    stage.server.kill()
    same([own_route(it, shared) for it in (stage.agent, agent, strict)], [200, 200, 403])
    for member in (secondary, agent, strict):
        member.kill()
    stage.server.start(stage.consul)
    stage.server.ready()


def a_refused_certificate_is_replaced(stage: Stage) -> None:
    stage.server.kill()
    shutil.rmtree(stage.server.data / "raft")
    stage.server.start(stage.consul)
    root = active_root(stage.server.ready())
    wait_until(lambda: stage.agent.request("PUT", "kv/again", 1)[0] == 200, SECONDS_MAX, "the new server accepted the agent")
    wait_until(lambda: serves_https(stage.agent, root), SECONDS_MAX, "HTTPS had the new certificate")


TESTS = [
    auto_encrypt_gets_the_names,
    a_role_may_have_a_policy_for_a_different_datacenter,
    the_servers_default_decides,
    a_login_gives_a_token_until_the_logout,
    decisions_follow_the_intentions,
    a_proxy_follows_its_defaults,
    what_consul_would_drop_is_refused,
    auto_config_brings_the_key_the_token_and_the_policy,
    auto_config_is_taken_over_after_the_intro_token_has_expired,
]
LONG_TESTS = [
    auto_encrypt_needs_the_permission,
    dns_follows_permissions_that_only_the_servers_know,
    a_new_root_renews_the_certificate,
    tokens_outlast_the_primary_and_local_ones_stay_there,
    a_refused_certificate_is_replaced,
]
