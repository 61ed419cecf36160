"""Clusters with ACLs, one of each program, for the cases about who may do what.

    @case
    def a_reader_cannot_write(both):
        with shared(both, "deny") as (server, client):
            reader = token(server, 'key_prefix "" { policy = "read" }')
            with client.holding("reader", reader.secret):
                client.put("/v1/kv/a", "x")

`server` and `client` are like `both`, at a server and at a client agent. They send the management token unless they are
told to hold another.

Client agents cache tokens. So no accessor or secret is used twice in a run, but each is the same on both sides.

With CONSUL_SERVERS or CONSUL_AGENTS, `server` is a client agent too, so that every request goes through both programs.
"""

import itertools
import json
import pathlib
import tempfile
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass

from compare import ACCESSOR_PREFIX, SECRET_PREFIX, Normalizer
from laws import IndexLaws
from lib import reference
from lib.wire import Connection
from server import CONSUL_AGENTS, CONSUL_SERVERS, IS_MIXED, Agent, ServerError, free_port, role
from sides import clear, done
from story import Both, Side

MANAGEMENT_POLICY = "00000000-0000-0000-0000-000000000001"
READ_ONLY_POLICY = "00000000-0000-0000-0000-000000000002"
ANONYMOUS = "00000000-0000-0000-0000-000000000002"
# Agents are named after their places. With more servers, Consul's would sometimes not know a token that was just made.
SERVER, CLIENT = "leader", "client"
PLACES = [SERVER, CLIENT]
# The agent that has the state.
BACKEND = "backend" if IS_MIXED else SERVER
# With this, a client agent sees changed permissions at once, as a server does.
UNCACHED = '-hcl=acl { token_ttl = "1ns", policy_ttl = "1ns", role_ttl = "1ns" }'


@dataclass(frozen=True)
class Token:
    """The two ids of a token."""

    accessor: str
    secret: str

    def fields(self) -> dict:
        return {"AccessorID": self.accessor, "SecretID": self.secret}


_numbers = itertools.count(1)


def fresh() -> Token:
    """Ids that no token has had."""
    rest = f"0000-4000-8000-{next(_numbers):012}"
    return Token(ACCESSOR_PREFIX + rest, SECRET_PREFIX + rest)


MANAGEMENT, RECOVERY, UNKNOWN = (fresh().secret for _ in range(3))
NOBODY = fresh().accessor
# Lives in the shared cluster that allows by default, from its start until a minute later.
EXPIRING = fresh()
TOKENS = {"initial_management": MANAGEMENT, "agent": MANAGEMENT, "agent_recovery": RECOVERY}


def policy(server: Both, rules: str, **more):
    """Creates a policy and returns its id."""
    return server.put("/v1/acl/policy", {"Name": f"policy-{next(_numbers)}", "Rules": rules, **more}).take("ID")


def token(server: Both, *rules: str, **more) -> Token:
    """Creates a token, with a new policy for each text of rules."""
    ids = fresh()
    server.put("/v1/acl/token", {**ids.fields(), "Policies": [{"ID": policy(server, text)} for text in rules], **more})
    return ids


def with_older_names(settings: str) -> str:
    """Names the tokens as Consul did before 1.11. Later releases accept that too."""
    return settings.replace('"initial_management"', '"master"').replace('"agent_recovery"', '"agent_master"')


class Cluster:
    """The agents of one program. All have the same configuration file."""

    def __init__(self, directory: pathlib.Path, is_consul: bool, settings: dict, places: list[str]):
        self.is_consul, self.directory = is_consul, directory
        if is_consul or IS_MIXED:
            settings = settings | {"telemetry": {"prometheus_retention_time": "1h", "disable_hostname": True}}
        directory.mkdir()
        (directory / "acl.json").write_text(json.dumps(settings))
        if IS_MIXED:
            places = [BACKEND, *places]
            (directory / "older.json").write_text(with_older_names(json.dumps(settings)))
        self.agents: dict[str, Agent] = {}
        self.ports: set[int] = set()
        leader_port = free_port()
        for number, place in enumerate(places):
            (directory / place).mkdir()
            arguments = self._arguments(place, leader_port)
            self.ports |= {int(argument.partition("=")[2]) for argument in arguments if "-port=" in argument}
            arguments.append(f"-node-id=5d8c6f2e-0d6b-4a51-9d0e-{number:012}")
            version = CONSUL_SERVERS if place == BACKEND else CONSUL_AGENTS
            runs_consul = is_consul or bool(version)
            self.agents[place] = Agent(str(directory / place), place, runs_consul, arguments, version or reference.VERSION)

    def _arguments(self, place: str, leader_port: int) -> list[str]:
        file = f"-config-file={self.directory}/{'older' if CONSUL_AGENTS else 'acl'}.json"
        if not IS_MIXED:
            return [*role(place, leader_port), file]
        if place == BACKEND:
            return [*role(SERVER, leader_port), f"-config-file={self.directory}/older.json"]
        return [*role(CLIENT, leader_port), file, *([UNCACHED] if place == SERVER else [])]

    def wait_until_ready(self, secret: str | None) -> None:
        """Waits until the built-in token exists. With a secret, also until every agent has registered itself."""
        leader = self.agents["leader"]
        leader.wait_for("/v1/acl/token/self?token=anonymous", bool)
        for name, agent in self.agents.items() if secret else []:
            is_synced = lambda node: node and "lan_ipv4" in (node["Node"]["TaggedAddresses"] or {})  # noqa: E731
            agent.wait_for(f"/v1/catalog/node/{name}?token={secret}", is_synced)
            agent.wait_for(f"/v1/health/node/{name}?token={secret}", bool)
        if secret:
            self.wait_for_current_acls(secret)

    def wait_for_current_acls(self, secret: str) -> None:
        """An agent of Consul 1.8 starts with legacy ACLs, which deny what policies allow. Its tags say when it has left them."""
        for place, agent in self.agents.items():
            if (CONSUL_SERVERS if place == BACKEND else CONSUL_AGENTS) == reference.DEBIAN_VERSION:
                agent.wait_for(f"/v1/agent/self?token={secret}", lambda own: own["Member"]["Tags"]["acls"] != "2")

    def sides(self, name: str, secret: str | None) -> dict[str, Side]:
        """A side for each agent. They share the names of ids and what a case takes from answers."""
        normalizer, taken = Normalizer(self.ports, reference.VERSION, 0, in_a_cluster=True), {}
        sides = {}
        for place, agent in self.agents.items():
            connection, laws = Connection("127.0.0.1", agent.http_port), None if self.is_consul else IndexLaws()
            agents = set(self.agents)
            sides[place] = Side(name, connection, normalizer, place, agents, laws, agent.dns_port, taken, secret)
        if secret:
            done(sides["leader"], "PUT", "/v1/kv/first", b"")
            normalizer.boot_index = json.loads(done(sides["leader"], "GET", "/v1/kv/first"))[0]["ModifyIndex"]
            done(sides["leader"], "DELETE", "/v1/kv/first")
        return sides


