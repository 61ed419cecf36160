"""Connection strings, with psql as the judge: both must fail, or get the same kind of session."""

import os
import pathlib
import shutil
import subprocess
import urllib.parse

from databases import Database
from server import free_port
from shell import Findings, Journal

SESSION = """
    SELECT usename, datname, client_addr, ssl, client_dn, replace(application_name, 'psql', '')
    FROM pg_stat_activity JOIN pg_stat_ssl USING (pid) WHERE
"""

# Words before the string are environment variables. {url} has the user `limited`, who logs in with or without TLS.
# Nothing listens on {closed}. The directory `empty` has no files, and `full` has all that psql looks for.
CASES = """
{url}
{url}?sslmode=disable
{url}?sslmode=allow
{url}?sslmode=prefer
{url}?sslmode=require
{url}?ssl=true
{url}?sslmode=disable&requiressl=1
{url}?sslmode=sometimes
{url}?sslmode=verify-ca
{url}?sslmode=verify-ca&sslrootcert={home}/ca.pem
{url}?sslmode=verify-ca&sslrootcert={home}/other.pem
{url}?sslmode=verify-full&sslrootcert={home}/ca.pem
{url}?sslmode=verify-full&sslrootcert={home}/ca.pem&host=localhost
{url}?sslmode=verify-ca&sslrootcert={home}/ca.pem&host=localhost
{url}?sslmode=verify-full&sslrootcert={home}/ca.pem&host=NODE&hostaddr=127.0.0.1
{url}?sslmode=verify-full&sslrootcert={home}/ca.pem&host=other&hostaddr=127.0.0.1
{url}?sslmode=verify-full&sslrootcert={home}/ca.pem&host=&hostaddr=127.0.0.1
{url}?sslmode=require&sslrootcert={home}/other.pem
{url}?sslmode=require&sslrootcert={home}/missing.pem
{url}?sslmode=prefer&sslrootcert={home}/other.pem
{url}?sslmode=require&ssl_min_protocol_version=TLSv1.3&sslsni=0
{url}?sslmode=require&ssl_max_protocol_version=tlsv1.2&sslcompression=0
{url}?user=tls&sslmode=allow
{url}?user=tls&sslmode=disable
{url}?user=plain
{url}?user=plain&sslmode=require
{url}?user=secure&sslcert={home}/node.pem&sslkey={home}/full/.postgresql/postgresql.key
{url}?user=secure&sslcert={home}/node.pem&sslkey={home}/open.key
{url}?user=secure&sslcert={home}/node.pem
{url}?user=secure
{url}?user=shop&sslmode=require&channel_binding=require
{url}?sslmode=require&channel_binding=require
{url}?application_name=a%20b+c&fallback_application_name=d&options=-c%20work_mem%3D8MB
{url}?fallback_application_name=d&application_name=e&client_encoding=UTF8&gssencmode=disable&replication=off
{url}?connect_timeout=30&keepalives=1&keepalives_idle=9&keepalives_interval=9&keepalives_count=3&tcp_user_timeout=60000
{url}?connect_timeout=soon
{url}?target_session_attrs=primary&
{url}?colour=red
{url}?sslmode
{url}?port={port},{closed}
postgresql://limited:p%40ss@127.0.0.1:{closed},[::1]:{closed},127.0.0.1:{port}/shop?target_session_attrs=read-write
postgresql://limited:p%40ss@127.0.0.1,127.0.0.1?dbname=shop&port={closed},{port}
postgresql://shop:p%40ss@{socket}:{port}
postgresql://shop:p%40ss@/shop?host={home}&port={port}&sslmode=verify-full
host=127.0.0.1 port = {port} user=limited password='p@ss' dbname=sh\\op application_name='it\\'s me'
hostaddr=127.0.0.1 port={port} user=limited password=p@ss dbname=shop sslmode=require
host=127.0.0.1 port={port} user=limited password='p@ss dbname=shop
PGHOST=127.0.0.1 PGPORT={port} PGUSER=limited PGPASSWORD=p@ss PGDATABASE=shop PGAPPNAME=env postgres://
PGSSLMODE=disable PGUSER=nobody {url}
PGSSLMODE=disable {url}?sslmode=require
PGSSLMODE=verify-full PGSSLROOTCERT={home}/other.pem {url}
PGREQUIRESSL=1 {url}?user=plain
HOME={home}/full postgres://secure@127.0.0.1:{port}/shop?sslmode=verify-full
HOME={home}/full postgres://limited@127.0.0.1:{port}/shop?password=guess
HOME={home}/full postgres://plain@127.0.0.1:{port}/shop
HOME={home}/full PGAPPNAME=env service=shop
HOME={home}/full PGSERVICE=shop postgres://tls@
HOME={home}/full {url}?service=missing
postgres://limited@127.0.0.1:{port}/shop?passfile={home}/full/.pgpass
postgres://limited@127.0.0.1:{port}/shop?passfile={home}/open.pgpass
postgres://limited@127.0.0.1:{port}/shop
"""


