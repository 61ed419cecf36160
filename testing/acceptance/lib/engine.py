"""A Docker engine for one acceptance program: in a temporary directory, without a network, and gone with the program.

It is Debian's docker.io, installed if it is missing. No registry is needed: images are made from this machine's files.
"""

import os
import pathlib
import shutil
import subprocess
import sys
import time

from server import DIE_WITH_PARENT

READY_SECONDS_MAX = 60


def install() -> None:
    """Installs the engine and a static busybox where they are missing."""
    # An engine from a different package will do. The call then only waits for an installation that is under way.
    is_there = shutil.which("dockerd") and os.path.exists("/bin/busybox")
    packages = [] if is_there else ["docker.io", "busybox-static"]
    subprocess.run([pathlib.Path(__file__).parent / "install", *packages], check=True)


def start(directory: str) -> subprocess.Popen:
    """Starts an engine that touches nothing outside `directory`. DOCKER_HOST names it from here on."""
    os.environ["DOCKER_HOST"] = f"unix://{directory}/socket"
    command = [*DIE_WITH_PARENT, "dockerd", "--iptables=false", "--ip6tables=false", "--bridge=none"]
    command += ["--storage-driver=vfs", f"--data-root={directory}/images", f"--exec-root={directory}/running"]
    command += [f"--host=unix://{directory}/socket", f"--pidfile={directory}/pid"]
    with open(f"{directory}/engine.log", "w") as log:
        engine = subprocess.Popen(command, stdout=log, stderr=log)
    give_up = time.monotonic() + READY_SECONDS_MAX
    while docker("info", check=False).returncode != 0:
        if time.monotonic() > give_up or engine.poll() is not None:
            sys.exit("the engine did not start:\n" + pathlib.Path(f"{directory}/engine.log").read_text()[-2000:])
        time.sleep(0.1)  # polling interval; the loop ends on a condition
    return engine


def docker(*arguments: str, check: bool = True, **options) -> subprocess.CompletedProcess:
    """Runs a command of Docker's client."""
    return subprocess.run(["docker", *arguments], check=check, capture_output=True, **options)


def make_image(tree: pathlib.Path, name: str) -> None:
    """Makes an image of a directory."""
    archive = subprocess.run(["tar", "-C", str(tree), "-c", "."], check=True, capture_output=True).stdout
    docker("import", "-", name, input=archive)
