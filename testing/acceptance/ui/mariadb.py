"""A MariaDB primary with two replicas on loopback, for the page of databases. Needs PyMySQL.

    with mariadb.topology() as databases:
        ...  # start a server with `databases.argument`
        databases.wait_until_watched(address, token)
        databases.kill_primary()
"""

import contextlib
import dataclasses
import json
import pathlib
import sys
import tempfile
import urllib.request
from collections.abc import Iterator

# Last, so that its modules hide none of ours.
sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "failover"))

import databases

ALIAS = "shop"


@dataclasses.dataclass
class Topology:
    """The first server starts as the primary. Each has a `key` (its name in the API), `run(sql)`, `kill()` and `start()`."""

    servers: list[databases.Database]

    @property
    def argument(self) -> str:
        """The flag that makes a Quorate server watch and recover them. Changes work without ACLs too."""
        return f"""-hcl=failover {{
            seeds = ["{self.servers[0].key}"]
            recover_primaries = ["*"]
            aliases = [{{ pattern = ".", alias = "{ALIAS}" }}]
            database {{ user = "quorate", password = "secret", replication_user = "repl", replication_password = "other secret" }}
            api {{ allow_anonymous_mutations = true }}
        }}"""

    def wait_until_watched(self, address: str, token: str = "") -> None:
        """Waits until the server with this HTTP address (`host:port`) finds all of them healthy."""
        request = urllib.request.Request(f"http://{address}/v1/failover/cluster/{ALIAS}", headers={"X-Consul-Token": token})

        def are_healthy() -> bool:
            with contextlib.suppress(OSError), urllib.request.urlopen(request, timeout=databases.SECONDS_MAX) as answer:
                return [it["Status"] for it in json.load(answer)["Servers"]] == ["passing"] * len(self.servers)
            return False

        databases.wait(are_healthy, "Quorate watches all database servers")

    def primary(self) -> databases.Database:
        """Waits until a server takes writes, and returns it."""
        return databases.wait(lambda: next((it for it in self.servers if it.is_up and it.is_writable()), None), "a primary")

    def kill_primary(self) -> databases.Database:
        """Kills the server that takes writes, and returns it."""
        primary = self.primary()
        primary.kill()
        return primary


@contextlib.contextmanager
def topology() -> Iterator[Topology]:
    """Starts the servers, and removes them afterwards."""
    with tempfile.TemporaryDirectory(prefix="ui-mariadb-") as directory:
        work = pathlib.Path(directory)
        template = databases.make_template(work)
        with databases.topology([databases.Database(work / f"db{n}", template) for n in range(3)]) as servers:
            yield Topology(servers)
