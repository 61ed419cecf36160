"""Servers and datacenters."""

import contextlib
import re
import subprocess

from cluster import Agent, eventually, three_servers
from playwright.sync_api import expect
from server import QUORATE_BIN
from tab import Tab


def test_leadership_moves_and_pages_go_on_without_a_leader(browser, tmp_path):
    with contextlib.ExitStack() as stack:
        own, *others = three_servers(stack, tmp_path)
        own.api("kv/kept", b"still here")
        tab = stack.enter_context(Tab(browser, f"http://{own.address}", "/ui/dc1/"))
        tab.load("servers")
        tab.sees("Servers that may still fail1")
        follower = tab.row("Make leader").first.get_by_role("link").inner_text()
        tab.click("Make leader", tab.row(follower))
        tab.confirm("Transfer leadership")
        tab.sees(f"Leader{follower}")
        tab.open("")
        others[0].kill()
        tab.sees("Server server-2 does not answer")
        tab.sees("Servers that may still fail0")
        others[1].kill()
        tab.sees(re.compile(r"dc1 has no leader\. The data is ([3-9]|[1-5]\d) s old"))
        tab.load("kv/kept/edit")
        tab.sees("still here")
        tab.open("servers")
        tab.sees("As this agent sees them")
        others[1].launch()
        tab.lacks("has no leader")


def test_read_replicas_and_zones_are_shown(browser, tmp_path):
    zoned = ["-node-meta=zone:a", '-hcl=autopilot { redundancy_zone_tag = "zone", cleanup_dead_servers = false }']
    with contextlib.ExitStack() as stack:
        own, *_ = three_servers(stack, tmp_path, *zoned)
        join = ["-server", f"-retry-join=127.0.0.1:{own.lan}"]
        stack.enter_context(Agent(tmp_path, "server-4", *join, *zoned))
        replica = stack.enter_context(Agent(tmp_path, "reader", *join, "-hcl=read_replica = true"))
        tab = stack.enter_context(Tab(browser, f"http://{own.address}", "/ui/dc1/"))
        tab.load("servers")
        tab.sees("readerhealthyread replica")
        tab.sees("healthystandbya")
        tab.sees(re.compile(r"a4 of 4 healthy(server-\d, ){2}server-\dserver-\d"))
        expect(tab.row("Make leader")).to_have_count(2)
        tab.open("")
        replica.kill()
        tab.sees("warningServer reader does not answer")
        expect(tab.row("Server reader does not answer").locator(".since")).to_have_text(re.compile("^since "))
        tab.sees("Writes stop if zone a fails")
        tab.lacks("Writes stop if one more server fails")


def test_home_page_shows_what_the_doctor_finds(browser, tmp_path):
    name = "<img src=x>"
    with (
        Agent(tmp_path, name, "-server", "-bootstrap-expect=1") as agent,
        Tab(browser, f"http://{agent.address}", "/ui/dc1/") as tab,
    ):
        eventually(lambda: agent.api("kv/ready", b""))
        backup, note = agent.api("operator/doctor")["Findings"]
        tab.load("")
        tab.sees("1 problem")
        tab.keeps_the_time_of(backup["Message"])
        tab.sees(f"warning{backup['Message']}{backup['Remedy'].replace('`', '')}")
        expect(tab.row(backup["Message"]).locator("code").first).to_have_text("quorate snapshot save FILE")
        tab.sees(f"Notes{name} is the only voter")
        tab.is_accessible()
        subprocess.run([QUORATE_BIN, "snapshot", "save", f"-http-addr={agent.address}", tmp_path / "a.snap"], check=True)
        tab.sees("All is well")
        tab.sees(note["Message"])


def test_snapshot_is_downloaded_whole(tab):
    tab.open("servers")
    tab.click("Download snapshot")
    assert "KVS" in subprocess.check_output([QUORATE_BIN, "snapshot", "inspect", tab.downloaded()], text=True)


def test_other_datacenter_is_used_and_its_loss_reported(tab, shop):
    tab.open("kv")
    tab.field("Datacenter").select_option("west")
    tab.click("New key")
    tab.fill("Key", "only-west")
    tab.confirm("Create")
    assert shop.west.api("kv/only-west") and not shop.api("kv/only-west")
    shop.api("operator/doctor/backup?dc=west", b"")
    assert shop.api("operator/doctor?dc=west")["Datacenter"] == "west"
    eventually(lambda: "no-backup" not in [it["Code"] for it in shop.api("operator/doctor?dc=west")["Findings"]])
    tab.open("services/web")
    tab.follow("In all datacenters")
    tab.sees("round trip")
    expect(tab.row("ACLs")).to_contain_text("running")
    expect(tab.row("1 passing")).to_contain_text("west")
    shop.west.kill()
    tab.sees("No answer from west")
    tab.open("")
    tab.keeps_the_time_of("Datacenter west: down")
    shop.west.launch()
    eventually(lambda: shop.api("kv/only-west?dc=west"))
