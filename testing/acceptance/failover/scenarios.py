"""Failures of the servers of stage.py, and what must hold afterwards."""

import contextlib
import shutil
import statistics
import subprocess
import time

import pymysql
from databases import IS_MARIADB, IS_MYSQL_8, Database, wait
from lib.agents import raft_servers
from server import DIE_WITH_PARENT, free_port
from stage import ALIAS, API_PORT, ASYNCHRONOUS, Stage, call, scenario

TAKEOVERS = 20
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


def at(database: Database) -> str:
    """A server in a path of the API."""
    return database.key.replace(":", "/")


@scenario()
def kill(stage: Stage, old: Database, *replicas: Database) -> None:
    """Keys and DNS follow."""
    stage.begin()
    wait(lambda: stage.dig("primary") == {old.port}, "DNS has the primary")
    wait(lambda: stage.dig("replica") == {replica.port for replica in replicas}, "DNS has the replicas")
    new = stage.kill(old)
    wait(lambda: stage.dig("primary") == {new.port}, "DNS has the new primary")
    stage.count(new)
    assert [stage.published("/hostname"), stage.published("/port")] == [new.name, str(new.port)]
    wait(lambda: stage.dig("replica") == {it.port for it in replicas if it is not new}, "DNS has the other replica")


@scenario()
def freeze(stage: Stage, old: Database, *_: Database) -> None:
    """The thawed primary takes writes until the next probe, and acknowledges none. They keep it out of the cluster."""
    stage.begin()
    since = stage.strike(old, old.freeze)
    new = stage.successor(old, since)
    since = time.monotonic()
    old.thaw()
    wait(lambda: not old.is_writable(), "the old primary is read-only")
    stage.seconds["thawed one read-only"] = time.monotonic() - since
    stage.count(new, apart=(old,))


@scenario(applies=IS_MARIADB)
def full_disk(stage: Stage, old: Database, *replicas: Database) -> None:
    data = old.directory / "data"
    old.kill()
    before = data.rename(old.directory / "before")
    data.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=256m", "tmpfs", data], check=True)
    shutil.copytree(before, data, dirs_exist_ok=True)
    old.start()
    for replica in replicas:
        replica.follow(old)
    stage.begin()
    fill = lambda: subprocess.run(["cp", "/dev/zero", data / "ballast"], stderr=subprocess.DEVNULL)  # noqa: E731
    new = stage.successor(old, stage.strike(old, fill))
    assert stage.api("GET", "audit-recovery")[0]["AnalysisEntry"]["Analysis"] == "MasterDiskFull"
    (data / "ballast").unlink()
    old.kill()
    stage.count(new)


@scenario()
def kill_with_leader(stage: Stage, old: Database, *_: Database) -> None:
    """HAProxy finds the next leader, which knows the new primary."""
    stage.begin()
    port, file = free_port(), stage.directory / "haproxy.cfg"
    servers = "".join(f"    server {node.name} {node.address}:{API_PORT} check\n" for node in stage.nodes)
    file.write_text(HAPROXY.format(port=port) + servers)
    proxy = subprocess.Popen([*DIE_WITH_PARENT, "haproxy", "-f", file, "-db"], stderr=subprocess.DEVNULL)

    def through_proxy(path: str):
        status, answer = call(("127.0.0.1", port), "GET", path)
        return status == 200 and answer

    try:
        wait(lambda: through_proxy("leader-check"), "HAProxy finds the leader")
        stage.leader().kill()
        new = stage.kill(old)
        wait(lambda: through_proxy("leader-check"), "HAProxy finds the next leader")
        stage.count(new)
        assert wait(lambda: through_proxy(f"master/{ALIAS}"), "HAProxy passes it on")["Key"]["Port"] == new.port
    finally:
        proxy.kill()
        proxy.wait()


