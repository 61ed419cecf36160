"""Bootstrapping, and the settings of `acl {}` that need clusters of their own."""

import re

from cases.acl_matrix import READ_ONLY, error_only, fill_keys
from cases.txn import kv
from closed import BACKEND, CLIENT, MANAGEMENT, RECOVERY, TOKENS, UNKNOWN, Pair, token
from story import case

DENYING = {"enabled": True, "default_policy": "deny"}
# A client agent of Consul keeps trying its servers for this long before it answers; 7 s by default.
IMPATIENT = {"performance": {"rpc_hold_timeout": "100ms"}}


def without_numbers(body):
    return re.sub(r"specified \d+", "specified <index>", body) if isinstance(body, str) else body


@case
def bootstrap_and_its_reset(both):
    pair = Pair(both, {"acl": DENYING}, ["leader"], secret=None)
    files = [cluster.directory / BACKEND / "data/acl-bootstrap-reset" for cluster in pair.clusters]
    with pair.at(both, "leader") as (server,):
        server.get("/v1/acl/tokens")
        first = server.put("/v1/acl/bootstrap").take("SecretID")
        refusals = server.put("/v1/acl/bootstrap").bodies()
        indices = [re.sub(r"\D", "", refusal.decode()) for refusal in refusals]
        for texts in (["x"] * 2, ["999999"] * 2, [f"{index}\n" for index in indices], indices):
            for file, text in zip(files, texts):
                file.write_text(text)
            server.put("/v1/acl/bootstrap", select=without_numbers)
            exists = dict(zip(("reference", "subject"), (file.exists() for file in files)))
            server.agree("the reset file exists", lambda side: exists[side.name])
        with server.holding("the first", first):
            server.get("/v1/acl/tokens")
    pair.stop()


@case
def listing_keys_and_keeping_tokens(both):
    # The default token in the file loses against the one that was set at run time.
    settings = {"enable_key_list_policy": True, "enable_token_persistence": True}
    pair = Pair(both, {"acl": DENYING | settings | {"tokens": TOKENS | {"default": UNKNOWN}}}, ["leader"])
    with pair.at(both, "leader") as (server,):
        fill_keys(server)
        for level in ("read", "list", "write"):
            ids = token(server, f'key_prefix "own/" {{ policy = "{level}" }}\nkey "own/secret" {{ policy = "deny" }}')
            with server.holding(level, ids.secret):
                for path in ("own/a", "own/?keys", "own/?recurse", "own/tree/?keys", "own?keys", "?recurse"):
                    server.get(f"/v1/kv/{path}")
                server.put("/v1/txn", [kv("get-tree", "own/")])
        server.put("/v1/agent/token/default", {"Token": ids.secret})
        with server.holding("web", token(server, 'service "web" { policy = "write" }').secret):
            server.put("/v1/agent/service/register", {"Name": "web", "Check": {"TTL": "1h"}})
        server.get("/v1/health/checks/web", until=bool)
        restart(pair)
        with server.holding("none", None):
            server.get("/v1/acl/token/self")
        # Only the registration's own token can write this, so the agent has kept that as well.
        server.put("/v1/agent/check/pass/service:web")
        server.get("/v1/health/checks/web", until=lambda checks: checks and checks[0]["Status"] == "passing")
    pair.stop()


def restart(pair: Pair) -> None:
    for agent in pair.agents():
        agent.kill()
    pair.launch()
    for agent in pair.agents():
        agent.wait_for(f"/v1/acl/token/self?consistent&token={MANAGEMENT}", bool)
    for cluster in pair.clusters:
        cluster.wait_for_current_acls(MANAGEMENT)


@case
def when_no_server_answers(both):
    both.in_parallel(without_servers, ("allow", "deny", "extend-cache", "async-cache"))


def without_servers(both, down_policy: str) -> None:
    # Consul caches a failed lookup as "not found", and the next request may come within a millisecond.
    settings = {"tokens": TOKENS, "down_policy": down_policy, "token_ttl": "1ns", "policy_ttl": "1ns"}
    pair = Pair(both, {"acl": DENYING | settings} | IMPATIENT, ["leader", CLIENT])
    with both.noting(f"down: {down_policy}"), pair.at(both, "leader", CLIENT) as (server, client):
        secrets = {name: token(server, READ_ONLY).secret for name in ("cached", "never seen")}
        with client.holding("cached", secrets["cached"]):
            client.get("/v1/agent/self", select=error_only)
        for cluster in pair.clusters:
            cluster.agents[BACKEND].kill()
        for name, secret in (secrets | {"recovery": RECOVERY}).items():
            with client.holding(name, secret):
                client.get("/v1/agent/self", select=error_only)
                client.put("/v1/agent/token/replication", {"Token": ""})
    pair.stop()
