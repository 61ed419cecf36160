"""What each scenario starts with: three Quorate servers that watch a primary and two replicas.

Each is on a host of a test network, but the replicas share one. Quorate has the configuration of the manual.
"""

import collections
import contextlib
import http.client
import json
import os
import pathlib
import re
import subprocess
import time
from collections.abc import Callable
from typing import NamedTuple

import manual
from databases import SECONDS_MAX, Database, wait
from lib.agents import DNS_PORT, Agent, have_formed, server_arguments
from lib.network import Host, Network
from server import ServerError
from writers import Row, Writers

# As in the manual.
ALIAS, TOKEN, API_PORT, DATABASE_PORT = "shop", "a long random text", 3000, 3306
# Only a long run plays the scenarios that take long, or that a transcript has too.
IS_LONG = bool(os.environ.get("LONG"))
# Longer than any failover takes.
QUIET_SECONDS = 7
# An uptime leaves the start open by two seconds, and the primary is probed once a second.
UPTIME_SECONDS_MIN = 4
# The replicas have this many rows before anything happens.
FIRST_ROWS = 10
# The key with which a scenario keeps the replication that it has set up.
ASYNCHRONOUS = {"asynchronous": ["*"]}
# Refusals after which it is safe to ask again. On a busy machine, a server may be out of touch for a moment.
NOT_NOW = re.compile("no quorum, so nothing|is not the leader|Cannot determine leader|another operation; try again")


class Scenario(NamedTuple):
    """A function that gets the stage, the primary and its replicas; and how these are started."""

    play: Callable
    options: tuple[str, ...]
    servers: int


SCENARIOS: dict[str, Scenario] = {}


def scenario(*options: str, servers: int = 3, applies: bool = True):
    """Registers a scenario, if it `applies` to this flavor."""

    def register(function: Callable) -> None:
        if applies:
            SCENARIOS[function.__name__.replace("_", "-")] = Scenario(function, options, servers)

    return register


class Node(Agent):
    """A Quorate server. All timing has its default."""

    def __init__(self, host: Host, directory: pathlib.Path, hosts: list[Host]):
        arguments = [*server_arguments(len(hosts), hosts), "-retry-interval=1s", f"-config-dir={directory}/config"]
        super().__init__(host, directory, arguments)
        self.api = self.address, API_PORT
        # Dozens of database servers start beside it, which must not cause elections.
        self._command = ["nice", "-n", "-3", *self._command]

    def leads(self) -> bool:
        """Whether it says so."""
        return self.is_running() and call(self.api, "GET", "leader-check")[0] == 200


def call(api: tuple[str, int], method: str, path: str) -> tuple[int, object]:
    """One request to orchestrator's API. The status is 0 if there is no answer."""
    connection = http.client.HTTPConnection(*api, timeout=SECONDS_MAX)
    try:
        connection.request(method, f"/api/{path}", headers={"Authorization": f"Bearer {TOKEN}"})
        answer = connection.getresponse()
        return answer.status, json.loads(answer.read())
    except (OSError, ValueError, http.client.HTTPException) as error:
        return 0, repr(error)
    finally:
        connection.close()


