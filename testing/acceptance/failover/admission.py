"""A server is published or promoted only if it has the primary's data, and what prevents a failover is said beforehand."""

import contextlib
import json
import time

import manual
import pymysql
from commands import Operator
from databases import IS_MARIADB, IS_MYSQL_8, LAX, Database, wait
from pitfalls import errant, take_over
from rebuilds import begin
from reports import die_in_a_transaction, stop_writing
from scenarios import at
from stage import ALIAS, Stage, scenario


def check_says(stage: Stage, text: str) -> None:
    wait(lambda: text in Operator(stage).attempt("check").stdout, f"check says: {text}")


def is_out(stage: Stage, server: Database) -> None:
    """It is not published, and a takeover is refused."""
    wait(lambda: server.port not in stage.dig("replica"), f"{server} is not published")
    Operator(stage).refuses(f"graceful-master-takeover-auto -alias {ALIAS} -d {server}", "")


@scenario("--read-only", applies=IS_MYSQL_8)
def clone_meets_myisam(stage: Stage, primary: Database, replica: Database, _: Database) -> None:
    """It is refused before the replica is stopped."""
    begin(stage)
    primary.run("CREATE TABLE test.old (id INT) ENGINE = MyISAM", "INSERT INTO test.old VALUES (1)")
    wait(lambda: all(it.read("SHOW TABLES FROM test LIKE 'old'") for it in stage.databases), "the table arrives")
    Operator(stage).refuses(f"rebuild -i {replica}", "test.old")
    stage.count(primary)


@scenario("--read-only", applies=IS_MYSQL_8)
def clone_meets_ipv6_address(stage: Stage, primary: Database, replica: Database, other: Database) -> None:
    """It is refused before the replica is stopped."""
    begin(stage)
    for donor in primary, other:
        Operator(stage)(f"register-hostname-unresolve -i {donor} -hostname ::1")
    Operator(stage).refuses(f"rebuild -i {replica}", "CLONE takes no IPv6 address")
    stage.count(primary)


@scenario()
def rebuilt_server_lacks_rows(stage: Stage, primary: Database, replica: Database, other: Database) -> None:
    """The hook leaves it with the donor's GTIDs, but with an empty table."""
    primary.run("CREATE TABLE test.kept (id INT PRIMARY KEY)", "INSERT INTO test.kept VALUES (1)")
    stage.begin(hooks={"rebuild": [{"args": ["true"]}]})
    stop_writing(stage, primary)
    replica.run("SET sql_log_bin = 0", "DELETE FROM test.kept")
    Operator(stage).refuses(f"rebuild -i {replica}", "test.kept")
    Operator(stage)(f"end-maintenance -i {replica}")
    check_says(stage, "accept-data")
    is_out(stage, replica)
    # For a moment, MySQL still counts the connection on which that one has acknowledged commits.
    wait(lambda: primary.read("SHOW STATUS LIKE 'Rpl_semi_sync_%_clients'")[0]["Value"] == "1", "only the other acknowledges")
    stage.api("POST", f"refresh/{at(primary)}")
    assert stage.kill(primary) is other


@scenario(applies=IS_MARIADB)
def rebuilt_server_has_filters(stage: Stage, primary: Database, replica: Database, _: Database) -> None:
    """It may lack the tables that it ignores, and no others."""
    replica.run("STOP SLAVE", "SET GLOBAL replicate_wild_ignore_table = 'test.tmp%'", "START SLAVE")
    for table in "tmp1", "kept":
        primary.run(f"CREATE TABLE test.{table} (id INT PRIMARY KEY)", f"INSERT INTO test.{table} VALUES (1)")
    stage.begin(hooks={"rebuild": [{"args": ["true"]}]})
    stop_writing(stage, primary)
    Operator(stage)(f"rebuild -i {replica}")
    replica.run("SET sql_log_bin = 0", "DELETE FROM test.kept")
    Operator(stage).refuses(f"rebuild -i {replica}", "1 tables differ from the donor's, such as test.kept")


