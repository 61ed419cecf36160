"""`quorate import` from a real Consul, and `quorate kv import` on a terminal."""

import json
import os
import subprocess
import urllib.request

from shells import Terminal

# More than one transaction takes, and names that the path of a URL would change.
KEYS = [f"import/{number:03}" for number in range(150)] + ["import//odd", "import/./dot", "import/sp ace?%é"]
NODE = {
    "Node": "imported",
    "Address": "10.0.0.1",
    "NodeMeta": {"rack": "7"},
    "TaggedAddresses": {"lan": "10.0.0.1"},
    "Service": {"ID": "pg1", "Service": "pg", "Port": 5432, "Tags": ["primary"], "Meta": {"a": "b"}, "Address": "10.0.0.2"},
    "Checks": [
        {"CheckID": "host", "Name": "host", "Status": "passing"},
        {
            "CheckID": "pg",
            "Name": "pg",
            "Status": "critical",
            "ServiceID": "pg1",
            "Output": "down",
            "Definition": {"HTTP": "http://10.0.0.1/", "Interval": "10s", "Timeout": "1s", "Header": {"A": ["b"]}},
        },
    ],
}
ASKED = ["/v1/health/service/pg", "/v1/catalog/service/pg", "/v1/health/node/imported", "/v1/catalog/node/imported"]


def outcomes(binary: str, consul, quorate) -> list[tuple[str, bool]]:
    """Fills Consul, copies twice, and compares what both servers answer."""

    def ask(server, method: str, path: str, body=None):
        data = json.dumps(body).encode() if body is not None else None
        request = urllib.request.Request(f"http://{server.address}{path}", data, method=method)
        with urllib.request.urlopen(request, timeout=10) as answer:
            return json.load(answer)

    def copy(*flags: str) -> tuple[int, str]:
        command = [binary, "import", f"-http-addr={quorate.address}", *flags, f"http://{consul.address}"]
        done = subprocess.run(command, capture_output=True, text=True, timeout=60)
        return done.returncode, done.stdout + done.stderr

    for start in range(0, len(KEYS), 50):
        sets = [{"KV": {"Verb": "set", "Key": key, "Value": "aGk=", "Flags": 7}} for key in KEYS[start : start + 50]]
        ask(consul, "PUT", "/v1/txn", sets)
    ask(consul, "PUT", "/v1/catalog/register", NODE)
    ask(consul, "POST", "/v1/query", {"Name": "near", "Service": {"Service": "pg"}})
    first, second = copy(), copy()
    found = [
        (f"the first copy succeeds: {first}", first[0] == 0),
        (f"it names what it can't copy: {first}", "prepared queries: 1 (near)" in first[1]),
        (f"the second copy has nothing to do: {second}", second[0] == 0 and copied(second[1]) == [0, 0, 0, 0]),
    ]
    for path in [*ASKED, "/v1/kv/import?recurse"]:
        theirs, ours = (content(ask(server, "GET", path)) for server in (consul, quorate))
        found.append((f"{path}: Consul has {theirs}, Quorate has {ours}", theirs == ours))
    return [*found, counted(binary, quorate)]


def counted(binary: str, quorate) -> tuple[str, bool]:
    """On a terminal, `kv import` counts keys instead of listing them if there are more than 100."""
    exported = json.dumps([{"key": f"counted/{number}", "value": "aGk="} for number in range(101)])
    command = [os.path.abspath(binary), "kv", "import", f"-http-addr={quorate.address}", exported]
    terminal = Terminal(command, {"HOME": "/", "TERM": "xterm"})
    try:
        is_counted = terminal.shows(lambda screen: "Imported 101 keys" in screen)
        return f"101 keys are counted: {terminal.screen!r}", is_counted and "Imported: " not in terminal.screen
    finally:
        terminal.close()


def copied(summary: str) -> list[int]:
    """How many keys, nodes, services and checks were copied."""
    rows = [line.split() for line in summary.splitlines()]
    return [int(row[1]) for row in rows if len(row) == 5 and row[0] in ("keys", "nodes", "services", "checks")]


def content(answer):
    """An answer without its indexes."""
    if isinstance(answer, list):
        return [content(each) for each in answer]
    if isinstance(answer, dict):
        return {name: content(value) for name, value in answer.items() if not name.endswith("Index")}
    return answer
