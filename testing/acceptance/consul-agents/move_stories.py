"""`quorate migrate` while a host keeps Consul's agent."""

import concurrent.futures
import contextlib
import itertools
import threading
import time

from lib import reference
from lib.agents import wait_until
from lib.checks import SECONDS_MAX, same
from lib.hand_back import hand_back
from lib.members import POLL_SECONDS, QUORATE, Member, eventually
from lib.mixed import AUTO_ENCRYPT, Stage
from lib.network import blocked

# No member of the cluster calls this port.
APART_PORT = 8311
PAIR = {"bootstrap": None, "bootstrap_expect": 2}


class Cluster:
    """Two servers of Consul, an agent of each program with a lock, and a server of Quorate that has rehearsed."""

    def __init__(self, stage: Stage):
        self.stage = stage
        first = stage.add_server(stage.consul, **PAIR)
        self.old = [first, stage.add_follower(first).ready()]
        self.server = stage.add_server(QUORATE, migrate_from_consul=True, retry_join=[first.address])
        self.theirs = stage.add_agent(stage.consul, first, **AUTO_ENCRYPT)
        self.ours = stage.add_agent(QUORATE, first)
        self.sessions = {agent: agent.ready().must("PUT", "session/create")["ID"] for agent in (self.theirs, self.ours)}
        self.theirs.must("PUT", "kv/count", 0)
        self.until_migrate("rehearse", f"-compare-addr={first.address}:8500")
        for agent, session in self.sessions.items():
            same(agent.must("PUT", f"kv/lock/{agent.name}?acquire={session}"), True)

    def migrate(self, *words: str) -> None:
        done = self.server.migrate(*words)
        assert done.returncode == 0, done.stdout

    def until_migrate(self, *words: str) -> None:
        try:
            eventually(lambda: self.server.migrate(*words).returncode == 0, f"{words[0]} had passed")
        except Exception:
            print(self.server.migrate(*words).stdout)
            raise

    def switch(self) -> None:
        self.until_migrate("check")
        assert "if their dns_san" in self.server.migrate("check").stdout
        cases = " ".join(f"{server.name}) kill -9 {server.process.pid};;" for server in self.old)
        stop = f"case $MIGRATE_NODE in {cases} esac"
        assert "-accept-loss=restarts" in self.server.migrate("switch", f"-stop-command={stop}").stdout
        assert "nothing shows that the server is locked out" in self.server.migrate("switch", '-stop-command=: "$MIGRATE_LOCK_OUT"').stdout
        self.until_migrate("check")
        self.migrate("switch", f'-stop-command=sh -c "$MIGRATE_LOCK_OUT" && {stop}')
        for server in self.old:
            server.process.wait()
            server.start(server.binary)
            same(server.process.wait(timeout=SECONDS_MAX), 1)

    def start_apart(self) -> str:
        """Starts Consul for the way back, which needs the newer release. Returns the flag that names it."""
        first = self.stage.add_server(reference.binary(reference.VERSION).resolve(), **PAIR, ports={"serf_lan": APART_PORT})
        self.old = [first, self.stage.add_follower(first).ready()]
        return f"-join={first.address}:{APART_PORT}"

    def check_locks(self) -> None:
        for agent, session in self.sessions.items():
            entries = eventually(lambda agent=agent: agent.get(f"kv/lock/{agent.name}"), f"{agent.name} had read its lock")
            same(entries[0].get("Session"), session)

    def known_servers(self) -> int:
        return int(eventually(lambda: self.theirs.get("agent/self"), "it answered")["Stats"]["consul"]["known_servers"])


def count(agent: Member, is_over: threading.Event) -> None:
    """Requests may fail, but none may find an empty state or miss an acknowledged write."""
    acknowledged = 0
    for number in itertools.count(1):
        if agent.request("PUT", "kv/count", number)[0] == 200:
            acknowledged = number
        status, text = agent.request("GET", "kv/count?raw")
        assert status != 404 and (status != 200 or int(text) >= acknowledged), f"{status} {text} after {acknowledged}"
        if is_over.wait(POLL_SECONDS):
            assert acknowledged
            return


@contextlib.contextmanager
def counting(agent: Member):
    is_over = threading.Event()
    with concurrent.futures.ThreadPoolExecutor() as threads:
        counted = threads.submit(count, agent, is_over)
        try:
            yield
        finally:
            is_over.set()
    counted.result()


def check_watch(cluster: Cluster, instance: str) -> None:
    """Consul's agent answers this from a blocking query or a subscription, which must follow the move."""
    cluster.ours.must("PUT", "agent/service/register", {"Name": "web", "ID": instance})
    eventually(lambda: instance in cluster.theirs.request("GET", "health/service/web?cached")[1], f"it had seen {instance}")


