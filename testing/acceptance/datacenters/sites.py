"""One cluster with a server in each of three sites, with the settings of docs/operating/sites.md."""

import os
import statistics
import time

from node import Node
from story import becomes, examples, long_scenario, same
from wan import Wan, bootstrap, leader, ready

SITES = ["a", "b", "c"]
ROUND_TRIP_SECONDS = {("a", "b"): 0.03, ("b", "c"): 0.055, ("a", "c"): 0.08}
# A poor line. Each lost packet holds up its connection until TCP sends it again.
LOSS = 0.001
STEADY_SECONDS = int(os.environ.get("STEADY_SECONDS", "60"))
WRITE_PAUSE_SECONDS = 0.5


def start_cluster(wan: Wan, *configuration: str) -> list[Node]:
    """Starts the servers with the page's timing and these further files. They are in the order of `SITES`."""
    for (one, other), seconds in ROUND_TRIP_SECONDS.items():
        wan.set_path(one, other, seconds, LOSS)
    servers = [wan.add_node("main", site) for site in SITES]
    for server in servers:
        for number, text in enumerate([examples("sites", "hcl")[0], *configuration]):
            (server.config / f"{number}.hcl").write_text(text)
    bootstrap(servers)
    ready(*servers)
    return servers


@long_scenario
def steady_leader(wan: Wan) -> None:
    """Term and leader stay the same for STEADY_SECONDS, no write fails, and all servers stay healthy."""
    servers = start_cluster(wan)
    becomes(lambda: servers[0].read("operator/autopilot/health")["FailureTolerance"], 1)
    first = leader(servers)
    (term,) = first.gauges("quorate.raft.term")
    seconds: dict[Node, list[float]] = {server: [] for server in servers}
    end = time.monotonic() + STEADY_SECONDS
    while time.monotonic() < end:
        for server in servers:
            answer = server.ask("PUT", f"kv/{server}", len(seconds[server]))
            same((answer.status, answer.body.strip()), (200, b"true"))
            seconds[server].append(answer.seconds)
            same((server.gauges("quorate.raft.term"), server.read("status/leader")), ([term], f"{first.address}:8300"))
            time.sleep(WRITE_PAUSE_SECONDS)
        same(first.read("health/state/critical"), [])
        same(first.read("operator/autopilot/health")["FailureTolerance"], 1)
    print(f"  {first} has led for {STEADY_SECONDS} s, in term {term:.0f}")
    for server, times in seconds.items():
        print(f"  {len(times)} writes at {server}: median {statistics.median(times):.3f} s, longest {max(times):.3f} s")
