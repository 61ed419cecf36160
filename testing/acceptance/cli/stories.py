"""Commands that run for a while. Each story gets a `Side` of run, and returns what is compared with the other sides."""

import json
import os
import re
import signal
import tarfile
import time

# A lost lock is noticed immediately; Consul's server needs some seconds to leave.
SECONDS_MAX = 30


def eventually(condition):
    """The first true value of `condition()`."""
    give_up = time.monotonic() + SECONDS_MAX
    while not (found := condition()):
        if time.monotonic() > give_up:
            raise AssertionError(f"{condition.__name__} never became true")
        time.sleep(0.05)  # polling interval; the loop ends on a condition
    return found


def is_running(pid: int) -> bool:
    """Whether a process that is not our child is running. A zombie is not."""
    try:
        with open(f"/proc/{pid}/stat") as file:
            return file.read().rpartition(")")[2].split()[0] != "Z"
    except FileNotFoundError:
        return False


def ended(side, process) -> tuple[int, str, str]:
    output, errors = process.communicate(timeout=SECONDS_MAX)
    # Consul's program forwards signals to its child, which may have just ended.
    errors = re.sub(rb"Warning, could not forward signal.*\n", b"", errors)
    return process.returncode, side.normal(output), side.normal(errors)


def held(side, name: str, flags: str = ""):
    """Starts a command that holds a lock. Returns the process of `lock` and the process ID of the command."""
    file = side.directory / name
    # Consul's program forwards SIGINT. If that ended the command, the program might never notice its own shutdown.
    script = f'trap "" INT; echo $$ >{file}.new; mv {file}.new {file}; exec sleep 1000'
    process = side.start(f"lock {flags} {{p}}{name} '{script}'")

    def runs():
        return file.exists()

    eventually(runs)
    return process, int(file.read_text())


def at_the_end(side, process, child: int):
    code, output, errors = ended(side, process)
    output = output.replace(f"pid {child}", "pid CHILD")
    return code, output, errors, "the child has ended" if not is_running(child) else "the child is still running"


def after_the_loss(side, process, child: int):
    """Consul reports success for a command that it has killed, and doesn't say why."""
    code, output, errors, outcome = at_the_end(side, process, child)
    lost = "The lock was lost, so the command was ended\n"
    assert (code, lost in errors) == ((2, True) if side.program == "quorate" else (0, False)), (code, errors)
    return output, errors.replace(lost, ""), outcome


def lose(side, name: str) -> None:
    """Destroys the session that holds a lock."""
    session = side.ask("GET", f"/v1/kv/{side.prefix}{name}/.lock")[0]["Session"]
    side.ask("PUT", f"/v1/session/destroy/{session}", b"")


def lock_with_a_killed_session(side):
    """The session of a held lock is destroyed: `lock` ends its command and exits."""
    process, child = held(side, "killed")
    lose(side, "killed")
    return after_the_loss(side, process, child)


def lock_with_a_killed_session_and_exit_code(side):
    """The same with -child-exit-code."""
    process, child = held(side, "killed-code", "-verbose -child-exit-code")
    lose(side, "killed-code")
    return after_the_loss(side, process, child)


def lock_whose_key_is_deleted(side):
    """The lock is lost when its key is deleted, though the session still exists."""
    process, child = held(side, "deleted", "-verbose")
    side.ask("DELETE", f"/v1/kv/{side.prefix}deleted/.lock")
    return after_the_loss(side, process, child)


def lock_that_is_interrupted(side):
    process, child = held(side, "interrupted", "-verbose")
    process.send_signal(signal.SIGINT)
    return at_the_end(side, process, child)


