"""Federations on loopback, one of each program, for the cases about several datacenters.

    @case
    def a_key_is_written_remotely(both: Both) -> None:
        with federated(both, OPEN) as at:
            at["c1"].put("/v1/kv/a?dc=dc2", "x")
            at["s2"].get("/v1/kv/a")

`at[NAME]` is like `both`, at one agent: `s2` is the server of dc2, and `c2` its client agent. Cases that ask for the same
layout share its agents. Only one layout runs at a time.

Each datacenter counts its own indices, so the order of index fields is not compared here. Distances on loopback are
noise, so no case may depend on which remote datacenter is nearer.

With CONSUL_PRIMARY, dc1 runs this release of Consul on both sides. With CONSUL_SECONDARY, dc2 does.
"""

import itertools
import json
import os
import pathlib
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

from closed import MANAGEMENT_POLICY, with_older_names
from compare import Disagreement, Normalizer
from laws import IndexLaws
from lib import reference
from lib.wire import Answer, Connection
from server import (
    CONSUL_AGENTS,
    CONSUL_SERVERS,
    DIE_WITH_PARENT,
    QUORATE_BIN,
    SERVES_CONSUL_DATACENTERS,
    Agent,
    ServerError,
    free_port,
)
from sides import clear
from story import UNTIL_SECONDS_MAX, Both, Outcome, Side, case, exchange

Json = Any
Story = Callable[[Both], None]

CONSUL_DATACENTERS = {"dc1": os.environ.get("CONSUL_PRIMARY"), "dc2": os.environ.get("CONSUL_SECONDARY")}
IS_MIXED_FEDERATION = any(CONSUL_DATACENTERS.values())
GOSSIP_KEY = "ZGlmZmVyZW50aWFsLWdvc3NpcC1rZXktbnVtYmVyLTE="
# A dead server is noticed after some 7 s instead of 42, and a busy one still has time to answer.
GOSSIP_WAN = {"probe_interval": "1s", "probe_timeout": "500ms", "gossip_interval": "100ms", "suspicion_mult": 5}
# With the default of 4, a member of Consul's pool sometimes misses a join, and learns of it only a minute later.
GOSSIP_WAN |= {"retransmit_mult": 16}
# The slowest command is `exec`, which waits 2 s for more answers.
COMMAND_SECONDS_MAX = 30


@dataclass(frozen=True)
class Layout:
    """The agents of a federation with their settings, and the token that requests carry by default."""

    agents: dict[str, Json]
    secret: str | None = None


TRANSLATES = {"translate_wan_addrs": True}
OPEN = Layout(
    {
        "s1": {},
        "c1": {},
        "s2": {"disable_remote_exec": False},
        "c2": TRANSLATES | {"advertise_addr_wan": "127.0.9.2"},
        "s3": TRANSLATES,
    }
)


def long_case(story: Story) -> Story:
    """Declares a case that runs only with LONG=1."""
    return case(story) if os.environ.get("LONG") else story


def is_server(name: str) -> bool:
    return name.startswith("s")


def fixed_release(name: str) -> str | None:
    """The release of Consul that this agent runs on both sides, if any."""
    return CONSUL_DATACENTERS.get(f"dc{name[1]}") or (CONSUL_SERVERS if is_server(name) else CONSUL_AGENTS)


def wan_address(server: str) -> str:
    """A placeholder for the address at which a server gossips on the WAN."""
    return f"⟦wan {server}⟧"


