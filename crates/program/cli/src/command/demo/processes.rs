//! Starts and kills the demo's processes. All begin as this same program, and keep their files in one temporary directory.
//!
//! Dropping [`Processes`] kills them and removes the directory. If the demo itself is killed, the kernel kills them, and
//! only the directory stays.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, File};
use std::io::ErrorKind;
use std::os::unix::fs::DirBuilderExt as _;
use std::os::unix::process::{CommandExt as _, parent_id};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use anyhow::Context as _;
use quorate_base::host::{Random as _, RealRandom};
use rustix::process::{Pid, Signal, kill_process_group, set_parent_process_death_signal};

use super::config;
use super::layout::{ALL, DATABASES, EAST, Process, Role, Set};
use super::mariadb::{self, MariaDb};
use super::ports::{Port, Ports};
use crate::command::keygen::new_key;
use crate::command::output::Failure;

/// The variable in a child's environment that has the demo's process id.
const PARENT_VARIABLE: &str = "QUORATE_DEMO_PID";

/// How much of its log is shown when a process ends by itself. The reason is at the end.
const LOG_LINES_SHOWN: usize = 3;

/// If a demo started this process, has the kernel kill it when that demo ends.
pub(crate) fn end_with_demo() -> Result<(), Failure> {
    let Some(demo) = std::env::var_os(PARENT_VARIABLE) else { return Ok(()) };
    set_parent_process_death_signal(Some(Signal::KILL)).map_err(Failure::of("Error following the demo"))?;
    if demo == *parent_id().to_string() { Ok(()) } else { Err(Failure::new("The demo has ended")) }
}

pub(super) struct Processes<'a> {
    ports: &'a Ports,
    program: PathBuf,
    directory: PathBuf,
    gossip_key: String,
    /// That of Quorate's accounts on the database servers.
    password: String,
    mariadb: Option<MariaDb>,
    children: BTreeMap<Process, Child>,
}

impl<'a> Processes<'a> {
    /// Creates the directory, and starts nothing yet.
    pub(super) fn new(ports: &'a Ports, mariadb: Option<MariaDb>) -> Result<Self, String> {
        let program = std::env::current_exe().map_err(|error| format!("can't find this program: {error}"))?;
        let mut suffix = [0; 4];
        RealRandom.fill(&mut suffix);
        let directory = std::env::temp_dir().join(format!("quorate-demo-{:08x}", u32::from_le_bytes(suffix)));
        let created = DirBuilder::new().mode(0o700).create(&directory);
        created.map_err(|error| format!("can't create {}: {error}", directory.display()))?;
        Ok(Self {
            ports,
            program,
            directory,
            gossip_key: new_key(),
            password: new_key(),
            mariadb,
            children: BTreeMap::new(),
        })
    }

    pub(super) fn directory(&self) -> &Path {
        &self.directory
    }

    pub(super) fn mariadb(&self) -> Option<&MariaDb> {
        self.mariadb.as_ref()
    }

    /// Those that this demo has, whether or not they run.
    pub(super) fn all(&self) -> Set {
        ALL.into_iter().chain(DATABASES.into_iter().filter(|_| self.mariadb.is_some())).collect()
    }

    pub(super) fn running(&self) -> Set {
        self.children.keys().copied().collect()
    }

    /// Starts a process that is not running. Call it on the main thread: a child dies with the thread that started it.
    pub(super) fn start(&mut self, process: Process) -> anyhow::Result<()> {
        let child = self.spawn(process).with_context(|| format!("can't start {}", process.name))?;
        self.children.insert(process, child);
        Ok(())
    }

    fn spawn(&self, process: Process) -> std::io::Result<Child> {
        let mut command = Command::new(&self.program);
        command.current_dir(&self.directory).env_clear().env(PARENT_VARIABLE, std::process::id().to_string());
        if let Role::Instance(_) = process.role {
            let port = self.ports.number(process, Port::Http).to_string();
            command.args(["demo", "-instance", process.name, "-http-port", &port]);
        } else if process.role == Role::Database {
            mariadb::write_files(&self.directory, process, self.ports, &self.password)?;
            command.args(["demo", "-database", process.name]).envs(std::env::var_os("PATH").map(|it| ("PATH", it)));
        } else {
            let file = format!("{}.json", process.name);
            let mut config = config::of(process, self.ports, &self.gossip_key);
            if self.mariadb.is_some() && process.datacenter == EAST {
                config["failover"] = config::failover(process, self.ports, &self.password);
            }
            fs::write(self.directory.join(&file), format!("{config:#}\n"))?;
            command.args(["agent", "-config-file", &file]);
        }
        let log = File::options().create(true).append(true).open(self.log_of(process))?;
        // In a group of its own, it doesn't get the terminal's Ctrl-C.
        command.process_group(0).stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).spawn()
    }

    fn log_of(&self, process: Process) -> PathBuf {
        self.directory.join(format!("{}.log", process.name))
    }

    /// Sends SIGKILL, and returns when all of them are gone.
    pub(super) fn kill(&mut self, processes: &Set) {
        let mut children: Vec<_> = processes.iter().filter_map(|process| self.children.remove(process)).collect();
        // Both fail only for a process that is gone already.
        children.iter().for_each(|child| _ = kill_process_group(Pid::from_child(child), Signal::KILL));
        children.iter_mut().for_each(|child| drop(child.wait()));
    }

    /// Forgets one process that has ended although the demo did not kill it, and reports how.
    pub(super) fn take_ended(&mut self) -> Option<String> {
        let (process, status) =
            self.children.iter_mut().find_map(|(it, child)| Some((*it, child.try_wait().ok()??)))?;
        self.children.remove(&process);
        let log = fs::read_to_string(self.log_of(process)).unwrap_or_default();
        let tail = log.lines().skip(log.lines().count().saturating_sub(LOG_LINES_SHOWN));
        Some(tail.fold(format!("{} has ended ({status})", process.name), |report, line| report + "\n  " + line))
    }

    pub(super) fn clean_up(&mut self) -> Result<(), String> {
        self.kill(&self.running());
        match fs::remove_dir_all(&self.directory) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(format!("{}: {error}", self.directory.display())),
            _ => Ok(()),
        }
    }
}

impl Drop for Processes<'_> {
    fn drop(&mut self) {
        // Either this was done already, or a different error is about to be reported.
        let _ = self.clean_up();
    }
}
