"""Logging in, what a token sees, and managing ACLs."""

import json
import re

from cluster import eventually
from playwright.sync_api import expect
from provider import provider


def test_reader_sees_only_what_it_may_and_loses_it_with_the_token(visitor, shop):
    token = shop.agent.token("reader", 'key_prefix "config/" { policy = "read" }')
    eventually(lambda: shop.api(f"acl/token/{token['AccessorID']}?stale"))
    visitor.load("")
    visitor.sees("No problems in what could be checked")
    for path, text in {"services": "No services", "nodes": "No nodes", "kv/config/features.json/edit": "Access denied"}.items():
        visitor.open(path)
        visitor.sees(text)
    visitor.follow("Log in")
    visitor.fill("Token", "wrong")
    visitor.click("Log in")
    visitor.sees("ACL not found")
    visitor.fill("Token", token["SecretID"])
    with visitor.page.expect_request_finished(lambda request: "/acl/authorize" in request.url):
        visitor.click("Log in")
    visitor.sees("gift_cards")
    expect(visitor.main.get_by_role("button")).to_have_text(["Copy", "Download"])
    assert token["SecretID"] not in json.dumps([visitor.page.context.storage_state(), visitor.requests])
    shop.api(f"acl/token/{token['AccessorID']}", method="DELETE")
    visitor.sees("Access denied")
    visitor.lacks("gift_cards")


def test_token_for_a_deep_prefix_finds_its_keys(visitor, shop):
    """hashicorp/consul #10944 and #12257; and #8951, since west has enable_key_list_policy."""
    token = shop.agent.token("deep", 'key_prefix "foo/bar" { policy = "write" }')
    for agent in (shop.agent, shop.west):
        agent.api("kv/foo/bar/baz", b"found")
        eventually(lambda agent=agent: agent.api(f"acl/token/{token['AccessorID']}?stale"))
    visitor.log_in(token["SecretID"])
    visitor.open("kv")
    for name in ("foo/", "bar/", "baz"):
        visitor.follow(name)
    visitor.sees("found")
    visitor.field("Datacenter").select_option("west")
    visitor.fill("A folder that you may list", "foo/bar")
    visitor.follow("Open")
    visitor.sees("baz")


def test_policy_role_and_token_from_creation_to_deletion(tab, shop):
    tab.open("acls/policies")
    tab.click("New policy")
    tab.fill("Name", "billing")
    tab.fill("Rules", "key_prefix {")
    tab.click("Create", tab.dialog)
    tab.asks("Failed to parse")
    tab.fill("Rules", 'key_prefix "bills/" { policy = "write" }\nkey "bills/secret" { policy = "deny" }')
    tab.confirm("Create")
    tab.sees("bills/secret")
    tab.open("acls/roles")
    tab.click("New role")
    tab.fill("Name", "accountant")
    tab.field("billing").check()
    tab.confirm("Create")
    tab.sees("billing")
    tab.open("acls/tokens")
    tab.click("New token")
    tab.fill("Description", "books")
    tab.field("accountant").check()
    tab.is_accessible()
    tab.click("Create", tab.dialog)
    tab.asks("Copy the secret now")
    token = next(it for it in shop.api("acl/tokens") if it["Description"] == "books")
    expect(tab.field("Text to copy")).to_have_value(token["SecretID"])
    tab.confirm("Close")

    tab.follow("Check a permission")
    tab.field("Access").select_option("write")
    tab.fill("Name", "bills/may")
    tab.sees("Allowed.")
    expect(tab.row("decides")).to_contain_text(re.compile('key_prefix "bills/".*billingaccountant'))
    tab.fill("Name", "bills/secret")
    tab.sees("Denied.")
    expect(tab.row("decides")).to_contain_text('key "bills/secret"')
    for kind, name in [("tokens", "books"), ("roles", "accountant"), ("policies", "billing")]:
        tab.open(f"acls/{kind}")
        tab.follow(name)
        tab.click("Delete")
        tab.confirm("Delete")
        assert name not in json.dumps(shop.api(f"acl/{kind}"))


def test_edit_keeps_what_the_form_lacks_and_notices_a_colleague(tab, shop):
    token = shop.api("acl/token", {"ServiceIdentities": [{"ServiceName": "web"}], "ExpirationTTL": "1h", "Local": True})
    path = f"acl/token/{token['AccessorID']}"
    tab.open(f"acls/tokens/{token['AccessorID']}")
    tab.click("Edit")
    assert token["SecretID"] not in tab.command()
    shop.api(path, token | {"Description": "theirs"})
    tab.click("Save", tab.dialog)
    tab.asks("while you were editing")
    tab.confirm("Cancel")
    tab.sees("theirs")
    tab.click("Edit")
    tab.fill("Description", "mine")
    tab.confirm("Save")
    saved = shop.api(path)
    assert saved == token | {"Description": "mine", "Hash": saved["Hash"], "ModifyIndex": saved["ModifyIndex"]}


def test_oidc_login_and_logout(tab, visitor, shop):
    with provider() as address:
        config = {"OIDCDiscoveryURL": address, "OIDCClientID": "ui", "OIDCClientSecret": "hush"}
        tab.open("acls/auth-methods")
        tab.click("New auth method")
        tab.fill("Name", "sso")
        tab.fill("Type", "oidc")
        tab.fill("Configuration (JSON)", json.dumps(config | {"AllowedRedirectURIs": [f"{shop.address}/ui/oidc/callback"]}))
        tab.confirm("Create")
        shop.api("acl/binding-rule", {"AuthMethod": "sso", "BindType": "policy", "BindName": "deploy"})
        tab.sees("policy deploy")
        tab.lacks("hush")

        visitor.allowed.append(address)
        visitor.page.goto(f"{shop.address}/ui/oidc/callback?state=forged&code=1")
        visitor.sees("not started in this tab")
        visitor.open("kv/config/features.json/edit")
        visitor.follow("Log in")
        visitor.click("Continue with sso")
        visitor.sees("gift_cards")
        assert len(shop.api("acl/tokens?authmethod=sso")) == 1
        visitor.click("Log out", visitor.page)
        visitor.sees("Access denied")
        eventually(lambda: shop.api("acl/tokens?authmethod=sso") == [])
