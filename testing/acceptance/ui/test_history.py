"""The timeline, versions, undo, and what shows the last hour."""

import re
import subprocess

from cluster import Agent, eventually
from playwright.sync_api import expect
from server import QUORATE_BIN
from tab import Tab
from test_keys import put, shell, tree


def register(shop, status, output="", node="shop-7"):
    check = {"CheckID": "up", "Name": "Till is up", "ServiceID": "till", "Status": status, "Output": output}
    shop.api("catalog/register", {"Node": node, "Address": "10.9.0.7", "Service": {"Service": "till"}, "Check": check})


def test_a_deletion_is_undone_from_the_timeline(tab, shop):
    put(shop, {"oops/a": b"1", "oops/<b>": b"\xff", "oops/c": b"3"}, flags=2**64 - 1)
    before = tree(shop, "oops/")
    shell(shop, f"CONSUL_HTTP_ADDR={shop.address} quorate kv delete -recurse oops/")
    put(shop, {"oops/c": b"written since"})
    tab.open("timeline")
    tab.fill("Key prefix", "oops/")
    expect(tab.row("")).to_have_count(3)
    deletion = tab.row('3 keys under "oops/" deleted')
    expect(deletion).to_contain_text("by Initial Management Token")
    tab.click("Undo", deletion)
    tab.asks("leave oops/c: it has changed since")
    tab.asks("recreate oops/<b>")
    assert " -partial " in tab.command()
    tab.confirm("Undo")
    assert tree(shop, "oops/") == before | {"c": (b"written since", 0)}
    tab.click("Undo", deletion)
    tab.asks("This can't be taken back: it has changed since.")


def test_an_undo_that_does_less_than_its_plan_says_so(tab, shop):
    put(shop, {"less/a": b"1", "less/b": b"2", "less/c": b"3"})
    shell(shop, f"CONSUL_HTTP_ADDR={shop.address} quorate kv delete -recurse less/")
    put(shop, {"less/c": b"before the plan"})
    tab.open("timeline?prefix=less/")
    tab.click("Undo", tab.row('3 keys under "less/" deleted'))
    tab.asks("recreate less/b")
    put(shop, {"less/b": b"after the plan"})
    tab.page.get_by_role("dialog").get_by_role("button", name="Undo").click()
    tab.asks("1 key was taken back instead of 2")


def test_a_version_of_a_key_is_restored(tab, shop):
    for text in (b"limit: 1\nsize: 2", b"limit: 9\nsize: 2"):
        put(shop, {"versioned/limits": text}, flags=2**64 - 1)
    tab.open("kv/versioned/limits/edit")
    expect(tab.row("changed").locator("ins")).to_have_text("+ limit: 9")
    tab.click("Restore", tab.row("created"))
    tab.confirm("Restore")
    assert tree(shop, "versioned/") == {"limits": (b"limit: 1\nsize: 2", 2**64 - 1)}
    expect(tab.row("")).to_have_count(3)


def test_a_change_to_a_config_entry_is_undone(tab, shop):
    for protocol in ("http", "grpc"):
        shop.api("config", {"Kind": "service-defaults", "Name": "versioned", "Protocol": protocol})
    tab.open("connect/config?kind=service-defaults&name=versioned")
    expect(tab.row("changed").locator("ins")).to_contain_text("grpc")
    tab.click("Undo")
    tab.confirm("Undo")
    assert shop.api("config/service-defaults/versioned")["Protocol"] == "http"
    shell(shop, f"CONSUL_HTTP_ADDR={shop.address} quorate config delete -kind=service-defaults -name=versioned")


def test_a_flapping_check_shows_everywhere(tab, shop):
    try:
        for status in ["passing", "critical"] * 3:
            register(shop, status, "<i>no paper</i>" if status == "critical" else "")
        tab.open("")
        expect(tab.row("of till")).to_contain_text(re.compile(r"since .*, after 5 changes in"))
        for page in ("services?filter=till", "nodes/shop-7", "services/till"):
            tab.open(page)
            expect(tab.main.get_by_role("img", name=re.compile("Last hour: .*critical in [24] minutes"))).to_be_visible()
        tab.follow("What changed")
        expect(tab.row("Till is up")).to_have_text(re.compile("5 changes in .*<i>no paper</i>", re.DOTALL))
    finally:
        shop.api("catalog/deregister", {"Node": "shop-7"})


def test_times_follow_the_last_instance_and_a_restore(browser, tmp_path):
    with (
        Agent(tmp_path, "lone", "-server", "-bootstrap-expect=1") as agent,
        Tab(browser, f"http://{agent.address}", "/ui/dc1/") as tab,
    ):

        def snapshot(verb):
            subprocess.run([QUORATE_BIN, "snapshot", verb, f"-http-addr={agent.address}", tmp_path / "a.snap"], check=True)

        eventually(lambda: agent.api("history/timeline"))
        register(agent, "critical", node="a")
        for status in ["passing", "critical"] * 3:
            register(agent, status, node="b")
        tab.load("")
        expect(tab.row("Every instance of till")).to_contain_text("after 5 changes")
        snapshot("save")
        for node in "ab":
            register(agent, "passing", node=node)
        snapshot("restore")
        expect(tab.row("Every instance of till")).to_contain_text("since before")
        register(agent, "warning", node="A")
        register(agent, "passing", node="B")
        expect(tab.row("of till is degraded").locator(".since")).to_have_text(re.compile("^since (?!before)"))


def test_the_servers_have_plots(tab):
    tab.open("servers")
    for label in ("Writes per second", "Largest lag"):
        expect(tab.main.locator(".tile", has_text=label).get_by_role("img")).to_be_visible()
