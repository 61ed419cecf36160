"""Real database servers: MariaDB from Debian, or with another FLAVOR MySQL from conda-forge.

One data directory is initialised, with the accounts and the table `test.t`. Each server starts on a copy of it.
"""

import contextlib
import os
import pathlib
import shutil
import signal
import subprocess
import time

import manual
import pymysql
from lib.network import Host
from server import ACCEPTANCE, DIE_WITH_PARENT, ServerError, free_port

FLAVOR = os.environ.get("FLAVOR", "mariadb")
IS_MARIADB = FLAVOR == "mariadb"
IS_MYSQL_8 = FLAVOR in ("mysql", "mysql-8.0", "mysql-9")
CONDA_PACKAGES = {"mysql": "mysql-server=8.4", "mysql-8.0": "mysql-server=8.0", "mysql-5.7": "mysql=5.7"}
CONDA_PACKAGES["mysql-9"] = "mysql-server=9.6"
CONDA = pathlib.Path(os.environ.get("ACCEPTANCE_CACHE", ACCEPTANCE.parents[1] / "target/acceptance")) / FLAVOR
# Nothing here takes a third of this, even on a busy machine.
SECONDS_MAX = 30
# Initialising, starting and shutting down wait for a disk and a processor that other programs keep busy.
DISK_SECONDS_MAX = 120
READ_RETRIES = 3

SCHEMA = [
    "SET sql_log_bin = 0",
    *manual.accounts(),
    "CREATE USER app@localhost",
    "GRANT ALL ON test.* TO app@localhost",
    "CREATE USER admin@localhost",
    "GRANT ALL ON *.* TO admin@localhost",
    "CREATE DATABASE test",
    "CREATE TABLE test.t (id BIGINT PRIMARY KEY, value INT NOT NULL DEFAULT 0) ENGINE = InnoDB",
]
# Small, and without waiting for the disk: a killed process loses nothing that it has written.
OPTIONS = [
    "--user=root", "--skip-name-resolve", "--log-bin=bin",
    "--relay-log=relay", "--binlog-format=ROW", "--log-slave-updates", "--sync-binlog=0",
    "--innodb-flush-log-at-trx-commit=2", "--innodb-buffer-pool-size=32M", "--innodb-use-native-aio=0",
    "--group-concat-max-len=16M",
]  # fmt: skip
SMALL_LOG = "--innodb-redo-log-capacity=8M" if IS_MYSQL_8 else "--innodb-log-file-size=8M"
if IS_MARIADB:
    OPTIONS += ["--gtid-strict-mode", "--key-buffer-size=1M", "--aria-pagecache-buffer-size=2M"]
else:
    SEMI_SYNC = ["source", "replica"] if IS_MYSQL_8 else ["master", "slave"]
    OPTIONS += ["--gtid-mode=ON", "--enforce-gtid-consistency", "--loose-mysqlx=OFF", f"--basedir={CONDA}"]
    OPTIONS += [f"--plugin-load-add=semisync_{side}.so" for side in SEMI_SYNC]
# MariaDB's default, with which a replica accepts a history that differs from its own.
LAX = ["--skip-gtid-strict-mode"] * IS_MARIADB
if IS_MYSQL_8:
    OPTIONS += ["--plugin-load-add=mysql_clone.so"]
    # Half of a start goes into allocating these. Quorate reads none of the tables.
    UNUSED = ["digests", "error", "events-statements-history", "events-statements-history-long"]
    OPTIONS += [f"--performance-schema-{table}-size=0" for table in UNUSED]
    OPTIONS += ["--innodb-log-buffer-size=2M", "--innodb-log-writer-threads=OFF"]
if FLAVOR == "mysql-5.7":
    OPTIONS += ["--master-info-repository=TABLE", "--relay-log-info-repository=TABLE"]
    OPTIONS += [f"--plugin-dir={CONDA}/lib/plugin", f"--lc-messages-dir={CONDA}/share/mysql"]


def wait(condition, what: str, seconds: float = SECONDS_MAX, interval: float = 0.02):
    """Waits until `condition` returns something true, and returns that."""
    give_up = time.monotonic() + seconds
    while not (found := condition()):
        if time.monotonic() > give_up:
            raise ServerError(f"not within {seconds} s: {what}")
        time.sleep(interval)  # polling interval; the loop ends on a condition
    return found


