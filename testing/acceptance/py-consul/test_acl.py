"""Tokens, policies, roles and logins: consul.acl, on a server of its own whose ACLs deny by default."""

import consul
import pytest
from conftest import beyond_consul_1_13, eventually
from lib.jwt import Issuer
from server import ClosedServer


@pytest.fixture(scope="module")
def closed(tmp_path_factory):
    server = ClosedServer(str(tmp_path_factory.mktemp("closed")))
    try:
        server.start()
        yield server
    finally:
        server.stop()


@pytest.fixture(scope="module")
def holding(closed):
    """Makes a client that sends this secret, or none."""
    return lambda secret: consul.Consul(host="127.0.0.1", port=closed.http_port, token=secret)


@pytest.fixture(scope="module")
def client(holding):
    """A client with the management token."""
    return holding(holding(None).acl.bootstrap()["SecretID"])


def test_bootstrap_works_once(client):
    with pytest.raises(consul.ACLPermissionDenied, match="no longer allowed"):
        client.acl.bootstrap()


def test_a_token_has_the_rights_of_its_policy(client, holding, name):
    policy = client.acl.policy.create(name, rules={"key": {name: {"policy": "read"}}})
    token = client.acl.token.create(policies_name=[name], expiration_ttl="1h", local=True)
    holder = holding(token["SecretID"])
    assert holder.kv.get(name)[1] is None
    with pytest.raises(consul.ACLPermissionDenied, match="key:write"):
        holder.kv.put(name, "x")
    client.acl.policy.update(policy["ID"], name, rules={"key": {name: {"policy": "write"}}})
    assert holder.kv.put(name, "x")
    assert client.acl.policy.read(policy["ID"])["Hash"] in [listed["Hash"] for listed in client.acl.policy.list()]

    clone = client.acl.token.clone(token["AccessorID"], description="copy")
    assert client.acl.token.read(clone["AccessorID"]) == clone
    assert len(client.acl.token.list(policy=policy["ID"])) == 2
    assert client.acl.policy.delete(policy["ID"])
    assert not holder.acl.token.read_self().get("Policies")
    assert client.acl.token.delete(token["AccessorID"])
    with pytest.raises(consul.ACLPermissionDenied, match="ACL not found"):
        holder.kv.get(name)


def test_roles_and_identities(client, holding, name):
    role = client.acl.role.create(name)
    token = client.acl.token.create(node_identities=["host:dc1"])
    client.acl.token.update(token["AccessorID"], roles_id=[role["ID"]])
    role = client.acl.role.update(role["ID"], name, service_identities=[{"ServiceName": name}])
    assert client.acl.role.read(role["ID"]) == client.acl.role.read_by_name(name) == role
    assert role in client.acl.role.list()
    assert client.agent.service.register(name, token=token["SecretID"])
    assert list(holding(token["SecretID"]).agent.services()) == [name]
    assert holding(None).agent.services() == {}
    assert client.acl.role.delete(role["ID"])


def test_login_and_logout(client, holding, name):
    issuer = Issuer()
    client.acl.auth_method.create(name, "jwt", config=issuer.settings())
    method = client.acl.auth_method.update(name, "jwt", config=issuer.settings(), max_token_ttl="1h")
    assert client.acl.auth_method.read(name) == method
    assert [listed["Name"] for listed in client.acl.auth_method.list()] == [name]
    rule = client.acl.binding_rule.create(name, "service", "fixed")
    rule = client.acl.binding_rule.update(rule["ID"], name, "service", "${value.name}")
    assert client.acl.binding_rule.list(name) == [client.acl.binding_rule.read(rule["ID"])] == [rule]

    token = holding(None).acl.login(name, issuer.token(sub="web"), meta={"host": "a"})
    assert token["ServiceIdentities"] == [{"ServiceName": "web"}]
    assert len(client.acl.token.list(authmethod=name)) == 1
    assert client.acl.logout(token["SecretID"])
    assert client.acl.token.list(authmethod=name) == []
    assert client.acl.binding_rule.delete(rule["ID"])
    assert client.acl.auth_method.delete(name)


def test_a_query_runs_with_the_token_that_it_was_given(client, holding, name):
    rules = {kind: {"": {"policy": "read"}} for kind in ("node_prefix", "service_prefix")}
    client.acl.policy.create(name, rules=rules | {"query_prefix": {name: {"policy": "write"}}})
    secret, query = client.acl.token.create(policies_name=[name])["SecretID"], holding(None).query
    # `create` stores its token in the query and sends none, so the right must come from the agent's default token.
    with pytest.raises(consul.ACLPermissionDenied, match="query:write"):
        query.create("consul", name=name, token=secret)
    assert client.agent.token.set("default", secret)
    query.create("consul", name=f"{name}-plain")
    trusted = query.create("consul", name=f"{name}-trusted", token=secret)["ID"]
    assert client.agent.token.set("default", "")

    eventually(lambda index: client.health.service("consul", index=index, wait="1s"), bool)
    assert query.execute(f"{name}-plain")["Nodes"] == []
    assert len(query.execute(f"{name}-plain", token=secret)["Nodes"]) == 1
    assert len(query.execute(f"{name}-trusted")["Nodes"]) == 1
    assert query.list() == []
    assert query.get(trusted, token=secret)[0]["Token"] == "<hidden>"
    assert client.query.get(trusted)[0]["Token"] == secret


@beyond_consul_1_13
def test_templated_policies(client, holding, name):
    templates = client.acl.templated_policy
    assert templates.list()["builtin/service"] == templates.read("builtin/service")
    assert f'service "{name}"' in templates.preview("builtin/service", {"Name": name})["Rules"]
    token = client.acl.token.create(templated_policies=[{"builtin/service": {"Name": name}}])
    assert holding(token["SecretID"]).agent.service.register(name)
