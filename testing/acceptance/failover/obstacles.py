"""Harmless things that must not prevent a failover, and harmful ones that `check` must name beforehand."""

import time

from commands import Operator
from databases import IS_MARIADB, IS_MYSQL_8, LAX, Database, wait
from partitions import hold_lease
from pitfalls import AN_HOUR_MS, errant, make_semi_sync
from scenarios import at
from stage import ASYNCHRONOUS, IS_LONG, Stage, scenario

GROUP_NAME = "--loose-group-replication-group-name=aaaaaaaa-aaaa-aaaa-aaaa-aaaaaaaaaaaa"


def is_forecast(stage: Stage, successor: Database) -> None:
    wait(lambda: f"{successor} would be promoted" in Operator(stage).attempt("check").stdout, "check names the successor")


@scenario(servers=4)
def one_cluster_feeds_another(stage: Stage, top: Database, heir: Database, fed: Database, its_heir: Database) -> None:
    """Each keeps its name and its failover, and the channel between them follows both promotions."""
    its_heir.follow(fed)
    for database in fed, its_heir:
        database.run(*["SET GLOBAL gtid_domain_id = 2"] * IS_MARIADB, "DO 1")
    fed.run("SET GLOBAL read_only = 0", "CREATE TABLE test.own (id INT PRIMARY KEY)")
    query = f"SELECT IF(@@port < {fed.port}, 'shop', 'books')"
    stage.begin(members=(top, heir), labels={"cluster_alias_query": query})
    do = Operator(stage)
    wait(lambda: stage.published(alias="books") == fed.key, "the second cluster is published")
    is_forecast(stage, its_heir)
    fed.kill()
    wait(lambda: stage.published(alias="books") == its_heir.key, "it fails over")
    do.leaves({its_heir: top})
    stage.writers.stop(top)
    wait(lambda: heir.ids() == its_heir.ids() == top.ids(), "both catch up")
    assert stage.kill(top) is heir
    do.leaves({its_heir: heir})
    its_heir.connect("app").query("INSERT INTO test.own VALUES (1)")
    assert [stage.published(), stage.published(alias="books")] == [heir.key, its_heir.key]


@scenario("--plugin-load-add=group_replication.so", GROUP_NAME, "--loose-group-replication-start-on-boot=0", applies=IS_MYSQL_8)
def group_name_never_used(stage: Stage, old: Database, *_: Database) -> None:
    stage.begin()
    stage.count(stage.kill(old))


@scenario(*LAX, servers=2, applies=IS_MARIADB or IS_MYSQL_8)
def memory_table_after_restart(stage: Stage, old: Database, replica: Database) -> None:
    """The replica empties it with a transaction of its own."""
    old.run("CREATE TABLE test.cache (id INT PRIMARY KEY) ENGINE = MEMORY", "INSERT INTO test.cache VALUES (1)")
    stage.begin()
    replica.restart("--read-only")
    replica.run("SELECT * FROM test.cache")
    own = "@@gtid_binlog_state LIKE CONCAT('%-', @@server_id, '-%')" if IS_MARIADB else "INSTR(@@gtid_executed, @@server_uuid)"
    assert replica.value(f"SELECT {own}")
    # It is recognised even if the binary log rotates before any probe, and if the observers restart.
    replica.run("FLUSH LOCAL BINARY LOGS")
    is_forecast(stage, replica)
    for node in stage.nodes:
        node.kill()
    for node in stage.nodes:
        node.start()
    wait(lambda: stage.known() == 2, "both are probed")
    is_forecast(stage, replica)
    stage.count(stage.kill(old))


@scenario(servers=2, applies=IS_LONG)
def replica_waits_for_its_own_replicas(stage: Stage, old: Database, replica: Database) -> None:
    """It has the primary's semi-sync settings, so it applies nothing. `check` says so, and a failover frees it."""
    stage.begin(**ASYNCHRONOUS)
    replica.run(f"SET GLOBAL rpl_semi_sync_master_timeout = {AN_HOUR_MS}", "SET GLOBAL rpl_semi_sync_master_enabled = 1")
    wait(lambda: "its applier waits" in Operator(stage).attempt("check").stdout, "check names it")
    stage.count(stage.kill(old))


@scenario()
def writable_reporting_replica(stage: Stage, old: Database, new: Database, reporting: Database) -> None:
    """It is in `never_promote`, has tables of its own, and stays writable."""
    stage.begin(never_promote=[f":{reporting.port}$"])
    stage.writers.stop(reporting)
    reporting.run("SET GLOBAL read_only = 0", *["SET gtid_domain_id = 9"] * IS_MARIADB, "CREATE DATABASE reports")
    wait(lambda: errant(stage, reporting), "its transaction is seen")
    is_forecast(stage, new)
    assert stage.kill(old) is new
    wait(lambda: stage.published() == new.key, "the primary is published")
    assert reporting.is_writable()
    Operator(stage).leaves({reporting: new})


