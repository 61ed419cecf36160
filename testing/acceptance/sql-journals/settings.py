"""Servers as people set them up: their settings, their logins, and a connection pooler."""

import contextlib
import subprocess

from databases import AS_POSTGRES, Database, MySql, Postgres
from server import ACCEPTANCE, free_port
from shell import Findings, Journal, wait_for


def outcome(program: str, url: str, prefix: str, durability: str = "crash") -> str:
    """That of connecting, and then of a write."""
    with Journal(program, url, prefix, durability=durability) as journal:
        if journal.connected != "ok":
            return journal.connected
        last = journal.call("open stream").removeprefix("ok ")
        written = journal.call(f"append stream {last}") if last.isdigit() else last
        return "ok" if written.startswith("ok") else f"connected, and then {written}"


def postgres_settings(program: str, database: Database) -> None:
    url = database.url()
    with Findings() as findings:
        findings.expect("fsync", outcome(program, url, "risky"), "ok")
        findings.expect("fsync", outcome(program, url, "risky", "default"), "error fsync = off")
        for change, undo, wanted in [
            ("ALTER TABLE risky_events_v1 SET UNLOGGED", "ALTER TABLE risky_events_v1 SET LOGGED", "risky_events_v1 is unlogged"),
            ("ALTER USER shop SET default_transaction_read_only = on", "ALTER USER shop RESET ALL", "read-only"),
            ("REVOKE DELETE ON risky_events_v1 FROM shop", "GRANT DELETE ON risky_events_v1 TO shop", "permission denied"),
        ]:
            database.sql(f"\\connect shop\n{change}")
            findings.expect(change, outcome(program, url, "risky"), f"error {wanted}")
            database.sql(f"\\connect shop\n{undo}")


def postgres_reload(program: str, database: Database) -> None:
    """A setting changes under an open connection."""
    assert isinstance(database, Postgres)
    database.configure(fsync="on")
    with Journal(program, database.url("limited"), "reloaded", durability="default") as journal, Findings() as findings:
        findings.expect("safe settings", journal.call("append safe 0"), "ok 1")
        database.configure(full_page_writes="off")
        findings.expect("full_page_writes", journal.call("append torn 0"), "error full_page_writes = off")
        database.configure(full_page_writes="on", fsync="off")
        findings.expect("fsync", journal.call("append unsynced 0"), "error fsync = off")


def mysql_demotion(program: str, database: Database) -> None:
    """The server's `read_only` does not stop this user."""
    database.sql("CREATE USER mighty IDENTIFIED BY 'p@ss'; GRANT ALL ON *.* TO mighty")
    connections = "SELECT id FROM information_schema.processlist WHERE user = 'mighty'"
    with Journal(program, database.url("mighty"), "demoted") as journal, Findings() as findings:
        assert journal.call("append stream 0") == "ok 1"
        connection = database.sql(connections)
        database.sql("SET GLOBAL read_only = 1")
        journal.send("append stream 1")
        wait_for("an answer or a disconnect", lambda: journal.has_answer() or connection not in database.sql(connections).split())
        findings.expect("stored events", database.in_shop("SELECT COUNT(*) FROM demoted_events_v1"), "1")
        database.sql("SET GLOBAL read_only = 0")
        findings.expect("after a promotion", journal.answer(), "ok 2")


def unlogged_commits(program: str, database: Database, findings: Findings) -> None:
    """What is not in the binary log waits for no replica. The server ignores the database `unlogged`."""
    is_mysql = isinstance(database, MySql)
    semi_sync = "rpl_semi_sync_source" if is_mysql else "rpl_semi_sync_master"
    if is_mysql:
        database.sql(f"INSTALL PLUGIN {semi_sync} SONAME 'semisync_source.so'")
    privileges = "REPLICATION CLIENT, " + ("SESSION_VARIABLES_ADMIN" if is_mysql else "BINLOG ADMIN")
    database.sql(
        f"CREATE DATABASE unlogged; CREATE USER monitor IDENTIFIED BY 'p@ss'; GRANT {privileges} ON *.* TO monitor;"
        "GRANT ALL ON unlogged.* TO shop, monitor; GRANT ALL ON shop.* TO monitor"
    )

    def ignored(user: str, durability: str = "crash") -> str:
        return outcome(program, database.url(user).removesuffix("shop") + "unlogged", "risky", durability)

    findings.expect("a filter without semi-synchronous replication", ignored("monitor"), "ok")
    database.sql(f"SET GLOBAL {semi_sync}_timeout = 1; SET GLOBAL {semi_sync}_enabled = 1")
    findings.expect("a filter", ignored("monitor"), "error binlog_ignore_db")
    findings.expect("a filter that is accepted", ignored("monitor", "any"), "ok")
    if not is_mysql:
        findings.expect("a hidden filter", ignored("shop").removeprefix("connected, and then "), "error binlog_ignore_db")
    with Journal(program, database.url("monitor"), "risky") as journal:
        findings.expect("a filter for a different database", journal.connected, "ok")
    database.sql("SET GLOBAL init_connect = 'SET sql_log_bin = 0'")
    findings.expect("sql_log_bin", outcome(program, database.url("monitor"), "risky"), "error sql_log_bin = 0")
    database.sql(f"SET GLOBAL init_connect = ''; SET GLOBAL {semi_sync}_enabled = 0")


