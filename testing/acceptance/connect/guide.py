"""The commands of docs/operating/service-identities.md, in order."""

import functools
import os
import pathlib
import re
import subprocess
import tempfile

from lib.checks import SECONDS_MAX
from lib.sidecars import Process, until
from server import ACCEPTANCE, QUORATE_BIN

PAGE = ACCEPTANCE.parents[1] / "docs/operating/service-identities.md"


def prints(command, expected, variables):
    ended = subprocess.run(command, env=os.environ | variables, capture_output=True, text=True, timeout=SECONDS_MAX, check=False)
    printed = ended.stdout + ended.stderr
    assert expected in printed if expected else ended.returncode == 0, printed
    return True


def the_guide_works_as_written():
    follow(PAGE)


def follow(page, **programs):
    """A reader is slower than a script, so each command is repeated until it prints what the guide shows."""
    text, running = page.read_text(), []
    with tempfile.TemporaryDirectory(prefix="acceptance-") as name:
        directory = pathlib.Path(name)
        for program, path in ({"quorate": QUORATE_BIN} | programs).items():
            (directory / program).symlink_to(path)
        for file, content in re.findall(r"```hcl\n# (\S+)\n(.*?)```", text, re.DOTALL):
            (directory / file).write_text(content)
        steps = re.findall(r"^\$ (.*)\n((?:[^$`].*\n)*)", text, re.MULTILINE)
        assert steps
        shell, variables = ["env", "-C", name, "bash", "-c"], {"PATH": f"{name}:{os.environ['PATH']}"}
        try:
            for command, output in steps:
                if command.endswith("&"):
                    running.append(Process(directory / "jobs.log", [*shell, f"exec {command[:-1]}"], variables))
                else:
                    until(f"{command} works", functools.partial(prints, [*shell, command], output.strip(), variables))
        finally:
            for process in running:
                process.end()


TESTS = [the_guide_works_as_written]