class Pair:
    """A cluster of the reference and one of the subject, with the same settings."""

    def __init__(self, both: Both, settings: dict, places: list[str], secret: str | None = MANAGEMENT):
        self.secret, self.sides = secret, []
        self._directory = tempfile.TemporaryDirectory(prefix="differential-acl-")
        below = pathlib.Path(self._directory.name)
        self.clusters = [Cluster(below / side.name, side.laws is None, settings, places) for side in both.sides]
        _running.append(self)
        self.launch()

    def launch(self) -> None:
        for agent in self.agents():
            _launcher.submit(agent.launch).result()

    def agents(self) -> list[Agent]:
        return [agent for cluster in self.clusters for agent in cluster.agents.values()]

    def wait_until_ready(self) -> None:
        for name, cluster in zip(("reference", "subject"), self.clusters):
            cluster.wait_until_ready(self.secret)
            self.sides.append(cluster.sides(name, self.secret))

    @contextmanager
    def at(self, both: Both, *places: str):
        """A `both` for each of these agents. Their outcomes count for the case of the given one."""
        if not self.sides:
            self.wait_until_ready()
        asked = [Both(*(sides[place] for sides in self.sides)) for place in places]
        yield asked
        for place, inner in zip(places, asked):
            for outcome in inner.outcomes:
                outcome.what += f" [at: {place}]"
            both.outcomes += inner.outcomes

    def check_alive(self) -> None:
        for agent in self.agents():
            if agent.process.poll() is not None:
                raise ServerError(f"the agent {agent.node} died\n{agent.log_tail()}")

    def stop(self) -> None:
        """Kills the agents: leaving would take seconds, and nothing is kept."""
        for agent in self.agents():
            if agent.process:
                agent.kill()
        self._directory.cleanup()
        _running.remove(self)


# An agent is killed when the thread that started it ends. This one lasts as long as the program.
_launcher = ThreadPoolExecutor(1)
_running: list[Pair] = []
_shared: dict[str, Pair] = {}


def stop_all() -> None:
    for pair in list(_running):
        pair.stop()


@contextmanager
def shared(both: Both, default_policy: str):
    """The server and the client agent of clusters that many cases use. What a case leaves there is removed."""
    if default_policy not in _shared:
        settings = {"acl": {"enabled": True, "default_policy": default_policy, "tokens": TOKENS}}
        _shared[default_policy] = Pair(both, settings, PLACES)
        _shared[default_policy].wait_until_ready()
        if default_policy == "allow":
            start_expiring(_shared[default_policy])
    pair = _shared[default_policy]
    with both.noting(f"default: {default_policy}"), pair.at(both, SERVER, CLIENT) as asked:
        yield asked
    pair.check_alive()
    for sides in pair.sides:
        both.outcomes += clear(sides[CLIENT]) + clear(sides[SERVER], clear_acls)


def leader_of(default_policy: str) -> Side:
    """The subject's leader in a shared cluster."""
    return _shared[default_policy].sides[1][BACKEND]


def start_expiring(pair: Pair) -> None:
    body = {**EXPIRING.fields(), "ExpirationTTL": "1m", "Policies": [{"ID": MANAGEMENT_POLICY}]}
    for sides in pair.sides:
        done(sides[SERVER], "PUT", "/v1/acl/token", json.dumps(body).encode())


def clear_acls(side: Side) -> None:
    """Removes all entries of the ACL system but those that the cluster started with."""
    listed = lambda kind: json.loads(done(side, "GET", f"/v1/acl/{kind}"))  # noqa: E731
    for method in listed("auth-methods"):
        done(side, "DELETE", f"/v1/acl/auth-method/{method['Name']}")
    kept = (ANONYMOUS, EXPIRING.accessor, listed("token/self")["AccessorID"])
    for accessor in {token["AccessorID"] for token in listed("tokens")}.difference(kept):
        done(side, "DELETE", f"/v1/acl/token/{accessor}")
    for entry in listed("roles"):
        done(side, "DELETE", f"/v1/acl/role/{entry['ID']}")
    for id in {entry["ID"] for entry in listed("policies")} - {MANAGEMENT_POLICY, READ_ONLY_POLICY}:
        done(side, "DELETE", f"/v1/acl/policy/{id}")
