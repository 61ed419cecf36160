"""Grids and actors, with the libraries' examples as their processes."""

import re

from playwright.sync_api import expect
from shop import DESCRIPTOR


def test_descriptor_is_applied_and_a_lost_host_marked(tab, shop):
    tab.open("grids/logs")
    tab.click("Edit")
    tab.fill("New descriptor", "version = ")
    tab.click("Review changes")
    expect(tab.dialog.get_by_role("alert")).not_to_be_empty()
    tab.confirm("Cancel")
    text = re.sub(r"version = \d+", "version = 9", DESCRIPTOR)
    tab.fill("New descriptor", text)
    tab.click("Review changes")
    tab.asks("+ version = 9")
    tab.asks("stays on a")
    tab.confirm("Apply")
    assert shop.api("grid/logs")["Descriptor"] == text
    expect(tab.main.locator('td[data-label="Version"]')).to_have_text(["9"] * 3)
    shop.hosts["c"].kill()
    expect(tab.main.locator(".vertex.critical").first).to_contain_text("placed on c")
    expect(tab.main.get_by_role("group", name="/", exact=True)).to_contain_text("blocked")
    tab.open("")
    tab.sees("Grid logs is")


def test_activations_and_dead_letters_are_counted(tab, shop):
    tab.open("actors/bank")
    shop.bank.stdin.write(b"show " + b"x" * 1100 + b"\nshow ada\nshow bob\nshow eve\n")
    expect(tab.row(re.compile("^account"))).to_have_text("account3")
    expect(tab.row("too_large")).to_be_visible()


def test_malformed_summaries_break_nothing(tab, shop):
    shop.api("kv/quorate-actor/odd/view", {"members": [None, 7, {"id": "a", "node": {"type": "img"}}], "evicted": 1})
    tab.open("")
    tab.sees("Actor cluster oddNo member is reporting")
    tab.lacks("Actor cluster logs")
    held = f"acquire={shop.api('session/create', {})['ID']}"
    shop.api(f"kv/quorate-actor/odd/members/b?{held}", b"\xff")
    shop.api(f"kv/quorate-actor/odd/members/c?{held}", {"id": "c", "node": "<img src=x>", "activations": {"total": []}})
    tab.open("actors/odd")
    tab.sees("<img src=x>")
