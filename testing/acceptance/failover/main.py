"""Plays the scenarios, each in a process with a network of its own. `run` says how to start this.

Times are printed. Only those beyond `SECONDS_MAX` fail, since machines are shared.
"""

import argparse
import concurrent.futures
import faulthandler
import json
import os
import pathlib
import shutil
import statistics
import subprocess
import sys
import tempfile
import traceback

# They register their scenarios. The longest come first, so that none is left to run alone at the end.
import admission  # noqa: F401
import applications  # noqa: F401
import commands  # noqa: F401
import fencing  # noqa: F401
import guarantee  # noqa: F401
import leases  # noqa: F401
import local_ports  # noqa: F401
import losses  # noqa: F401
import obstacles  # noqa: F401
import partitions  # noqa: F401
import pitfalls  # noqa: F401
import random_faults  # noqa: F401
import rebuilds  # noqa: F401
import reconnects  # noqa: F401
import reports  # noqa: F401
import restarts  # noqa: F401
import routes  # noqa: F401
import scenarios  # noqa: F401
import waiting  # noqa: F401
from databases import IS_MARIADB, install_mysql, make_template, topology
from lib import network
from server import ACCEPTANCE, DIE_WITH_PARENT, ServerError, exit_on_sigterm
from stage import SCENARIOS, Stage

ROUNDS = int(os.environ.get("ROUNDS", "1"))
# Scenarios mostly wait, but MySQL takes long to start. For medians they run alone.
TOGETHER = 1 if ROUNDS > 1 else 4 if IS_MARIADB else 2
# A scenario that takes this long hangs. Its process prints the stack of each thread, and exits.
SCENARIO_SECONDS_MAX = 400
LOG_LINES_SHOWN = 40
# What each change is tested with on MySQL: one scenario for each thing that differs from MariaDB.
CORE = [
    "appliers-stopped", "semi-sync-takeovers", "pool-without-proxy", "old-primary-restored", "primary-cut-off",
    "rebuild-by-command", "death-after-reconnect",
]  # fmt: skip
# MariaDB starts sooner, so it also gets the basic faults.
CORE += [
    "kill", "freeze", "full-disk", "kill-with-leader", "leader-dies-in-hook", "graceful-takeovers", "old-primary-returns",
    "semi-sync", "chain-loses-middle", "quorate-cut-off", "both-crash-and-replica-returns-first", "gap-in-second-domain",
    "planned-changes", "votes-and-acknowledgements", "route-follows", "route-leaves-frozen-primary", "route-outlasts-quorum",
    "primary-goes-on-alone", "privileges-are-flushed-everywhere", "rebuilt-server-lacks-rows",
    "remote-client-waits-for-a-local-one-too",
] * IS_MARIADB  # fmt: skip


def play(name: str, directory: pathlib.Path, template: pathlib.Path) -> tuple[bool, str, dict[str, float]]:
    """Plays a scenario once. Returns whether all held, what there is to say, and the times."""
    directory.mkdir()
    if not os.environ.get("KEEP_LOGS"):
        # So no server waits for a disk that the others keep busy.
        subprocess.run(["mount", "-t", "tmpfs", "tmpfs", directory], check=True)
    function, options, servers = SCENARIOS[name]
    if function.__module__ != "random_faults":
        faulthandler.dump_traceback_later(SCENARIO_SECONDS_MAX, exit=True)
    stage = Stage(directory, template, options, servers)
    with topology(stage.databases):
        try:
            function(stage, *stage.databases)
            return True, stage.counts, stage.seconds
        except Exception:  # noqa: BLE001
            logs = [agent.log_tail(LOG_LINES_SHOWN) for agent in stage.agents]
            return False, "\n".join([traceback.format_exc(), *logs]), stage.seconds
        finally:
            stage.end()


def play_apart(*arguments) -> tuple[bool, str, dict[str, float]]:
    """The same in a new process."""
    command = [*DIE_WITH_PARENT, sys.executable, "-B", __file__, "--play", *arguments]
    ended = subprocess.run(command, capture_output=True, text=True)
    return json.loads(ended.stdout) if ended.returncode == 0 else (False, ended.stderr, {})


def play_all(names: list[str], work: pathlib.Path) -> int:
    """Prints a line for each scenario, and returns how many have failed."""
    template, failed = make_template(work), 0
    pool = concurrent.futures.ThreadPoolExecutor(TOGETHER)
    try:
        plays = {it: [pool.submit(play_apart, it, work / f"{it}-{n}", template) for n in range(ROUNDS)] for it in names}
        for name, rounds in plays.items():
            results = [it.result() for it in rounds]
            holds, text, seconds = min(results, key=lambda result: result[0])
            median = lambda what: statistics.median(it[2][what] for it in results if what in it[2])  # noqa: E731
            times = "".join(f"{what}: {median(what):.2f} s; " for what in seconds)
            print(f"{'ok' if holds else 'FAILED'}: {name}: {times}{text}", flush=True)
            failed += not holds
    finally:
        pool.shutdown(cancel_futures=True)
    return failed


def main() -> int:
    """Returns the exit code."""
    parser = argparse.ArgumentParser(prog="testing/acceptance/failover/run main")
    parser.add_argument("--only", action="append", choices=SCENARIOS, help="play only this scenario")
    parser.add_argument("--core", dest="only", action="store_const", const=CORE, help="play only the most important ones")
    parser.add_argument("--keep", action="store_true", help="keep the logs of all servers")
    parser.add_argument("--play", nargs=3, help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    if arguments.play:
        network.enter()
        name, *paths = arguments.play
        print(json.dumps(play(name, *map(pathlib.Path, paths))))
        return 0
    subprocess.run([ACCEPTANCE / "lib/install", "haproxy", "bind9-dnsutils", "iproute2", "mariadb-backup", "rsync"], check=True)
    names, work = arguments.only or list(SCENARIOS), pathlib.Path(tempfile.mkdtemp(prefix="failover-"))
    if "last-step-of-upgrade" in names:
        install_mysql("mysql-9")
    os.environ["KEEP_LOGS"] = "1" * arguments.keep
    try:
        failed = play_all(names, work)
    finally:
        if arguments.keep:
            print(f"the logs are in {work}")
        else:
            shutil.rmtree(work)
    print(f"{len(names) - failed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    exit_on_sigterm()
    try:
        sys.exit(main())
    except ServerError as error:
        sys.exit(f"testing/acceptance/failover: {error}")