@scenario("--read-only", *LAX)
def errant_transactions_are_hidden(stage: Stage, primary: Database, replica: Database, _: Database) -> None:
    primary.run("SET GLOBAL read_only = 0")
    stage.begin()
    replica.run(*["SET gtid_domain_id = 9"] * IS_MARIADB, "INSERT INTO test.t (id) VALUES (-1)")
    wait(lambda: errant(stage, replica), "it is found errant")
    assert "gtid-errant-reset-master" not in Operator(stage).attempt("check").stdout
    Operator(stage)(f"gtid-errant-reset-master -i {replica}")
    wait(lambda: not errant(stage, replica) and replica.follows(primary), "its GTIDs look right")
    is_out(stage, replica)
    check_says(stage, f"rebuild -i {replica}")


@scenario()
def server_id_of_the_primary(stage: Stage, primary: Database, middle: Database, last: Database) -> None:
    """The second-level replica shows no error, and applies nothing."""
    last.follow(middle)
    stage.begin()
    last.run("STOP SLAVE", f"SET GLOBAL server_id = {primary.port}", "START SLAVE")
    check_says(stage, "server_id")
    is_out(stage, last)


@scenario(applies=IS_MARIADB)
def filter_is_set_for_a_while(stage: Stage, _: Database, replica: Database, __: Database) -> None:
    stage.begin()
    replica.run("STOP SLAVE", "SET GLOBAL replicate_wild_ignore_table = 'test.%'", "START SLAVE")
    wait(lambda: replica.port not in stage.dig("replica"), "the filter is noticed")
    replica.run("STOP SLAVE", "SET GLOBAL replicate_wild_ignore_table = ''", "START SLAVE")
    check_says(stage, "accept-data")
    is_out(stage, replica)


@scenario("--replicate-do-db=test")
def all_servers_have_a_filter(stage: Stage, primary: Database, *_: Database) -> None:
    """It doesn't apply to the primary's own writes, so a failover would lose those that it leaves out."""
    start_without_waiting(stage)
    check_says(stage, "allow_filters")
    wait(lambda: stage.dig("replica") == {primary.port} and stage.metric("clusters_without_failover") == 1, "no replica has a role")


@scenario(applies=IS_MARIADB)
def replica_skips_marked_events(stage: Stage, _: Database, replica: Database, __: Database) -> None:
    stage.begin()
    replica.run("STOP SLAVE", "SET GLOBAL replicate_events_marked_for_skip = FILTER_ON_SLAVE", "START SLAVE")
    wait(lambda: replica.follows(stage.databases[0]), "it replicates again")
    stage.api("POST", f"refresh/{replica.name}/{replica.port}")
    is_out(stage, replica)


def start_without_waiting(stage: Stage, pattern: str = "db[0-9]") -> None:
    """Starts Quorate for a cluster that will not be protected."""
    (stage.directory / "config/manual.hcl").write_text(manual.example("hcl", "seeds").replace("db[0-9]", pattern))
    stage.start_nodes()


@scenario()
def unexpected_replicas(stage: Stage, primary: Database, first: Database, second: Database) -> None:
    """They get a role only when an operator has named them."""
    start_without_waiting(stage, primary.name)
    check_says(stage, "trusted_hosts")
    wait(lambda: stage.dig("replica") == {primary.port} and stage.metric("clusters_without_failover") == 1, "they have none")
    Operator(stage)(f"discover -i {second}")
    wait(lambda: stage.dig("replica") == {second.port}, "that one is published")
    is_out(stage, first)


@scenario()
def filter_of_clusters_is_mistyped(stage: Stage, *_: Database) -> None:
    stage.begin(require_semi_sync=["alias=shpo"])
    wait(lambda: "alias=shpo" in str(stage.leader().get("/v1/operator/doctor")), "the doctor says so")
    assert stage.metric("clusters_without_failover") == 1


@scenario()
def privileges_are_flushed_everywhere(stage: Stage, old: Database, *replicas: Database) -> None:
    stage.begin()
    for database in stage.databases:
        database.run("FLUSH PRIVILEGES", "ANALYZE TABLE test.t")
    Operator(stage).leaves(dict.fromkeys(replicas, old))
    wait(lambda: stage.dig("replica") == {it.port for it in replicas}, "both are published")
    check_says(stage, "would be promoted")
    new = stage.kill(old)
    old.restart("--read-only")
    stage.count(new, apart=(old,))


