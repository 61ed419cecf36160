"""The machines of the production and upgrade guides, each with a network namespace and a real systemd.

../systemd/run boots a machine, and keeps it until its story ends. As a program, this file is that story: it says where the
machine is, and waits until its input is closed.
"""

import contextlib
import os
import pathlib
import shutil
import subprocess
import sys
from collections.abc import Iterator

from page import ACCEPTANCE, Shell, network
from systemd.machine import Machine

NAMES = ["s1", "s2", "s3", "app1"]
# These machines have no journal.
KEEP_LOG = "[Service]\nStandardOutput=append:/shared/log\nStandardError=append:/shared/log\n"


@contextlib.contextmanager
def boot(directory: pathlib.Path, binaries: dict[str, str], names: list[str] = NAMES) -> Iterator[dict[str, Shell]]:
    """A root shell on each machine, by name. Each of `binaries` is a command in /shared/bin.

    Those are small scripts, because a machine keeps what it installs in memory. The logs end up in `directory`.
    """
    switch = network.Network()
    with contextlib.ExitStack() as stack:
        holders = {}
        for number, name in enumerate(names, 1):
            host = switch.add_host(name)
            host.configure("addr flush dev eth0", f"addr add 10.0.0.{number}/24 dev eth0")
            command = host.command(str(ACCEPTANCE / "systemd/run"), __file__)
            holder = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
            holders[name] = stack.enter_context(holder)
        for program, binary in binaries.items():
            link_or_copy(binary, directory / program)
        shells = {}
        for name, holder in holders.items():
            pid, place = holder.stdout.readline().split()
            machine = Machine(int(pid), pathlib.Path(place))
            stack.callback(shutil.copy, machine.outside / "log", directory / f"{name}.log")
            shells[name] = stack.enter_context(contextlib.closing(log_in(machine)))
            machine.put("/etc/systemd/system/quorate.service.d/log.conf", KEEP_LOG)
            shells[name].run(f"hostname {name}; PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin")
            for program in binaries:
                os.link(directory / program, machine.outside / program)
                script = machine.outside / "bin" / program
                script.write_text(f'#!/bin/sh\nexec /shared/{program} "$@"\n')
                script.chmod(0o755)
        yield shells


def log_in(machine: Machine) -> Shell:
    (machine.outside / "log").touch()
    (machine.outside / "bin").mkdir()
    (machine.outside / "home").mkdir()
    enter = ["nsenter", f"--target={machine.first}", "--mount", "--pid", "--uts", "--ipc", "--cgroup", "--net", "--"]
    return Shell(machine.outside / "home", enter, "/shared/home")


def link_or_copy(source: str, target: pathlib.Path) -> None:
    try:
        os.link(os.path.realpath(source), target)
    except OSError:
        shutil.copy(source, target)


if __name__ == "__main__":
    print(*sys.argv[1:], flush=True)
    sys.stdin.read()
