"""Runs an acceptance program with strace on each of Quorate's agents, and finds the HTTP requests that they received.

Unlike a proxy, this needs no change to the program, and follows it into its network namespaces. It can't see through TLS.
"""

import contextlib
import dataclasses
import http.client
import io
import os
import pathlib
import re
import subprocess
from collections.abc import Iterator

from server import ACCEPTANCE, QUORATE_BIN

# With --daemonize, the agent keeps the process id that its program signals.
WRAPPER = """#!/bin/sh
[ "$1" = agent ] || exec "{binary}" "$@"
exec strace --daemonize --follow-forks --seccomp-bpf --quiet=all --signal=none --successful-only --decode-fds=path \\
    --strings-in-hex=non-ascii-chars --string-limit=65536 --trace=recvfrom,sendto,writev \\
    --output="{directory}/$(date +%s%N).trace" "{binary}" "$@"
"""
CALL = re.compile(r'\d+ +(?P<name>\w+)\(\d+<socket:\[(?P<socket>\d+)\]>, (?:\[\{iov_base=)?"(?P<data>(?:[^"\\]+|\\.)*+)"')
STATUS = re.compile(r"HTTP/1\.[01] ([2-5]\d\d) ")
REQUEST_LINE = re.compile(rb"([A-Z]+) (/v1/\S*) HTTP/1\.[01]\r\n")


@dataclasses.dataclass
class Received:
    """A request. It has no status if its connection ended before the answer."""

    method: str
    target: str
    headers: http.client.HTTPMessage
    body: bytes
    status: int | None


def trace(program: list[str], directory: pathlib.Path) -> int:
    """Runs the program with its arguments, leaves a trace for each agent in the directory, and returns the exit code."""
    wrapper = directory / "quorate"
    wrapper.write_text(WRAPPER.format(binary=os.path.abspath(QUORATE_BIN), directory=directory))
    wrapper.chmod(0o755)
    return subprocess.call([ACCEPTANCE / program[0] / "run", *program[1:]], env=os.environ | {"QUORATE_BIN": str(wrapper)})


def requests(directory: pathlib.Path) -> Iterator[Received]:
    """The requests in all traces, in the order of their answers."""
    for file in sorted(directory.glob("*.trace")):
        for message, status in messages(file):
            stream = io.BytesIO(message)
            if line := REQUEST_LINE.fullmatch(stream.readline()):
                # Tests send broken requests on purpose, and kill clients in the middle of one.
                with contextlib.suppress(ValueError, http.client.HTTPException):
                    headers = http.client.parse_headers(stream)
                    body = unchunked(stream) if headers["Transfer-Encoding"] == "chunked" else stream.read()
                    if len(body) >= int(headers["Content-Length"] or 0):
                        yield Received(line[1].decode(), line[2].decode(), headers, body, status)


def messages(file: pathlib.Path) -> Iterator[tuple[bytes, int | None]]:
    """What arrived on a socket before each answer, with the answer's status."""
    unanswered: dict[str, bytearray] = {}
    with file.open() as lines:
        for call in filter(None, map(CALL.match, lines)):
            if call["name"] == "recvfrom":
                data = call["data"].encode().decode("unicode_escape").encode("latin-1")
                unanswered.setdefault(call["socket"], bytearray()).extend(data)
            elif status := STATUS.match(call["data"]):
                yield bytes(unanswered.pop(call["socket"], b"")), int(status[1])
    yield from ((bytes(message), None) for message in unanswered.values())


def unchunked(stream: io.BytesIO) -> bytes:
    body = b""
    while size := int(stream.readline(), 16):
        body += stream.read(size)
        stream.readline()
    return body
