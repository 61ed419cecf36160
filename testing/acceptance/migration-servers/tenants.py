"""Patroni, not paused, and Vault. Each must keep its lock, its role and its data."""

import contextlib
import json
import subprocess
import time
from collections.abc import Iterator

from cluster import SCOPE, TTL_SECONDS, Cluster, wait_until
from lib import tools
from lib.agents import HTTP_PORT
from lib.checks import SECONDS_MAX, same
from lib.wire import WireError
from server import DIE_WITH_PARENT
from stage import Stage

VAULT_PORT = 8200


def lock(stage: Stage, key: str) -> tuple[str, int]:
    (entry,) = stage.agents[0].get(f"/v1/kv/{key}")
    return entry["Session"], entry["LockIndex"]


@contextlib.contextmanager
def patroni(stage: Stage) -> Iterator[None]:
    databases = Cluster(stage.directory, [f"{agent.address}:{HTTP_PORT}" for agent in stage.agents[:2]])

    def roles() -> tuple:
        # A primary that was demoted has restarted.
        started = json.loads(databases.nodes[databases.leader()].rest("/primary")[1])["postmaster_start_time"]
        return started, databases.timeline(), databases.streaming(), lock(stage, f"service/{SCOPE}/leader")

    try:
        databases.start()
        wait_until(databases.streaming, SECONDS_MAX, "a replica was streaming")
        before = roles()
        yield
        # A session that was no longer renewed would end within this time.
        until = time.monotonic() + TTL_SECONDS
        wait_until(lambda: same(roles(), before) or time.monotonic() > until, SECONDS_MAX, "the TTL had passed")
        print("ok: Patroni kept its lock and its primary")
    finally:
        databases.kill()


def ask_vault(method: str, path: str, body: dict | None = None, token: str = ""):
    with contextlib.suppress(OSError, WireError):
        return tools.call(VAULT_PORT, method, path, body, token, "X-Vault-Token")


@contextlib.contextmanager
def vault(stage: Stage) -> Iterator[None]:
    settings = {
        "storage": {"consul": {"address": f"{stage.agents[2].address}:{HTTP_PORT}"}},
        "listener": {"tcp": {"address": f"127.0.0.1:{VAULT_PORT}", "tls_disable": True}},
        "api_addr": f"http://127.0.0.1:{VAULT_PORT}",
        "disable_mlock": True,
        "disable_cache": True,
        "log_level": "error",
    }
    (stage.directory / "vault.json").write_text(json.dumps(settings))
    command = [*DIE_WITH_PARENT, tools.INSTALLED / "vault/bin/vault", "server", f"-config={stage.directory}/vault.json"]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as process:
        try:
            wait_until(lambda: ask_vault("GET", "sys/init"), SECONDS_MAX, "Vault had started")
            keys = ask_vault("PUT", "sys/init", {"secret_shares": 1, "secret_threshold": 1})
            ask_vault("PUT", "sys/unseal", {"key": keys["keys"][0]})
            root = keys["root_token"]
            wait_until(lambda: ask_vault("PUT", "cubbyhole/a", {"b": "c"}, root) == 204, SECONDS_MAX, "Vault was active")
            before = ask_vault("GET", "sys/leader"), lock(stage, "vault/core/lock")
            yield
            same((ask_vault("GET", "sys/leader"), lock(stage, "vault/core/lock")), before)
            same(ask_vault("GET", "cubbyhole/a", token=root)["data"], {"b": "c"})
            print("ok: Vault kept its lock and its secret")
        finally:
            process.kill()
