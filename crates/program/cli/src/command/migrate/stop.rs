//! The operator's command that stops one of Consul's servers.
//!
//! If two of those ever start again, they are a second cluster, and Consul's agents and datacenters write there. No
//! amount of watching rules that out. But Consul refuses to start with an invalid `raft/peers.json`, whoever starts it. So
//! the command is given a line of shell that writes one.

use std::collections::BTreeMap;
use std::process::Stdio;
use std::time::Duration;

use quorate_migration::{Error, Loss};
use quorate_protocol::migration::{Kind, Overview, RaftPeer};
use quorate_scripts::child::{Script, failure};
use quorate_state::Phase;
use serde_json::Value;
use tokio::time::timeout;

/// The variable with that line.
const LOCK_OUT: &str = "MIGRATE_LOCK_OUT";
const NOTICE: &str = "Quorate has replaced this server. Delete this file only after: quorate migrate abort";

pub(super) struct StopCommand {
    script: Script,
    timeout: Duration,
    locks_out: bool,
    /// Those of the servers that have shown their settings, by name.
    data_directories: BTreeMap<String, String>,
}

impl StopCommand {
    pub(super) fn new(line: String, timeout: Duration) -> Self {
        let locks_out = line.contains(LOCK_OUT);
        Self { script: Script::new(vec![line.into()], true), timeout, locks_out, data_directories: BTreeMap::new() }
    }

    pub(super) fn locks_out(&self) -> bool {
        self.locks_out
    }

    /// Takes the data directories from the servers' `DebugConfig`.
    pub(super) fn learn(&mut self, settings: &BTreeMap<String, Value>) {
        let directories =
            settings.iter().filter_map(|(name, it)| Some((name.clone(), it["DataDir"].as_str()?.to_owned())));
        self.data_directories = directories.filter(|(_, directory)| directory.starts_with('/')).collect();
    }

    /// What a restart of the stopped servers would lose. A switch that has begun is not held up for that.
    pub(super) fn loss(&self, overview: &Overview) -> Option<Loss> {
        let of_kind = |kind| overview.members.iter().filter(move |member| member.kind == kind);
        let has_users = of_kind(Kind::ConsulAgent).next().is_some() && !overview.open_servers.is_empty()
            || !overview.wan.consul_versions.is_empty();
        let unknown =
            of_kind(Kind::ConsulServer).find(|it| it.is_alive && !self.data_directories.contains_key(&it.name));
        let reason = match unknown {
            _ if !has_users || overview.phase != Phase::Consul || !overview.note.is_empty() => return None,
            _ if !self.locks_out => format!("-stop-command doesn't run ${LOCK_OUT} on their hosts"),
            Some(server) => format!("-settings-addr shows no absolute data_dir for {}", server.name),
            None => return None,
        };
        let text =
            format!("what Consul's agents and datacenters write if its servers ever start again, since {reason}");
        Some(Loss { id: "restarts".to_owned(), text })
    }

    /// A server that is down shows no settings. It is either locked out already, or one of a minority.
    fn lock_out(&self, server: &str) -> String {
        self.data_directories.get(server).map_or("true".to_owned(), |directory| {
            format!("echo '{NOTICE}' >'{}/raft/peers.json'", directory.replace('\'', r"'\''"))
        })
    }

    /// The server is named in the environment, so that the shell never parses a name from the network.
    pub(super) async fn run(&self, server: &RaftPeer) -> Result<(), Error> {
        let mut command = self.script.command(Stdio::null());
        command.env("MIGRATE_NODE", &server.name).env("MIGRATE_HOST", server.address.ip().to_string());
        command.env(LOCK_OUT, self.lock_out(&server.name));
        // Ctrl-C goes to the terminal's whole process group, and must not leave a server half stopped.
        command.process_group(0);
        let problem = match timeout(self.timeout, command.kill_on_drop(true).status()).await {
            Ok(Ok(status)) => failure(status),
            Ok(Err(error)) => Some(error.to_string()),
            Err(_) => Some(format!("it did not end within {:?}", self.timeout)),
        };
        problem.map_or(Ok(()), |problem| {
            Err(Error::Failed(format!("the stop command for {} failed: {problem}", server.name)))
        })
    }
}
