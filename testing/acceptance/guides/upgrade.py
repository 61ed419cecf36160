"""docs/guides/upgrade.md: a cluster is upgraded, goes back, and is upgraded for good, without losing a write.

QUORATE_BIN_424b236e names the previous release. Without it, the binary under test stands in for that.
"""

import os
import pathlib

import machines
from page import QUORATE_BIN, ROOT, Page, Shell, becomes, check, follow, wait_until

PREVIOUS_BIN = os.environ.get("QUORATE_BIN_424b236e", QUORATE_BIN)
SERVERS = ["s1", "s2", "s3"]
COMMON = 'data_dir = "/var/lib/quorate"\nretry_join = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]\n'
COMMON += 'encrypt = "pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s="\n'
INSTALL = """
id quorate || useradd --system --user-group quorate
install /shared/bin/previous /usr/local/bin/quorate
install /shared/bin/current quorate.new
install -D -m 644 quorate.hcl /etc/quorate/quorate.hcl
install -m 644 quorate.service /etc/systemd/system
systemctl daemon-reload
systemctl start quorate
"""


def install(shells: dict[str, Shell]) -> None:
    for number, (name, shell) in enumerate(shells.items(), 1):
        role = "server = true\nbootstrap_expect = 3\n" if name in SERVERS else ""
        (shell.directory / "quorate.hcl").write_text(f'{COMMON}{role}bind_addr = "10.0.0.{number}"\n')
        (shell.directory / "quorate.service").write_text((ROOT / "docs/operating/quorate.service").read_text())
        shell.run(INSTALL)
    wait_until("the servers are healthy", lambda: "Tolerance: 1" in shells["s1"].attempt("quorate operator autopilot health")[1])


def story(page: Page, directory: pathlib.Path) -> None:
    with machines.boot(directory, {"previous": PREVIOUS_BIN, "current": QUORATE_BIN}) as shells:
        s1, app1 = shells["s1"], shells["app1"]
        written = []

        def replace(names: list[str], block: str, binary: str) -> None:
            """Runs a block on each machine in turn, and writes a key through each one afterwards."""
            for name in names:
                page.run(shells[name], block)
                if name in SERVERS:
                    page.run(shells[name], "raft-health")
                written.append(f"step/{len(written):02}")
                shells[name].run(f"quorate kv put {written[-1]} 1")
            program = "readlink /proc/$(systemctl show --property=MainPID --value quorate)/exe"
            check(f"all run the {binary} binary", all(shells[name].run(program) == f"/shared/{binary}\n" for name in names))
            check("no write is lost", app1.run("quorate kv get -keys step/").split() == written)

        install(shells)
        page.run(s1, "snapshot save")
        replace([*SERVERS, "app1"], "quorate.new validate", "current")
        page.repeat(s1, "upgrade status")
        replace(["app1", *SERVERS], "quorate.previous validate", "previous")
        replace(SERVERS, "quorate.new validate", "current")
        page.run(s1, "upgrade finalize")
        becomes("all four are members", lambda: s1.run("quorate members").count("alive") == 4)


follow("upgrade", story)