class Federation:
    """The agents of one program."""

    def __init__(self, directory: pathlib.Path, like: Side, layout: Layout) -> None:
        self.directory, self.layout, self.is_consul = directory, layout, like.laws is None
        self.ports = {name: {kind: free_port() for kind in ("server", "serf-lan", "serf-wan")} for name in layout.agents}
        self.agents = {name: self._agent(name, number) for number, name in enumerate(layout.agents)}
        self.taken: dict[str, object] = {}
        ports = {port for own in self.ports.values() for port in own.values()}
        self.normalizer = Normalizer(ports, reference.VERSION, 0, in_a_cluster=True)
        self.sides = {name: self._side(like.name, agent) for name, agent in self.agents.items()}

    def _agent(self, name: str, number: int) -> Agent:
        settings = {"datacenter": f"dc{name[1]}", "primary_datacenter": "dc1", "encrypt": GOSSIP_KEY}
        settings |= {"node_id": f"00000000-0000-0000-0000-a{number:011}"} | self._role(name) | self.layout.agents[name]
        release = self.release(name)
        if IS_MIXED_FEDERATION and is_server(name) and not release:
            settings |= SERVES_CONSUL_DATACENTERS
        if release == reference.VERSION and reference.DEBIAN_VERSION in CONSUL_DATACENTERS.values():
            # Consul 1.8 serves no subscriptions.
            settings["use_streaming_backend"] = False
        below = self.directory / name
        below.mkdir(parents=True)
        (below / "agent.json").write_text(with_older_names(json.dumps(settings)) if release else json.dumps(settings))
        arguments = [f"-{kind}-port={port}" for kind, port in self.ports[name].items()]
        arguments.append(f"-config-file={below}/agent.json")
        return Agent(str(below), name, bool(release), arguments, release or reference.VERSION)

    def release(self, name: str) -> str | None:
        """The release of Consul that an agent runs. None stands for Quorate."""
        return fixed_release(name) or (reference.VERSION if self.is_consul else None)

    def _role(self, name: str) -> Json:
        """The first server of a datacenter leads it and joins s1. Other servers depend on flood-join."""
        first = f"s{name[1]}"
        role = {"server": is_server(name), "gossip_wan": GOSSIP_WAN}
        if name != first:
            return role | {"retry_join": [self._address(first, "serf-lan")], "retry_interval": "1s"}
        joins = {"retry_join_wan": [self._address("s1", "serf-wan")], "retry_interval_wan": "1s"}
        return role | {"bootstrap_expect": 1} | ({} if name == "s1" else joins)

    def _address(self, name: str, kind: str) -> str:
        return f"127.0.0.1:{self.ports[name][kind]}"

    def _side(self, name: str, agent: Agent) -> Side:
        connection, laws = Connection("127.0.0.1", agent.http_port), None if self.is_consul else IndexLaws()
        agents, secret = set(self.agents), self.layout.secret
        return Side(name, connection, self.normalizer, agent.node, agents, laws, agent.dns_port, self.taken, secret)

    def take_addresses(self) -> None:
        self.taken |= {wan_address(name): self._address(name, "serf-wan") for name in self.agents}

    def get(self, name: str, target: str) -> Json:
        """The JSON of a successful answer, or None."""
        answer = exchange(self.sides[name], "GET", target, None, None, False)
        return json.loads(answer.body) if isinstance(answer, Answer) and answer.status == 200 else None

    def wait_for(self, name: str, target: str, accepts: Callable[[Json], object] = bool) -> None:
        if not eventually(lambda: (body := self.get(name, target)) and accepts(body)):
            raise ServerError(f"{target} had no acceptable answer at {name}\n{self.agents[name].log_tail()}")

    def wait_until_ready(self) -> None:
        """Waits until every agent is in the catalog, and the servers that join reach each other."""
        for name in self.agents:
            self.wait_for(name, f"/v1/health/node/{name}")
        # With ACLs, an agent's first sync is refused if the primary isn't there yet, and Consul is slow to try again.
        for name in () if self.layout.secret else self.agents:
            self.wait_for(name, f"/v1/catalog/node/{name}", lambda node: "lan_ipv4" in (node["Node"]["TaggedAddresses"] or {}))
        # Consul 1.8 starts with legacy ACLs, which no newer server resolves, and says in its tags when it has left them.
        for name in (it for it in self.agents if self.layout.secret and self.release(it) == reference.DEBIAN_VERSION):
            self.wait_for(name, "/v1/agent/self", lambda own: own["Member"]["Tags"]["acls"] == "1")
        joined = [name for name, settings in self.layout.agents.items() if is_server(name) and "retry_join_wan" not in settings]
        for name in joined:
            for other in joined:
                self.wait_for(name, f"/v1/status/leader?dc=dc{other[1]}")

    def run(self, name: str, words: tuple[str, ...]) -> tuple[str, str, str]:
        """Runs a command of the agent's own program, and returns its exit code, output and errors."""
        side, release = self.sides[name], self.release(name)
        program = os.path.abspath(reference.binary(release) if release else QUORATE_BIN)
        environment = {"PATH": os.environ["PATH"], "CONSUL_HTTP_ADDR": self.agents[name].address}
        try:
            ended = subprocess.run(
                [*DIE_WITH_PARENT, program, *map(side.fill, words)],
                env=environment | {"CONSUL_HTTP_TOKEN": side.fill(str(side.token or ""))},
                cwd=self.directory,
                stdin=subprocess.DEVNULL,
                capture_output=True,
                text=True,
                timeout=COMMAND_SECONDS_MAX,
                check=False,
            )
        except subprocess.TimeoutExpired:
            return f"the {side.name} did not end", "", ""
        return str(ended.returncode), self.normalizer.text(ended.stdout), self.normalizer.text(ended.stderr)


