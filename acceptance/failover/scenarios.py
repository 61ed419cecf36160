"""What happens to the servers of stage.py, and what must hold afterwards. `run` says how to start this.

Times are printed. Only those beyond `SECONDS_MAX` fail, since machines are shared.
"""

import argparse
import concurrent.futures
import os
import pathlib
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
import traceback
import urllib.request

from databases import Database, make_template, topology, wait
from server import ACCEPTANCE, DIE_WITH_PARENT, ServerError, exit_on_sigterm, free_port
from stage import ALIAS, Stage, call

ROUNDS = int(os.environ.get("ROUNDS", "1"))
TAKEOVERS = 20
# Scenarios mostly wait. For medians they run alone.
TOGETHER = 3 if ROUNDS == 1 else 1
# The health check is the one that orchestrator's documentation gives.
HAPROXY = """
listen orchestrator
    bind 127.0.0.1:{port}
    mode tcp
    option httpchk GET /api/leader-check
    balance first
    retries 1
    timeout connect 1s
    timeout check 300ms
    timeout client 30s
    timeout server 30s
    default-server fall 1 inter 200 rise 1 downinter 200 on-marked-down shutdown-sessions
"""
SCENARIOS = {}


def scenario(function):
    """Registers a scenario. It gets the stage, the primary and the two replicas."""
    SCENARIOS[function.__name__.replace("_", "-")] = function


def unsent(old: Database):
    """Without semi-sync, the last rows that a primary has acknowledged before its end may never have left it."""
    return lambda row: row.database is old and row.acknowledged > old.ended - 0.5


def at(database: Database) -> str:
    """A server in a path of the API."""
    return database.key.replace(":", "/")


@scenario
def kill(stage: Stage, old: Database, *replicas: Database) -> None:
    """Keys and DNS follow."""
    stage.begin()
    wait(lambda: stage.dig("primary") == {old.port}, "DNS has the primary")
    wait(lambda: stage.dig("replica") == {replica.port for replica in replicas}, "DNS has the replicas")
    new = stage.kill(old)
    wait(lambda: stage.dig("primary") == {new.port}, "DNS has the new primary")
    stage.count(new, unsent(old))
    assert [stage.published("/hostname"), stage.published("/port")] == ["127.0.0.1", str(new.port)]
    wait(lambda: stage.dig("replica") == {it.port for it in replicas if it is not new}, "DNS has the other replica")


@scenario
def freeze(stage: Stage, old: Database, *_: Database) -> None:
    """The thawed primary takes writes until the next probe. They are lost, and keep it out of the cluster."""
    stage.begin()
    since = time.monotonic()
    old.freeze()
    new = stage.successor(old, since)
    since = time.monotonic()
    old.thaw()
    wait(lambda: not old.is_writable(), "the old primary is read-only")
    stage.seconds["thawed one read-only"] = time.monotonic() - since
    stage.count(new, unsent(old), apart=(old,))


@scenario
def kill_with_leader(stage: Stage, old: Database, *_: Database) -> None:
    """HAProxy finds the next leader, which knows the new primary."""
    stage.begin()
    port, file = free_port(), stage.directory / "haproxy.cfg"
    servers = "".join(f"    server {node.node} 127.0.0.1:{node.api_port} check\n" for node in stage.nodes)
    file.write_text(HAPROXY.format(port=port) + servers)
    proxy = subprocess.Popen([*DIE_WITH_PARENT, "haproxy", "-f", file, "-db"], stderr=subprocess.DEVNULL)
    try:
        wait(lambda: call(port, "GET", "leader-check")[0] == 200, "HAProxy finds the leader")
        stage.leader().kill()
        new = stage.kill(old)
        wait(lambda: call(port, "GET", "leader-check")[0] == 200, "HAProxy finds the next leader")
        stage.count(new, unsent(old))
        assert call(port, "GET", f"master/{ALIAS}")[1]["Key"]["Port"] == new.port
    finally:
        proxy.kill()
        proxy.wait()


@scenario
def leader_dies_in_hook(stage: Stage, old: Database, *_: Database) -> None:
    """The hook hangs the first time. The next leader runs it again, and finishes the recovery."""
    runs = stage.directory / "runs"
    hook = f'echo "$ORC_RECOVERY_UID" >>{runs}; [ "$(wc -l <{runs})" -gt 1 ] || while kill -0 $PPID; do sleep 0.1; done'
    stage.begin(hooks={"pre_failover": [{"args": ["sh", "-c", hook]}]})
    leader = stage.leader()
    old.kill()
    wait(lambda: runs.exists() and runs.read_text(), "the hook runs")
    since = time.monotonic()
    leader.kill()
    stage.count(stage.successor(old, since), unsent(old))
    first, *later = runs.read_text().split()
    assert later == [first], "it runs twice, for the same recovery"


