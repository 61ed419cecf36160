"""Searching keys and listing locks."""

from world import Checks, World

VALUES = {
    "s/Äpfel": b"",
    "s/binary": b"\xff\0" + "äpfel".encode(),
    "s/long": ("€" * 50 + "ÄPFEL" + "€" * 50).encode(),
    "s/other": b"a.*b",
    "t/hidden": "äpfel".encode(),
}
MATCHES = [
    {"Key": "s/binary", "InName": False, "Excerpt": "\ufffd äpfel"},
    {"Key": "s/long", "InName": False, "Excerpt": "€" * 13 + "ÄPFEL" + "€" * 13},
    {"Key": "s/Äpfel", "InName": True, "Excerpt": ""},
]


def checks(world: World) -> Checks:
    server, reader = world.server, world.token('key_prefix "s/" { policy = "read" }')
    for key, value in VALUES.items():
        server.put(f"kv/{key.replace('Ä', '%C3%84')}", value)
    session = server.put("session/create", {})["ID"]
    for key in ["t/lock", "s/lock"]:
        server.put(f"kv/{key}?acquire={session}&flags=7", b"value")
    lock = {name: it for name, it in server.ask("kv/s/lock")[0].items() if name not in ["Value", "CreateIndex"]}
    search, whole = "search/kv?dc=dc1&q=%C3%A4pfel", {"Matches": MATCHES, "Truncated": False}
    for agent in world.agents:
        yield f"{agent.node}: prefix", agent.ask(f"{search}&prefix=s/&stale"), whole
        yield f"{agent.node}: limit", agent.ask(f"{search}&limit=3"), whole | {"Truncated": True}
        yield f"{agent.node}: a hidden match does not truncate", agent.ask(f"{search}&limit=3", reader), whole
        yield f"{agent.node}: unknown token", agent.ask(search, "unknown"), 403
        yield f"{agent.node}: locks", agent.ask("search/locks?dc=dc1", reader), [lock]
        for query in ["q=", "q=" + "a" * 257, "q=a&limit=0", "q=a&limit=1001", "q=a&limit=x"]:
            yield f"{agent.node}: {query}", agent.ask(f"search/kv?dc=dc1&{query}"), 400
    yield "text is no pattern", [it["Key"] for it in server.ask("search/kv?q=.*")["Matches"]], ["s/other"]
    server.put(f"session/destroy/{session}")
    yield "released locks", server.ask("search/locks"), []
    world.far.put("kv/s/far", b"")
    tokens = [reader, world.token('key_prefix "s/" { policy = "list" }')]
    yield "enable_key_list_policy", [len(world.far.ask("search/kv?q=far", it)["Matches"]) for it in tokens], [0, 1]
    yield from blocked(world)


def blocked(world: World) -> Checks:
    config = world.directory / "blocked.hcl"
    config.write_text("")
    agent = world.alone("blocking", f"-config-file={config}")
    paths = ["search/kv?q=a", "search/locks", "grids", "grid/a", "explain/dns/a"]
    for prefix, refused in [("kv", paths[:4]), ("kv/secret/", paths[:2]), ("health", paths[4:]), ("event", [])]:
        config.write_text(f'http_config {{ block_endpoints = ["/v1/{prefix}"] }}')
        agent.put("agent/reload")
        yield f"with {prefix} blocked", [path for path in paths if agent.ask(path) == 403], refused
