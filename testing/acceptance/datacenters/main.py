"""Plays the scenarios, each in a process with a network of its own. `run` says how to start this."""

import argparse
import concurrent.futures
import faulthandler
import importlib
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import time
import traceback

from lib import network
from server import DIE_WITH_PARENT, exit_on_sigterm
from story import LONG_SCENARIOS, SCENARIOS
from wan import Wan

# They register their scenarios. The longest come first, so that none is left to run alone at the end.
MODULES = [
    "sites",
    "lost_site",
    "lost_primary",
    "outages",
    "acls",
    "revocations",
    "membership",
    "certificates",
    "gossip_keys",
    "queries",
    "prefixes",
    "budgets",
    "guide",
]
# Scenarios mostly wait.
TOGETHER = 4
# A scenario that takes this long hangs. Its process prints the stack of each thread, and exits.
SCENARIO_SECONDS_MAX = 400
LOG_LINES_SHOWN = 15


def play(name: str, directory: pathlib.Path) -> int:
    """Plays a scenario in this process, and returns the exit code."""
    if name not in LONG_SCENARIOS:
        faulthandler.dump_traceback_later(SCENARIO_SECONDS_MAX, exit=True)
    wan = Wan(directory)
    try:
        SCENARIOS[name](wan)
        return 0
    except Exception:  # noqa: BLE001
        print(traceback.format_exc(), *(node.log_tail(LOG_LINES_SHOWN) for node in wan.nodes), sep="\n")
        return 1
    finally:
        wan.end()


def play_apart(name: str, work: pathlib.Path, options: list[str]) -> bool:
    """Plays a scenario in a new process, prints the outcome, and returns whether it has passed."""
    directory, started = work / name, time.monotonic()
    directory.mkdir()
    command = [*DIE_WITH_PARENT, sys.executable, "-B", __file__, *options, "--play", SCENARIOS[name].__module__, directory, name]
    ended = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    verdict = "FAILED" if ended.returncode else "ok"
    print(f"{verdict}: {name}, {time.monotonic() - started:.0f} s\n{ended.stdout}", end="", flush=True)
    return ended.returncode == 0


def prepare() -> argparse.Namespace:
    """Reads the arguments, and loads the scenarios. A process that plays one loads only its module."""
    parser = argparse.ArgumentParser(prog="testing/acceptance/datacenters/run")
    parser.add_argument("names", nargs="*", metavar="NAME", help="play only these scenarios")
    parser.add_argument("--list", action="store_true", help="list the scenarios")
    parser.add_argument("--keep", action="store_true", help="keep the logs and data of all agents, on the disk")
    parser.add_argument("--play", nargs=2, help=argparse.SUPPRESS)
    given = parser.parse_args()
    if given.play:
        network.enter()
    for module in given.play[:1] if given.play else MODULES:
        importlib.import_module(module)
    if unknown := set(given.names) - SCENARIOS.keys():
        parser.error(f"there is no scenario {', '.join(sorted(unknown))}")
    return given


def main() -> int:
    """Returns the exit code."""
    given = prepare()
    if given.list:
        for name, function in SCENARIOS.items():
            print(f"{name:<28}{'long' * (name in LONG_SCENARIOS):<6}{str(function.__doc__).splitlines()[0]}")
        return 0
    if given.play:
        directory = pathlib.Path(given.play[1])
        if not given.keep:
            # So no server waits for a disk that other programs keep busy.
            subprocess.run(["mount", "-t", "tmpfs", "tmpfs", directory], check=True)
        return play(given.names[0], directory)
    names = given.names or [name for name in SCENARIOS if os.environ.get("LONG") or name not in LONG_SCENARIOS]
    work = pathlib.Path(tempfile.mkdtemp(prefix="datacenters-"))
    pool = concurrent.futures.ThreadPoolExecutor(TOGETHER)
    try:
        results = list(pool.map(lambda name: play_apart(name, work, ["--keep"] * given.keep), names))
    finally:
        pool.shutdown(cancel_futures=True)
        if given.keep:
            print(f"the logs are in {work}")
        else:
            shutil.rmtree(work)
    print(f"{results.count(True)} passed, {results.count(False)} failed")
    return int(not all(results))


if __name__ == "__main__":
    exit_on_sigterm()
    sys.exit(main())
