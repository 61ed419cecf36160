"""The log analyser in a cluster, driven by `quorate grid`. Lines flow from the first descriptor until `feed` ends.

A busy machine can get any host evicted at any time. So the steps wait for what must come, and all descriptors have
snapshots.
"""

import contextlib
import json
import re
import signal
import subprocess
import time
import xml.etree.ElementTree

from server import QUORATE_BIN
from stage import FILES, HOST_TOKEN, SECONDS_MAX, Stage, expect

KEY = "quorate-grid/logs/descriptor"
HOSTS = ["a", "b", "c", "feed"]
ALL_ALIVE = [rf"^{name} +127\S+ +[0-9a-f]{{16}} .* alive$" for name in HOSTS]
PARSERS = 'place "/parse" { hosts = ["a", "b"] on_death = "restore" }'
NEXT_BUILD = ["env", "NEXT_BUILD=1"]
# Longer than the pause between two reports of a host.
QUIET_SECONDS = 1.5


def descriptor(version: int, root: str, more: str = "") -> str:
    place = f'place "/" {{ host = "{root}" on_death = "restore" }}'
    return f'version = {version}\nsnapshot_every = "500ms"\n{place}\n{more}'


def in_effect(stage: Stage) -> str:
    return stage.quorate("grid", "show", "-format=descriptor", "logs", code=None)


@contextlib.contextmanager
def statuses(stage: Stage, **values: str):
    """Statuses that last, however busy the machine is."""
    session = stage.http("session/create", {"Behavior": "delete", "NodeChecks": []})["ID"]
    for name, value in values.items():
        stage.quorate("kv", "put", "-acquire", f"-session={session}", f"quorate-grid/logs/hosts/{name}", value)
    yield
    stage.http(f"session/destroy/{session}", {})


def lines_flow(stage: Stage) -> None:
    before = stage.log("feed").count(" outputs\n")
    stage.until("more outputs have come", lambda: stage.log("feed").count(" outputs\n") >= before + 2)


def a_plan_needs_only_a_schema(stage: Stage) -> None:
    stage.start_new_cluster()
    stage.says("There are no grids", "grid", "list")
    stage.says('there is no grid "logs"', "grid", "status", "logs", code=1)
    stage.says("flags go before", "grid", "show", "logs", "-format=svg", code=1)
    stage.says("Missing FILE", "grid", "plan", "logs", code=1)
    stage.says("start a host, or use -schema", "grid", "plan", "logs", FILES / "one_host.hcl", code=1)
    schema = stage.directory / "schema.json"
    schema.write_bytes(subprocess.run([stage.program, "schema"], check=True, capture_output=True).stdout)
    stage.says("subsystem /count is new on c", "grid", "plan", f"-schema={schema}", "logs", FILES / "three_hosts.hcl")
    stage.says('not of "other"', "grid", "plan", f"-schema={schema}", "other", FILES / "one_host.hcl", code=1)


def hosts_are_services_with_checks(stage: Stage) -> None:
    stage.start("watch", [QUORATE_BIN, "grid", "watch", "logs"], HOST_TOKEN)
    for name in HOSTS:
        stage.start_host(name)
    nodes = set(re.findall(r"127\.0\.0\.1:\d+", stage.until_status(*ALL_ALIVE, "there is no descriptor")))

    def passing() -> set[str]:
        checked = (it for it in stage.http("health/service/logs?passing") if any(c["ServiceID"] for c in it["Checks"]))
        return {f"{it['Service']['Address']}:{it['Service']['Port']}" for it in checked}

    stage.until("the service has the four hosts", lambda: passing() == nodes)


def apply_starts_and_moves_subsystems(stage: Stage) -> None:
    printed = stage.apply(descriptor(1, "a"))
    expect("subsystem /count is new on a" in printed, "it prints the plan", printed)
    lines_flow(stage)
    printed = stage.apply((FILES / "with_snapshots.hcl").read_text())
    expect("subsystem /count moves from a to b" in printed, "it prints the plan", printed)
    stage.until_status(r"^/count +b +running +[1-9]\d* +[1-9]", "Version 3 is in place")
    stage.until("it is listed", lambda: re.search(r"\nlogs +3 +4 +in place", stage.quorate("grid", "list")))
    stage.until("watch has seen it", lambda: re.search(r"\n/count +b +running\n", stage.log("watch")))


