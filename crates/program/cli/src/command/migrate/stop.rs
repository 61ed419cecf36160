//! The operator's command that stops one of Consul's servers.
//!
//! If two of those ever start again, they are a second cluster, and Consul's agents and datacenters write there. No
//! amount of watching rules that out. But Consul refuses to start with an invalid `raft/peers.json`, whoever starts it. So
//! the command is given a line of shell that writes one, and then prints a receipt. Only the receipt counts.

use std::collections::BTreeMap;
use std::io;
use std::pin::pin;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use quorate_migration::{Error, Loss};
use quorate_protocol::migration::{Kind, Overview, RaftPeer};
use quorate_scripts::child::{Script, failure};
use quorate_state::Phase;
use serde_json::Value;
use tokio::io::AsyncReadExt as _;
use tokio::process::Command;
use tokio::time::timeout;

use crate::command::output::print;

/// The variable with that line.
const LOCK_OUT: &str = "MIGRATE_LOCK_OUT";
const NOTICE: &str = "Quorate has replaced this server. Delete this file only after: quorate migrate abort";
/// The whole line that the lock-out prints.
const RECEIPT: &str = "locked out";
const OUTPUT_BYTES_MAX: u64 = 1 << 20;
/// How long output is still read after the command has ended.
const LAST_OUTPUT_TIMEOUT: Duration = Duration::from_millis(100);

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
            _ if overview.phase != Phase::Consul || !overview.note.is_empty() => return None,
            _ if !self.locks_out && !has_users => return None,
            _ if !self.locks_out => format!("-stop-command doesn't run ${LOCK_OUT} on their hosts"),
            Some(server) => format!("-settings-addr shows no absolute data_dir for {}", server.name),
            None => return None,
        };
        let text = format!("what is written to Consul's servers if they ever start again, since {reason}");
        Some(Loss { id: "restarts".to_owned(), text })
    }

    /// The server is named in the environment, so that the shell never parses a name from the network.
    pub(super) async fn run(&self, server: &RaftPeer) -> Result<(), Error> {
        // A server that is down shows no settings. It is either locked out already, or one of a minority.
        let directory = self.data_directories.get(&server.name);
        let mut command = self.script.command(Stdio::null());
        command.env("MIGRATE_NODE", &server.name).env("MIGRATE_HOST", server.address.ip().to_string());
        command.env(LOCK_OUT, directory.map_or("true".to_owned(), |directory| lock_out(directory, &server.id)));
        // Ctrl-C goes to the terminal's whole process group, and must not leave a server half stopped.
        command.process_group(0);
        let mut output = Vec::new();
        let problem = match timeout(self.timeout, capture(command, &mut output)).await {
            Ok(Ok(status)) => failure(status),
            Ok(Err(error)) => Some(error.to_string()),
            Err(_) => Some(format!("it did not end within {:?}", self.timeout)),
        };
        let output = String::from_utf8_lossy(&output);
        let (receipts, others): (Vec<_>, Vec<_>) = output.lines().partition(|line| *line == RECEIPT);
        // The move must go on when nobody reads this.
        others.into_iter().for_each(|line| drop(print(line)));
        let problem = match (problem, directory, receipts.is_empty()) {
            (Some(problem), Some(directory), false) => {
                format!("{problem}. It is locked out: if you give up, delete {directory}/raft/peers.json there")
            }
            (Some(problem), ..) => problem,
            (None, Some(_), true) => format!(
                "nothing shows that the server is locked out. Run ${LOCK_OUT} with a shell on its host, and don't hide its output"
            ),
            (None, ..) => return Ok(()),
        };
        Err(Error::Failed(format!("the stop command for {} failed: {problem}", server.name)))
    }
}

/// The line of shell that locks a server out. It fails on the host of a different server.
fn lock_out(directory: &str, id: &str) -> String {
    let [directory, id] = [directory, id].map(|text| text.replace('\'', r"'\''"));
    // Consul doesn't write an id from its configuration to that file.
    let is_this_server = format!("(test ! -e node-id || grep -qiF -e '{id}' node-id)");
    format!("(cd '{directory}' && {is_this_server} && echo '{NOTICE}' >raft/peers.json && echo '{RECEIPT}')")
}

/// Runs a command, and collects its standard output.
async fn capture(mut command: Command, output: &mut Vec<u8>) -> io::Result<ExitStatus> {
    let mut child = command.stdout(Stdio::piped()).kill_on_drop(true).spawn()?;
    let mut pipe = child.stdout.take().expect("it is piped").take(OUTPUT_BYTES_MAX);
    let mut reading = pin!(pipe.read_to_end(output));
    tokio::select! {
        read = &mut reading => read.and(child.wait().await),
        status = child.wait() => {
            // A process that it has left behind may keep the pipe open.
            let _ = timeout(LAST_OUTPUT_TIMEOUT, reading).await;
            status
        }
    }
}
