"""The two programs, built and started: Go's, from this directory, and our example `protoactor_node`."""

import functools
import os
import pathlib
import select
import subprocess

from server import ACCEPTANCE, DIE_WITH_PARENT, free_port

HERE = pathlib.Path(__file__).resolve().parent
# Both programs give up before this, so only one that hangs takes so long.
ANSWER_SECONDS_MAX = 200
LOG_LINES_SHOWN = 30


class NodeError(Exception):
    """A node has ended, or does not answer."""


@functools.cache
def go_program() -> pathlib.Path:
    """Builds the Go program."""
    program = ACCEPTANCE.parents[1] / "target/acceptance/protoactor"
    subprocess.run(["nice", "go", "build", "-p", "1", "-o", program, "."], cwd=HERE, check=True)
    return program


@functools.cache
def our_program() -> pathlib.Path:
    """Finds our example in ACTOR_EXAMPLES, or builds it."""
    if examples := os.environ.get("ACTOR_EXAMPLES"):
        return pathlib.Path(examples, "protoactor_node")
    build = ["cargo", "build", "--quiet", "--release", "-p", "quorate-actor", "--example", "protoactor_node"]
    subprocess.run(build, cwd=ACCEPTANCE.parents[1], check=True)
    return ACCEPTANCE.parents[1] / os.environ.get("CARGO_TARGET_DIR", "target") / "release/examples/protoactor_node"


class Node:
    """A process that answers each line with a line. It keeps its address over kills and starts."""

    def __init__(self, name: str, program: pathlib.Path, directory: str, mode: str = "node", *arguments: str):
        port = free_port()
        self.name, self.address = name, f"127.0.0.1:{port}"
        self._command = [*DIE_WITH_PARENT, program, mode, str(port), *arguments]
        self._log = pathlib.Path(directory, f"{name}-{port}.log")
        self.start()

    def start(self) -> None:
        """Starts the process and waits until it listens."""
        with self._log.open("ab") as log:
            pipe = subprocess.PIPE
            self.process = subprocess.Popen(self._command, stdin=pipe, stdout=pipe, stderr=log, text=True)
        self._read("its start")

    def __call__(self, *words) -> str:
        """The answer to a command. A node among the words stands for its address."""
        command = " ".join(word.address if isinstance(word, Node) else str(word) for word in words)
        try:
            print(command, file=self.process.stdin, flush=True)
        except BrokenPipeError as error:
            raise NodeError(f"{self.name} has ended before `{command}`") from error
        return self._read(f"`{command}`")

    def _read(self, what: str) -> str:
        readable, _, _ = select.select([self.process.stdout], [], [], ANSWER_SECONDS_MAX)
        if not readable or not (line := self.process.stdout.readline()):
            raise NodeError(f"{self.name} {'has ended' if readable else 'hangs'} at {what}")
        return line.rstrip("\n")

    def kill(self) -> None:
        """SIGKILL: the process gets no chance to say goodbye."""
        self.process.kill()
        self.process.wait()

    def log(self) -> str:
        """All that it has logged."""
        return self._log.read_text(errors="replace")

    def log_tail(self) -> str:
        """The end of that."""
        return "\n".join([f"--- log of {self.name} ---", *self.log().splitlines()[-LOG_LINES_SHOWN:]])