def show_joins_the_counters_of_all_hosts(stage: Stage) -> None:
    def has_all() -> bool:
        picture = json.loads(stage.quorate("grid", "show", "-format=json", "logs"))
        hosts = {it["path"]: it.get("counters", {}).get("host") for it in picture["groups"]}
        busy = {it["path"] for it in picture["nodes"] if it.get("signals", {}).get("per_second")}
        inputs = {"/lines", "/parse/lines", "/count/requests"}
        return hosts == {"/": "a", "/alert": "a", "/count": "b", "/parse": "c"} and inputs <= busy

    stage.until("the picture has hosts and rates", has_all)
    stage.says("^digraph", "grid", "show", "logs")
    stage.says("^flowchart(?s:.*)requests", "grid", "show", "-format=mermaid", "-path=/count", "-depth=0", "logs")
    stage.says('signals_total{grid="logs",contact="/lines"} [1-9]', "grid", "show", "-format=prometheus", "logs")
    xml.etree.ElementTree.fromstring(stage.quorate("grid", "show", "-format=svg", "logs"))
    stage.says("there is no system /nope", "grid", "show", "-path=/nope", "logs", code=1)
    stage.says("subsystem /count stays on b", "grid", "plan", "logs", "-", text=in_effect(stage))


def apply_refuses_what_hosts_would(stage: Stage) -> None:
    before, apply = stage.http(f"kv/{KEY}"), ["grid", "apply", "logs", "-"]
    stage.says("must be higher than 3", *apply, text=descriptor(3, "b"), code=1)
    stage.says("line 1: ", *apply, text="version = ", code=1)
    nope = 'place "/nope" { host = "a" on_death = "wait" }'
    stage.says("/nope: there is no such system", *apply, text=descriptor(4, "a", nope), code=1)
    schema, new = json.loads(stage.quorate("grid", "show", "-format=schema", "logs")), stage.directory / "new.json"
    next(it for it in schema["contacts"] if it["path"] == "/count/requests")["type_name"] = "Other"
    new.write_text(json.dumps(schema))
    build = stage.http("kv/quorate-grid/logs/builds/?keys")[0].rpartition("/")[2]
    with statuses(stage, d=json.dumps({"name": "d", "build": build, "has_journal": False})):
        stage.says("host d would refuse: .* no journal", *apply, text=descriptor(4, "a"), code=1)
        apply.insert(2, f"-schema={new}")
        stage.says("(?s)stop ALL hosts.*still running", *apply, text=descriptor(4, "a"), code=1)
    stored = f"quorate-grid/logs/builds/{build}"
    value = stage.quorate("kv", "get", stored)
    stage.quorate("kv", "delete", stored)
    stage.says("its schema is not stored", *apply, text=descriptor(4, "a"), code=1)
    stage.quorate("kv", "put", stored, "-", text=value)
    expect(stage.http(f"kv/{KEY}") == before, "nothing was written")


def a_host_is_killed_and_the_agent_of_another(stage: Stage) -> None:
    stage.processes["b"].kill()
    stage.servers[2].kill()
    gone = "subsystem {} runs on a; its place is host {}, which is not running"
    stage.until_status(gone.format("/count", "b"), gone.format("/parse", "c"))
    stage.servers[2].launch()
    stage.quorate("grid", "status", "logs", code=2)
    lines_flow(stage)
    late = descriptor(4, "a", 'place "/count" { host = "b" on_death = "restore" }')
    stage.says("written, but not in effect after 300ms", "grid", "apply", "-wait=300ms", "logs", "-", text=late, code=2)
    stage.start_host("b")
    stage.until_status(*ALL_ALIVE, "^/count +b +running", "Version 4 is in place")


def the_store_is_not_trusted(stage: Stage) -> None:
    escape = "\x1b[2J\x9b"
    stage.quorate("kv", "put", KEY, descriptor(9, "a", 'place "/\\u001b[2J\\u009b" { host = "a" on_death = "wait" }'))
    most = {"contacts": {"/lines": {"total": 2**64 - 1, "per_second": 1e308}}, "systems": {"/": {"host": escape}}}
    forged = {"name": f"{escape}\nforged", "node": escape, "subsystems": {"/": "running"}}
    forged["counters"] = most
    refusals = [f"host {name} has refused the descriptor: .*no such system" for name in HOSTS]
    with statuses(stage, forged=json.dumps(forged), damaged=f'{{"build": "{escape}'):
        printed = stage.until_status(*refusals, "a status can't be read") + stage.quorate("grid", "list")
        for form in ["dot", "mermaid", "svg", "json"]:
            schema = f"-schema={stage.directory}/schema.json"
            printed += stage.quorate("grid", "show", f"-format={form}", schema, "logs")
    expect(not re.search("[\x1b\x9b]|\nforged", printed + stage.log("watch")), "all is escaped", repr(printed))
    stage.until("the hosts keep version 4", lambda: in_effect(stage).startswith("version = 4"))


