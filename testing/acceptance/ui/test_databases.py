"""Moves, a takeover and a recovery on real MariaDB servers."""

import re
import time

from cluster import ROOT, eventually
from playwright.sync_api import expect


def test_drag_menu_takeover_and_recovery(tab, shop):
    first, second, third = shop.databases.servers

    def card(server):
        return tab.main.get_by_role("group", name=server.key)

    def has_plan():
        """For a moment after a change, the next one may be refused."""
        again = tab.dialog.get_by_role("button", name="Check again")
        again.evaluate_all("buttons => buttons[0]?.click()")
        return tab.dialog.locator("button.primary").is_enabled()

    def run(verb, replica, source):
        eventually(has_plan)
        tab.asks(source.key)
        tab.click(verb, tab.dialog)
        expect(tab.dialog.get_by_role("status")).to_have_text("succeeded")
        expect(tab.dialog.locator(".steps li").first).to_be_visible()
        tab.confirm("Close")
        expect(tab.main.locator(f'[aria-label="{source.key}"] + ul > li > [aria-label="{replica.key}"]')).to_be_visible()
        shop.databases.wait_until_watched(shop.agent.address, ROOT)
        expect(tab.main.locator(".notice")).to_have_count(0)

    tab.open("databases")
    tab.follow("shop")
    expect(card(third)).to_have_attribute("draggable", "true")
    card(third).drag_to(card(second))
    run("Move", third, second)
    tab.click("Move", card(third))
    tab.field("Replicate from").select_option(first.key)
    run("Move", third, first)
    tab.click("Take over")
    tab.field("New primary").select_option(second.key)
    run("Take over", first, second)
    assert second.is_writable() and not first.is_writable()

    second.kill()
    tab.open("")
    tab.main.get_by_role("link", name="has not been acknowledged").click()
    tab.sees("succeeded")
    expect(tab.row("server-")).to_have_count(3)
    assert tab.row("down").count() >= 2
    tab.is_accessible()
    tab.click("Acknowledge")
    tab.fill("Comment", "<b>disk</b> replaced")
    tab.confirm("Acknowledge")
    tab.sees("<b>disk</b> replaced")
    assert shop.api("failover/cluster/shop")["Unacknowledged"] == []


def test_cached_topology_shows_its_own_age(tab, shop):
    old = {"X-Consul-KnownLeader": "false", "X-Consul-LastContact": str(int(time.time() - 1e9) * 1000)}
    cluster = shop.api("failover/cluster/shop")
    tab.page.route("**/failover/cluster/old?*", lambda route: route.fulfill(json=cluster, headers=old))
    tab.open("databases/old")
    tab.sees(re.compile("As of .*2001"))
    tab.page.unroute_all()


def test_tree_draws_rings_and_orphans(tab, shop):
    cluster = shop.api("failover/cluster/shop")
    sources = {"leaf": "a", "a": "b", "b": "a", "orphan": "unknown", "self": "self"}
    cluster["Servers"] = [cluster["Servers"][0] | {"Name": name, "Source": source} for name, source in sources.items()]
    tab.page.route("**/failover/cluster/odd?*", lambda route: route.fulfill(json=cluster))
    tab.open("databases/odd")
    expect(tab.main.locator(".vertex strong")).to_have_text(["a", "leaf", "b", "orphan", "self"])
    tab.page.unroute_all()