@scenario()
def leader_dies_in_hook(stage: Stage, old: Database, *_: Database) -> None:
    """The hook hangs the first time. The next leader runs it again, and finishes the recovery."""
    runs = stage.directory / "runs"
    hook = f'echo "$ORC_RECOVERY_UID" >>{runs}; [ "$(wc -l <{runs})" -gt 1 ] || while kill -0 $PPID; do sleep 0.1; done'
    stage.begin(hooks={"pre_failover": [{"args": ["sh", "-c", hook]}]})
    leader = stage.leader()
    stage.strike(old, old.kill)
    wait(lambda: runs.exists() and runs.read_text(), "the hook runs")
    since = time.monotonic()
    leader.kill()
    stage.count(stage.successor(old, since))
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


def stop_appliers(stage: Stage, old: Database, replicas: tuple) -> None:
    """If a failover knew of only one stopped applier, it would promote the other replica and leave that one stopped."""
    only_in_relay_logs(stage, old, replicas, lambda replica: replica.run("STOP SLAVE SQL_THREAD"))
    applies = lambda it: stage.api("GET", f"instance/{at(it)}")["Slave_SQL_Running"]
    wait(lambda: not any(map(applies, replicas)), "the appliers are seen to be stopped")


@scenario()
def appliers_stopped(stage: Stage, old: Database, *replicas: Database) -> None:
    stop_appliers(stage, old, replicas)
    stage.count(stage.kill(old), may_lose=False)


@scenario()
def both_threads_stopped(stage: Stage, old: Database, *replicas: Database) -> None:
    """Stopped receivers are no witnesses, so an operator asks for this failover."""
    stop_appliers(stage, old, replicas)
    for replica in replicas:
        replica.run("STOP SLAVE")
    since = time.monotonic()
    old.kill()
    stage.api("POST", f"force-master-failover/{ALIAS}")
    stage.count(stage.successor(old, since), may_lose=False)


@scenario()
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
    stage.count(new, may_lose=False)


@scenario()
def account_refused(stage: Stage, primary: Database, *_: Database) -> None:
    stage.begin()
    primary.run("SET sql_log_bin = 0", "ALTER USER quorate@'%' IDENTIFIED BY 'changed'")
    for session in (it for it in primary.run("SHOW PROCESSLIST") if it["User"] == "quorate"):
        # It may have ended by itself.
        with contextlib.suppress(pymysql.Error):
            primary.run(f"KILL {session['Id']}")
    wait(lambda: stage.known() == 2, "the probes fail")
    stage.stays(primary)
    stage.count(primary)


@scenario()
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


@scenario()
def old_primary_returns(stage: Stage, old: Database, *replicas: Database) -> None:
    """It starts writable, and has nothing that the others lack."""
    stage.begin()
    with stage.resting(old):
        new = stage.kill(old)
    old.start()
    since = time.monotonic()
    wait(lambda: not old.is_writable(), "it is read-only")
    stage.seconds["read-only"] = time.monotonic() - since
    wait(lambda: old.follows(new), "it rejoins")
    stage.seconds["rejoined"] = time.monotonic() - since
    stage.count(new, may_lose=False)


@scenario()
def semi_sync(stage: Stage, old: Database, *replicas: Database) -> None:
    """It is set up by hand. No acknowledged row may be lost, and the new primary waits for its replica, too."""
    for database in old, *replicas:
        database.run("SET GLOBAL rpl_semi_sync_master_timeout = 3600000, GLOBAL rpl_semi_sync_slave_enabled = 1")
    for replica in replicas:
        replica.follow(old)
    old.run("SET GLOBAL rpl_semi_sync_master_enabled = 1")
    stage.begin(**ASYNCHRONOUS)
    new = stage.kill(old)
    wait(lambda: new.value("SELECT @@rpl_semi_sync_master_enabled"), "the new primary is semi-synchronous")
    stage.writers.first_row(time.monotonic())
    stage.count(new, may_lose=False)


@scenario()
def chain_loses_primary(stage: Stage, old: Database, middle: Database, last: Database) -> None:
    last.follow(middle)
    stage.begin()
    assert stage.kill(old) is middle
    stage.count(middle)


