"""Grids, from keys as their hosts write them: `/` calls `/a` and `/b`."""

import json
import subprocess
from functools import partial

from lib.tools import run
from server import QUORATE_BIN
from world import ROOT, Checks, Node, World

KEYS, BUILD = "kv/quorate-grid/logs", "0123456789abcdef"
INPUTS = {"/": "/in", "/a": "/a/in", "/b": "/b/in"}
CONTACT = {"role": "input", "type_name": "u32", "crosses": True}
SCHEMA = {
    "name": "logs",
    "systems": [{"path": path, "parent": None if path == "/" else 0} for path in INPUTS],
    "contacts": [CONTACT | {"path": "/errors", "system": 0, "role": "output"}]
    + [CONTACT | {"path": path, "system": system} for system, path in enumerate(INPUTS.values())],
    "links": [],
    "states": [],
}


def descriptor(version: int, host: str = "two", path: str = "/b") -> bytes:
    places = "".join(f'place "{it}" {{ host = "{on}" on_death = "wait" }}\n' for it, on in [("/", "one"), (path, host)])
    return f"# A comment.\nversion = {version}\n{places}".encode()


def report(server: Node, session: str, host: str, queues: dict[str, int], *troubles: object) -> None:
    counters = {
        "contacts": {INPUTS[path]: {"total": 900, "per_second": 10.0} for path in queues},
        "systems": {path: {"queue_len": length} for path, length in queues.items()},
    }
    status = {"name": host, "node": host, "build": BUILD, "version": 1, "subsystems": dict.fromkeys(queues, "running")}
    server.put(f"{KEYS}/hosts/{host}/{session}?acquire={session}", status | {"counters": counters, "troubles": troubles})


def checks(world: World) -> Checks:
    server = world.server
    yield "none", [server.ask("grids"), server.ask("grid/logs"), server.ask("grid/")], [[], 404, 400]
    yield "no schema", server.ask("grid/logs?cas=0", ROOT, "PUT", descriptor(1)), 400
    server.put(f"{KEYS}/builds/{BUILD}", SCHEMA)
    server.put("grid/logs?cas=0", descriptor(1))
    yield from stalls(server)
    yield from changes(world)
    server.put("kv/quorate-grid/huge/descriptor", descriptor(1, "h" * 257))
    server.put("kv/quorate-grid/broken/descriptor", b"\xff")
    yield "damaged grids", [it["State"] for it in server.ask("grids")], ["stopped", "unknown", "not in place"]
    for token, expected in [(ROOT, (3, None)), (world.token('key_prefix "quorate-grid/l" { policy = "read" }'), (1, "true"))]:
        answer = world.client.send("GET", "/v1/grids", X_Consul_Token=token)
        yield "filtered", (len(json.loads(answer.body)), answer.header("X-Consul-Results-Filtered-By-ACLs")), expected


def stalls(server: Node) -> Checks:
    def look() -> list[str]:
        grid = server.ask("grid/logs")
        return [grid["State"], *(it["Stall"] for it in grid["Subsystems"]), grid["Hosts"][1]["State"]]

    session = server.put("session/create", {})["ID"]
    report(server, session, "one", {"/": 500, "/a": 0})
    yield "a missing host", look(), ["not in place", "blocked", "none", "cause", "missing"]
    report(server, session, "two", {"/b": 400})
    yield "a slow callee", look(), ["stalled", "blocked", "none", "cause", "alive"]
    report(server, session, "two", {"/b": 3})
    yield "a slow caller", look(), ["stalled", "cause", "none", "none", "alive"]
    report(server, session, "one", {"/": 3, "/a": 0})
    row = {"Name": "logs", "Version": 1, "Hosts": 2, "State": "in place", "Problem": "", "Since": None}
    yield "list", server.ask("grids"), [row]
    grid = server.ask("grid/logs")
    yield "edges", grid["Edges"], [{"From": "/", "To": "/a"}, {"From": "/", "To": "/b"}]
    yield "counters", [grid["Subsystems"][2][it] for it in ["Host", "Signals", "PerSecond", "Queue"]], ["two", 900, 10, 3]
    yield from gauges(server, session)
    yield from poison(server, session)


def grid_command(server: Node, verb: str, *names: str) -> tuple[int, list[str]]:
    line = [QUORATE_BIN, "grid", verb, f"-http-addr={server.address}", f"-token={ROOT}", *names]
    done = subprocess.run(line, capture_output=True, text=True, timeout=60, check=False)
    return done.returncode, done.stdout.splitlines()


