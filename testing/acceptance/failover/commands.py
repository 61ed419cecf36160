"""`quorate failover` against real servers, while the writers write: the manual's drill, and every command."""

import json
import os
import re
import shlex
import subprocess
import threading
import time

import manual
import pymysql
from databases import IS_MARIADB, SECONDS_MAX, Database, wait
from server import DIE_WITH_PARENT, QUORATE_BIN
from stage import ALIAS, API_PORT, ASYNCHRONOUS, NOT_NOW, TOKEN, Stage, scenario

# The words with which the commands that Quorate does not serve say why.
UNSERVED = {"snapshot-topologies": "history", "move-equivalent": "relocate"}
UNSERVED |= dict.fromkeys(["match", "match-up", "match-up-replicas", "last-pseudo-gtid"], "Pseudo-GTID")


class Operator:
    """Runs commands, and remembers which."""

    def __init__(self, stage: Stage):
        self.stage, self.used = stage, set()
        endpoints = " ".join(f"http://{node.address}:{API_PORT}/api" for node in stage.nodes)
        self.environment = os.environ | {"ORCHESTRATOR_API": endpoints, "QUORATE_FAILOVER_TOKEN": TOKEN}

    def start(self, line: str) -> subprocess.Popen:
        """Starts a command, and does not wait for it."""
        command = [*DIE_WITH_PARENT, QUORATE_BIN, "failover", *shlex.split(line)]
        return subprocess.Popen(command, env=self.environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

    def attempt(self, line: str) -> subprocess.CompletedProcess:
        """Runs a command, whatever comes of it."""
        self.used.add(line.split()[0])
        command = [*DIE_WITH_PARENT, QUORATE_BIN, "failover", *shlex.split(line, comments=True)]
        options = {"env": self.environment, "capture_output": True, "text": True, "timeout": 2 * SECONDS_MAX}
        # `api` and `api-post` print a refusal like any other answer.
        is_put_off = lambda it: it.returncode != 0 and NOT_NOW.search(it.stderr or it.stdout)
        return wait(lambda: not is_put_off(it := subprocess.run(command, **options)) and it, line)

    def __call__(self, line: str) -> list[str]:
        """The lines that a command prints. It must succeed."""
        ended = self.attempt(line)
        assert ended.returncode == 0, f"{line}: {ended.stderr or ended.stdout}"
        return ended.stdout.splitlines()

    def prints(self, line: str, *expected) -> None:
        """It must print these lines, in any order."""
        printed = self(line)
        assert sorted(printed) == sorted(map(str, expected)), f"{line}: {printed} instead of {expected}"

    def comes_to_print(self, line: str, *expected) -> None:
        """The same for what a later probe finds."""
        wait(lambda: sorted(self(line)) == sorted(map(str, expected)), f"{line} prints {expected}")

    def refuses(self, line: str, reason: str) -> None:
        """It must fail, and say this."""
        ended = self.attempt(line)
        assert ended.returncode == 1 and reason in ended.stderr, f"{line}: {ended}"

    def leaves(self, sources: dict[Database, Database]) -> None:
        """Each of these replicas must follow its source, and get the next row and all before it."""
        for replica, source in sources.items():
            wait(lambda: replica.follows(source), f"{replica} follows {source}")
        row = self.stage.writers.first_row(time.monotonic())
        ids = {it.id for it in self.stage.writers.rows if it.acknowledged < row.sent}
        lower = {it.id for it in self.stage.writers.rows if it.id <= row.id}
        for replica in sources:
            wait(lambda: replica.read(f"SELECT 1 FROM test.t WHERE id = {row.id}"), f"{replica} gets the next row")
            assert replica.ids() >= ids, f"{replica} has skipped {sorted(ids - replica.ids())}"
            wait(lambda: replica.ids() >= lower, f"{replica} gets the rows that were written at the same time")

    def moves(self, line: str, replica: Database, source: Database) -> None:
        """It must give a replica this source, and say so."""
        self.prints(line, f"{replica}<{source}")
        self.leaves({replica: source})


def look_around(do: Operator, top: Database, a: Database, b: Database) -> None:
    cluster = f"-alias {ALIAS}"
    do.comes_to_print("which-api", f"http://{do.stage.leader().address}:{API_PORT}/api")
    assert json.loads(do(f"api -path master/{ALIAS}")[0])["Key"]["Port"] == top.port
    assert json.loads(do(f"api-post -path refresh/{a.name}/{a.port}")[0])["Code"] == "OK"
    for command in "topology", "topology-tabulated", "topology-tags":
        assert re.findall(r"db\d:\d+", "\n".join(do(f"{command} {cluster}"))) == [top.key, a.key, b.key]
    for line in "clusters", f"which-cluster -i {a}", f"which-master -i {a}", f"which-cluster-master {cluster}":
        do.prints(line, top)
    for line in f"which-replicas -i {top}", f"search -i {a.name}":
        do.prints(line, a, b)
    for command in "which-cluster-osc-replicas", "which-cluster-osc-running-replicas":
        do.prints(f"{command} {cluster}", a, b)
    for line in "all-instances", f"which-cluster-instances {cluster}":
        do.prints(line, top, a, b)
    for command in "instance", "which-instance", "is-replicating":
        do.prints(f"{command} -i {a}", a)
    for command in "can-replicate-from", "can-replicate-from-gtid":
        do.prints(f"{command} -i {a} -d {b}", b)
    do.prints("all-clusters-masters", top)
    do.prints("clusters-alias", f"{top},{ALIAS}")
    do.prints(f"which-cluster-alias -i {a}", ALIAS)
    do.prints("dominant-dc", "")
    do.refuses(f"rebuild -i {top}", "it is a primary")
    do.refuses(f"rebuild-status -i {a}", "has not been rebuilt")
    now, then, *_ = do("check")
    assert now == f"{ALIAS}: {top} takes writes", now
    assert then in [f"  if {top} died now, {it} would be promoted" for it in (a, b)], then
    assert "DO 1" in do(f"restart-replica-statements -i {a} -q 'DO 1'")[0]
    assert f"mysql/master/{ALIAS}:{top}" in do("submit-masters-to-kv-stores")
    for command, reason in UNSERVED.items():
        flags = f" -i {a}" * (command != "snapshot-topologies") + f" -d {b}" * (command in ("match", "move-equivalent"))
        do.refuses(command + flags, reason)


def annotate(do: Operator, top: Database, a: Database, b: Database) -> None:
    for server in a, b:
        do.prints(f"tag -i {server} -t role=backup", server)
    do.prints(f"tags -i {a}", "role=backup")
    do.prints(f"tag-value -i {a} -t role", "backup")
    do.prints(f"untag -i {a} -t role", a)
    do.prints("tagged -t role", b)
    do.prints("untag-all -t role=backup", b)
    do(f"submit-pool-instances -pool web -i {a},{b}")
    do.prints(f"which-heuristic-cluster-pool-instances -alias {ALIAS} -pool web", a, b)
    for period in "downtime", "maintenance":
        do.prints(f"begin-{period} -i {a} -reason 'new disk'", a)
        do.comes_to_print("downtimed", *[a] * (period == "downtime"))
        do.comes_to_print(f"which-replicas -i {top}", a, b)
        wait(lambda: do.stage.dig("replica") == {b.port}, "DNS leaves it out")
        do.prints(f"end-{period} -i {a}", a)
    do.prints(f"register-hostname-unresolve -i {top} -hostname {top.address}", top)
    do(f"repoint -i {a} -d {top}")
    assert a.channel()["Master_Host"] == top.address
    do.prints(f"deregister-hostname-unresolve -i {top}", top)
    do.comes_to_print(f"which-replicas -i {top}", a, b)
    do.prints(f"repoint-replicas -i {top}", a, b)
    assert a.channel()["Master_Host"] == top.name


def move_by_gtids(do: Operator, top: Database, a: Database, b: Database) -> None:
    for command in "relocate", "move-below", "move-gtid":
        do.moves(f"{command} -i {a} -d {b}", a, b)
        do.refuses(f"relocate -i {b} -d {a}", "cycle")
        do.moves(f"move-up -i {a}", a, top)
    for command in "relocate-replicas", "move-replicas-gtid":
        do.prints(f"{command} -i {top} -d {a}", b)
        do.leaves({b: a})
        do.prints(f"move-up-replicas -i {a}", b)
    for command in "regroup-replicas", "regroup-replicas-gtid":
        do.prints(f"{command} -i {top}", a)
        do.leaves({a: top, b: a})
        do.moves(f"relocate -i {b} -d {top}", b, top)
    do.moves(f"take-siblings -i {b}", b, top)
    do.moves(f"take-master -i {a}", a, top)
    do.leaves({b: a})
    do.moves(f"repoint -i {b} -d {top}", b, top)
    do.moves(f"make-co-master -i {a}", a, top)
    wait(lambda: top.follows(a), "the primary follows its replica")
    do.prints(f"reset-replica -i {top}", top)
    assert top.channel() == {}


def move_amid_a_transaction(do: Operator, top: Database, a: Database, b: Database) -> None:
    """A receiver may stop in the middle of a transaction. Then the applier never reaches the end of the relay log."""
    top.run("CREATE TABLE test.bulk (filler TEXT)")
    do.leaves({a: top, b: top})
    for replica in a, b:
        replica.run("SET GLOBAL read_binlog_speed_limit = 50")
    # Its 8 MB take minutes at 50 kB/s.
    top.run("INSERT INTO test.bulk SELECT REPEAT('x', 1000) FROM test.seq_1_to_8000")
    unapplied_bytes = lambda it: it["Read_Master_Log_Pos"] - it["Exec_Master_Log_Pos"]  # noqa: E731
    wait(lambda: all(unapplied_bytes(it.channel()) > 20_000 for it in (a, b)), "both have a part of it")
    for command in "stop-replica-nice", "start-replica":
        do.prints(f"{command} -i {b}", b)
    do.prints(f"move-below -i {a} -d {b}", f"{a}<{b}")
    for replica in a, b:
        replica.run("SET GLOBAL read_binlog_speed_limit = 0")
    do.leaves({a: b, b: top})
    assert [it.value("SELECT COUNT(*) FROM test.bulk") for it in (a, b)] == [8000, 8000]
    do.moves(f"move-up -i {a}", a, top)


def move_while_one_lags(do: Operator, top: Database, a: Database, b: Database) -> None:
    """Whichever of two siblings is behind catches up to the other's position, and no further."""
    for slow in a, b:
        slow.run("SET GLOBAL read_binlog_speed_limit = 50")
        for _ in range(20):
            top.run("INSERT INTO test.bulk VALUES (REPEAT('x', 5000))")
        do.prints(f"move-below -i {a} -d {b}", f"{a}<{b}")
        slow.run("SET GLOBAL read_binlog_speed_limit = 0")
        do.leaves({a: b, b: top})
        assert len({it.value("SELECT COUNT(*) FROM test.bulk") for it in (top, a, b)}) == 1
        do.moves(f"move-up -i {a}", a, top)


def move_by_position(do: Operator, top: Database, a: Database, b: Database) -> None:
    uses_gtids = lambda it: it.channel().get("Auto_Position", it.channel().get("Using_Gtid") != "No")  # noqa: E731
    for replica in a, b:
        do.prints(f"disable-gtid -i {replica}", replica)
        assert not uses_gtids(replica)
    do.moves(f"repoint -i {a} -d {top}", a, top)
    do.moves(f"move-below -i {a} -d {b}", a, b)
    do.moves(f"take-master -i {a}", a, top)
    do.leaves({b: a})
    do.moves(f"move-up -i {b}", b, top)
    if IS_MARIADB:
        move_amid_a_transaction(do, top, a, b)
        move_while_one_lags(do, top, a, b)
    # What is only in its relay log is not discarded.
    a.run("STOP SLAVE SQL_THREAD")
    do.stage.writers.write(top, 5)
    top.run("FLUSH BINARY LOGS")
    last = top.run("SHOW BINARY LOGS")[-1]["Log_name"]
    wait(lambda: [it.channel()["Master_Log_File"] for it in (a, b)] == [last] * 2, "both read the new binary log")
    a.run("STOP SLAVE")
    purge = f"PURGE BINARY LOGS TO '{last}'"
    wait(lambda: top.run(purge, "SHOW BINARY LOGS")[0]["Log_name"] == last, "the old one is purged")
    do.refuses(f"repoint -i {a} -d {top}", "only in its relay log" if IS_MARIADB else "has purged")
    do.prints(f"start-replica -i {a}", a)
    do.leaves({a: top})
    for command in "detach-replica-master-host", "reattach-replica-master-host", "enable-gtid":
        for replica in a, b:
            do.prints(f"{command} -i {replica}", replica)
    assert uses_gtids(a) and uses_gtids(b)
    do.leaves({a: top, b: top})


def stop_and_start(do: Operator, top: Database, a: Database, _: Database) -> None:
    for stop, start in [("stop-replica-nice", "start"), ("stop-replica", "restart"), ("detach-replica", "reattach")]:
        do.prints(f"{stop} -i {a}", a)
        do.prints(f"is-replication-stopped -i {a}", a)
        do.prints(f"{start}-replica -i {a}", a)
        do.leaves({a: top})
    # Both threads stop with rows in the relay log, and the receiver is back before the applier.
    a.run("STOP SLAVE SQL_THREAD", "SET GLOBAL init_slave = 'DO SLEEP(0.5)'")
    do.stage.writers.write(top, 20)
    for command in "stop-replica", "start-replica":
        do.prints(f"{command} -i {a}", a)
    do.leaves({a: top})
    a.run("SET GLOBAL init_slave = ''")
    for seconds in 60, 0:
        do(f"delay-replication -i {a} -seconds {seconds}")
        assert a.channel()["SQL_Delay"] == seconds
    do.prints(f"reset-replica -i {a}", a)
    assert a.channel() == {}
    do.moves(f"relocate -i {a} -d {top}", a, top)


def repair(do: Operator, top: Database, a: Database, b: Database) -> None:
    a.run("SET sql_log_bin = 0", "INSERT INTO test.t (id) VALUES (0)")
    top.run("INSERT INTO test.t (id) VALUES (0)")
    do.comes_to_print(f"which-broken-replicas -i {top}", a)
    wait(lambda: a.channel()["Slave_SQL_Running"] == "No", "its applier has stopped")
    do.prints(f"skip-query -i {a}", a)
    do.leaves({a: top})

    def vouch_for(server: Database) -> None:
        wait(lambda: server.port not in do.stage.dig("replica"), "it is out of service")
        do.prints(f"accept-data -i {server}", server)
        wait(lambda: server.port in do.stage.dig("replica"), "it is back")

    vouch_for(a)

    def go_astray() -> None:
        # In a domain of its own, or strict mode would stop the applier.
        b.run(*["SET gtid_domain_id = 9"] * IS_MARIADB, "CREATE DATABASE IF NOT EXISTS astray")
        wait(lambda: do(f"which-gtid-errant -i {b}") != [""], "the errant transaction is found")

    go_astray()
    assert any("Errant" in line for line in do("replication-analysis"))
    if IS_MARIADB:
        for command in "locate-gtid-errant", "gtid-errant-inject-empty":
            do.refuses(f"{command} -i {b}", "only MySQL")
    else:
        do.prints(f"locate-gtid-errant -i {b}", b.run("SHOW BINARY LOGS")[-1]["Log_name"])
        do.prints(f"gtid-errant-inject-empty -i {b}", b)
        do.comes_to_print(f"which-gtid-errant -i {b}", "")
        go_astray()
    do.prints(f"gtid-errant-reset-master -i {b}", b)
    do.comes_to_print(f"which-gtid-errant -i {b}", "")
    do.leaves({b: top})
    vouch_for(b)


def change_settings(do: Operator, top: Database, a: Database, b: Database) -> None:
    for verb, is_on in ("enable", 1), ("disable", 0):
        do.prints(f"{verb}-semi-sync-replica -i {a}", a)
        do.prints(f"{verb}-semi-sync-master -i {top}", top)
        assert a.value("SELECT @@rpl_semi_sync_slave_enabled") == is_on
        assert top.value("SELECT @@rpl_semi_sync_master_enabled") == is_on
        do.leaves({a: top})
    for command, is_writable in ("set-read-only", False), ("set-writeable", True):
        do.prints(f"{command} -i {top}", top)
        assert top.is_writable() == is_writable

    do.prints(f"stop-replica -i {b}", b)
    do.prints(f"flush-binary-logs -i {top}", top)
    purge = f"purge-binary-logs -i {top} -binlog {top.run('SHOW BINARY LOGS')[-1]['Log_name']}"
    do.leaves({a: top})
    do.refuses(purge, f"{b} has not applied")
    do.prints(f"start-replica -i {b}", b)
    do.leaves({b: top})
    wait(lambda: do(purge) == [top.key] and len(top.run("SHOW BINARY LOGS")) == 1, "the logs are purged")

    session = a.connect("app")
    threading.Thread(target=sleep_in, args=(session,), daemon=True).start()
    sleeps = lambda: any(it["State"] == "User sleep" for it in a.run("SHOW PROCESSLIST"))  # noqa: E731
    wait(sleeps, "the query runs")
    do(f"api-post -path kill-query/{a.name}/{a.port}/{session.thread_id()}")
    wait(lambda: not sleeps(), "the query ends")


def sleep_in(session: pymysql.Connection) -> None:
    try:
        session.query("DO SLEEP(600)")
    except pymysql.Error:
        session.close()


def forget_and_elect(do: Operator, top: Database, a: Database, b: Database) -> None:
    do.prints(f"forget -i {b}")
    do.prints(f"async-discover -i {b}")
    do.comes_to_print("all-instances", top, a, b)
    do.prints(f"forget-cluster -alias {ALIAS}")
    do.prints(f"discover -i {top}", top)
    wait(lambda: do.stage.known() == 3, "the cluster is found again")

    leader = do.stage.leader()
    other = next(node for node in do.stage.nodes if node is not leader)
    assert do("raft-leader")[0].startswith(leader.address)
    do.prints("raft-leader-hostname", leader.name)
    wait(lambda: do.attempt("raft-health").stdout == "healthy\n", "it is healthy")
    do(f"raft-elect-leader -hostname {other.name}")
    wait(lambda: other.leads() and do.stage.known() == 3, "the other leads")


def replace_primaries(do: Operator, top: Database, a: Database, b: Database) -> Database:
    """Returns the last one."""

    def is_replaced(old: Database, new: Database) -> None:
        wait(lambda: old.port in do.stage.dig("replica"), f"{old} rejoins")
        do.stage.writers.start(old)
        do.leaves({it: new for it in (top, a, b) if it is not new})
        do("ack-all-recoveries -reason test")

    cluster = f"-alias {ALIAS}"
    do.prints(f"graceful-master-takeover {cluster} -d {a}", a)
    do.prints(f"start-replica -i {top}", top)
    do.leaves({top: a, b: a})
    do.prints(f"register-candidate -i {b} -promotion-rule prefer", b)
    do.prints(f"graceful-master-takeover-auto {cluster}", b)
    do.leaves({top: b, a: b})
    for command, old, new in (f"force-master-takeover -d {top}", b, top), ("force-master-failover", top, b):
        with do.stage.resting(old):
            do.prints(f"{command} {cluster}", new)
        is_replaced(old, new)

    do("disable-global-recoveries")
    do.prints("check-global-recoveries", "disabled")
    for command, old, new in ("recover", b, a), ("recover-lite", a, b):
        with do.stage.resting(old):
            old.kill()
        wait(lambda: any(line.endswith(": DeadMaster") for line in do("replication-analysis")), "it is found dead")
        do.prints(f"{command} -i {old} -d {new}", new)
        old.start()
        # While recoveries are off, it is fenced, but does not rejoin by itself.
        wait(lambda: not old.is_writable(), "it is fenced")
        do.prints(f"relocate -i {old} -d {new}", f"{old}<{new}")
        is_replaced(old, new)
    do("enable-global-recoveries")
    do.prints("check-global-recoveries", "enabled")
    do(f"ack-cluster-recoveries {cluster} -reason test")
    return b


@scenario()
def every_command(stage: Stage, *databases: Database) -> None:
    stage.begin(**ASYNCHRONOUS)
    do = Operator(stage)
    parts = look_around, annotate, move_by_gtids, move_by_position, stop_and_start, change_settings, repair
    for part in *parts, forget_and_elect:
        part(do, *databases)
    stage.count(replace_primaries(do, *databases), may_lose=False)
    listed = set(re.findall(r"^  ([a-z-]+) ", "\n".join(do("help")), re.MULTILINE))
    assert listed == do.used - {"help"}, f"not run: {listed - do.used}; not listed: {do.used - listed}"
    stage.counts = f"{len(listed)} commands; {stage.counts}"


@scenario("--read-only")
def drill(stage: Stage, *databases: Database) -> None:
    """The manual's lines for Quorate run as they are. This does what the others say, to its own servers."""
    databases[0].run("SET GLOBAL read_only = 0")
    stage.begin()
    do = Operator(stage)
    takeover, topology, acknowledge = re.findall(r"^quorate failover (.*)", manual.example("sh", "drill"), re.MULTILINE)
    for how in "killed", "frozen", "killed with the leader":
        (name,) = do(takeover)
        old = next(it for it in databases if it.key == name)
        do.leaves({it: old for it in databases if it is not old})
        with stage.resting(old):
            if how == "killed with the leader":
                stage.leader().kill()
            new = stage.successor(old, stage.strike(old, old.freeze if how == "frozen" else old.kill), how)
            wait(lambda: stage.dig("primary") == {new.port}, "DNS names a different server")
            assert stage.resolve("primary", "A") == [new.address]
            old.thaw() if how == "frozen" else old.start()
            wait(lambda: old.follows(new) and old.port in stage.dig("replica"), "it rejoins")
        stage.writers.start(old)
        wait(lambda: any(f"+ {old}" in line for line in do(topology)), "it is shown as a replica")
        do(acknowledge)
    stage.count(new, may_lose=False)