@scenario(applies=IS_MYSQL_8)
def applier_with_privilege_checks(stage: Stage, old: Database, *replicas: Database) -> None:
    """The primary dies while it sends a large transaction."""
    old.run("CREATE USER applier", "GRANT ALL ON *.* TO applier", "CREATE DATABASE granted")
    for replica in replicas:
        wait(lambda it=replica: it.read("SHOW DATABASES LIKE 'granted'"), "the account arrives")
        replica.follow(old, "PRIVILEGE_CHECKS_USER = applier")
    die_in_a_transaction(stage, old, *replicas)


@scenario()
def replication_password_is_checked(stage: Stage, *_: Database) -> None:
    stage.begin(database={"replication_password": "wrong"})
    check_says(stage, "correct replication_password")
    reload_with(stage, replication_password="x" * (97 if IS_MARIADB else 33))
    check_says(stage, "choose a shorter one")


@scenario()
def replication_password_changes(stage: Stage, old: Database, *replicas: Database) -> None:
    """No channel is changed by hand. One replica reconnects before the failover, and the old primary returns after it."""
    stage.begin(require_semi_sync=["*"])
    old.run("ALTER USER repl IDENTIFIED BY 'changed'")
    reload_with(stage, replication_password="changed")
    replicas[0].run("STOP SLAVE IO_THREAD", "START SLAVE IO_THREAD")
    wait(lambda: "renew-password" in str(stage.api("GET", "audit")) and replicas[0].follows(old), "it gets the new password")
    take_over(stage, replicas[0])
    stage.count(replicas[0])


@scenario(servers=2)
def replica_dies_while_our_password_is_old(stage: Stage, primary: Database, replica: Database) -> None:
    stage.begin()
    wait_for_spare_connections(primary)
    primary.run("ALTER USER quorate IDENTIFIED BY 'changed'")
    check_says(stage, "unless a problem below prevents that")
    replica.kill()
    stage.writers.first_row(time.monotonic())


def wait_for_spare_connections(primary: Database) -> None:
    """Each of its two observers has one, besides that for probes and one for heartbeats."""
    wait(lambda: sum(it["User"] == "quorate" for it in primary.read("SHOW PROCESSLIST")) > 4, "connections are spare")


def reload_with(stage: Stage, **database) -> None:
    file = stage.directory / "config/more.json"
    settings = json.loads(file.read_text())
    settings["failover"]["database"] = database
    file.write_text(json.dumps(settings))
    for node in stage.nodes:
        status, answer = node.request("PUT", "/v1/agent/reload")
        assert status == 200, answer


@scenario()
def password_changes(stage: Stage, old: Database, *replicas: Database) -> None:
    """The replicas keep their readers until the new one is loaded."""
    stage.begin()
    wait(lambda: stage.dig("replica") == {it.port for it in replicas}, "both are published")
    old.run("ALTER USER quorate IDENTIFIED BY 'changed'")
    Operator(stage).leaves(dict.fromkeys(replicas, old))
    for database in stage.databases:
        for session in database.run("SHOW PROCESSLIST"):
            if session["User"] == "quorate":
                with contextlib.suppress(pymysql.Error):
                    database.run(f"KILL {session['Id']}")
    wait(lambda: stage.known() == 0, "the probes fail")
    wait(lambda: stage.metric("clusters_without_failover") == 1, "the metric is 1")
    stage.writers.first_row(time.monotonic() + 3)
    assert "takes no writes" not in Operator(stage).attempt("check").stdout
    # One that has refused for a few seconds while the other still answered has lost its readers to that one.
    assert set() < stage.dig("replica") <= {it.port for it in replicas}
    reload_with(stage, accounts=[{"pattern": "^db", "password": "changed"}])
    wait(lambda: stage.known() == 3 and stage.metric("clusters_without_failover") == 0, "the probes succeed")
    stage.count(stage.kill(old))


@scenario()
def name_is_loopback_on_its_own_host(stage: Stage, primary: Database, *_: Database) -> None:
    """As with Debian's /etc/hosts."""
    with (stage.directory / "hosts").open("a") as names:
        names.write(f"127.0.1.1 {primary.name}\n")
    stage.begin()
    wait(lambda: stage.published("/ipv4") == primary.address, "the key has the real address")