def gauges(server: Node, session: str) -> Checks:
    clock, poisoned = {"time": 1_700_000_000_000, "waits_for": 1, "outliers": 2}, {"time": 2**63 - 2, "open": 7}
    values = {"watermarks": {"/b/clock": clock, "/b/open": poisoned}, "sources": {"log": {"bytes": 42}}}
    status = {"name": "two", "node": "two", "build": BUILD, "version": 1, "subsystems": {"/b": "running"}, "gauges": values}
    server.put(f"{KEYS}/hosts/two/{session}?acquire={session}", status)
    grid = server.ask("grid/logs")
    row = {"Path": "/b/clock", "State": "active", "Time": clock["time"], "WaitsFor": 1, "Open": None, "Outliers": 2}
    yield "watermarks: API", grid["Watermarks"][0], row
    yield "sources: API", grid["Sources"], [{"Name": "log", "LagBytes": 42, "LagRecords": None}]
    rows = {cells[0]: cells[1:] for cells in map(str.split, grid_command(server, "status", "logs")[1]) if cells}
    yield "watermarks: status", rows["/b/clock"][:2] + rows["/b/clock"][3:], ["active", "2023-11-14T22:13:20Z", "1", "-", "2"]
    yield "a watermark that is no date", rows["/b/open"][1], str(poisoned["time"])
    yield "sources: status", rows["log"], ["42", "-"]
    sample = 'quorate_grid_source_lag_bytes{grid="logs",source="log"} 42'
    yield "sources: metrics", sample in grid_command(server, "show", "-format=prometheus", "logs")[1], True


def poison(server: Node, session: str) -> Checks:
    command = partial(grid_command, server)
    trouble = {"subsystem": "/b", "kind": "poison", "message": "a\n\x1b", "signal": "/b/in = 0", "is_stuck": True}
    report(server, session, "two", {"/b": 0}, trouble)
    code, lines = command("status", "logs")
    said = ["Stuck:", r"  subsystem /b is stuck: a\u000a\u001b; the signal is /b/in = 0"]
    yield "stuck: status", (code, lines[-4].split()[:3], lines[-2:]), (2, ["/b", "two", "stuck"], said)
    yield "stuck: list", command("list")[1][-1].split()[-1], "stuck"
    grid = server.ask("grid/logs")
    yield "stuck: API", [grid["State"], len(grid["Problems"]), grid["Subsystems"][2]["State"]], ["stuck", 1, "stuck"]
    yield "stuck: signal", grid["Subsystems"][2]["Trouble"], {"Kind": "poison", "Message": "a\n\x1b", "Signal": "/b/in = 0"}
    report(server, session, "two", {"/b": 0}, {"subsystem": "/b", "kind": "set_aside", "message": "one"})
    code, lines = command("status", "logs")
    yield "set aside: status", (code, lines[-4:]), (0, ["Notices:", "  subsystem /b: one", "", "Version 1 is in place."])
    yield "set aside: API", [server.ask("grid/logs")[it] for it in ["State", "Notices"]], ["in place", ["subsystem /b: one"]]


def changes(world: World) -> Checks:
    reader, path = world.token('key_prefix "quorate-grid/" { policy = "read" }'), "grid/logs?dc=dc1"
    command = [QUORATE_BIN, "grid", "plan", f"-http-addr={world.server.address}", f"-token={reader}", "logs", "-"]
    for version, agent in enumerate(world.agents, 2):
        new, write = descriptor(version, agent.node), f"{path}&cas={agent.ask(path, reader)['Index']}"
        plan = {"Version": version, "Written": False, "Steps": run(*command, input=new.decode()).splitlines()}
        yield f"{agent.node}: dry run", agent.ask(f"{path}&dry-run", reader, "PUT", new), plan
        yield f"{agent.node}: denied", [agent.ask(path, ""), agent.ask(write, reader, "PUT", new)], [403, 403]
        yield f"{agent.node}: no cas", agent.ask(path, ROOT, "PUT", new), 400
        for bad in [b"\xff", json.dumps([1]).encode(), descriptor(1, "old"), descriptor(9, path="/missing")]:
            yield f"{agent.node}: {bad}", agent.ask(write, ROOT, "PUT", bad), 400
        yield f"{agent.node}: write", agent.put(write, new), plan | {"Written": True}
        yield f"{agent.node}: conflict", agent.ask(write, ROOT, "PUT", descriptor(9)), 409
        yield f"{agent.node}: text", agent.ask(path)["Descriptor"], new.decode()
