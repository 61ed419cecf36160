#!/usr/bin/env python3
"""The reference: a Consul 1.13.9 binary, built from its Go module unless one is given.

It comes from the Go module proxy as source, under the MPL. Building takes a few minutes and about 2 GB of Go cache. The
result is kept, so each machine does it only once.

As a library: `reference.binary()` returns the path. As a command it prints the path, for shell programs:

    CONSUL_BIN=$(testing/acceptance/lib/reference.py)

Environment:
    CONSUL_BIN                use this binary and build nothing
    ACCEPTANCE_CACHE          where the built binary is kept; by default target/acceptance of this checkout
"""

import fcntl
import functools
import json
import os
import pathlib
import subprocess
import sys
import tempfile

VERSION = "1.13.9"
# This release is downloaded as Debian built it.
DEBIAN_VERSION = "1.8.7"
MODULE = "github.com/hashicorp/consul"
# These releases need a newer `api` module than their go.mod names.
API_VERSIONS = {"1.8.19": "1.9.1"}
# Three minutes on two idle cores; a machine busy with other builds needs several times that.
BUILD_SECONDS_MAX = 45 * 60
# Since Go 1.27, encoding/json words its errors differently than in the Go that these releases were built with.
GO_ENVIRONMENT = os.environ | {"GOEXPERIMENT": "nojsonv2"}


class NoReference(Exception):
    """There is no reference binary and none could be built."""


@functools.cache
def binary(version: str = VERSION) -> pathlib.Path:
    """The path of a runnable Consul of this version, built on the first call on a machine."""
    given = os.environ.get("CONSUL_BIN")
    if given and version == VERSION:
        return _checked(pathlib.Path(given), version)
    kept = cache_directory() / f"consul-{version}"
    kept.parent.mkdir(parents=True, exist_ok=True)
    with open(f"{kept}.lock", "w") as lock:
        # Two acceptance programs may start at once: one builds, the other waits for it here.
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not kept.exists() and version == DEBIAN_VERSION:
            subprocess.run([pathlib.Path(__file__).with_name("debian-consul"), kept], check=True)
        elif not kept.exists():
            _build(kept, version)
    return _checked(kept, version)


@functools.cache
def source() -> pathlib.Path:
    """The directory with Consul's source, from the Go module proxy or Go's cache."""
    with tempfile.TemporaryDirectory(prefix="reference-") as directory:
        return pathlib.Path(json.loads(_go(directory, "mod", "download", "-json", f"{MODULE}@v{VERSION}"))["Dir"])


def cache_directory() -> pathlib.Path:
    """Where the built binary is kept between runs."""
    checkout = pathlib.Path(__file__).resolve().parents[3]
    return pathlib.Path(os.environ.get("ACCEPTANCE_CACHE", checkout / "target/acceptance"))


def _build(target: pathlib.Path, version: str) -> None:
    print(f"building {MODULE}@v{version} into {target}; this takes a few minutes, but only once", file=sys.stderr)
    with tempfile.TemporaryDirectory(prefix="reference-") as directory:
        fresh = pathlib.Path(f"{target}.new")
        # `go build PACKAGE` needs a module that requires it; an empty one does.
        _go(directory, "mod", "init", "reference")
        api = [f"{MODULE}/api@v{API_VERSIONS[version]}"] if version in API_VERSIONS else []
        _go(directory, "get", f"{MODULE}@v{version}", *api)
        # Older releases use internals of Go that its linker now hides.
        _go(directory, "build", "-ldflags=-checklinkname=0", "-o", str(fresh), MODULE)
        fresh.rename(target)


def _go(directory: str, *arguments: str) -> str:
    try:
        done = subprocess.run(
            ["go", *arguments], cwd=directory, env=GO_ENVIRONMENT, capture_output=True, text=True, timeout=BUILD_SECONDS_MAX
        )
    except FileNotFoundError as error:
        raise NoReference("go is not installed; install it or name a Consul 1.13.9 in CONSUL_BIN") from error
    if done.returncode != 0:
        raise NoReference(f"go {' '.join(arguments)}: {done.stderr.strip()[-2000:]}")
    return done.stdout


def _checked(path: pathlib.Path, version: str) -> pathlib.Path:
    try:
        printed = subprocess.run([path, "version"], capture_output=True, text=True, timeout=60).stdout
    except OSError as error:
        raise NoReference(f"{path}: {error}") from error
    first = printed.splitlines()[0] if printed else ""
    if first != f"Consul v{version}":
        raise NoReference(f"{path} is {first or 'not Consul'}; the reference is Consul v{version}")
    return path


if __name__ == "__main__":
    try:
        print(binary())
    except NoReference as error:
        sys.exit(f"testing/acceptance/lib/reference.py: {error}")