def write_files(database: Database) -> None:
    home, full = database.home, database.home / "full"
    (home / "empty").mkdir(exist_ok=True)
    (full / ".postgresql").mkdir(parents=True, exist_ok=True)
    for source, name in [("ca.pem", "root.crt"), ("node.pem", "postgresql.crt"), ("node.key", "postgresql.key")]:
        shutil.copy(home / source, full / ".postgresql" / name)
    (full / ".pgpass").write_text(f"# a comment\nother:*:*:*:guess\n*:*:*:plain:guess\n127.0.0.1:{database.port}:shop:*:p\\@ss\n")
    (full / ".pgpass").chmod(0o600)
    service = f"host=127.0.0.1\nport={database.port}\ndbname=shop\nuser=limited\napplication_name=service"
    (full / ".pg_service.conf").write_text(f"[other]\nuser=nobody\n\n# a comment\n[shop]\n{service}\n[last]\nsslmode=disable\n")
    for source, name in [(home / "node.key", "open.key"), (full / ".pgpass", "open.pgpass")]:
        pathlib.Path(shutil.copy(source, home / name)).chmod(0o644)


def environment(database: Database) -> dict[str, str]:
    """Its defaults lead only to this server and its files."""
    home = str(database.home)
    defaults = {"HOME": f"{home}/empty", "PGSYSCONFDIR": f"{home}/empty", "PGHOST": home, "PGPORT": str(database.port)}
    return {"PATH": os.environ["PATH"], **defaults}


def like_psql(program: str, database: Database) -> None:
    write_files(database)
    values = {"url": database.url("limited"), "home": database.home, "port": database.port, "closed": free_port()}
    with Findings() as findings:
        for case in CASES.strip().splitlines():
            text, variables = case.format(**values, socket=urllib.parse.quote(str(database.home), safe="")), environment(database)
            while text.startswith(("PG", "HOME=")):
                variable, text = text.split(" ", 1)
                variables.update([variable.split("=", 1)])
            command = [database.client[0], "-XAtw", text, "-c", f"{SESSION} pid = pg_backend_pid()"]
            wanted = subprocess.run(command, env=variables, text=True, capture_output=True, check=False).stdout.strip()
            # Each user needs tables that it owns.
            prefix = f"urls_{wanted.split('|')[0] or 'limited'}"
            with Journal(program, text, prefix, environment=variables) as journal:
                found = journal.connected
                if found == "ok":
                    found = database.sql(f"{SESSION} datname = 'shop' AND usename IS NOT NULL ORDER BY backend_start DESC LIMIT 1")
                findings.expect(case, found, wanted or "error ")
                assert "p@ss" not in found and "p%40ss" not in found, found


def refused_by_name(program: str, database: Database) -> None:
    """What psql takes and the journal can't honour."""
    queries = ["gssencmode=require", "replication=database", "requirepeer=postgres", "sslpassword=x", "require_auth=md5"]
    queries += ["target_session_attrs=standby", f"sslcrl={database.home}/ca.pem&sslrootcert={database.home}/ca.pem&sslmode=require"]
    with Findings() as findings:
        for query in queries:
            with Journal(program, f"{database.url()}?{query}", "refused", environment=environment(database)) as journal:
                findings.expect(query, journal.connected, f"error {query.split('=')[0]}")
        variables = environment(database) | {"PGGSSENCMODE": "require"}
        with Journal(program, database.url(), "refused", environment=variables) as journal:
            findings.expect("PGGSSENCMODE", journal.connected, "error PGGSSENCMODE")
