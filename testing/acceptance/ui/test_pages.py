"""What holds for all pages."""

import gzip
import os
import re

import pytest
from playwright.sync_api import expect
from server import ACCEPTANCE
from shop import PAGES
from tab import DESKTOP, PHONE, Tab

SECTIONS = ["", "timeline", "services", "nodes", "kv", "locks", "servers", "datacenters", "acls", "databases", "grids", "actors"]
CONNECT = ["connect", "connect/graph", "connect/check", "connect/config", "connect/ca"]


@pytest.mark.parametrize("name", PAGES)
def test_page_opens(tab, name):
    tab.open(PAGES[name][0])
    tab.sees(PAGES[name][1])


@pytest.mark.skipif(not os.environ.get("LONG"), reason="axe-core takes minutes for all pages")
@pytest.mark.parametrize("name", PAGES)
def test_page_is_accessible_in_both_themes_and_fits_a_phone(tab, name):
    tab.open(PAGES[name][0])
    tab.sees(PAGES[name][1])
    try:
        tab.is_accessible()
        tab.page.emulate_media(color_scheme="dark")
        tab.page.set_viewport_size(PHONE)
        tab.is_accessible("color-contrast", "scrollable-region-focusable", "button-name")
        assert tab.page.evaluate("document.documentElement.scrollWidth") <= PHONE["width"]
    finally:
        tab.page.emulate_media(color_scheme="light")
        tab.page.set_viewport_size(DESKTOP)


def test_every_page_has_a_loading_forbidden_and_error_state(visitor):
    visitor.load("nowhere")
    visitor.sees("There is no such page")
    for status, text in [(403, "Access denied"), (500, "Could not load this"), (None, None)]:
        visitor.page.route("**/v1/**", lambda route, _, status=status: status and route.fulfill(status=status, body="why"))
        for section in SECTIONS + CONNECT:
            visitor.open(section)
            if text:
                visitor.sees(text + "why")
            else:
                expect(visitor.main.get_by_label("Loading")).to_be_visible()
        visitor.is_accessible()


def test_empty_pages_say_what_to_do(browser, lone):
    empty = {"": "All is well", "kv": "No keys here", "locks": "No locks", "datacenters": "the only datacenter"}
    empty |= {"acls": "ACLs are off", "databases": "Failover is off", "grids": "No grids", "actors": "No actor clusters"}
    empty |= {"services/x": "No instances", "nodes/x": "No such node", "kv/x/edit": "No such key", "grids/x": "Not found"}
    empty |= dict.fromkeys(CONNECT, "Connect is off")
    lone.api("operator/doctor/backup", b"")
    with Tab(browser, f"http://{lone.address}", "/admin/console/dc1/") as tab:
        tab.page.goto(f"http://{lone.address}/")
        tab.sees("Overview of dc1")
        for path, text in empty.items():
            tab.open(path)
            tab.sees(text)
        tab.open("nodes")
        tab.sees("lone")
        lone.kill()
        tab.sees(re.compile(r"The agent does not answer\. The data is \d+ s old"))
        tab.sees("lone")
        lone.launch()
        tab.lacks("not answer")


def test_links_to_consuls_ui_work(tab, shop):
    for path, text in {
        "": "Overview of east",
        "/east/kv/config/features.json/edit": "gift_cards",
        "/#/east/nodes/app-2": "checkout-2",
    }.items():
        tab.page.goto(f"{shop.address}/ui{path}")
        tab.sees(text)
    for path, text in {
        "services/web/instances": "web-4",
        "services/checkout/instances/app-2/checkout-2/health-checks": "connection refused",
        "nodes/app-3/health-checks": "web-3",
        "overview/server-status": "Log index",
        "acls/policies/00000000-0000-0000-0000-000000000001": "global-management",
    }.items():
        tab.open(path)
        tab.sees(text)


def test_keyboard_search_is_kept_in_the_address(tab):
    tab.open("services")
    tab.sees("mail")
    tab.page.keyboard.type("/paym")
    tab.lacks("mail")
    tab.page.reload()
    expect(tab.row("")).to_have_text([re.compile("payments")])
    tab.main.get_by_role("link", name="payments").press("Enter")
    tab.sees("payments-2")
    expect(tab.main).to_be_focused()
    tab.page.go_back()
    expect(tab.field("Search names and tags")).to_have_value("paym")


def test_dialog_takes_and_returns_the_focus(tab):
    tab.open("kv")
    button = tab.main.get_by_role("button", name="New key")
    button.press("Enter")
    expect(tab.field("Key")).to_be_focused()
    tab.page.keyboard.press("Escape")
    expect(tab.dialog).to_have_count(0)
    expect(button).to_be_focused()


def test_hidden_tab_asks_nothing_and_catches_up(visitor, shop):
    hide = """value => {
        Object.defineProperty(document, "hidden", {value, configurable: true});
        document.dispatchEvent(new Event("visibilitychange"));
        const original = fetch;
        window.fetches = 0;
        window.fetch = (...all) => (fetches++, original(...all));
    }"""
    visitor.page.clock.install()
    visitor.log_in()
    visitor.sees("checkout")
    visitor.page.evaluate(hide, True)
    shop.agent.register("app-8", "unseen", "critical")
    visitor.page.clock.run_for(60_000)
    assert visitor.page.evaluate("fetches") == 0
    visitor.lacks("unseen")
    visitor.page.evaluate(hide, False)
    visitor.sees("Every instance of unseen is failing")


def test_phone_menu_has_pages_and_themes(visitor):
    visitor.page.set_viewport_size(PHONE)
    visitor.load("")
    visitor.click("Menu", visitor.page)
    visitor.field("Theme").select_option("Dark")
    expect(visitor.page.locator("body")).to_have_css("background-color", "rgb(14, 16, 22)")
    visitor.page.get_by_role("link", name="Locks").click()
    visitor.sees("No locks")
    expect(visitor.field("Theme")).to_be_hidden()


def test_all_files_together_stay_below_150_kb_gzipped():
    files = [it for it in (ACCEPTANCE.parents[1] / "crates/front/ui/assets").rglob("*") if it.is_file()]
    assert 10_000 < sum(len(gzip.compress(it.read_bytes())) for it in files) <= 150_000
