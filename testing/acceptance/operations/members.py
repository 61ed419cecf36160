"""`members`, `force-leave`, `rtt`, and joining by a name that does not resolve yet."""

import math
import re
import subprocess

from lib.agents import Agent
from stage import Checks, Stage, eventually, health, logs, pool, require, status


def rows(stage: Stage, agent: Agent, *flags: str) -> list[list[str]]:
    """The cells that `members` prints, without the heading."""
    return [line.split() for line in stage.output(agent, "members", *flags).splitlines()[1:]]


def force_leave(stage: Stage) -> Checks:
    """Commands at one agent change what a different one sees."""
    [server] = stage.servers(1)
    client, forced, pruned = (stage.client(name) for name in ("c1", "forced", "pruned"))
    yield "members -status exits with 2 without a match", stage.command(client, "members", "-status=left") == (2, "")
    forced.kill()
    pruned.kill()
    expected = {"s1": "alive", "c1": "alive", "forced": "failed", "pruned": "failed"}
    require(lambda: pool(server) == pool(client) == expected, "both had failed")
    failed = [[agent.name, f"{agent.address}:8301", "failed", "client"] for agent in (forced, pruned)]
    yield "members -status selects the failed ones", [row[:4] for row in rows(stage, client, "-status=failed")] == failed
    detailed = rows(stage, client, "-detailed", "-status=alive")
    roles = {row[0]: re.findall(r"\brole=(\w+)", row[3]) for row in detailed}
    yield "members -detailed shows tags", roles == {"s1": ["consul"], "c1": ["node"]}
    yield "failed nodes are critical", eventually(lambda: health(server, forced) == health(server, pruned) == "critical")

    stage.output(client, "force-leave", forced.name)
    expected[forced.name] = "left"
    yield "force-leave marks a member as left", eventually(lambda: pool(server) == pool(client) == expected)
    stage.output(client, "force-leave", "-prune", pruned.name)
    del expected[pruned.name]
    yield "force-leave -prune erases a member", eventually(lambda: pool(server) == pool(client) == expected)
    yield "both leave the catalog", eventually(lambda: health(server, forced) == health(server, pruned) == "absent")


def distance_ms(one: dict, other: dict) -> float:
    """The round-trip time between two coordinates, by the formula in Consul's documentation."""
    plain = math.dist(one["Vec"], other["Vec"]) + one["Height"] + other["Height"]
    adjusted = plain + one["Adjustment"] + other["Adjustment"]
    return 1000 * (adjusted if adjusted > 0 else plain)


def round_trip_time(stage: Stage) -> Checks:
    """Agents learn coordinates from their probes, and report them."""
    settings = {"sync_coordinate_interval_min": "1s", "consul": {"coordinate": {"update_period": "1s"}}}
    [server] = stage.servers(1, **settings)
    client = stage.client("c1", **settings)

    def learned() -> list[dict]:
        return [node["Coord"] for node in server.get("/v1/coordinate/nodes") or [] if any(node["Coord"]["Vec"])]

    def prints_distance() -> bool:
        printed = re.match(r"Estimated s1 <-> c1 rtt: ([\d.]+) ms", stage.output(client, "rtt", "s1"))
        return bool(printed) and math.isclose(float(printed[1]), distance_ms(*learned()), abs_tol=0.001)

    yield "both agents report a coordinate away from the origin", eventually(lambda: len(learned()) == 2)
    # The coordinates may move between the two questions.
    yield "rtt prints the distance between them", eventually(prints_distance)


def late_name(stage: Stage) -> Checks:
    """A name in `retry_join` is resolved at each attempt."""
    hosts = stage.directory / "hosts"
    hosts.write_text("127.0.0.1 localhost\n")
    # Only this program sees the mount (`network.enter`), and it writes only to its own file.
    subprocess.run(["mount", "--bind", hosts, "/etc/hosts"], check=True)
    [server] = stage.servers(1)
    client = stage.start("c1", retry_join=["servers.test"])
    yield "the agent says that the name does not resolve", logs(client, "the name can't be resolved")
    with hosts.open("a") as file:
        file.write(f"{server.address} servers.test\n")
    yield "it joins once the name resolves", eventually(lambda: status(server, client) == "alive")


STORIES = [force_leave, round_trip_time, late_name]
