//! Sets up and runs the demo's database servers, with the programs of an installed MariaDB.

use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, fs, io};

use anyhow::Context as _;

use super::layout::{DATABASES, Process, SHOP};
use super::ports::{Port, Ports};

/// Debian has the server there, and not in the `PATH` of ordinary users.
const SERVER_DIRECTORY: &str = "/usr/sbin";

/// Small and quick. The installer and the server both get these.
const SMALL: [&str; 4] = [
    "--innodb-log-file-size=8M",
    "--innodb-buffer-pool-size=32M",
    "--innodb-use-native-aio=0",
    "--innodb-flush-log-at-trx-commit=2",
];

pub(super) struct MariaDb {
    server: PathBuf,
    installer: PathBuf,
    client: PathBuf,
}

impl MariaDb {
    pub(super) fn find() -> Option<Self> {
        let path = env::var_os("PATH")?;
        let find = |name: &str| {
            let directories = env::split_paths(&path).chain([SERVER_DIRECTORY.into()]);
            directories.map(|it| it.join(name)).find(|it| it.is_absolute() && it.is_file())
        };
        Some(Self { server: find("mariadbd")?, installer: find("mariadb-install-db")?, client: find("mariadb")? })
    }

    /// Replaces this process by a server, which so ends with the demo. Returns only if that fails.
    pub(super) fn become_server(&self, name: &str) -> anyhow::Error {
        let data = format!("--datadir=./{name}");
        let mut server = Command::new(&self.server);
        server.arg(format!("--defaults-file={name}.cnf")).arg(&data).args(SMALL);
        if rustix::process::geteuid().is_root() {
            server.arg("--user=root");
        }
        if !Path::new(name).exists() {
            let mut installer = Command::new(&self.installer);
            installer.args(["--no-defaults", "--skip-test-db", "--skip-name-resolve", "--tmpdir=.", &data]).args(SMALL);
            match installer.status() {
                Ok(status) if status.success() => server.arg(format!("--init-file=../{name}.sql")),
                outcome => return anyhow::anyhow!("{} has failed: {outcome:?}", self.installer.display()),
            };
        }
        server.exec().into()
    }

    /// Runs statements as the application, and returns what they select.
    pub(super) async fn query(&self, port: u16, statements: &str) -> anyhow::Result<String> {
        let mut client = tokio::process::Command::new(&self.client);
        client.args(["--no-defaults", "--host=127.0.0.1", "--skip-column-names", "--skip-ssl", "--user", SHOP]);
        client.args(["--port", &port.to_string(), "--execute", statements]);
        let running = client.env_clear().stdin(Stdio::null()).kill_on_drop(true).output();
        let output = running.await.with_context(|| format!("can't run {}", self.client.display()))?;
        anyhow::ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr).trim());
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }
}

/// Writes a server's options, and the statements of its first start.
pub(super) fn write_files(directory: &Path, server: Process, ports: &Ports, password: &str) -> io::Result<()> {
    let port = ports.number(server, Port::Sql);
    let options = format!(
        "[mariadbd]\nport={port}\nserver_id={port}\nbind_address=127.0.0.1\nreport_host=127.0.0.1\n{}",
        include_str!("mariadb.cnf")
    );
    let role = if server == DATABASES[0] {
        "SET GLOBAL read_only = 0;".to_owned()
    } else {
        format!(
            "CHANGE MASTER TO MASTER_HOST = '127.0.0.1', MASTER_PORT = {}, MASTER_USER = 'repl', \
             MASTER_PASSWORD = '{password}', MASTER_USE_GTID = slave_pos, MASTER_CONNECT_RETRY = 1;\nSTART SLAVE;",
            ports.number(DATABASES[0], Port::Sql)
        )
    };
    let statements = include_str!("mariadb.sql").replace("PASSWORD", password);
    fs::write(directory.join(format!("{}.cnf", server.name)), options)?;
    fs::write(directory.join(format!("{}.sql", server.name)), format!("{statements}{role}\n"))
}
