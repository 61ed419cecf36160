"""Every command that a remedy names must work as typed, once its placeholders are filled in."""

import re
import shlex
import subprocess

from machines import SECONDS_MAX, TOKEN, Site, quorate
from server import ACCEPTANCE, DIE_WITH_PARENT, QUORATE_BIN

ROOT = ACCEPTANCE.parents[1]
SOURCES = [*(ROOT / "crates/server/doctor/src").rglob("*.rs"), ROOT / "crates/quorate/src/agent/expiry/sources.rs"]
SNAPSHOT = ROOT / "crates/quorate/fixtures/releases/090f572/archive.snap"
PLACEHOLDERS = {"PATH": "data", "FILE": "file", "ADDRESS": "127.0.0.1", "DATACENTER": "dc1", "TOKEN": TOKEN, "{}": TOKEN}
PLACEHOLDERS["=KEY"] = "=pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s="
# A command has accepted its arguments once it calls the agent or systemd, which are not there, or reads a server's data.
ACCEPTED = re.compile(r"(?i)connection refused|no systemd unit|agent running|raft contains no Raft log")


def commands_in_remedies() -> list[str]:
    text = re.sub(r"\\\n\s*", "", "".join(path.read_text() for path in SOURCES))
    code = "\n".join(line for line in text.splitlines() if not line.lstrip().startswith("//"))
    return sorted(set(re.findall(r'\bquorate ([a-z][^`"]*)', code)))


def the_commands_in_remedies_work_as_typed(site: Site) -> None:
    host = site.lab.add_host()
    commands = commands_in_remedies()
    assert "snapshot save FILE" in commands, commands
    for number, line in enumerate(commands):
        directory = site.directory / str(number)
        (directory / "data").mkdir(parents=True)
        (directory / "file").write_text("{}")
        if line.startswith("tls cert"):
            quorate("tls", "ca", "create", cwd=directory)
        if line.startswith("snapshot restore"):
            (directory / "file").write_bytes(SNAPSHOT.read_bytes())
        filled = re.sub("|".join(map(re.escape, PLACEHOLDERS)), lambda found: PLACEHOLDERS[found[0]], line)
        command = host.command(*DIE_WITH_PARENT, "timeout", str(SECONDS_MAX), QUORATE_BIN, *shlex.split(filled))
        options = {"cwd": directory, "env": {"PATH": "/usr/bin:/bin"}, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        with subprocess.Popen(command, text=True, **options) as process:
            said = []
            for text in process.stdout:
                said.append(text)
                if ACCEPTED.search(text):
                    process.terminate()
                    break
            else:
                assert process.wait() == 0, f"quorate {line}: {''.join(said)}"