def worded(statement: str) -> str:
    """A statement in the old words, as this flavor wants it."""
    if not IS_MYSQL_8:
        return statement
    words = {"CHANGE MASTER": "CHANGE REPLICATION SOURCE", "MASTER": "SOURCE", "SLAVE": "REPLICA"}
    for old, new in (words | {"_master": "_source", "_slave": "_replica", " slave_": " replica_"}).items():
        statement = statement.replace(old, new)
    return statement


def install_mysql(flavor: str) -> None:
    """Needs the network, so a scenario can't call it."""
    subprocess.run([ACCEPTANCE / "lib/conda", CONDA.with_name(flavor), CONDA_PACKAGES[flavor]], check=True)


def make_template(work: pathlib.Path) -> pathlib.Path:
    """Installs the program, and returns a data directory to copy."""
    data = work / "template/data"
    data.parent.mkdir()
    if IS_MARIADB:
        subprocess.run([ACCEPTANCE / "lib/install", "mariadb-server"], check=True)
        command = ["mariadb-install-db", "--no-defaults", "--auth-root-authentication-method=normal", "--skip-test-db"]
    else:
        install_mysql(FLAVOR)
        command = [CONDA / "bin/mysqld", "--no-defaults", "--initialize-insecure", f"--basedir={CONDA}"]
    command += ["--user=root", f"--datadir={data}", SMALL_LOG]
    subprocess.run(command, check=True, capture_output=True, timeout=DISK_SECONDS_MAX)
    first = Database(data.parent, None, "--skip-log-bin" if FLAVOR != "mysql-5.7" else "--log-bin=bin")
    first.start()
    with first.connect() as session:
        for statement in SCHEMA:
            session.query(statement)
    first.stop()
    # The first has the server's UUID.
    for file in [*data.glob("auto.cnf"), *data.glob("bin.*"), *data.glob("relay*")]:
        file.unlink()
    return data