def there_and_back(stage: Stage):
    """hashicorp/consul#2670: agents kept calling a server that had turned into a client agent."""
    cluster = Cluster(stage)
    same(cluster.known_servers(), 2)
    with counting(cluster.theirs):
        check_watch(cluster, "web-before")
        cluster.switch()
        cluster.check_locks()
        check_watch(cluster, "web-there")
        eventually(lambda: cluster.known_servers() == 1, "it knew only Quorate's server")

        assert "name one with -join" in cluster.server.migrate("check").stdout
        join = cluster.start_apart()
        cluster.until_migrate("check", join)
        same(cluster.known_servers(), 1)
        cluster.migrate("back", join)
        cluster.check_locks()
        check_watch(cluster, "web-back")
    consul = cluster.old[0]
    eventually(lambda: consul.get(f"health/node/{cluster.theirs.name}"), "Consul had registered the membership check")
    same(len(consul.must("GET", "operator/raft/configuration")["Servers"]), 2)
    eventually(lambda: cluster.known_servers() == 3, "it knew all servers")
    cluster.server.command("leave")
    eventually(lambda: cluster.known_servers() == 2, "it had forgotten Quorate's server")
    cluster.theirs.process.terminate()
    eventually(lambda: consul.get(f"session/node/{cluster.theirs.name}") == [], "its session had ended with it")


def there_again_and_finished(stage: Stage):
    cluster = Cluster(stage)
    with counting(cluster.theirs):
        cluster.switch()
        join = cluster.start_apart()
        cluster.until_migrate("check", join)
        cluster.migrate("back", join)
        cluster.migrate("back", join)
        assert "already have the data" in (text := another_consul(cluster)), text
        cluster.switch()
        cluster.until_migrate("finish")
        cluster.check_locks()
    cluster.server.kill()
    del cluster.server.settings["migrate_from_consul"]
    cluster.server.start(QUORATE)
    cluster.check_locks()
    stage.add_agent(stage.consul, cluster.server, retry_join=[cluster.ours.address]).ready()


def another_consul(cluster: Cluster) -> str:
    """What `back` says about an empty Consul, when a different one has the data."""
    empty = cluster.stage.add_server(cluster.old[0].binary).ready()
    return cluster.server.migrate("back", f"-join={empty.address}:8301").stdout


def back_goes_on_after_a_crash_before_the_join(stage: Stage):
    cluster = Cluster(stage)
    cluster.switch()
    # The command looks at this pool through a second address, but the join needs the advertised one.
    port, binary = APART_PORT + 1, reference.binary(reference.VERSION).resolve()
    consul = stage.add_server(binary, serf_lan="0.0.0.0", ports={"serf_lan": port}).ready()
    join = f"-join=127.0.1.1:{port}"
    cluster.until_migrate("check", join)
    with counting(cluster.theirs):
        eventually(lambda: cluster.theirs.get("kv/count?raw"), "it had written")
        with blocked(f"to {consul.address} dport {port}"):
            assert "could not join the LAN pool" in (text := cluster.server.migrate("back", join).stdout), text
            assert "no agent knows its servers" in (text := hand_back(cluster.server, consul, join)), text
            same(cluster.server.migrate("status").returncode, 2)
            assert "name one with -join" in (text := cluster.server.migrate("back").stdout), text
            assert "lacks the data" in (text := another_consul(cluster)), text
        cluster.server.kill()
        cluster.ours.kill()
        del cluster.sessions[cluster.ours]
        cluster.theirs.logs(f"EventMemberFailed: {cluster.ours.name} ")
        cluster.server.start(QUORATE)
        cluster.until_migrate("back", join)
        cluster.check_locks()
    sessions = f"session/node/{cluster.ours.name}"
    wait_until(lambda: consul.get(sessions) == [], 2 * SECONDS_MAX, "the dead host had lost its session", 1)
    cluster.check_locks()


def reads_still_wait_for_a_leader_as_with_consul(stage: Stage):
    cluster = Cluster(stage)

    def check_wait() -> None:
        cluster.ours.ready()
        began = time.monotonic()
        cluster.server.kill()
        same(cluster.ours.request("GET", "kv/count")[0], 500)
        assert (waited := time.monotonic() - began) > 6, f"it failed after {waited:.1f} s"
        cluster.server.start(QUORATE)

    cluster.switch()
    check_wait()
    cluster.until_migrate("finish")
    cluster.ours.logs("the migration is finished")
    check_wait()
    cluster.ours.kill()
    cluster.ours.start(QUORATE)
    check_wait()


TESTS = [there_and_back]
LONG_TESTS = [there_again_and_finished, back_goes_on_after_a_crash_before_the_join, reads_still_wait_for_a_leader_as_with_consul]