class Stage:
    """The servers, the writers, and what was measured. The process must have entered its own namespaces."""

    def __init__(self, directory: pathlib.Path, template: pathlib.Path | None, options: tuple, servers: int):
        self.directory, self.network = directory, Network()
        first, second, *hosts = map(self.network.add_host, ["db1", "db2", "q1", "q2", "q3"])
        (directory / "config").mkdir()
        names = directory / "hosts"
        names.write_text("".join(f"{it.address} {it.name}\n" for it in self.network.hosts.values()))
        subprocess.run(["mount", "--bind", names, "/etc/hosts"], check=True)
        self.databases = [
            Database(directory / f"db{n}", template, *options, host=second if n else first, port=DATABASE_PORT + n)
            for n in range(servers)
        ]
        self.nodes = [Node(host, directory, hosts) for host in hosts]
        self.agents: list[Agent] = [*self.nodes]
        self.writers = Writers([])
        self.seconds: dict[str, float] = {}
        self.counts = ""
        self.is_synchronous = False
        # For each primary that has failed: when, and the rows that its replicas had then.
        self._failures: dict[Database, tuple[float, set[int]]] = {}

    def begin(self, is_watching: bool = False, members: tuple[Database, ...] = (), **failover) -> None:
        """Starts Quorate with these further keys, waits until it knows the cluster's `members`, and starts their writers.

        By default, all servers are members. If the cluster is synchronous, this also waits until it is protected.
        """
        members = members or tuple(self.databases)
        example = manual.example("hcl", "seeds")
        example = re.sub(".*recover_primaries.*", "", example) if is_watching else example
        (self.directory / "config/manual.hcl").write_text(example)
        self.start_nodes(**failover)
        wait(lambda: self.known() == len(members), "all database servers are discovered")
        wait(lambda: self.published() == self.databases[0].key, "the primary is published")
        self.is_synchronous = not is_watching and "asynchronous" not in failover
        if self.is_synchronous:
            self.wait_until_protected()
        self.writers.start(*members)
        wait(lambda: all(len(it.ids()) >= FIRST_ROWS for it in members), "rows are replicated")

    def wait_until_protected(self) -> None:
        """Waits until Quorate has recorded that commits wait for a replica."""
        wait(lambda: "no replica acknowledges" not in str(self.api("GET", f"check/{ALIAS}")), "the cluster is protected")

    def wait_until_warm(self, *replicas: Database) -> None:
        """A replica that has only just started may have lost its relay log, and then there is rightly no failover."""
        uptimes = lambda: (int(it.read("SHOW GLOBAL STATUS LIKE 'Uptime'")[0]["Value"]) for it in replicas)
        wait(lambda: min(uptimes()) >= UPTIME_SECONDS_MIN, "no replica has just started")

    def start_nodes(self, **failover) -> None:
        """Starts Quorate with these keys."""
        settings = {"failover": failover, "autopilot": {"server_stabilization_time": "0s"}}
        settings["telemetry"] = {"prometheus_retention_time": "1m", "disable_hostname": True}
        (self.directory / "config/more.json").write_text(json.dumps(settings))
        for node in self.nodes:
            node.start()
        wait(lambda: have_formed(self.nodes), "Quorate's servers vote")

    def end(self) -> None:
        """Kills all servers, and stops the writers."""
        for process in [*filter(Agent.is_running, self.agents), *self.databases]:
            process.kill()
        self.writers.stop()

    def leader(self) -> Node:
        """Waits for one."""
        return wait(lambda: next((node for node in self.nodes if node.leads()), None), "a Quorate server leads")

    def living(self) -> Node:
        """The last server that runs."""
        return [node for node in self.nodes if node.is_running()][-1]

    def api(self, method: str, path: str):
        """The answer to a request that must succeed."""
        ask = lambda: call(self.living().api, method, path)  # noqa: E731
        status, answer = wait(lambda: not NOT_NOW.search(str(reply := ask())) and reply, path)
        if status != 200:
            raise ServerError(f"{method} {path}: {status} {answer}")
        return answer

    def known(self) -> int:
        """How many servers of the cluster have answered their last probe."""
        status, instances = call(self.living().api, "GET", f"cluster/alias/{ALIAS}")
        return sum(instance["IsLastCheckValid"] for instance in instances) if status == 200 else 0

    def metric(self, name: str) -> float:
        """One of the leader's metrics about failover."""
        metrics = self.leader().request("GET", "/v1/agent/metrics?format=prometheus")[1].decode()
        return float(re.search(rf"^quorate_failover_{name} (.*)$", metrics, re.MULTILINE)[1])

    def published(self, key: str = "", alias: str = ALIAS) -> str | None:
        """The primary's key in the key/value store, or one below it."""
        with contextlib.suppress(OSError, http.client.HTTPException):
            status, value = self.living().request("GET", f"/v1/kv/mysql/master/{alias}{key}?raw")
            return value.decode() if status == 200 else None

    def resolve(self, name: str, kind: str) -> list[str]:
        """What `dig` prints for `primary` or `replica`."""
        server = [f"@{self.living().address}", "-p", str(DNS_PORT)]
        command = ["dig", "+short", *server, f"{name}.{ALIAS}.db.service.consul", kind]
        return subprocess.check_output(command, text=True).splitlines()

    def dig(self, name: str) -> set[int]:
        """The ports that DNS gives for one of these names."""
        return {int(line.split()[2]) for line in self.resolve(name, "SRV")}

    @contextlib.contextmanager
    def resting(self, primary: Database):
        """Lets a primary write nothing, not even heartbeats, that its replicas have not received."""
        self.writers.stop(primary)
        with primary.connect() as session:
            session.query("FLUSH TABLES WITH READ LOCK")
            replicas = [it for it in self.databases if it is not primary]
            wait(lambda: all(replica.has_received_all(primary) for replica in replicas), "all has arrived")
            yield

    def strike(self, primary: Database, failure: Callable) -> float:
        """Lets a primary fail, and returns when that began."""
        replicated = set().union(*(it.ids() for it in self.databases if it.is_up and it is not primary))
        since = time.monotonic()
        failure()
        self._failures[primary] = time.monotonic(), replicated
        return since

    def successor(self, old: Database, since: float, what: str = "writable again") -> Database:
        """Waits until a different server takes writes, and notes how long that took."""
        row = self.writers.first_row(since, but=old)
        self.seconds[what] = row.acknowledged - since
        return row.database

    def kill(self, primary: Database) -> Database:
        """Kills the primary, and returns its successor."""
        return self.successor(primary, self.strike(primary, primary.kill))

    def stays(self, primary: Database) -> None:
        """Checks that there is no failover."""
        self.writers.first_row(time.monotonic() + QUIET_SECONDS)
        assert self.api("GET", "audit-recovery") == [] and self.writers.primaries() == [primary]

    def count(self, primary: Database, may_lose: bool = True, apart: tuple = (), members: tuple = ()) -> None:
        """Checks that only `primary` is writable, and that all servers but those `apart` have the acknowledged rows.

        All of them must replicate, unless they are `members` of a group. In an asynchronous cluster, a primary that has
        failed `may_lose` the rows that no replica was seen to have.
        """
        living = [database for database in self.databases if database.is_up]
        replicas = [database for database in living if database is not primary and database not in apart]
        wait(lambda: self.published() == primary.key, "the primary is published")
        for replica in set(replicas) - set(members):
            wait(lambda: any(replica.follows(source) for source in living), f"{replica} replicates")
        self.writers.stop()
        ids = primary.ids()
        wait(lambda: all(replica.ids() == ids for replica in replicas), "the replicas have exactly the primary's rows")
        lost = collections.Counter(self._excuse(row) for row in self.writers.rows if row.id not in ids)
        writable = [database for database in living if database.is_writable()]
        reasons = f" ({'; '.join(f'{count} {excuse}' for excuse, count in lost.items())})" if lost else ""
        self.counts = f"{len(self.writers.rows)} rows acknowledged, {lost.total()} lost{reasons}"
        self.counts += f", {len(writable)} writable"
        assert writable == [primary] and None not in lost and (not lost or (may_lose and not self.is_synchronous)), self.counts

    def _excuse(self, row: Row) -> str | None:
        when, replicated = self._failures.get(row.database, (None, None))
        if when is None or row.id in replicated:
            return None
        if row.acknowledged > when and row.database.is_up:
            return "taken by the old primary between its failure and becoming read-only"
        return "not yet sent when the primary failed"
