"""Keys of grids that are small, but would take the API much memory."""

import concurrent.futures
import json
import pathlib

from lib.checks import call, same
from stage import staged

GROWTH_MB_MAX = 100
BUILD = "0123456789abcdef"
CONTACT = {"role": "input", "type_name": "u", "crosses": True}


def schema(paths, links=(), contact="/in"):
    """A subsystem for each path, all within the outermost."""
    systems = [{"path": "/", "parent": None}, *({"path": path, "parent": 0} for path in paths)]
    contacts = [CONTACT | {"path": "/errors", "system": 0, "role": "output"}, CONTACT | {"path": contact, "system": 0}]
    contacts += [CONTACT | {"path": "i", "system": number} for number in range(1, len(systems))]
    return {"name": "g", "systems": systems, "contacts": contacts, "links": list(links), "states": []}


def places(*pairs):
    blocks = (f'place "{path}" {{ hosts = {json.dumps(hosts)} on_death = "wait" }}\n' for path, hosts in pairs)
    return f"version = 1\n{''.join(blocks)}".encode()


def peak_mb(agent):
    lines = pathlib.Path(f"/proc/{agent.process.pid}/status").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith("VmHWM")) // 1024


def cases():
    """A name, a schema, a descriptor, statuses, and the status of a dry run."""
    root = ("/", ["a"])
    link = {"label": "l", "system": 0, "kind": "flat_map", "from": 1, "to": [1] * 250_000, "state": None}
    yield "links", schema([], [link], "/" + "c" * 1_000), places(root), [], 422
    long_paths = schema(f"/{number:0250}" for number in range(1_000))
    yield "suggestions", long_paths, places(root, *((f"/missing{number}", ["a"]) for number in range(255))), [], 400
    inner = schema(f"/a/{number:0250}" for number in range(1_000))
    yield "instances", inner, places(root, ("/a", ["h" * 250] * 64)), [], 422
    yield "settings", schema([]), places(root, ("/" + "p" * 100_000, ["$on_="] * 3_000)), [], 422
    yield "troubles", schema([]), places(root), [{"troubles": [{}] * 160_000}] * 8, 422
    running = ({"subsystems": {f"/{host}/{number}": "running" for number in range(1_024)}} for host in range(100))
    yield "subsystems", schema([]), places(root), list(running), 422


@staged
def no_grid_takes_much_memory(stage):
    server = stage.start("")
    session = call(server.http_port, "session/create", {"NodeChecks": []})["ID"]
    for name, build, descriptor, statuses, expected in cases():
        keys = {f"builds/{BUILD}": build}
        for number, status in enumerate(statuses):
            keys[f"hosts/{number}?acquire={session}"] = status | {"node": str(number), "build": BUILD}
        for key, value in keys.items():
            text = json.dumps(value, separators=(",", ":")).encode()
            same(server.ask("PUT", f"/v1/kv/quorate-grid/{name}/{key}", text).status, 200)
        same(server.ask("PUT", f"/v1/kv/quorate-grid/{name}/descriptor", descriptor).status, 200)
        requests = [("PUT", f"/v1/grid/{name}?dry-run", descriptor)] * 2 + [("GET", f"/v1/grid/{name}"), ("GET", "/v1/grids")]
        before = peak_mb(server)
        with concurrent.futures.ThreadPoolExecutor(len(requests)) as pool:
            answers = list(pool.map(lambda request: server.ask(*request), requests))
        assert peak_mb(server) - before < GROWTH_MB_MAX, f"{name}: from {before} to {peak_mb(server)} MB"
        same([name, answers[0].status, answers[-1].status], [name, expected, 200])


TESTS = [no_grid_takes_much_memory]