def only_in_relay_logs(stage: Stage, old: Database, replicas: tuple, hold_up) -> list:
    """Has 100 rows received but not applied. Returns what `hold_up` has returned for each replica."""
    stage.begin()
    stage.writers.stop(old)
    wait(lambda: all(replica.ids() == old.ids() for replica in replicas), "the replicas catch up")
    held = [hold_up(replica) for replica in replicas]
    stage.writers.write(old, 100)
    for replica in replicas:
        wait(lambda: replica.has_received_all(old), "the rows arrive")
        assert len(old.ids() - replica.ids()) == 100
    return held


@scenario
def appliers_stopped(stage: Stage, old: Database, *replicas: Database) -> None:
    only_in_relay_logs(stage, old, replicas, lambda replica: replica.run("STOP SLAVE SQL_THREAD"))
    stage.count(stage.kill(old))


@scenario
def both_threads_stopped(stage: Stage, old: Database, *replicas: Database) -> None:
    """Stopped receivers are no witnesses, so an operator asks for this failover."""
    only_in_relay_logs(stage, old, replicas, lambda replica: replica.run("STOP SLAVE SQL_THREAD"))
    for replica in replicas:
        replica.run("STOP SLAVE")
    since = time.monotonic()
    old.kill()
    stage.api("POST", f"force-master-failover/{ALIAS}")
    stage.count(stage.successor(old, since))


@scenario
def appliers_blocked(stage: Stage, old: Database, *replicas: Database) -> None:
    """The session that blocks the candidate is killed."""

    def lock(replica: Database):
        session = replica.connect("app")
        session.query("BEGIN")
        session.query("SELECT * FROM test.t LOCK IN SHARE MODE")
        return session

    sessions = only_in_relay_logs(stage, old, replicas, lock)
    new = stage.kill(old)
    for session in sessions:
        session.close()
    stage.count(new)


@scenario
def account_refused(stage: Stage, primary: Database, *_: Database) -> None:
    stage.begin()
    primary.run("SET sql_log_bin = 0", "ALTER USER quorate@'%' IDENTIFIED BY 'changed'")
    primary.run(*(f"KILL {it['Id']}" for it in primary.run("SHOW PROCESSLIST") if it["User"] == "quorate"))
    wait(lambda: stage.known() == 2, "the probes fail")
    # Nothing must happen, for longer than any failover takes.
    stage.writers.first_row(time.monotonic() + 6)
    stage.count(primary)
    assert stage.api("GET", "audit-recovery") == []


@scenario
def graceful_takeovers(stage: Stage, *databases: Database) -> None:
    stage.begin()
    turns, pauses = [databases[number % 3] for number in range(TAKEOVERS + 1)], []
    for old, new in zip(turns, turns[1:]):
        since = time.monotonic()
        stage.api("POST", f"graceful-master-takeover-auto/{ALIAS}/{at(new)}")
        first = stage.writers.first_row(since, but=old)
        pauses.append(first.acknowledged - max(it.acknowledged for it in stage.writers.rows if it.database is old))
        wait(lambda: all(it.follows(new) for it in databases if it is not new), "the others follow")
    stage.seconds["without writes"] = statistics.median(pauses)
    stage.count(turns[-1])
    assert stage.writers.primaries() == turns, "never two at once"


@scenario
def old_primary_returns(stage: Stage, old: Database, *replicas: Database) -> None:
    """It starts writable, and has nothing that the others lack."""
    stage.begin()
    stage.writers.stop(old)
    wait(lambda: all(replica.has_received_all(old) for replica in replicas), "all has arrived")
    new = stage.kill(old)
    old.start()
    since = time.monotonic()
    wait(lambda: not old.is_writable(), "it is read-only")
    stage.seconds["read-only"] = time.monotonic() - since
    wait(lambda: old.follows(new), "it rejoins")
    stage.seconds["rejoined"] = time.monotonic() - since
    stage.count(new)


@scenario
def semi_sync(stage: Stage, old: Database, *replicas: Database) -> None:
    """No acknowledged row may be lost, and the new primary waits for its replica, too."""
    for database in old, *replicas:
        database.run("SET GLOBAL rpl_semi_sync_master_timeout = 3600000, GLOBAL rpl_semi_sync_slave_enabled = 1")
    for replica in replicas:
        replica.follow(old)
    old.run("SET GLOBAL rpl_semi_sync_master_enabled = 1")
    stage.begin()
    new = stage.kill(old)
    wait(lambda: new.value("SELECT @@rpl_semi_sync_master_enabled"), "the new primary is semi-synchronous")
    stage.writers.first_row(time.monotonic())
    stage.count(new)


