//! The settings of failover. They should be the same on all servers, since any may become the leader.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use quorate_topology::{HookKind, InstanceKey, Policy};

/// The settings of failover.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The rules for detection and recovery.
    pub policy: Policy,
    /// The servers from which discovery starts. Each new leader adds them.
    pub seeds: Vec<InstanceKey>,
    /// The programs that run during a recovery, in order, on the leader.
    pub hooks: BTreeMap<HookKind, Vec<Hook>>,
    /// The keys of a cluster's primary are under this and its alias. Default `mysql/master`.
    pub key_prefix: String,
    /// The service under which database servers are registered: `primary.ALIAS.SERVICE.service.consul`. Default `db`.
    pub service: String,
    /// Where a rebuild saves the binary logs of a diverged server, on the leader. Without it, only force rebuilds one.
    pub save_directory: Option<PathBuf>,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            policy: Policy::default(),
            seeds: Vec::new(),
            hooks: BTreeMap::new(),
            key_prefix: "mysql/master".to_owned(),
            service: "db".to_owned(),
            save_directory: None,
        }
    }
}

/// A program that runs during a recovery. If the leader dies meanwhile, the next one runs it again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hook {
    /// What to run.
    pub command: HookCommand,
    /// After this it is killed with its process group, and has failed.
    pub timeout: Duration,
    /// How often it is run again if it fails.
    pub retries: u32,
    /// Whether the recovery goes on without waiting for it. Its outcome is then only logged.
    pub is_background: bool,
}

/// What a hook runs. Placeholders such as `{failedHost}` are filled in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HookCommand {
    /// A program and its arguments.
    Program(Vec<String>),
    /// A line for a shell. Values lose the characters that a shell would interpret.
    Shell {
        /// The shell, which gets `-c` and the line.
        shell: String,
        line: String,
    },
}
