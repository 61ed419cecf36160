"""Intentions, config entries, the CA, and what a service's page shows of them."""

import json
import os
import re
import subprocess

import pytest
from cluster import ROOT, Agent, eventually
from identities import HTTP_RULES, intend, speak_http
from lib.archive import restore_entries
from playwright.sync_api import expect
from tab import Tab

MARKUP = '<img src=x onerror="alert(1)"> & ünï'
TEXT = "Entry (JSON)"


def sources(shop, destination):
    return shop.api(f"config/service-intentions/{destination}")["Sources"]


def propose(tab, source, destination):
    tab.click("New intention")
    tab.fill("Source", source)
    tab.fill("Destination", destination)


def deny(tab, row):
    tab.click("Edit", tab.row(row))
    tab.field("Action").select_option("Deny")
    tab.confirm("Save")
    expect(tab.row(row)).to_contain_text("deny")


def delete(tab, row):
    tab.click("Delete", tab.row(row))
    tab.confirm("Delete")
    expect(tab.row(row)).to_have_count(0)


def test_intentions_are_created_checked_edited_and_deleted(tab, shop):
    tab.open("intentions?filter=stock")
    propose(tab, "*", "stock")
    command, environment = tab.command(), os.environ | {"CONSUL_HTTP_TOKEN": ROOT}
    subprocess.check_call(["bash", "-c", command], env=environment)
    tab.fill("Source", " picker ")
    tab.fill("Description", MARKUP)
    tab.confirm("Create")
    expect(tab.row("")).to_contain_text([f"pickerstockallow9{MARKUP}", "All services (*)stockallow8"])
    assert subprocess.call(["bash", "-c", command], env=environment) == 1, "its check-and-set is outdated"
    propose(tab, "picker", "stock")
    tab.asks("exists already")
    tab.confirm("Cancel")
    tab.follow("Check a connection")
    tab.fill("From service", "picker")
    tab.fill("To service", "stock")
    tab.sees("Allowed. picker may connect to stock.")
    expect(tab.row("")).to_have_count(3)
    deny(tab, "picker")
    tab.sees("Denied. picker may not connect to stock.")
    # The next row must still work after a deletion: hashicorp/consul #11530.
    delete(tab, "picker")
    delete(tab, "stock")
    assert not shop.api("config/service-intentions/stock")


def test_http_rules_deny_and_survive_edits(tab, shop):
    """A peer's service is not the local one of the same name: hashicorp/consul #14113."""
    speak_http(shop.agent, "reviews")
    bot = {"Name": "bot", "Action": "allow"}
    intend(shop.agent, "reviews", {"Name": "app", "Permissions": HTTP_RULES}, bot | {"Peer": "far", "Action": "deny"}, bot, Meta={"team": "a"})
    ruled, peered, local = sources(shop, "reviews")
    tab.open("connect?filter=reviews")
    tab.sees("bot of peer farreviewsdeny")
    deny(tab, "botreviews")
    tab.open("connect/check?source=app&destination=reviews")
    tab.sees("Denied.")
    tab.click("Edit", tab.row("by request"))
    tab.fill("Description", "reads only")
    expect(tab.field("Action")).to_have_count(0)
    tab.confirm("Save")
    assert sources(shop, "reviews") == [ruled | {"Description": "reads only"}, peered, local | {"Action": "deny"}]
    assert shop.api("config/service-intentions/reviews")["Meta"] == {"team": "a"}
    tab.follow("1 HTTP rule needs Envoy")
    tab.sees('"PathPrefix": "/v2/"')


def test_jwt_requirement_explains_a_denial_and_survives_edits(browser, tmp_path):
    """Only a restore brings such an entry, and that would end the history of the shared cluster."""
    with (
        Agent(tmp_path, "lone", "-server", "-bootstrap-expect=1", "-hcl=connect { enabled = true }") as agent,
        Tab(browser, f"http://{agent.address}", "/ui/dc1/") as tab,
    ):
        eventually(lambda: agent.api("connect/ca/roots")["Roots"])
        jwt = {"Providers": [{"Name": "sso"}]}
        kiosk = {"Name": "kiosk", "Action": "allow", "Precedence": 9, "Type": "consul"}
        restore_entries(agent.http_port, [{"Kind": "service-intentions", "Name": "wallet", "Sources": [kiosk], "JWT": jwt}])
        tab.load("connect/check?source=anybody&destination=wallet")
        tab.click("Edit", tab.row("all sources are denied"))
        tab.fill("Description", "in the lobby")
        tab.confirm("Save")
        stored = agent.api("config/service-intentions/wallet")
        assert (stored["JWT"], stored["Sources"][0]["Description"]) == (jwt, "in the lobby")