@scenario()
def chain_loses_middle(stage: Stage, primary: Database, middle: Database, last: Database) -> None:
    last.follow(middle)
    stage.begin()
    since = time.monotonic()
    middle.kill()
    wait(lambda: last.follows(primary), "the replica is moved up")
    stage.seconds["replicating again"] = time.monotonic() - since
    stage.count(primary)


@scenario()
def co_primary(stage: Stage, old: Database, partner: Database, replica: Database) -> None:
    """The replica of the lost one is not left an orphan."""
    old.follow(partner)
    old.run("SET GLOBAL read_only = 0")
    stage.begin()
    assert stage.kill(old) is partner
    stage.count(partner)
    assert replica.follows(partner)


@scenario()
def wiped_node(stage: Stage, old: Database, shunned: Database, wanted: Database) -> None:
    """A server that has lost its data gets everything back, leads, and obeys a rule from before."""
    stage.begin()
    stage.api("POST", f"register-candidate/{at(shunned)}/must_not")
    wiped = next(node for node in stage.nodes if not node.leads())
    wiped.kill()
    shutil.rmtree(wiped.data)
    wiped.start()
    node_id = wait(lambda: (file := wiped.data / "node-id").exists() and file.read_text().strip(), "an id")
    wait(lambda: any(it["ID"] == node_id and it["Voter"] for it in raft_servers(stage.nodes)), "it votes")
    status, answer = wiped.request("POST", f"/v1/operator/raft/transfer-leader?id={node_id}")
    assert status == 200, answer
    wait(wiped.leads, "it leads")
    wait(lambda: stage.known() == 3, "it knows the topology")
    assert stage.kill(old) is wanted
    stage.count(wanted)


def form_group(members: list[Database]) -> None:
    """Makes them a replication group whose primary is the first."""
    seeds = ",".join(f"{it.address}:{it.port + 100}" for it in members)
    for member in members:
        settings = {"group_name": "'aaaaaaaa-aaaa-aaaa-aaaa-aaaaaaaaaaaa'", "group_seeds": f"'{seeds}'"}
        settings |= {"local_address": f"'{member.address}:{member.port + 100}'", "member_expel_timeout": 0}
        settings |= {"bootstrap_group": int(member is members[0]), "recovery_get_public_key": 1}
        member.run(
            "STOP SLAVE",
            "RESET SLAVE ALL",
            *(f"SET GLOBAL group_replication_{name} = {value}" for name, value in settings.items()),
            "START GROUP_REPLICATION USER = 'repl', PASSWORD = 'other secret'",
        )
    online = "SELECT COUNT(*) FROM performance_schema.replication_group_members WHERE MEMBER_STATE = 'ONLINE'"
    wait(lambda: members[0].value(online) == len(members), "the group forms")


in_group = scenario("--plugin-load-add=group_replication.so", servers=4, applies=IS_MYSQL_8)


@in_group
def group_loses_member(stage: Stage, primary: Database, member: Database, other: Database, replica: Database) -> None:
    """Its asynchronous replica moves to a different member."""
    form_group([primary, member, other])
    replica.follow(member)
    stage.begin()
    since = time.monotonic()
    member.kill()
    wait(lambda: replica.follows(primary) or replica.follows(other), "the replica is moved")
    stage.seconds["replicating again"] = time.monotonic() - since
    stage.writers.first_row(time.monotonic())
    stage.count(primary, members=(other,))


@in_group
def group_loses_primary(stage: Stage, old: Database, one: Database, other: Database, _: Database) -> None:
    """The group elects the next. The published names, the hooks and the asynchronous replica follow."""
    form_group([old, one, other])
    told = stage.directory / "told"
    stage.begin(hooks={"post_primary": [{"args": ["sh", "-c", f"echo $QUORATE_SUCCESSOR_PORT >{told}"]}]})
    wait(lambda: stage.dig("replica") >= {one.port, other.port}, "DNS has the secondaries")
    new = stage.kill(old)
    wait(lambda: told.exists() and told.read_text() == f"{new.port}\n", "the hook runs")
    wait(lambda: stage.dig("primary") == {new.port}, "DNS has the new primary")
    stage.count(new, may_lose=False, members=(one, other))