def watch_with_a_handler(side):
    """The handler gets the first answer and each change on its standard input. SIGINT ends the watch."""
    file = side.directory / "handled"
    side.ask("PUT", f"/v1/kv/{side.prefix}handled", b"one")
    process = side.start(f"watch -type=key -key={{p}}handled 'echo $$ >{file}.pid; cat >>{file}'")

    def lines():
        return file.read_text().splitlines() if file.exists() else []

    def first():
        return len(lines()) == 1

    def second():
        return len(lines()) == 2

    def handler_is_gone():
        return not os.path.exists(f"/proc/{int(file.with_suffix('.pid').read_text())}")

    eventually(first)
    side.ask("PUT", f"/v1/kv/{side.prefix}handled", b"two")
    eventually(second)
    eventually(handler_is_gone)
    process.send_signal(signal.SIGINT)
    return ended(side, process), side.normal(file.read_bytes())


def monitor_until_interrupted(side):
    """The log arrives as it is written, even after a silence. SIGINT ends the command normally."""
    process = side.start("monitor -log-level=debug")
    os.set_blocking(process.stdout.fileno(), False)
    output = b""

    def says(mark):
        nonlocal output
        output += process.stdout.read() or b""
        return f"{side.own_id}-{mark}".encode() in output

    def says_what_is_asked():
        # Requests from before the log is followed do not appear.
        side.ask("GET", f"/v1/agent/services?{side.own_id}-now")
        return says("now")

    def says_what_is_asked_late():
        return says("late")

    eventually(says_what_is_asked)
    # The silence itself is the test: it is longer than a server takes to call a connection idle.
    time.sleep(1)
    side.ask("GET", f"/v1/agent/services?{side.own_id}-late")
    eventually(says_what_is_asked_late)
    os.set_blocking(process.stdout.fileno(), True)
    process.send_signal(signal.SIGINT)
    code, _, errors = ended(side, process)
    return code, errors


def round_trip_times(side):
    """Between nodes whose coordinates are known."""
    for node, seconds in (("rtt-a", 0.0), ("rtt-b", 0.0123456)):
        side.ask("PUT", "/v1/catalog/register", json.dumps({"Node": node, "Address": "10.0.0.1"}).encode())
        coordinate = {"Vec": [seconds, 0, 0, 0, 0, 0, 0, 0], "Height": 0.00001}
        side.ask("PUT", "/v1/coordinate/update", json.dumps({"Node": node, "Coord": coordinate}).encode())

    def both_known():
        return {"rtt-a", "rtt-b"} <= {known["Node"] for known in side.ask("GET", "/v1/coordinate/nodes")}

    eventually(both_known)
    lines = ["rtt rtt-a rtt-b", "rtt RTT-B rtt-a", "rtt rtt-a rtt-a", "rtt rtt-a nope", "rtt nope rtt-a"]
    outcomes = [ended(side, side.start(line)) for line in lines]
    for node in ("rtt-a", "rtt-b"):
        side.ask("PUT", "/v1/catalog/deregister", json.dumps({"Node": node}).encode())
    return outcomes


def debug_to_the_end(side):
    """The shortest recording of everything, under its default name: the files, their index, and whole metrics."""
    code, _, errors = ended(side, side.start("debug -duration=10s -interval=5s"))
    (path,) = side.directory.glob("consul-debug-????-??-??T??-??-??*")
    top = path.name.removesuffix(".tar.gz")
    with tarfile.open(path) as archive:
        files = {file.name.removeprefix(top): archive.extractfile(file).read() for file in archive if file.isfile()}
    metrics, _ = json.JSONDecoder().raw_decode(files["/metrics.json"].decode())
    return code, "Error" in errors, sorted(files), json.loads(files["/index.json"]), sorted(metrics)


STORIES = [
    debug_to_the_end,
    round_trip_times,
    lock_with_a_killed_session,
    lock_with_a_killed_session_and_exit_code,
    lock_whose_key_is_deleted,
    lock_that_is_interrupted,
    watch_with_a_handler,
    monitor_until_interrupted,
]


def leave(side):
    """The agent stops normally. This story has its own server."""
    code, output, errors = ended(side, side.start("leave"))
    return code, output, errors, f"the agent ends with {side.server.process.wait(SECONDS_MAX)}"
