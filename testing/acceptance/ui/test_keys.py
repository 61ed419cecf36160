"""Keys and locks. Above all, nothing is lost."""

import base64
import json
import os
import re
import subprocess
import urllib.parse

import pytest
from cluster import ROOT
from playwright.sync_api import expect
from server import QUORATE_BIN

ALL_FLAGS = 2**64 - 1


def put(shop, entries, flags=0):
    values = {key: base64.b64encode(value).decode() for key, value in entries.items()}
    shop.api("txn", [{"KV": {"Verb": "set", "Key": key, "Value": value, "Flags": flags}} for key, value in values.items()])


def tree(shop, prefix):
    entries = shop.api(f"kv/{prefix}?recurse") or []
    return {it["Key"].removeprefix(prefix): (base64.b64decode(it["Value"] or ""), it["Flags"]) for it in entries}


def shell(shop, command):
    """The shell's own agent is a different one, which a copied command must ignore."""
    environment = os.environ | {"CONSUL_HTTP_ADDR": f"unix://{shop.directory}/nobody", "CONSUL_HTTP_TOKEN": ROOT}
    script = f'quorate() {{ "{QUORATE_BIN}" "$@"; }}\n{command}'
    return subprocess.check_output(["bash"], input=script.encode(), env=environment)


def copied(tab):
    tab.page.context.grant_permissions(["clipboard-read"])
    tab.click("Copy command", tab.dialog)
    return tab.page.evaluate("navigator.clipboard.readText()")


def edit(tab, key, text, label="Value"):
    tab.open(f"kv?key={urllib.parse.quote(key)}")
    tab.click("Edit")
    tab.fill(label, text)
    tab.click("Review changes")


def test_create_search_and_delete(tab, shop):
    tab.open("kv/new/create")
    tab.fill("Key", "new/deep/motto")
    tab.fill("Value", "<b>Grüße</b> aus Köln")
    tab.confirm("Create")
    tab.sees("<b>Grüße</b> aus Köln")
    tab.follow("new")
    expect(tab.row("")).to_have_text(["deep/"])
    tab.click("Flat")
    expect(tab.row("")).to_have_text(["deep/motto"])
    tab.click("New key")
    tab.fill("Key", "new/deep/motto")
    tab.click("Create", tab.dialog)
    tab.asks("left as it is")
    tab.open("kv")
    tab.fill("Search names and values", "KÖLN")
    tab.follow("new/deep/motto")
    tab.click("Delete")
    tab.confirm("Delete")
    assert tree(shop, "new/") == {}


@pytest.mark.parametrize(
    "before, label, old, new, after",
    [
        (b"\na\nb\n", "Value", "b", "c", b"\na\nc\n"),
        (b"\xef\xbb\xbfa\r\nb\r\n", "Value", "b", "c", b"\xef\xbb\xbfa\r\nc\r\n"),
        (b"a\r\nb\n", "Value (hex)", "62", "63", b"a\r\nc\n"),
        (b"\x00\xff", "Value (hex)", "ff", "fe", b"\x00\xfe"),
    ],
)
def test_edit_keeps_flags_and_all_other_bytes(tab, shop, before, label, old, new, after):
    key = f"bytes/{before.hex()}"
    put(shop, {key: before}, ALL_FLAGS)
    tab.open(f"kv/{key}/edit")
    tab.click("Edit")
    tab.fill(label, tab.field(label).input_value().replace(old, new))
    tab.click("Review changes")
    expect(tab.dialog.locator("del")).to_contain_text(old)
    expect(tab.dialog.locator("ins")).to_contain_text(new)
    tab.confirm("Save")
    assert tree(shop, key) == {"": (after, ALL_FLAGS)}


def test_value_is_uploaded_and_downloaded_as_a_file(tab, shop):
    put(shop, {"file": b""})
    tab.open("kv/file/edit")
    tab.click("Edit")
    tab.field("Replace with a file").set_input_files({"name": "a", "mimeType": "image/png", "buffer": bytes(range(256))})
    tab.sees("Value (hex)")
    tab.click("Review changes")
    tab.confirm("Save")
    tab.sees("256 bytes")
    with tab.page.expect_download() as download:
        tab.click("Download")
    assert download.value.path().read_bytes() == bytes(range(256))


def test_colleagues_change_is_shown_before_it_is_overwritten(tab, shop):
    put(shop, {"shared": b"first"})
    edit(tab, "shared", "mine")
    tab.asks("+ mine")
    put(shop, {"shared": b"theirs"}, 7)
    tab.click("Save", tab.dialog)
    tab.asks("Somebody else wrote this key first")
    tab.is_accessible()
    assert tree(shop, "shared") == {"": (b"theirs", 7)}
    tab.open("nodes")
    tab.page.go_back()
    tab.sees("while you were editing.- first+ theirs")
    tab.click("Review changes")
    tab.asks("- theirs+ mine")
    tab.confirm("Overwrite")
    assert tree(shop, "shared") == {"": (b"mine", 7)}


