"""Members of a pool that the story can start, ask and kill: agents of serf, and ours. Both have the same methods.

`Ours` is the example program of crates/cluster/gossip. To run something else, such as `quorate agent`, write a third class.
"""

import json
import os
import pathlib
import queue
import subprocess
import threading
import time

from server import DIE_WITH_PARENT, free_port

CHECKOUT = pathlib.Path(__file__).resolve().parents[3]
# A query takes 3 s in a small pool; the rest is for a busy machine.
COMMAND_SECONDS_MAX = 30


class Refused(Exception):
    """A member did not do what it was told. The text is its own."""


class Member:
    """What a story can do with any member. `tags` are those it starts with; `key` encrypts gossip."""

    def __init__(self, directory: str, name: str, tags: dict, key: str | None = None):
        self.name, self.tags, self.key = name, tags, key
        self.address = f"127.0.0.1:{free_port()}"
        self.directory = pathlib.Path(directory) / name
        self.directory.mkdir()
        self.log = self.directory / "log"
        self.process = self.start()

    def start(self) -> subprocess.Popen:
        """Starts the process and returns when it takes commands."""
        raise NotImplementedError

    def join(self, address: str) -> None:
        """Joins the pool of another member."""
        raise NotImplementedError

    def members(self) -> dict[str, tuple[str, dict]]:
        """The status and the tags of all members, by name."""
        raise NotImplementedError

    def set_tag(self, tag: str, value: str) -> None:
        """Adds or changes a tag."""
        raise NotImplementedError

    def fire(self, event: str, text: str) -> None:
        """Tells everyone that something happened."""
        raise NotImplementedError

    def heard(self) -> list[str]:
        """All events so far: name, space, text."""
        raise NotImplementedError

    def ask(self, query: str, text: str) -> dict[str, str]:
        """The answers to a query, by member. Each answers with its name."""
        raise NotImplementedError

    def change_keys(self, how: str, key: str) -> None:
        """Has everyone `install`, `use` or `remove` a key."""
        raise NotImplementedError

    def keys(self) -> dict[str, int]:
        """How many members have each key."""
        raise NotImplementedError

    def force_leave(self, name: str) -> None:
        """Says that a failed member won't come back."""
        raise NotImplementedError

    def leave(self) -> None:
        """Leaves the pool in order, and ends."""
        raise NotImplementedError

    def kill(self) -> None:
        """Ends without a word."""
        self.process.kill()
        self.process.wait()


class Ours(Member):
    """The example program. Its commands go to its standard input; see crates/cluster/gossip/examples/member.rs."""

    def start(self) -> subprocess.Popen:
        command = [*DIE_WITH_PARENT, str(binary()), self.name, self.address, f"--directory={self.directory}"]
        command += [f"--tag={tag}={value}" for tag, value in self.tags.items()]
        command += [f"--key={self.key}"] if self.key else []
        self.events, self.answers = [], queue.Queue()
        with self.log.open("ab") as log:
            process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, text=True)
        threading.Thread(target=self._read, args=[process], daemon=True).start()
        self.process = process
        self.members()
        return process

    def _read(self, process: subprocess.Popen) -> None:
        for line in process.stdout:
            line = line.rstrip("\n")
            if line.startswith("event "):
                self.events.append(line.removeprefix("event "))
            else:
                self.answers.put(line)

    def command(self, *words: str) -> list[str]:
        """Gives it a command, and returns what it prints."""
        self.process.stdin.write(" ".join(words) + "\n")
        self.process.stdin.flush()
        lines = []
        while True:
            try:
                line = self.answers.get(timeout=COMMAND_SECONDS_MAX)
            except queue.Empty:
                raise Refused(f"{self.name} does not answer; see {self.log}") from None
            if line == "ok":
                return lines
            if line.startswith("failed: "):
                raise Refused(line.removeprefix("failed: "))
            lines.append(line)

    def join(self, address):
        self.command("join", address)

    def members(self):
        found = {}
        for line in self.command("members"):
            name, _, status, *tags = line.split("\t")
            found[name] = (status, dict(tag.split("=", 1) for tag in tags))
        return found

    def set_tag(self, tag, value):
        self.tags = self.tags | {tag: value}
        self.command("tags", *(f"{tag}={value}" for tag, value in self.tags.items()))

    def fire(self, event, text):
        self.command("event", event, text)

    def heard(self):
        return list(self.events)

    def ask(self, query, text):
        return dict(line.split(": ", 1) for line in self.command("ask", query, text))

    def change_keys(self, how, key):
        self.command(f"{how}-key", key)

    def keys(self):
        lines = (line.split(": ", 1) for line in self.command("keys"))
        return {key: int(rest.split(" ")[0]) for key, rest in lines}

    def force_leave(self, name):
        self.command("force-leave", name)

    def leave(self):
        self.command("leave")
        self.process.stdin.write("quit\n")
        self.process.stdin.flush()
        self.process.wait(COMMAND_SECONDS_MAX)


