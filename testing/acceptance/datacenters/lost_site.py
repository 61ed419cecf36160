"""A cluster across three sites loses the one with both its leader and the database's primary."""

import subprocess
import time

import manual
from databases import Database, make_template, topology
from lib.agents import Agent, client_arguments
from node import Node
from sites import SITES, start_cluster
from stage import ALIAS, API_PORT, DATABASE_PORT, FIRST_ROWS, QUIET_SECONDS, Stage
from story import becomes, refused, same, scenario, wait
from wan import Wan, federate, leader
from writers import Writers

PRIMARY_KEY, PRIMARY_NAME = f"mysql/master/{ALIAS}", f"primary.{ALIAS}.db.service.main.consul"


class SiteStage(Stage):
    """The failover program's stage, on sites. The first server leads; the first and last databases are in its site."""

    def __init__(self, wan: Wan):
        template = make_template(wan.directory)
        self.directory, self.writers, self.seconds, self._failures = wan.directory, Writers([]), {}, {}
        self.is_synchronous = True
        names = wan.directory / "hosts"
        names.touch()
        subprocess.run(["mount", "--bind", names, "/etc/hosts"], check=True)
        # A hook is a child of the server that runs it.
        hook = f'[{{ args = ["/bin/sh", "-c", "echo $PPID >> {wan.directory}/hooks"] }}]'
        hooks = f"failover {{ hooks {{ detection = {hook}, pre_failover = {hook} }} }}"
        # The first and the last database share a site.
        labels = f'failover {{ labels {{ datacenter_query = "SELECT (@@port - {DATABASE_PORT}) % 3" }} }}'
        servers = start_cluster(wan, manual.example("hcl", "seeds"), hooks, labels)
        for server in servers:
            server.api = server.address, API_PORT
        first = servers.index(leader(servers))
        self.nodes, self.sites = servers[first:] + servers[:first], SITES[first:] + SITES[:first]
        hosts = [wan.add_host(f"db{number}", site) for number, site in enumerate([*self.sites, self.sites[0]], 1)]
        names.write_text("".join(f"{host.address} {host.name}\n" for host in hosts))
        self.databases = [
            Database(wan.directory / f"mariadb{number}", template, host=host, port=DATABASE_PORT + number)
            for number, host in enumerate(hosts)
        ]
        lease = [*client_arguments([server.host for server in servers]), f"-hcl={manual.example('hcl', 'lease')}"]
        self.agents = [Agent(hosts[0], wan.directory, ["-datacenter=main", *lease])]

    def protect(self) -> None:
        """Sets up the lease, waits until only distant replicas acknowledge, and starts the writers."""
        primary, *replicas = self.databases
        self.agents[0].start()
        becomes(self.known, len(self.databases))
        becomes(self.published, primary.key)
        wait(lambda: self.living().read(f"kv/quorate/leases/{primary}")[0].get("Session"), "the lease is held")
        becomes(lambda: [it.value("SELECT @@rpl_semi_sync_slave_enabled") for it in replicas], [1, 1, 0])
        self.wait_until_protected()
        wait(lambda: "primary's datacenter" not in str(self.api("GET", f"check/{ALIAS}")), "the neighbour is not needed")
        self.writers.start(*self.databases)
        wait(lambda: all(len(it.ids()) >= FIRST_ROWS for it in self.databases), "rows are replicated")

    def hook_runners(self) -> set[Node]:
        """The servers that have run a hook."""
        processes = (self.directory / "hooks").read_text().split()
        return {server for server in self.nodes if str(server.process.pid) in processes}


def resolved(agent: Node) -> list[str]:
    """The addresses that DNS gives for the primary."""
    return [record.data for record in agent.resolve(PRIMARY_NAME).answer]


def finds(agent: Node, primary: Database) -> None:
    """Waits until an agent names this primary, by key and by DNS."""
    becomes(lambda: agent.value(PRIMARY_KEY, "main"), primary.key.encode())
    becomes(lambda: resolved(agent), [primary.address])


@scenario
def lost_site(wan: Wan) -> None:
    """The other two sites elect, promote and publish, also to a federated datacenter. The cut-off one does nothing."""
    stage = SiteStage(wan)
    lost, *others = stage.nodes
    far = wan.server("far")
    federate(far, *stage.nodes)
    with topology(stage.databases) as (old, *distant, neighbour):
        stage.protect()
        finds(far, old)
        same(leader(stage.nodes), lost)

        new = stage.successor(old, stage.strike(old, lambda: wan.cut_off(stage.sites[0])))
        assert new in distant and not old.is_writable()
        for agent in *others, far:
            finds(agent, new)

        # Now the cut-off server sees a dead primary and a replica that has lost it. It only lacks a quorum.
        old.kill()
        killed = time.monotonic()
        refused(lost.ask("PUT", "kv/alone", b"1"), 500, "No cluster leader")
        stage.writers.first_row(killed + QUIET_SECONDS)
        same((neighbour.is_writable(), neighbour.channel()["Master_Port"]), (False, old.port))
        same(lost.ask("GET", f"kv/{PRIMARY_KEY}?raw&stale").body, old.key.encode())
        same(resolved(lost), [old.address])

        wan.heal()
        finds(lost, new)
        stage.count(new, apart=(neighbour,))
        same(stage.writers.primaries(), [old, new])
        assert stage.hook_runners() and lost not in stage.hook_runners()
    print(f"  writable again after {stage.seconds['writable again']:.1f} s; {stage.counts}")
