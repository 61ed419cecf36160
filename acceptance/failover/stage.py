"""What each scenario starts with: three Quorate servers that watch a primary and two replicas."""

import contextlib
import http.client
import json
import pathlib
import subprocess
import time

from databases import SECONDS_MAX, Database, wait
from server import PLACES, Agent, ServerError, free_port, role
from writers import Writers

ALIAS = "shop"
TOKEN = "the-operator-token"


class Node(Agent):
    """A Quorate server with a `failover` block. All timing has its default."""

    def __init__(self, directory: pathlib.Path, place: str, leader_port: int, failover: dict):
        directory.mkdir()
        self.directory, self.api_port = directory, free_port()
        api = {"port": self.api_port, "users": [{"name": "operator", "token": TOKEN, "access": "write"}]}
        (directory / "failover.json").write_text(json.dumps({"failover": failover | {"api": api}}))
        arguments = [*role(place, leader_port), f"-config-file={directory}/failover.json"]
        super().__init__(str(directory), place, False, arguments, "")

    @property
    def is_up(self) -> bool:
        """Whether its process runs."""
        return self.process is not None and self.process.poll() is None

    def leads(self) -> bool:
        """Whether it says so."""
        return self.is_up and call(self.api_port, "GET", "leader-check")[0] == 200


def call(port: int, method: str, path: str) -> tuple[int, object]:
    """One request to orchestrator's API. The status is 0 if there is no answer."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=SECONDS_MAX)
    try:
        connection.request(method, f"/api/{path}", headers={"Authorization": f"Bearer {TOKEN}"})
        answer = connection.getresponse()
        return answer.status, json.loads(answer.read())
    except (OSError, ValueError, http.client.HTTPException) as error:
        return 0, repr(error)
    finally:
        connection.close()


class Stage:
    """The servers, the writers, and what was measured."""

    def __init__(self, directory: pathlib.Path, databases: list[Database]):
        self.directory, self.databases = directory, databases
        self.nodes: list[Node] = []
        self.writers = Writers([])
        self.seconds: dict[str, float] = {}
        self.counts = ""

    def begin(self, **failover) -> None:
        """Starts Quorate with these further keys, waits until it knows the topology, and starts the writers."""
        self.start_nodes(seeds=[self.databases[-1].key], labels={"cluster_alias_query": f"SELECT '{ALIAS}'"}, **failover)
        wait(lambda: self.known() == len(self.databases), "all database servers are discovered")
        wait(lambda: self.published() == self.databases[0].key, "the primary is published")
        self.writers.start(*self.databases)
        self.writers.first_row(0)

    def start_nodes(self, **failover) -> None:
        """Starts Quorate with these further keys."""
        account = {"user": "quorate", "password": "quorate", "replication_user": "repl", "replication_password": "repl"}
        failover |= {"database": account, "recover_primaries": ["*"], "recover_intermediates": ["*"]}
        port = free_port()
        self.nodes = [Node(self.directory / place, place, port, failover) for place in PLACES[:3]]
        self.nodes[0].launch()
        self.nodes[0].wait_for("/v1/status/leader", bool)
        for node in self.nodes[1:]:
            node.launch()
        self.wait_for_voters()

    def end(self) -> None:
        """Kills the Quorate servers."""
        for node in self.nodes:
            if node.is_up:
                node.kill()

    def wait_for_voters(self) -> None:
        """Waits until all three vote."""
        has_voters = lambda raft: [server["Voter"] for server in raft["Servers"]] == [True] * 3  # noqa: E731
        self.leader().wait_for("/v1/operator/raft/configuration", has_voters)

    def leader(self) -> Node:
        """Waits for one."""
        return wait(lambda: next((node for node in self.nodes if node.leads()), None), "a Quorate server leads")

    def living(self) -> Node:
        """The last server that runs, which is seldom the leader."""
        return [node for node in self.nodes if node.is_up][-1]

    def api(self, method: str, path: str):
        """The answer to a request that must succeed."""
        status, answer = call(self.living().api_port, method, path)
        if status != 200:
            raise ServerError(f"{method} {path}: {status} {answer}")
        return answer

    def known(self) -> int:
        """How many servers of the cluster have answered their last probe."""
        status, instances = call(self.living().api_port, "GET", f"cluster/alias/{ALIAS}")
        return sum(instance["IsLastCheckValid"] for instance in instances) if status == 200 else 0

    def published(self, key: str = "") -> str | None:
        """The primary's key in the key/value store, or one below it."""
        with contextlib.suppress(OSError, http.client.HTTPException):
            status, value = self.living().get(f"/v1/kv/mysql/master/{ALIAS}{key}?raw")
            return value.decode() if status == 200 else None

    def dig(self, name: str) -> set[int]:
        """The ports that DNS gives for `primary` or `replica`."""
        question = [f"{name}.{ALIAS}.db.service.consul", "SRV"]
        command = ["dig", "+short", "@127.0.0.1", "-p", str(self.living().dns_port), *question]
        return {int(line.split()[2]) for line in subprocess.check_output(command, text=True).splitlines()}

    def successor(self, old: Database, since: float, what: str = "writable again") -> Database:
        """Waits until a different server takes writes, and notes how long that took."""
        row = self.writers.first_row(since, but=old)
        self.seconds[what] = row.acknowledged - since
        return row.database

    def kill(self, primary: Database) -> Database:
        """Kills the primary, and returns its successor."""
        since = time.monotonic()
        primary.kill()
        return self.successor(primary, since)

    def count(self, primary: Database, may_lose=lambda row: False, apart: tuple = ()) -> None:
        """Checks that the others but those `apart` follow `primary`, and that all acknowledged rows are everywhere."""
        living = [database for database in self.databases if database.is_up]
        replicas = [database for database in living if database is not primary and database not in apart]
        wait(lambda: self.published() == primary.key, "the primary is published")
        for replica in replicas:
            wait(lambda: any(replica.follows(source) for source in living), f"{replica} replicates")
        self.writers.stop()
        ids = primary.ids()
        wait(lambda: all(replica.ids() == ids for replica in replicas), "the replicas have exactly the primary's rows")
        lost = [row for row in self.writers.rows if row.id not in ids]
        writable = [database for database in living if database.is_writable()]
        self.counts = f"{len(self.writers.rows)} rows acknowledged, {len(lost)} lost, {len(writable)} writable"
        assert writable == [primary], f"writable: {writable}"
        assert all(map(may_lose, lost)), f"lost: {lost}"
