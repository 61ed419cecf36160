"""docs/guides/deleted-keys.md: deleted keys come back by an undo, from the past, and from a backup."""

import base64

from page import Page, Shell, call, check, clean_up, follow_locally, wait_for_agent


def values() -> dict[str, str]:
    entries = call("GET", "kv/?recurse")
    return {it["Key"].removeprefix("config/shop/"): base64.b64decode(it["Value"]).decode() for it in entries}


def story(page: Page, shell: Shell) -> None:
    database = {"db_host": "db1", "db_port": "3306"}
    page.run(shell, "quorate agent")
    wait_for_agent()
    page.run(shell, "snapshot save")
    page.run(shell, "-since=1h")
    page.run(shell, "index=")
    succeeded, _ = shell.attempt('quorate kv undo "$index"')
    check("without -partial, nothing changes", not succeeded and values() == {"heartbeat": "2"})
    page.run(shell, "kv undo")
    check("the undo leaves the newer value", values() == database | {"heartbeat": "2"})
    page.run(shell, "kv history")
    page.run(shell, "-as-of")
    check("the import brings the older one", values() == database | {"heartbeat": "1"})
    call("PUT", "kv/other", 7)
    page.run(shell, "-snapshot")
    check("the backup gives only its prefix", values() == database | {"other": "7"})
    clean_up(page, shell)


follow_locally("deleted-keys", story)