def changing_the_key_applies_the_change(stage: Stage) -> None:
    stage.quorate("kv", "put", KEY, descriptor(5, "c", PARSERS))
    stage.until_status("^/ +c +running", r"^/parse\[1\] +b +running +[1-9]", "Version 5 is in place")
    lines_flow(stage)


def all_hosts_roll_to_a_new_build(stage: Stage) -> None:
    schema = stage.directory / "next.json"
    schema.write_bytes(subprocess.run([*NEXT_BUILD, stage.program, "schema"], check=True, capture_output=True).stdout)
    text, arguments = descriptor(6, "c", PARSERS), [f"-schema={schema}", "logs", "-"]
    plan = stage.quorate("grid", "plan", *arguments, text=text)
    builds = re.search(r'builds = \["\w+", "(\w+)"\]', plan)
    expect(builds, "the plan names the line that the descriptor needs", plan)
    stage.says("state /count/total is new", "grid", "apply", "-wait=0", *arguments, text=f"{builds[0]}\n{text}")
    stage.until_status(*ALL_ALIVE, "Version 6 is in place")
    for name in HOSTS[:3]:
        stage.processes[name].send_signal(signal.SIGINT)
        expect(stage.processes[name].wait(SECONDS_MAX) == 0, f"{name} leaves")
        stage.start_host(name, *NEXT_BUILD)
        stage.until_status(rf"^{name} +127\S+ +{builds[1]} .* alive$", "Version 6 is in place")
        lines_flow(stage)


def the_outputs_are_those_of_the_reference_runner(stage: Stage) -> None:
    stage.processes["feed"].send_signal(signal.SIGINT)
    stage.until("feed has ended", lambda: stage.processes["feed"].poll() is not None)
    expect("the hosts gave the results of the reference runner" in stage.log("feed"), "the outputs are right")
    stage.until_status(r"\A(?![\s\S]*^feed )", "Version 6 is in place")


def idle_hosts_write_nothing(stage: Stage) -> None:
    def is_quiet() -> bool:
        before, _, after = log_index(), time.sleep(QUIET_SECONDS), log_index()
        return before == after

    log_index = lambda: stage.http("agent/self")["Stats"]["raft"]["last_log_index"]  # noqa: E731
    stage.until("the servers' log stands still", is_quiet)


def the_servers_lose_all_and_their_index_falls(stage: Stage) -> None:
    stage.start_new_cluster()
    stage.until_status(*ALL_ALIVE[:3], "there is no descriptor in the store")
    stage.until("the hosts keep version 6", lambda: in_effect(stage).startswith("version = 6"))
    stage.apply(descriptor(7, "b"))
    stage.until("watch has seen it", lambda: "Version 7 is in place" in stage.log("watch"))
    stage.processes["watch"].send_signal(signal.SIGINT)
    expect(stage.processes["watch"].wait(SECONDS_MAX) == 0, "watch ends with 0")


def a_poison_signal_shows_in_the_outlet_and_the_status(stage: Stage) -> None:
    stage.start_host("strict", *NEXT_BUILD, "STRICT=1")
    stage.until_status("^strict .* alive$")
    stage.apply(descriptor(8, "strict"))
    stage.start_host("feed", *NEXT_BUILD)
    stage.until("the outlet has reported it", lambda: "must have three words" in stage.log("feed"))
    poison = 'is stuck: .*must have three words.*"99 sh"'
    stage.until_status(poison)
    stage.says(poison, "grid", "status", "logs", code=2)


STEPS = [
    a_plan_needs_only_a_schema,
    hosts_are_services_with_checks,
    apply_starts_and_moves_subsystems,
    show_joins_the_counters_of_all_hosts,
    apply_refuses_what_hosts_would,
    a_host_is_killed_and_the_agent_of_another,
    the_store_is_not_trusted,
    changing_the_key_applies_the_change,
    all_hosts_roll_to_a_new_build,
    the_outputs_are_those_of_the_reference_runner,
    idle_hosts_write_nothing,
    the_servers_lose_all_and_their_index_falls,
    a_poison_signal_shows_in_the_outlet_and_the_status,
]