def test_tree_leads_through_an_empty_name(tab, shop):
    put(shop, {"x//y/z": b"reached"})
    tab.open("kv/x/")
    for name in ("/", "y/", "z"):
        tab.follow(name)
    tab.sees("reached")


def test_awkward_names_never_reach_a_different_key(tab, shop):
    """hashicorp/consul #1409, #2759, #4070, #4132, #5194, #5866, #11925 and #22822."""
    names = ["x/../a", "/a", "#a@b:c,$!? +%2Fv9%", "edit", "create", "<img src=x>", "tab\tname", "folder/"]
    put(shop, {f"odd/{name}": b"old" for name in [*names, "a"]})
    for name in names:
        tab.open("kv/odd/?view=flat")
        tab.follow(name)
        tab.click("Edit")
        tab.fill("Value", name)
        tab.click("Review changes")
        tab.confirm("Save")
    assert tree(shop, "odd/") == {name: (name.encode(), 0) for name in names} | {"a": (b"old", 0)}


@pytest.mark.parametrize("key, value", [("-dash", "@file"), ("sh/$(false) 'x'", "`false`\n\\ 'é' !1"), ("sh//curl", "a")])
def test_copied_command_does_the_same(tab, shop, key, value):
    put(shop, {key: b""}, ALL_FLAGS)
    edit(tab, key, value)
    command = copied(tab)
    assert ROOT not in command
    shell(shop, command)
    assert tree(shop, "")[key] == (value.encode(), ALL_FLAGS)
    tab.confirm("Cancel")
    tab.click("Discard")


def test_move_neither_loses_a_key_nor_brings_one_back(tab, shop):
    large = (b"x" * 400_000, 0)
    shop.api("kv/mv/large", large[0])
    tab.open("kv/mv/large/edit")
    tab.click("Move")
    tab.fill("To", "mv/archive/")
    command = copied(tab)
    put(shop, {"mv/archive/large": b"taken"})
    with pytest.raises(subprocess.CalledProcessError):
        shell(shop, command)
    assert tree(shop, "mv/") == {"large": large, "archive/large": (b"taken", 0)}
    shop.api("kv/mv/archive/large", method="DELETE")
    shell(shop, command)
    assert tree(shop, "mv/") == {"archive/large": large}
    shop.api("kv/mv/archive/large", method="DELETE")
    tab.click("Move", tab.dialog)
    tab.asks("doesn't exist")
    assert tree(shop, "mv/") == {}


def test_folder_is_copied_moved_exported_deleted_and_imported(tab, shop):
    put(shop, {f"from/{n:03}": bytes([n]) * n for n in range(100)}, ALL_FLAGS)
    shop.api("kv/from/large", b"\xff" * 400_000)
    original = tree(shop, "from/")
    tab.open("kv/from/")
    tab.click("Next")
    tab.sees("51–100 of 101")
    tab.click("Copy")
    tab.fill("To", "copy")
    tab.confirm("Copy")
    tab.click("Move")
    tab.fill("To", "from/")
    tab.asks("already exists")
    tab.fill("To", "moved/")
    tab.asks("copy/large → moved/large")
    assert "/v1/folder/move?" in tab.command()
    tab.confirm("Move")
    assert (tree(shop, "from/"), tree(shop, "copy/"), tree(shop, "moved/")) == (original, {}, original)
    tab.click("Export")
    by_command = shell(shop, tab.command())
    file = tab.downloaded()
    assert json.loads(file.read_text()) == json.loads(by_command)
    tab.click("Delete")
    tab.confirm("Delete")
    assert tree(shop, "moved/") == {}
    put(shop, {"moved/007": b"other"})
    tab.click("Import")
    bad = b'[{"key": "a", "value": "plain text"}]'
    tab.field("Exported file").set_input_files({"name": "bad.json", "mimeType": "application/json", "buffer": bad})
    tab.asks("is not base64")
    file.write_text(file.read_text(), "utf-16")
    tab.field("Exported file").set_input_files(file)
    tab.asks("overwrite moved/007")
    tab.confirm("Import")
    assert tree(shop, "moved/") == original


def test_lock_is_released_and_its_session_ended(tab, shop):
    tab.open("locks")
    session = shop.api("session/create", {"Name": "backup"})["ID"]
    shop.api(f"kv/held?acquire={session}&flags={ALL_FLAGS}", b"me")
    expect(tab.row("held")).to_contain_text(re.compile(f"server-1.*backup {session}.*serfHealth"))
    tab.click("Release", tab.row("held"))
    tab.confirm("Release")
    assert "Session" not in shop.api("kv/held")[0]
    assert tree(shop, "held") == {"": (b"me", ALL_FLAGS)}
    expect(tab.row("held")).to_have_count(0)
    tab.click("End session", tab.row("backup"))
    tab.confirm("End session")
    assert shop.api(f"session/info/{session}") == []
