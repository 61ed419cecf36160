"""Grids and actors, with the libraries' examples as their processes."""

import re

from cluster import eventually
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
    tab.keeps_the_time_of("Grid logs is")


def test_a_stuck_grid_shows_its_signal(tab, shop):
    session = shop.api("session/create", {"Behavior": "delete"})["ID"]
    troubles = [
        {"subsystem": "/", "kind": "poison", "message": "a panic", "signal": "<img src=x>", "is_stuck": True},
        {"subsystem": "/", "kind": "set_aside", "message": "2 were set aside"},
    ]
    status = {"name": "a", "node": "a", "build": "0" * 16, "subsystems": {"/": "running"}, "troubles": troubles}
    shop.api(f"kv/quorate-grid/odd/hosts/a/{session}?acquire={session}", status)
    tab.open("")
    expect(tab.row("Grid odd is stuck")).to_contain_text("seen since")
    tab.open("grids/odd")
    tab.sees("a panic; the signal is <img src=x>")
    tab.sees("2 were set aside")
    expect(tab.main.locator(".vertex.critical")).to_contain_text("stuck")
    shop.api(f"session/destroy/{session}", {})


def test_a_grid_shows_its_watermarks_and_the_lag_of_its_sources(tab, shop):
    session = shop.api("session/create", {"Behavior": "delete"})["ID"]
    watermarks = {"/clock": {"time": 1_700_000_000_000, "waits_for": 0, "outliers": 2}, "/open": {"time": 2**62, "open": 7}}
    gauges = {"watermarks": watermarks, "sources": {"log": {"bytes": 4200}}}
    status = {"name": "a", "node": "a", "build": "0" * 16, "subsystems": {"/": "running"}, "gauges": gauges}
    shop.api(f"kv/quorate-grid/timed/hosts/a/{session}?acquire={session}", status)
    tab.open("grids/timed")
    expect(tab.row("/clock")).to_contain_text("2023")
    expect(tab.row("/open")).to_contain_text("ahead")
    expect(tab.row("4,200")).to_contain_text("log")
    shop.api(f"session/destroy/{session}", {})


def test_activations_and_dead_letters_are_counted(tab, shop):
    def counts_three():
        """A member stops its actors if it stalls beyond its lease, so this asks again."""
        shop.bank.stdin.write(b"show ada\nshow bob\nshow eve\n")
        return tab.row(re.compile("^account3$")).count()

    tab.open("actors")
    expect(tab.row("")).to_have_text([re.compile("bank")])
    tab.follow("bank")
    eventually(counts_three)
    shop.bank.stdin.write(b"show " + b"x" * 1100 + b"\n")
    expect(tab.row("too_large")).to_be_visible()


def test_malformed_summaries_break_nothing(tab, shop):
    shop.api("kv/quorate-actor/odd/view", {"members": [None, 7, {"id": "a", "node": {"type": "img"}}], "evicted": 1})
    tab.open("")
    tab.sees("Actor cluster oddNo member is reporting")
    tab.keeps_the_time_of("Actor cluster odd")
    shop.agent.register("app-7", "odd")
    tab.lacks("Actor cluster odd")
    held = f"acquire={shop.api('session/create', {})['ID']}"
    shop.api(f"kv/quorate-actor/odd/members/b?{held}", b"\xff")
    shop.api(f"kv/quorate-actor/odd/members/c?{held}", {"id": "c", "node": "<img src=x>", "activations": {"total": []}})
    tab.open("actors/odd")
    tab.sees("<img src=x>")