def mysql_settings(program: str, database: Database) -> None:
    url, flush = database.url(), "innodb_flush_log_at_trx_commit"
    database.options += ("--log-bin=log", "--sync-binlog=1", "--server-id=1", "--binlog-ignore-db=unlogged")
    database.kill()
    database.start()
    with Findings() as findings:
        for name, value, durability, wanted in [
            (flush, "1", "default", "ok"),
            (flush, "0", "crash", f"error {flush} = 0"),
            (flush, "0", "any", "ok"),
            (flush, "2", "crash", "ok"),
            (flush, "2", "default", f"error {flush} = 2"),
            ("sync_binlog", "0", "default", "error sync_binlog = 0"),
            ("binlog_format", "STATEMENT", "any", "error BINLOG_FORMAT = STATEMENT"),
            ("max_allowed_packet", "65536", "any", "error max_allowed_packet"),
            ("max_prepared_stmt_count", "0", "any", "error max_prepared_stmt_count"),
            ("read_only", "1", "any", "error read_only"),
        ]:
            before = database.sql(f"SELECT @@global.{name}")
            database.sql(f"SET GLOBAL {name} = {value}")
            findings.expect(f"{name} = {value}", outcome(program, url, "risky", durability), wanted)
            database.sql(f"SET GLOBAL {name} = {before}")

        with Journal(program, url, "risky") as journal:
            database.sql(f"SET GLOBAL {flush} = 0")
            findings.expect("a later change", journal.call("append later 0"), f"error {flush} = 0")
            database.sql(f"SET GLOBAL {flush} = 1")
        unlogged_commits(program, database, findings)
        database.sql("ALTER TABLE shop.risky_snapshots_v1 ENGINE = MyISAM")
        findings.expect("MyISAM", outcome(program, url, "risky", "any"), "error risky_snapshots_v1 uses the engine MyISAM")


def mysql_idle_timeout(program: str, database: Database) -> None:
    database.sql("CREATE USER idle IDENTIFIED BY 'p@ss'; GRANT ALL ON shop.* TO idle")
    connections = "SELECT id FROM information_schema.processlist WHERE user = 'idle'"
    with Journal(program, f"{database.url('idle')}?wait_timeout=3", "idle") as journal:
        assert journal.call("append stream 0") == "ok 1"
        wait_for("the server to close the idle connection", lambda: not database.sql(connections))
        assert journal.call("append stream 1") == "ok 2"


def mysql_logins(program: str, database: Database) -> None:
    if isinstance(database, MySql):
        users = {name: f"WITH {name}_password BY 'p@ss'" for name in ("caching_sha2", "sha256")}
    else:
        database.sql("INSTALL SONAME 'auth_ed25519'")
        users = {"ed25519": "VIA ed25519 USING PASSWORD('p@ss')"}
        users["either"] = "VIA ed25519 USING PASSWORD('different') OR mysql_native_password USING PASSWORD('p@ss')"
    with Findings() as findings:
        for user, method in users.items():
            database.sql(f"CREATE USER {user} IDENTIFIED {method}; GRANT ALL ON shop.* TO {user}")
            for query in ("", "?require_ssl=true&verify_ca=false"):
                url = database.url(user) + query
                # This empties the cache of caching_sha2_password, which the second login uses.
                database.sql("FLUSH PRIVILEGES")
                findings.expect(url, outcome(program, url, "logins"), "ok")
                findings.expect(url, outcome(program, url, "logins"), "ok")
                findings.expect(url, outcome(program, url.replace("p%40ss", "guess"), "logins"), "error Access denied")
        for query, wanted in [
            (f"socket={database.home}/socket", "ok"),
            ("compression=fast&stmt_cache_size=0&tcp_nodelay=true&tcp_keepalive=5000&wait_timeout=60", "ok"),
            ("wait_timeout=0&client_found_rows=true&prefer_socket=true&secure_auth=false", "ok"),
            ("wait_timeout=99999999999", "ok"),
            ("require_ssl=true", "error certificate"),
            ("pool_max=20", "error connections_max"),
            ("colour=red", "error colour"),
        ]:
            findings.expect(query, outcome(program, f"{database.url()}?{query}", "logins"), wanted)


def pgbouncer(program: str, database: Database) -> None:
    """Several processes share one connection to the server, a transaction at a time."""
    database.run(str(ACCEPTANCE / "lib/install"), "pgbouncer")
    port, server = free_port(), f"host=127.0.0.1 port={database.port} dbname=shop pool_size=1"
    (database.home / "users").write_text('"shop" "p@ss"\n')
    (database.home / "pgbouncer.ini").write_text(
        f"[databases]\nshop = {server} pool_mode=transaction\nstatements = {server} pool_mode=statement\n"
        f"[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {port}\nunix_socket_dir =\nauth_type = plain\nauth_file = users\n"
    )
    url = database.url().replace(str(database.port), str(port))
    with contextlib.ExitStack() as stack, Findings() as findings:
        command = [*AS_POSTGRES, "/usr/sbin/pgbouncer", "--quiet", "pgbouncer.ini"]
        stack.callback(stack.enter_context(subprocess.Popen(command, cwd=database.home)).kill)
        probe = [database.client[0], "-Xw", url, "-c", "SELECT"]
        wait_for("PgBouncer", lambda: not subprocess.run(probe, capture_output=True, check=False).returncode)
        journals = [stack.enter_context(Journal(program, url, "pooled")) for _ in range(3)]
        for last in range(3):
            for stream, journal in enumerate(journals):
                journal.send(f"append {stream} {last}")
            for journal in journals:
                findings.expect("append", journal.answer(), f"ok {last + 1}")
        for journal in journals:
            findings.expect("read", journal.call("read 0"), "ok 3")
        statements = url.removesuffix("shop") + "statements"
        findings.expect("statement mode", outcome(program, statements, "pooled"), "error statement pooling")
