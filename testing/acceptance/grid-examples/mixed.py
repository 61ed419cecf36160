"""Hosts of the last release and of this one in one grid, while lines flow."""

import signal
import subprocess

import story
from lib import reference
from stage import ROOT, SECONDS_MAX, Stage, expect

RELEASE = "058a797"
SOURCE = reference.cache_directory() / f"log-analyser-{RELEASE}"
RELEASED = f"{SOURCE}/target/debug/examples/log_analyser"


def build_released() -> None:
    if not (SOURCE / "Cargo.lock").exists():
        SOURCE.mkdir(parents=True, exist_ok=True)
        tree = subprocess.run(["git", "archive", RELEASE], cwd=ROOT, check=True, stdout=subprocess.PIPE)
        subprocess.run(["tar", "-x"], cwd=SOURCE, input=tree.stdout, check=True)
    command = ["cargo", "build", "--quiet", "--target-dir=target", "--package=quorate-grid", "--example=log_analyser"]
    subprocess.run(command, cwd=SOURCE, check=True)


def arrange(stage: Stage, version: int, root: str, count: str) -> None:
    place = f'place "/count" {{ host = "{count}" on_death = "restore" }}'
    stage.apply(story.descriptor(version, root, f"{place}\n{story.PARSERS}"))
    story.lines_flow(stage)


def replace(stage: Stage, name: str, how: signal.Signals, program: str | None) -> None:
    stage.processes[name].send_signal(how)
    code = stage.processes[name].wait(SECONDS_MAX)
    expect(code == 0 or how == signal.SIGKILL, f"{name} leaves")
    stage.until_status(f"its place is host {name}, which is not running")
    story.lines_flow(stage)
    stage.start_host(name, program=program)
    stage.until_status(*story.ALL_ALIVE, "is in place")
    story.lines_flow(stage)


def released_hosts_run_a_grid(stage: Stage) -> None:
    stage.start_new_cluster()
    for name in story.HOSTS:
        stage.start_host(name, program=RELEASED)
    stage.until_status(*story.ALL_ALIVE)
    arrange(stage, 1, "a", "b")


def a_released_host_calls_a_new_one(stage: Stage) -> None:
    replace(stage, "b", signal.SIGINT, None)


def subsystems_move_in_both_directions(stage: Stage) -> None:
    arrange(stage, 2, "b", "c")


def released_hosts_restore_what_a_new_one_has_stored(stage: Stage) -> None:
    replace(stage, "b", signal.SIGKILL, None)


def new_hosts_restore_what_a_released_one_has_stored(stage: Stage) -> None:
    replace(stage, "a", signal.SIGINT, None)
    replace(stage, "c", signal.SIGKILL, None)


def a_host_goes_back_to_the_release(stage: Stage) -> None:
    replace(stage, "b", signal.SIGINT, RELEASED)
    replace(stage, "c", signal.SIGKILL, None)


def no_output_has_changed(stage: Stage) -> None:
    stage.processes["feed"].send_signal(signal.SIGINT)
    stage.processes["feed"].wait(SECONDS_MAX)
    expect("the hosts gave the results of the reference runner" in stage.log("feed"), "the outputs are right")


STEPS = [
    released_hosts_run_a_grid,
    a_released_host_calls_a_new_one,
    subsystems_move_in_both_directions,
    released_hosts_restore_what_a_new_one_has_stored,
    new_hosts_restore_what_a_released_one_has_stored,
    a_host_goes_back_to_the_release,
    no_output_has_changed,
]