class Pair:
    """A federation of the reference and one of the subject, with the same layout."""

    def __init__(self, both: Both, layout: Layout) -> None:
        self.layout = layout
        self._directory = tempfile.TemporaryDirectory(prefix="differential-wan-")
        self.federations = [Federation(pathlib.Path(self._directory.name, side.name), side, layout) for side in both.sides]
        self.asked: dict[str, Both] = {}
        self.killed: set[str] = set()

    def __getitem__(self, name: str) -> Both:
        return self.asked[name]

    def start(self, *names: str) -> None:
        late = [name for name in names if self.layout.secret and not is_server(name)]
        self._launch([name for name in names if name not in late])
        # A secondary of Consul may copy a token before its policy, and a client agent would cache it without any rights.
        for federation, name in itertools.product(self.federations, late):
            federation.wait_for(f"s{name[1]}", f"/v1/acl/policy/{MANAGEMENT_POLICY}")
        self._launch(late)
        self.killed -= set(names)
        for federation in self.federations:
            federation.wait_until_ready()

    def _launch(self, names: list[str]) -> None:
        for federation, name in itertools.product(self.federations, names):
            federation.agents[name].launch()

    def kill(self, *names: str) -> None:
        self.killed |= set(names)
        for federation in self.federations:
            for name in names:
                if federation.agents[name].process:
                    federation.agents[name].kill()

    def command(self, name: str, *words: str, select: Callable[[str], object] = str) -> None:
        """Runs a command on both sides. Compares the exit code, the errors, and what `select` picks from the output."""
        with ThreadPoolExecutor(2) as pool:
            results = list(pool.map(lambda federation: federation.run(name, words), self.federations))
        compared = [(code, str(select(output)), errors) for code, output, errors in results]
        places = zip(("exit code", "output", "errors"), *compared)
        found = [Disagreement(place, left, right) for place, left, right in places if left != right]
        self[name].outcomes.append(Outcome(f"$ {' '.join(words)}", found, *map("\n".join, results)))

    def begin_case(self) -> None:
        self.asked = {name: Both(*(federation.sides[name] for federation in self.federations)) for name in self.layout.agents}
        for federation in self.federations:
            federation.take_addresses()

    def end_case(self, both: Both) -> None:
        """Hands the outcomes to the case, and removes what it has left, except ACLs."""
        for name, inner in self.asked.items():
            with both.noting(f"at: {name}"):
                both.outcomes += inner.outcomes
        for federation in self.federations:
            for name, agent in sorted(federation.agents.items()):
                if name not in self.killed and agent.process.poll() is not None:
                    raise ServerError(f"the agent {name} died\n{agent.log_tail()}")
                if not self.killed:
                    both.outcomes += clear(federation.sides[name])

    def stop(self) -> None:
        self.kill(*self.layout.agents)
        self._directory.cleanup()


_running: list[Pair] = []


def stop_all() -> None:
    while _running:
        _running.pop().stop()


@contextmanager
def federated(both: Both, layout: Layout) -> Iterator[Pair]:
    """The two federations with this layout. If the case leaves an agent dead, the next case gets new ones."""
    if not _running or _running[0].layout is not layout:
        stop_all()
        _running.append(Pair(both, layout))
        _running[0].start(*layout.agents)
    pair = _running[0]
    pair.begin_case()
    yield pair
    pair.end_case(both)
    if pair.killed:
        stop_all()


def eventually(holds: Callable[[], object]) -> bool:
    give_up = time.monotonic() + UNTIL_SECONDS_MAX
    while not holds():
        if time.monotonic() > give_up:
            return False
        time.sleep(0.05)  # polling interval; the loop ends on a condition
    return True


def await_answer(agent: Both, target: str, status: int, text: str = "") -> None:
    """Waits until each side answers with this status and a body that contains the text. Nothing else is compared."""

    def has_it(side: Side) -> bool:
        answer = exchange(side, "GET", target, None, None, False)
        return isinstance(answer, Answer) and answer.status == status and text.encode() in answer.body

    late = [side.name for side in agent.sides if not eventually(lambda side=side: has_it(side))]
    found = [Disagreement("until", f"{status} {text}", f"{name}: not reached") for name in late]
    agent.outcomes.append(Outcome(f"GET {target} until {status}", found))


def picking(pick: Callable[[Json], Json]) -> Callable[[Json], Json]:
    """A `select` that leaves the text of an error as it is, so that the report shows it."""
    return lambda body: pick(body) if isinstance(body, (list, dict)) else body


def fields(*names: str) -> Callable[[Json], Json]:
    """A `select` for some fields of an object, or of each object in a list."""

    def pick(body: Json) -> Json:
        return [pick(item) for item in body] if isinstance(body, list) else {name: body.get(name) for name in names}

    return picking(pick)
