"""Services and nodes."""

import re

import pytest
from cluster import eventually
from playwright.sync_api import expect
from shop import Shop
from tab import Tab

MARKUP = "<img src=x onerror=alert(1)><script>alert(2)</script>"


def test_failure_moves_to_the_top_and_home_leads_to_its_reason(tab, shop):
    for node in ("a-1", "a-2"):
        shop.agent.register(node, "auth")
    tab.open("services/auth")
    tab.sees("2 of 2")
    expect(tab.main.get_by_role("link", name="Dashboard")).to_have_attribute("href", "https://grafana.example/?s=auth")
    shop.agent.register("a-2", "auth", "critical", "disk \x1b[31mfull")
    expect(tab.row("").first).to_contain_text(re.compile(r"a-2.*No\..*critical.*disk full"))
    tab.open("")
    tab.main.get_by_role("link", name="1 instance of auth is failing").click()
    tab.sees("1 of 2")
    tab.click("1 passing")
    expect(tab.row("")).to_have_text([re.compile("a-1")])


@pytest.mark.parametrize("name", ["followed", "polled"])
def test_instances_come_as_changes_or_by_blocking_queries(tab: Tab, shop: Shop, name: str) -> None:
    older_servers = re.compile(r"/v1/changes\?.*service=polled")
    tab.page.route(older_servers, lambda route: route.fulfill(status=501))
    shop.agent.register("c-2", name)
    tab.open(f"services/{name}")
    tab.sees("c-2")
    shop.agent.register("c-1", name)
    expect(tab.row("")).to_have_text([re.compile("c-1"), re.compile("c-2")])
    for node in ("c-1", "c-2"):
        shop.api("catalog/deregister", {"Node": node})
    tab.sees("No instances")
    tab.page.unroute(older_servers)
    assert any(f"health/service/{name}" in url for url in tab.requests) == (name == "polled")


@pytest.mark.parametrize("name", [MARKUP, "a/b?c#d%2F &'\"", "__proto__", "サービス"])
def test_hostile_names_stay_text(tab, shop, name):
    shop.agent.register(name, name, "critical", MARKUP, Tags=[MARKUP], Meta={"note": MARKUP})
    tab.open("")
    tab.sees(f"Every instance of {name} is failing{MARKUP}")
    tab.open("services")
    for text in ("DNS name", f"note={MARKUP}", "Round trips"):
        tab.main.locator("table, dl").get_by_role("link", name=name, exact=True).first.click()
        tab.sees(text)
        tab.sees(MARKUP)
        expect(tab.main.locator("img, script")).to_have_count(0)
    tab.click("Deregister")
    tab.confirm("Deregister")
    assert name not in shop.api("catalog/services")


@pytest.mark.parametrize("path", ["nodes/worker-1", "services/queue?node=worker-1&id=queue"])
def test_maintenance_on_a_different_agent(tab, shop, path):
    shop.client.api("agent/service/register", {"Name": "queue"})
    eventually(lambda: shop.api("health/service/queue?passing"))
    tab.open(path)
    tab.click("Start maintenance")
    tab.fill("Reason", "new disk")
    tab.confirm("Start maintenance")
    tab.sees("new disk")
    assert shop.api("health/service/queue?passing") == []
    tab.click("End maintenance")
    tab.confirm("End maintenance")
    assert shop.api("health/service/queue?passing")


def test_own_agents_instance_is_changed_at_the_agent(tab, shop):
    shop.api("agent/service/register", {"Name": "local"})
    tab.open("services/local?node=server-1&id=local")
    tab.click("Start maintenance")
    tab.confirm("Start maintenance")
    assert list(shop.api("agent/checks")) == ["_service_maintenance:local"]
    tab.click("End maintenance")
    tab.confirm("End maintenance")
    assert shop.api("agent/checks") == {}
    tab.click("Deregister")
    tab.confirm("Cancel")
    assert "local" in shop.api("agent/services")
    tab.click("Deregister")
    tab.confirm("Deregister")
    tab.sees("No instances")
    assert "local" not in shop.api("agent/services")


def test_failed_agent_is_forced_to_leave(tab, shop):
    shop.join("doomed").kill()
    tab.open("nodes/doomed")
    tab.click("Force leave")
    assert tab.command() == f"quorate force-leave -http-addr={shop.address} doomed"
    tab.confirm("Force leave")
    eventually(lambda: shop.api("health/node/doomed") == [])


def test_client_agent_checks_all_parts(browser, shop):
    with Tab(browser, f"http://{shop.client.address}") as tab:
        tab.load("")
        tab.sees("Databases1")
        tab.lacks("No current data")


def test_round_trips(tab, shop):
    for node, x in [("app-1", 0), ("app-2", 0.04)]:
        coordinate = {"Vec": [x] + [0] * 7, "Height": 0.001, "Error": 1, "Adjustment": 0}
        shop.api("coordinate/update", {"Node": node, "Coord": coordinate})
    eventually(lambda: shop.api("coordinate/node/app-2"))
    tab.open("nodes/app-1")
    expect(tab.row("app-2")).to_contain_text("42 ms")