class Serf(Member):
    """An agent of serf, with the commands of its program. Scripts write down its events, and answer queries."""

    def start(self) -> subprocess.Popen:
        self.rpc = f"-rpc-addr=127.0.0.1:{free_port()}"
        self.event_file = self.directory / "events"
        self.event_file.touch()
        write = f"""user=(printf '%s ' "$SERF_USER_EVENT"; cat) >> {self.event_file}"""
        command = [*DIE_WITH_PARENT, "serf", "agent", f"-node={self.name}", f"-bind={self.address}", self.rpc]
        command += [f"-event-handler={write}", f"-event-handler=query=cat >/dev/null; printf {self.name}"]
        command += [f"-tag={tag}={value}" for tag, value in self.tags.items()]
        if self.key:
            keyring = self.directory / "keyring"
            if not keyring.exists():
                keyring.write_text(json.dumps([self.key]))
            command += [f"-keyring-file={keyring}"]
        with self.log.open("ab") as log:
            process = subprocess.Popen(command, stdout=log, stderr=log)
        give_up = time.monotonic() + COMMAND_SECONDS_MAX
        while True:
            try:
                self.command("info")
                return process
            except Refused:
                if time.monotonic() > give_up or process.poll() is not None:
                    raise
                time.sleep(0.02)  # polling interval; the loop ends on a condition

    def command(self, command: str, *arguments: str) -> str:
        """Runs one of serf's commands against this agent, and returns what it prints."""
        result = subprocess.run(["serf", command, self.rpc, *arguments], capture_output=True, text=True)
        if result.returncode != 0:
            raise Refused(result.stdout + result.stderr)
        return result.stdout

    def join(self, address):
        self.command("join", address)

    def members(self):
        found = json.loads(self.command("members", "-format=json"))["members"]
        return {member["name"]: (member["status"], member["tags"]) for member in found}

    def set_tag(self, tag, value):
        self.command("tags", "-set", f"{tag}={value}")

    def fire(self, event, text):
        self.command("event", "-coalesce=false", event, text)

    def heard(self):
        return self.event_file.read_text().splitlines()

    def ask(self, query, text):
        return json.loads(self.command("query", "-format=json", query, text))["Responses"]

    def change_keys(self, how, key):
        self.command("keys", f"-{how}={key}")

    def keys(self):
        # Lines like "  KEY [2/3]", after a heading.
        words = (line.split() for line in self.command("keys", "-list").splitlines())
        return {found[0]: int(found[1].strip("[").split("/")[0]) for found in words if len(found) == 2 and "/" in found[1]}

    def force_leave(self, name):
        self.command("force-leave", name)

    def leave(self):
        self.command("leave")
        self.process.wait(COMMAND_SECONDS_MAX)


def binary() -> pathlib.Path:
    """The example program: the one that MEMBER_BIN names, or else a new build."""
    given = os.environ.get("MEMBER_BIN")
    if given:
        return pathlib.Path(given)
    # With the features of the whole workspace, so that what `cargo test --workspace` has built is used again.
    build = ["cargo", "build", "--quiet", "--profile=test", "--workspace", "--example=member"]
    subprocess.run(build, cwd=CHECKOUT, check=True)
    path = pathlib.Path(os.environ.get("CARGO_TARGET_DIR", CHECKOUT / "target")) / "debug/examples/member"
    os.environ["MEMBER_BIN"] = str(path)
    return path