def test_intentions_keep_their_ids_and_metadata(tab, shop):
    intention = {"SourceName": "cron", "DestinationName": "archive", "Action": "allow", "Meta": {"by": "terraform"}}
    path = f"connect/intentions/{shop.api('connect/intentions', intention, 'POST')['ID']}"
    tab.open("connect?filter=archive")
    propose(tab, "intern", "archive")
    tab.confirm("Create")
    deny(tab, "cron")
    delete(tab, "intern")
    assert shop.api(path).items() >= (intention | {"Action": "deny"}).items()


def test_open_dialog_does_not_overwrite_a_changed_intention(tab, shop):
    intend(shop.agent, "safe", {"Name": "guest", "Action": "allow"})
    tab.open("connect?filter=safe")
    tab.click("Edit", tab.row("guest"))
    tab.command()
    intend(shop.agent, "safe", {"Name": "guest", "Action": "deny"})
    tab.click("Save", tab.dialog)
    tab.asks("Somebody else changed this first")
    tab.click("Check again", tab.dialog)
    tab.asks("Cancel to see the change")
    assert sources(shop, "safe")[0]["Action"] == "deny"


def test_intention_is_edited_from_a_secondary_datacenter(tab, shop):
    intend(shop.agent, "depot", {"Name": "truck", "Action": "allow"})
    tab.open("../west/connect?filter=depot")
    deny(tab, "truck")
    assert sources(shop, "depot")[0]["Action"] == "deny"
    tab.open("../west/connect/config?kind=service-intentions&name=depot")
    tab.click("Delete")
    tab.confirm("Delete")
    assert not shop.api("config/service-intentions/depot")
    tab.open("datacenters")
    expect(tab.row("config entries")).to_contain_text("running")


def test_token_for_a_prefix_manages_only_its_own_intentions(visitor, shop):
    """hashicorp/consul #11264."""
    token = shop.agent.token("team", 'service_prefix "team-" { policy = "read", intentions = "write" }')
    intend(shop.agent, "foreign", {"Name": "team-api", "Action": "allow"})
    eventually(lambda: shop.api("config/service-intentions/foreign?stale"))
    visitor.log_in(token["SecretID"])
    visitor.open("connect")
    propose(visitor, "web", "ledger")
    visitor.asks("Permission denied")
    visitor.fill("Destination", "team-db")
    visitor.confirm("Create")
    expect(visitor.row("team-db").get_by_role("button")).to_have_text(["Edit", "Delete"])
    expect(visitor.row("foreign")).to_have_text("team-apiforeignallow9")
    visitor.lacks("Books invoices")
    visitor.follow("Certificate authority")
    visitor.sees("Reading it needs operator:write")


def test_entry_is_created_edited_after_a_conflict_and_deleted(tab, shop):
    entry = {"Kind": "proxy-defaults", "Name": "global", "Config": {"flags": 7, "big": 2**63 - 1, "note": MARKUP}}
    tab.open("connect/config")
    tab.field("Kind").select_option("proxy-defaults")
    tab.sees("No proxy-defaults entries")
    tab.click("New entry")
    tab.fill(TEXT, 'Kind = "proxy-defaults"')
    tab.asks("This is not JSON")
    tab.fill(TEXT, json.dumps(entry | {"Bogus": 1}))
    tab.click("Create", tab.dialog)
    expect(tab.dialog.get_by_role("alert")).to_contain_text("Bogus")
    tab.fill(TEXT, "\ufeff" + json.dumps(entry))
    tab.confirm("Create")
    tab.click("Edit")
    text = tab.field(TEXT).input_value()
    tab.fill(TEXT, text.replace("global", "other"))
    tab.click("Review changes")
    tab.asks("can't change")
    tab.confirm("Cancel")
    tab.fill(TEXT, text.replace('"note"', '"mine"'))
    tab.click("Review changes")
    tab.command()
    shop.api("config", entry | {"Meta": {"theirs": "1"}})
    tab.click("Save", tab.dialog)
    tab.asks("Somebody else changed this first")
    tab.confirm("Cancel")
    tab.sees(re.compile("Somebody changed this entry.*theirs", re.DOTALL))
    tab.click("Review changes")
    tab.confirm("Overwrite")
    assert shop.api("config/proxy-defaults/global")["Config"] == {"flags": 7, "big": 2**63 - 1, "mine": MARKUP}
    # The list of versions may show it before the entry does, whose index the deletion names.
    expect(tab.main.locator(".card.value").first).to_contain_text('"mine"')
    tab.click("Delete")
    tab.confirm("Delete")
    tab.sees("No proxy-defaults entries")