@scenario
def chain_loses_primary(stage: Stage, old: Database, middle: Database, last: Database) -> None:
    last.follow(middle)
    stage.begin()
    assert stage.kill(old) is middle
    stage.count(middle, unsent(old))


@scenario
def chain_loses_middle(stage: Stage, primary: Database, middle: Database, last: Database) -> None:
    last.follow(middle)
    stage.begin()
    since = time.monotonic()
    middle.kill()
    wait(lambda: last.follows(primary), "the replica is moved up")
    stage.seconds["replicating again"] = time.monotonic() - since
    stage.count(primary)


@scenario
def co_primary(stage: Stage, old: Database, partner: Database, replica: Database) -> None:
    """The replica of the lost one is not left an orphan."""
    old.follow(partner)
    old.run("SET GLOBAL read_only = 0")
    stage.begin()
    assert stage.kill(old) is partner
    stage.count(partner, unsent(old))
    assert replica.follows(partner)


@scenario
def wiped_node(stage: Stage, old: Database, shunned: Database, wanted: Database) -> None:
    """A server that has lost its data gets everything back, leads, and obeys a rule from before."""
    stage.begin()
    stage.api("POST", f"register-candidate/{at(shunned)}/must_not")
    wiped = stage.living()
    wiped.kill()
    shutil.rmtree(wiped.directory / "data")
    wiped.launch()
    node_id = wait(lambda: (file := wiped.directory / "data/node-id").exists() and file.read_text().strip(), "an id")
    votes = lambda raft: any(it["ID"] == node_id and it["Voter"] for it in raft["Servers"])  # noqa: E731
    stage.leader().wait_for("/v1/operator/raft/configuration", votes)
    urllib.request.urlopen(f"http://{wiped.address}/v1/operator/raft/transfer-leader?id={node_id}", b"").close()
    wait(wiped.leads, "it leads")
    wait(lambda: stage.known() == 3, "it knows the topology")
    assert stage.kill(old) is wanted
    stage.count(wanted, unsent(old))


def play(name: str, directory: pathlib.Path, template: pathlib.Path) -> tuple[bool, str, dict[str, float]]:
    """Plays a scenario once. Returns whether all held, what there is to say, and the times."""
    with topology(directory, template) as databases:
        stage = Stage(directory, databases)
        try:
            SCENARIOS[name](stage, *databases)
            return True, stage.counts, stage.seconds
        except Exception:  # noqa: BLE001
            logs = [node.log_tail() for node in stage.nodes]
            return False, "\n".join([f"{databases}", traceback.format_exc(), *logs]), stage.seconds
        finally:
            stage.end()
            for database in databases:
                database.kill()
            stage.writers.stop()


def main() -> int:
    """Plays the scenarios and returns the exit code."""
    parser = argparse.ArgumentParser(prog="acceptance/failover/run")
    parser.add_argument("--only", action="append", choices=SCENARIOS, help="play only this scenario")
    parser.add_argument("--keep", action="store_true", help="keep the logs of all servers")
    arguments = parser.parse_args()
    subprocess.run([ACCEPTANCE / "lib/install", "haproxy", "bind9-dnsutils"], check=True)
    names, failed, work = arguments.only or list(SCENARIOS), 0, pathlib.Path(tempfile.mkdtemp(prefix="failover-"))
    pool = concurrent.futures.ProcessPoolExecutor(TOGETHER)
    try:
        template = make_template(work)
        plays = {it: [pool.submit(play, it, work / f"{it}-{n}", template) for n in range(ROUNDS)] for it in names}
        for name, rounds in plays.items():
            results = [it.result() for it in rounds]
            holds, text, seconds = min(results, key=lambda result: result[0])
            median = lambda what: statistics.median(it[2][what] for it in results if what in it[2])  # noqa: E731
            times = "".join(f"{what}: {median(what):.2f} s; " for what in seconds)
            print(f"{'ok' if holds else 'FAILED'}: {name}: {times}{text}", flush=True)
            failed += not holds
    finally:
        pool.shutdown(cancel_futures=True)
        if arguments.keep:
            print(f"the logs are in {work}")
        else:
            shutil.rmtree(work)
    print(f"{len(names) - failed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    exit_on_sigterm()
    try:
        sys.exit(main())
    except ServerError as error:
        sys.exit(f"acceptance/failover: {error}")
