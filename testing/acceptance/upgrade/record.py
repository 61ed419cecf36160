#!/usr/bin/env python3
"""Makes the fixtures of a release with that release's own binary.

    testing/acceptance/upgrade/record.py COMMIT

It fills a server, writes until that has taken a Raft snapshot, fills it again, saves an archive, and kills it. Into
crates/quorate/fixtures/releases/COMMIT go:

    data.tar.gz     the data directory
    archive.snap    what `snapshot save` wrote
    answers.json    what the release answered, by path

ACTOR_EXAMPLES is the directory with the examples `bank` and `log_analyser`, built from the same commit, if it has them.
Fixtures are never rewritten.
"""

import json
import os
import pathlib
import signal
import subprocess
import sys
import tarfile
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent))

import primary
from fill import fill
from releases import ACL, RELEASES, ROOT, Node, Release, expect, request, until
from server import DIE_WITH_PARENT, free_port

# Nothing listens there when the fixture is opened.
DATABASE = ("127.0.11.9", 13306)
DESCRIPTOR = 'version = 1\nsnapshot_every = "500ms"\nplace "/" { host = "a" on_death = "restore" }\n'


def take_snapshot(node: Node) -> None:
    """A server takes one after 128 MiB of log. Zeroes compress well."""
    while not list(node.data.glob("raft/*.snapshot")):
        node.put("kv/filler", bytes(500_000))
    node.ask("kv/filler", "DELETE")


def failover(api: str) -> dict[str, object]:
    """Changes the registry, and returns what the API of orchestrator says about it."""
    server = "/".join(map(str, DATABASE))
    (cluster,) = until("the primary is known", lambda: json.loads(request(f"{api}/api/clusters")[0]))
    for change in ["disable-global-recoveries", f"tag/{server}/role/main", f"set-cluster-alias/{cluster}?alias=shop"]:
        request(f"{api}/api/{change}", "POST")
    paths = ["clusters", f"tags/{server}", "check-global-recoveries"]
    return {f"/api/{path}": json.loads(request(f"{api}/api/{path}")[0]) for path in paths}


def libraries(node: Node, binary: str) -> list[str]:
    """Runs the examples that keep a journal and snapshots in the key/value store."""
    examples = pathlib.Path(os.environ["ACTOR_EXAMPLES"])
    environment = os.environ | {"CONSUL_HTTP_ADDR": node.address, "CONSUL_HTTP_TOKEN": node.token}

    def start(example: str, *arguments: str) -> subprocess.Popen:
        command, pipe = [*DIE_WITH_PARENT, examples / example, *arguments], subprocess.PIPE
        return subprocess.Popen(command, env=environment, stdin=pipe, stdout=pipe, text=True)

    # The bank sends no token.
    node.put("agent/token/default", {"Token": node.token})
    bank = start("bank", node.address)
    bank.stdout.readline()

    def says(command: str, answer: str) -> bool:
        print(command, file=bank.stdin, flush=True)
        return answer in bank.stdout.readline()

    until("ada has paid", lambda: says("pay me 1 ada bob 30", "done"))
    until("bob has the money", lambda: says("show ada", "under way 0"))
    bank.communicate()
    node.put("agent/token/default", {"Token": ""})

    host, feed = (start("log_analyser", "quorate", node.address, name) for name in ["a", "feed"])
    apply = [binary, "grid", "apply", "-wait=60s", "logs", "-"]
    options = {"input": DESCRIPTOR, "text": True, "env": environment}
    until("the grid runs", lambda: subprocess.run(apply, check=False, **options).returncode == 0)
    until("it has outputs", lambda: "outputs" in feed.stdout.readline())
    feed.send_signal(signal.SIGINT)
    feed.communicate()
    host.kill()
    host.wait()
    return ["kv/bank/journal/?recurse", "kv/quorate-grid/logs/journal/?recurse"]


def record(release: Release, scratch: pathlib.Path, target: pathlib.Path) -> None:
    arguments, api_port = ["-server", "-bootstrap-expect=1"], free_port()
    if release.has_clusters:
        primary.start(DATABASE)
        seeds = 'seeds = ["{}:{}"]'.format(*DATABASE)
        api = f"api {{ port = {api_port}, allow_anonymous_mutations = true }}"
        arguments += [ACL, f'-hcl=failover {{ {seeds} database {{ user = "watcher" }} {api} }}']
    node = Node(scratch, "laptop", arguments)
    node.launch_with(release.binary())
    try:
        node.await_leader()
        paths = fill(node, release, "in-snapshot")
        answers = failover(f"http://127.0.0.1:{api_port}") if release.has_clusters else {}
        take_snapshot(node)
        paths += fill(node, release, "in-log")
        paths += libraries(node, release.binary()) if release.has_clusters else []
        answers |= {f"/v1/{path}": node.read(path) for path in paths}
        archive, _ = node.ask("snapshot")
    finally:
        node.kill()
    target.mkdir(parents=True)
    (target / "archive.snap").write_bytes(archive)
    lines = (f"{json.dumps(path)}: {json.dumps(answer)}" for path, answer in answers.items())
    (target / "answers.json").write_text("{\n" + ",\n".join(lines) + "\n}\n")
    with tarfile.open(target / "data.tar.gz", "w:gz", format=tarfile.USTAR_FORMAT) as tar:
        tar.add(node.data, "data")


if __name__ == "__main__":
    (chosen,) = (release for release in RELEASES if [release.commit] == sys.argv[1:])
    folder = ROOT / "crates/quorate/fixtures/releases" / chosen.commit
    expect(not folder.exists(), f"{folder} does not exist yet")
    with tempfile.TemporaryDirectory(prefix="record-") as directory:
        record(chosen, pathlib.Path(directory), folder)