class Database:
    """One server, on a host of a test network or on 127.0.0.1. Its port and data stay over kills and starts."""

    def __init__(
        self, directory: pathlib.Path, template: pathlib.Path | None, *options: str, host: Host | None = None, port=0
    ):
        self.directory, self.options, self.host, self.port = directory, options, host, port or free_port()
        self.name, self.address = (host.name, host.address) if host else ("127.0.0.1", "127.0.0.1")
        self.key = f"{self.name}:{self.port}"
        self.process: subprocess.Popen | None = None
        self.is_frozen, self.home = False, CONDA
        if template:
            shutil.copytree(template, directory / "data")

    def __repr__(self) -> str:
        return self.key

    def launch(self) -> None:
        """Starts the process and returns immediately. It is writable, as it is for operators who forget `read_only`."""
        program = "/usr/sbin/mariadbd" if IS_MARIADB else self.home / "bin/mysqld"
        own = [f"--datadir={self.directory}/data", f"--socket={self.directory}/socket", f"--tmpdir={self.directory}"]
        own += [f"--{name}={self.port}" for name in ["port", "report-port", "server-id"]]
        own += [f"--bind-address={self.address}", f"--report-host={self.name}"]
        with (self.directory / "log").open("ab") as log:
            command = [*DIE_WITH_PARENT, program, "--no-defaults", *OPTIONS, SMALL_LOG, *own, *self.options]
            command = self.host.command(*command) if self.host else command
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def log_tail(self) -> str:
        """The end of its log, with enough room for the report of a crash."""
        return (self.directory / "log").read_text(errors="replace")[-8000:]

    def wait_until_ready(self) -> None:
        """Waits until it answers."""

        def answers() -> bool:
            if self.process.poll() is not None:
                raise ServerError(f"{self} has exited\n{self.log_tail()}")
            with contextlib.suppress(pymysql.Error):
                return self.value("SELECT 1")

        wait(answers, f"{self} starts", DISK_SECONDS_MAX)

    def start(self) -> None:
        """Both."""
        self.launch()
        self.wait_until_ready()

    def kill(self) -> None:
        """SIGKILL."""
        if self.process:
            self.process.kill()
            self.process.wait()
        self.is_frozen = False

    def stop(self) -> None:
        """SIGTERM, and the end of the process."""
        self.process.terminate()
        try:
            self.process.wait(DISK_SECONDS_MAX)
        except subprocess.TimeoutExpired:
            self.kill()
            raise ServerError(f"{self} has not shut down within {DISK_SECONDS_MAX} s\n{self.log_tail()}") from None

    def restart(self, *options: str) -> None:
        """Shuts it down, and starts it with these further options."""
        self.stop()
        self.options += options
        self.start()

    def back_up(self) -> None:
        """Copies its files as a crash would leave them."""
        self.freeze()
        shutil.copytree(self.directory / "data", self.directory / "backup")
        self.thaw()

    def restore(self) -> None:
        """Replaces its files by that copy. It must not be running."""
        shutil.rmtree(self.directory / "data")
        shutil.copytree(self.directory / "backup", self.directory / "data")

    def freeze(self) -> None:
        """SIGSTOP: the kernel still accepts connections, and nobody answers."""
        self.is_frozen = True
        self.process.send_signal(signal.SIGSTOP)
        # Its threads can still answer until the last of them has stopped.
        os.waitid(os.P_PID, self.process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)

    def thaw(self) -> None:
        """SIGCONT."""
        self.process.send_signal(signal.SIGCONT)
        self.is_frozen = False

    @property
    def is_up(self) -> bool:
        """Whether it runs and is not frozen."""
        return self.process.poll() is None and not self.is_frozen

    def connect(self, user: str = "root", seconds: float = SECONDS_MAX) -> pymysql.Connection:
        """A session that waits this long for each answer."""
        # With TLS, Python reports the error of a killed session again on the next one that is used.
        options = {"autocommit": True, "read_timeout": seconds, "ssl_disabled": True}
        return pymysql.connect(unix_socket=f"{self.directory}/socket", user=user, **options)

    def run(self, *statements: str) -> list[dict]:
        """Runs statements as root in one session, and returns the rows of the last."""
        with self.connect() as session, session.cursor(pymysql.cursors.DictCursor) as cursor:
            for statement in statements:
                cursor.execute(worded(statement))
            return list(cursor.fetchall())

    def read(self, query: str) -> list[dict]:
        """The rows of a query. Fencing kills our sessions too, so it is tried again."""
        for _ in range(READ_RETRIES):
            with contextlib.suppress(pymysql.OperationalError):
                return self.run(query)
        return self.run(query)

    def value(self, query: str):
        """The first value of a query's answer."""
        return next(iter(self.read(query)[0].values()))

    def ids(self) -> set[int]:
        """The rows that it has."""
        # In one value, since the client takes long for each row.
        return set(map(int, (self.value("SELECT GROUP_CONCAT(id SEPARATOR ' ') FROM test.t") or "").split()))

    def is_writable(self) -> bool:
        """Whether applications may write."""
        return self.value("SELECT @@read_only") in (0, "OFF")

    def channel(self) -> dict:
        """The status of its default channel, in the old words; empty if there is none."""
        rows = self.read("SHOW SLAVE STATUS") or [{}]
        return {name.replace("Source", "Master").replace("Replica_", "Slave_"): it for name, it in rows[0].items()}

    def follows(self, source: "Database") -> bool:
        """Whether it replicates from `source` with both threads."""
        channel = self.channel()
        status = [channel.get(name) for name in ["Master_Port", "Slave_IO_Running", "Slave_SQL_Running"]]
        return status == [source.port, "Yes", "Yes"]

    def has_received_all(self, source: "Database") -> bool:
        """Whether its relay log has all of the binary log of `source`."""
        end = source.run("SHOW BINARY LOGS")[-1]
        channel = self.channel()
        return (channel["Master_Log_File"], channel["Read_Master_Log_Pos"]) == (end["Log_name"], end["File_size"])

    def follow(self, source: "Database", *options: str) -> None:
        """Makes it a read-only replica, with the server's own defaults for heartbeats and retries."""
        gtids = "MASTER_USE_GTID = slave_pos" if IS_MARIADB else "MASTER_AUTO_POSITION = 1"
        gtids += ", GET_MASTER_PUBLIC_KEY = 1" if IS_MYSQL_8 else ""
        self.run(
            "SET GLOBAL read_only = 1",
            "STOP SLAVE",
            f"CHANGE MASTER TO MASTER_HOST = '{source.name}', MASTER_PORT = {source.port}, MASTER_USER = 'repl', "
            f"MASTER_PASSWORD = 'other secret', {', '.join([gtids, *options])}",
            "START SLAVE",
        )
        wait(lambda: self.follows(source), f"{self} follows {source}")


@contextlib.contextmanager
def topology(databases: list[Database]):
    """Starts them as a primary and its replicas."""
    try:
        for database in databases:
            database.launch()
        for database in databases:
            database.wait_until_ready()
        for replica in databases[1:]:
            replica.follow(databases[0])
        yield databases
    finally:
        for database in databases:
            database.kill()
            for name in "data", "backup":
                shutil.rmtree(database.directory / name, ignore_errors=True)