def test_entry_without_effect_says_so(tab, shop):
    shop.api("config", {"Kind": "tcp-route", "Name": "door"})
    tab.open("connect/config?kind=tcp-route")
    tab.follow("door")
    expect(tab.main.locator(".notice")).to_contain_text("does not serve the API gateway")


def test_graph_draws_who_may_call_whom(tab, shop):
    intend(shop.agent, "atlas", {"Name": MARKUP, "Action": "deny"})
    tab.open("connect/graph?filter=atlas")
    lines = tab.main.locator(".calls path")
    expect(lines).to_have_text([f"{MARKUP} to atlas: deny"])
    intend(shop.agent, "atlas", {"Name": "*", "Action": "deny"}, {"Name": "tiles", "Action": "allow"})
    expect(lines).to_have_text(["tiles to atlas: allow", "All services (*) to atlas: deny"])
    expect(lines).to_have_class(["passing", "critical"])


def test_envoys_in_trouble_come_first(visitor):
    """The answer is made up; ../envoy shows that real Envoys cause it."""
    fine = {"ProxyID": "a", "Service": "web", "Version": "1.40.2", "Current": True, "Rejections": [], "Problems": []}
    envoys = [fine, fine | {"ProxyID": "b", "Current": False}, fine | {"ProxyID": "c", "Rejections": [MARKUP]}]
    visitor.page.route("**/v1/agent/envoys*", lambda route: route.fulfill(json=envoys))
    visitor.load("connect/envoys")
    expect(visitor.row("")).to_contain_text([f"cwebrejected{MARKUP}", "bwebbehind", "awebup to date"])


def test_certificates_key_shows_only_in_the_editor(tab, shop, tmp_path):
    request = "openssl req -x509 -newkey rsa:2048 -nodes -keyout key -subj /CN=shop.example"
    certificate, key = subprocess.check_output(request.split(), cwd=tmp_path, text=True), (tmp_path / "key").read_text()
    shop.api("config", {"Kind": "inline-certificate", "Name": "front", "Certificate": certificate, "PrivateKey": key})
    tab.open("connect/config?kind=inline-certificate&name=front")
    tab.sees('"PrivateKey": "(hidden)"')
    tab.click("Edit")
    assert json.loads(tab.field(TEXT).input_value())["PrivateKey"] == key
    tab.click("Discard")


def test_every_kind_in_the_menu_is_served(tab, shop):
    tab.open("connect/config")
    tab.sees("jwt-provider")
    for kind in tab.field("Kind").locator("option").all_text_contents():
        with pytest.raises(OSError, match="Bogus"):
            shop.api("config", {"Kind": kind, "Bogus": 1})


def test_ca_shows_a_rotation_but_no_key(tab, shop):
    tab.open("connect/ca")
    expect(tab.row("active")).to_contain_text("EC 256")
    before = shop.api("connect/ca/roots")
    tab.sees(before["TrustDomain"])
    key = subprocess.check_output(["openssl", "ecparam", "-name", "prime256v1", "-genkey", "-noout"], text=True)
    config = {"PrivateKey": key, "LeafCertTTL": "24h", "IntermediateCertTTL": "96h", "RootCertTTL": "240h"}
    shop.api("connect/ca/configuration", {"Provider": "consul", "Config": config})
    expect(tab.row("replaced")).to_contain_text(before["ActiveRootID"])
    expect(tab.row("active").locator(".warning")).to_have_text("in 10 days")
    tab.sees("LeafCertTTL24h")
    tab.sees("PrivateKey(hidden)")
    assert key.splitlines()[1] not in tab.page.content()
    with tab.page.expect_download() as download:
        tab.click("Download")
    assert download.value.path().read_text() == "".join(it["RootCert"] for it in shop.api("connect/ca/roots")["Roots"])


def test_service_shows_its_proxies_upstreams_and_intentions(tab):
    tab.open("services")
    for mark in ("billinghas proxy", "billing-sidecar-proxyproxy", "ledgernative"):
        tab.sees(mark)
    tab.follow("billing")
    tab.sees("checkoutbillingallow")
    tab.sees("billingledgerallow")
    tab.lacks("denied here")
    expect(tab.row("127.0.0.1:9192").get_by_role("link")).to_have_attribute("href", re.compile("/west/services/web$"))
    tab.follow("billing-sidecar-proxy")
    tab.sees("Proxy forbilling")
    tab.follow("ledger")
    tab.sees("Connectnative")
    tab.click("New intention")
    expect(tab.field("Destination")).to_have_value("ledger")