@scenario()
def delayed_replica_just_ahead(stage: Stage, old: Database, new: Database, delayed: Database) -> None:
    """Only it has received the last commit. The policy accepts that, and it is reported as lost."""
    stage.begin(loss_max_transactions=1, **ASYNCHRONOUS)
    delayed.follow(old, "MASTER_DELAY = 3600")
    stage.writers.stop(old)
    wait(lambda: new.ids() == old.ids(), "the replica catches up")
    new.run("STOP SLAVE IO_THREAD")
    stage.writers.write(old, 1)
    wait(lambda: delayed.has_received_all(old), "the row arrives")
    assert stage.kill(old) is new
    wait(lambda: stage.metric("transactions_lost") == 1, "the metric counts it")


@scenario()
def check_tests_what_it_relies_on(stage: Stage, primary: Database, replica: Database, _: Database) -> None:
    """Semi-synchronous replication that has lapsed, and a hook that can't be started."""
    make_semi_sync(primary, replica, timeout_ms=100)
    stage.begin(hooks={"fence": [{"args": ["/no/such/program"]}]}, **ASYNCHRONOUS)
    replica.run("STOP SLAVE")
    report = lambda: Operator(stage).attempt("check")
    checked = wait(lambda: "has lapsed" in (it := report()).stdout and it, "check notices")
    assert checked.returncode == 1 and "/no/such/program" in checked.stdout, checked


@scenario()
def check_finds_settings_that_hide_losses(stage: Stage, _: Database, careless: Database, sound: Database) -> None:
    """A server starts writable, and passes over the transactions that it can't apply."""
    careless.restart("--read-only=0", "--slave-skip-errors=1062", "--slave-exec-mode=IDEMPOTENT")
    sound.restart("--read-only=1")
    stage.begin()
    lines = Operator(stage).attempt("check").stdout.splitlines()
    for risk in ["it was started writable", "_skip_errors", "_exec_mode = STRICT"]:
        named = [it for it in (careless, sound) for line in lines if it.key in line and risk in line]
        assert named == [careless], (risk, lines)


@scenario()
def check_finds_unusable_accounts(stage: Stage, primary: Database, replica: Database, _: Database) -> None:
    """A replica lacks the replication account, and the agent with the primary's lease has an old password."""
    replica.run(*["SET GLOBAL super_read_only = 0"] * (not IS_MARIADB), "SET sql_log_bin = 0", "DROP USER repl")
    stage.begin()
    hold_lease(stage, primary, password="last year's")
    report = lambda: Operator(stage).attempt("check")
    checked = wait(lambda: "could not fence it" in (it := report()).stdout and it, "check notices")
    assert checked.returncode == 1 and f"{replica}: no replica could follow it" in checked.stdout, checked


@scenario()
def delay_and_failing_hook(stage: Stage, old: Database, *_: Database) -> None:
    """The failover waits for its delay. The hook does not undo it, but raises an alert."""
    stage.begin(delay="4s", hooks={"post_primary": [{"args": ["false"]}]})
    new = stage.kill(old)
    assert stage.seconds["writable again"] >= 4
    wait(lambda: stage.metric("hooks_failed") == 1, "the metric counts it")
    stage.count(new)


@scenario("--plugin-load-add=auth_ed25519", applies=IS_MARIADB)
def ed25519_account(stage: Stage, old: Database, *replicas: Database) -> None:
    old.run("ALTER USER quorate IDENTIFIED VIA ed25519 USING PASSWORD('secret')")
    wait(lambda: all(it.value("SELECT plugin FROM mysql.user WHERE user = 'quorate'") == "ed25519" for it in replicas), "it spreads")
    stage.begin()
    stage.count(stage.kill(old))


@scenario()
def semi_sync_is_required(stage: Stage, first: Database, second: Database, third: Database) -> None:
    """Quorate sets it up, and it holds across a takeover and a failover. The last server alone acknowledges nothing."""
    stage.begin(require_semi_sync=["*"])
    waits = lambda it: it.value("SELECT @@rpl_semi_sync_master_enabled AND @@rpl_semi_sync_master_timeout > 86400000")
    wait(lambda: waits(first), "the primary waits for its replicas")
    stage.writers.first_row(time.monotonic())
    stage.api("POST", f"graceful-master-takeover-auto/shop/{at(second)}")
    assert waits(second)
    stage.api("POST", "ack-all-recoveries?comment=next")
    new = stage.kill(second)
    assert waits(new)
    last = first if new is third else third
    stage.api("POST", "ack-all-recoveries?comment=next")
    new.kill()
    since = time.monotonic()
    wait(lambda: stage.published() == last.key and stage.metric("clusters_without_writes") == 1, "its commits wait")
    assert not [row for row in stage.writers.rows if row.sent > since]
    missing = {row.id for row in stage.writers.rows} - last.ids()
    assert not missing, missing
