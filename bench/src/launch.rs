//! Starts and ends the servers to be measured, each with its own directory.
//!
//! A server is given as a shell command in which `{data}` stands for its data directory. The directory is created
//! empty, and removed with its last user. Servers are ended with SIGKILL: their data is thrown away anyway, and the
//! restart is meant to be measured after a crash.

use anyhow::{Context, Result, bail, ensure};
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};

use crate::process::Process;

/// Stands for the data directory in a command.
const DATA_PLACEHOLDER: &str = "{data}";
/// How much of a dead server's output is shown in an error.
const SHOWN_OUTPUT_BYTES: usize = 2000;

/// How to start a server.
#[derive(Clone, Debug)]
pub(crate) struct StartCommand {
    text: String,
    /// Where data directories are created.
    root: PathBuf,
}

impl StartCommand {
    /// Accepts a command that contains `{data}` for its data directory.
    pub(crate) fn new(text: &str, root: &Path) -> Result<Self> {
        ensure!(
            text.contains(DATA_PLACEHOLDER),
            "the command {text:?} must contain {DATA_PLACEHOLDER} in place of its data directory"
        );
        Ok(Self { text: text.to_owned(), root: root.to_owned() })
    }

    /// Starts a server with an empty directory.
    pub(crate) fn launch(&self) -> Result<Launched> {
        let directory = DataDirectory::new(&self.root)?;
        let child = spawn(&self.text, &directory)?;
        Ok(Launched { text: self.text.clone(), directory, child })
    }
}

/// A running server. Dropping this ends it and removes its data.
#[derive(Debug)]
pub(crate) struct Launched {
    text: String,
    directory: DataDirectory,
    child: Child,
}

impl Launched {
    /// The server's process.
    pub(crate) fn process(&self) -> Process {
        Process { pid: self.child.id() }
    }

    /// Ends the server as a crash would.
    pub(crate) fn kill(&mut self) -> Result<()> {
        self.child.kill().context("killing a server")?;
        self.child.wait().context("waiting for a killed server")?;
        Ok(())
    }

    /// Starts the server again with the data that it left.
    pub(crate) fn start_again(&mut self) -> Result<()> {
        self.child = spawn(&self.text, &self.directory)?;
        Ok(())
    }

    /// Fails if the server has ended, and shows the end of its output.
    pub(crate) fn expect_running(&mut self) -> Result<()> {
        if let Some(status) = self.child.try_wait().context("checking on a server")? {
            let output = fs::read(self.directory.output()).unwrap_or_default();
            let shown = &output[output.len().saturating_sub(SHOWN_OUTPUT_BYTES)..];
            bail!("`{}` ended ({status}); its output:\n{}", self.text, String::from_utf8_lossy(shown));
        }
        Ok(())
    }
}

impl Drop for Launched {
    fn drop(&mut self) {
        // The server may have ended already. Then there is nothing left to do.
        let _ = self.kill();
    }
}

fn spawn(text: &str, directory: &DataDirectory) -> Result<Child> {
    let data = directory.data();
    let data = data.to_str().context("the data directory's name is not text")?;
    let output = File::options().create(true).append(true).open(directory.output())?;
    // `exec` makes the server itself, not its shell, the process that is measured and killed. A long command may be wrapped.
    let line = format!("exec {}", text.replace(DATA_PLACEHOLDER, data).replace('\n', " "));
    Command::new("/bin/sh")
        .args(["-c", &line])
        .stdin(Stdio::null())
        .stdout(output.try_clone()?)
        .stderr(output)
        .spawn()
        .with_context(|| format!("starting `{line}`"))
}

/// A directory that is removed when this is dropped.
#[derive(Debug)]
struct DataDirectory {
    path: PathBuf,
}

impl DataDirectory {
    fn new(root: &Path) -> Result<Self> {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        let count = COUNT.fetch_add(1, Ordering::Relaxed);
        let path = root.join(format!("quorate-bench-{}-{count}", std::process::id()));
        fs::create_dir_all(root).with_context(|| format!("creating {}", root.display()))?;
        fs::create_dir(&path).with_context(|| format!("creating {}", path.display()))?;
        let directory = Self { path };
        fs::create_dir(directory.data())?;
        Ok(directory)
    }

    fn data(&self) -> PathBuf {
        self.path.join("data")
    }

    fn output(&self) -> PathBuf {
        self.path.join("output.log")
    }
}

impl Drop for DataDirectory {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_dir_all(&self.path) {
            eprintln!("could not remove {}: {error}", self.path.display());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn root() -> PathBuf {
        std::env::temp_dir()
    }

    #[test]
    fn a_command_must_name_its_data_directory() {
        assert!(StartCommand::new("server -data-dir=/tmp/mine", &root()).is_err());
    }

    #[test]
    fn data_survives_a_kill_and_is_removed_with_the_server() {
        let command = StartCommand::new("sh -c\n 'echo x >> {data}/lives; exec sleep 1000'", &root()).unwrap();
        let mut launched = command.launch().unwrap();
        let data = launched.directory.data();
        let lives = || fs::read_to_string(data.join("lives")).unwrap_or_default();
        let wait_for = |expected: &str| {
            while lives() != expected {
                std::thread::yield_now();
            }
        };
        wait_for("x\n");
        launched.expect_running().unwrap();
        launched.kill().unwrap();
        assert!(launched.expect_running().is_err());
        launched.start_again().unwrap();
        wait_for("x\nx\n");
        let pid = launched.process().pid;
        drop(launched);
        assert!(!data.exists());
        assert!(!Path::new(&format!("/proc/{pid}")).exists());
    }

    #[test]
    fn a_dead_server_is_shown_with_its_output() {
        let mut launched =
            StartCommand::new("sh -c 'echo bad flag; exit 3' {data}", &root()).unwrap().launch().unwrap();
        launched.child.wait().unwrap();
        let error = launched.expect_running().unwrap_err().to_string();
        assert!(error.contains("bad flag") && error.contains('3'), "{error}");
    }
}
