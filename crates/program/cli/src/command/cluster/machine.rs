//! `cluster init` and `cluster join`: set up the agent that systemd runs on this machine.
//!
//! They add one file to its configuration. It has a secret only until the agent has started. What can be checked is
//! checked before the agent is stopped, and after a failure or Ctrl-C the machine is as it was. Only the
//! cluster's keys can't be taken back: an agent that has got them keeps the file that goes with them.

use std::io::Write as _;
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _, fchown};
use std::path::{Path, PathBuf};

use anyhow::anyhow;
use quorate_api::client::{Client, Query};
use quorate_base::Host;
use quorate_ca::{InitSecret, Invitation, TokenKind};
use quorate_config::network::Machine;
use quorate_config::settings::{Mode, remembers_members};
use quorate_config::{Purpose, Settings, Sources, input, introduced};
use quorate_node::Membership;
use quorate_scripts::child::Shutdown;
use serde_json::{Value, json};
use tokio::process::Command;
use tokio::signal::unix::{SignalKind, signal};

use super::probes::{check_address, check_servers, client, has_leader, until_back};
use super::tokens::New;
use super::{has_open_policy, overview, while_open};
use crate::agent::Agent;
use crate::command::connect::{MANAGEMENT_TOKEN_FILE, get};
use crate::command::output::{Failure, print, print_block};
use crate::command::systemd::{output, systemctl};
use crate::flags::{ClusterInitFlags, ClusterJoinFlags, MachineFlags};

/// It sorts after the package's `quorate.hcl`, and so overrides it.
const FILE: &str = "quorate_cluster.json";

/// How many servers a new datacenter gets a token for, with the first.
const SERVERS_USUAL: u64 = 3;

pub(super) async fn init(flags: &ClusterInitFlags, agent: &dyn Agent) -> Result<(), Failure> {
    if flags.servers == 0 {
        return Err(Failure::new("-servers must be at least 1"));
    }
    make(&flags.machine, flags.servers, json!({}), json!({}), agent).await
}

/// Makes this machine the first server of a datacenter, and prints the commands for the others.
async fn make(
    flags: &MachineFlags,
    servers: u64,
    mut lasting: Value,
    mut secrets: Value,
    agent: &dyn Agent,
) -> Result<(), Failure> {
    const FAILED: &str = "Error creating the join tokens";
    // With a secret of ours, the agent prints no tokens to the journal.
    let secret = InitSecret::generate().map_err(Failure::of("Error making a key"))?;
    secrets["init"] = json!({"enabled": true, "secret": secret.text().exposed, "servers": 1, "token_ttl": "1s"});
    lasting["server"] = true.into();
    let settings = set_up(flags, lasting, secrets, agent).await?;
    let token_file = data_directory(&settings).join(MANAGEMENT_TOKEN_FILE);
    print(format!("The cluster is made. Its management token is in {}", token_file.display()))?;
    let client = manager(&settings, &token_file).map_err(Failure::of(FAILED))?;
    let running: Vec<String> = get(&client, "/v1/status/peers", &[], &Query::default(), FAILED).await?;
    if let others @ 1.. = servers.max(running.len() as u64) - 1 {
        let for_servers = New::create(&client, &[("server", "true"), ("uses", &others.to_string())]).await?;
        print_block(format!("\n{}", for_servers.instructions()))?;
    }
    print_block(format!("\n{}", New::create(&client, &[]).await?.instructions()))?;
    if overview(&client).await?.open {
        print_block(format!("\n{}", while_open(has_open_policy(&client).await)))?;
    }
    Ok(())
}

pub(super) async fn join(flags: &ClusterJoinFlags, agent: &dyn Agent) -> Result<(), Failure> {
    let text = flags.join_token.clone().or_else(|| input::variable("QUORATE_JOIN_TOKEN"));
    let text = text.ok_or_else(|| Failure::new("Missing -join-token; quorate cluster token create makes one"))?;
    let token: Invitation = input::trim(&text).parse().map_err(Failure::of("Invalid -join-token"))?;
    if flags.arguments.is_empty() {
        return Err(Failure::new("Missing the address of a server"));
    }
    let secrets = json!({"join_token": token.text().exposed});
    if token.kind == TokenKind::Datacenter {
        return make(&flags.machine, SERVERS_USUAL, json!({"retry_join_wan": flags.arguments}), secrets, agent).await;
    }
    let is_server = token.kind == TokenKind::Server;
    let lasting = json!({"server": is_server, "retry_join": flags.arguments});
    let settings = set_up(&flags.machine, lasting, secrets, agent).await?;
    print(format!("{} has joined as a {}", settings.node.name, super::role(is_server)))
}

/// Starts the agent with both sets of keys, and then removes the secret ones.
async fn set_up(flags: &MachineFlags, lasting: Value, secrets: Value, agent: &dyn Agent) -> Result<Settings, Failure> {
    let before = Before::inspect(flags).await?;
    let lasting = before.lasting_keys(flags, lasting, &secrets)?;
    let mut first = lasting.clone();
    secrets.as_object().into_iter().flatten().for_each(|(key, secret)| first[key] = secret.clone());
    let signals = Shutdown::listen().and_then(|shutdown| Ok((shutdown, signal(SignalKind::hangup())?)));
    let (mut shutdown, mut hangup) = signals.map_err(Failure::of("Error listening to signals"))?;
    save(flags, &first)?;
    let mut has_stopped = false;
    let setting_up = async {
        let settings = read(&flags.config_dir).and_then(|settings| agent.validate(&settings).map(|_| settings))?;
        check_address(&settings)?;
        check_servers(&settings, before.was_active).await?;
        has_stopped = true;
        // A client agent that is stopped leaves the cluster, and its sessions end. It may not be running.
        if before.is_client_agent() {
            let _ = systemctl(&["kill", "--signal=SIGKILL"], &flags.unit).await;
        }
        start(&flags.unit).await.map_err(anyhow::Error::msg)?;
        if before.was_admitted {
            until_back(&settings, &flags.unit).await?;
        }
        anyhow::Ok(settings)
    };
    let started = tokio::select! {
        started = setting_up => started,
        () = shutdown.requested() => Err(anyhow!("Interrupted")),
        _ = hangup.recv() => Err(anyhow!("Interrupted")),
    };
    match started {
        Ok(settings) => save(flags, &lasting).map(|()| settings),
        Err(problem) => {
            let remark = before.restore(flags, &lasting, has_stopped).await?;
            Err(Failure::new(format!("{problem}{remark}")).multiline())
        }
    }
}

/// The machine as the command has found it.
struct Before {
    was_active: bool,
    had_keys: bool,
    /// Whether it is a client agent that has joined, but whose servers no longer answer it.
    was_admitted: bool,
    /// Its settings, if it is in a cluster with others.
    member: Option<Settings>,
    /// The content of [`FILE`].
    file: Option<Value>,
}

impl Before {
    /// Fails if the machine can't join.
    async fn inspect(flags: &MachineFlags) -> Result<Self, Failure> {
        let unit = &flags.unit;
        let state = systemctl(&["show", "--property=LoadState,ActiveState"], unit).await.unwrap_or_default();
        if !state.contains("LoadState=loaded") {
            let remedy = "install the package, or run quorate agent with -init or -join-token";
            return Err(Failure::new(format!("There is no systemd unit {unit:?}; {remedy}")));
        }
        let was_active = state.contains("ActiveState=active");
        let settings = read(&flags.config_dir).ok();
        let admitted = settings.as_ref().filter(|settings| membership(settings).is_some_and(|it| it.is_admitted()));
        if let Some(settings) = admitted
            && (settings.cluster.is_server || has_leader(settings).await)
        {
            return Err(Failure::new(match was_active {
                true => "This machine belongs to a cluster already; quorate cluster status shows it".to_owned(),
                false => {
                    format!("This machine belongs to a cluster already; `systemctl start {unit}` starts its agent")
                }
            }));
        }
        let file = std::fs::read(flags.config_dir.join(FILE)).ok().map(|bytes| quorate_json::from_slice(&bytes));
        Ok(Self {
            was_active,
            had_keys: settings.as_ref().is_some_and(has_keys),
            was_admitted: admitted.is_some(),
            member: settings.filter(is_member),
            file: file.transpose().map_err(Failure::of("Error reading the cluster's file"))?,
        })
    }

    fn is_client_agent(&self) -> bool {
        self.member.as_ref().is_some_and(|settings| !settings.cluster.is_server)
    }

    /// Completes the keys that stay in [`FILE`].
    fn lasting_keys(&self, flags: &MachineFlags, mut lasting: Value, secrets: &Value) -> Result<Value, Failure> {
        let MachineFlags { bind, datacenter, node, server_port, config_dir: _, unit: _ } = flags;
        if self.is_client_agent() && lasting["server"] == true {
            const REMEDY: &str =
                "use the command for client agents, or move its data directory aside to make it a server";
            return Err(Failure::new(format!("This machine is a client agent; {REMEDY}")));
        }
        self.member.iter().for_each(|settings| keep_working(settings, &mut lasting));
        lasting["bootstrap_expect"] = 0.into();
        for (key, value) in [("bind_addr", bind), ("datacenter", datacenter), ("node_name", node)] {
            value.iter().for_each(|value| lasting[key] = value.as_str().into());
        }
        server_port.iter().for_each(|port| lasting["ports"] = json!({"server": port}));
        // The printed command doesn't repeat the flags with which this machine has joined, such as its name.
        for (key, value) in self.file.iter().filter(|_| self.was_admitted).filter_map(Value::as_object).flatten() {
            if lasting.get(key).is_none() && secrets.get(key).is_none() {
                lasting[key] = value.clone();
            }
        }
        Ok(lasting)
    }

    /// Puts the machine back after a failure. Returns a remark for the error if the agent keeps its new keys.
    async fn restore(&self, flags: &MachineFlags, lasting: &Value, has_stopped: bool) -> Result<String, Failure> {
        let unit = &flags.unit;
        let file = flags.config_dir.join(FILE);
        let mut remark = String::new();
        if has_stopped {
            systemctl(&["stop"], unit).await.map_err(Failure::new)?;
        }
        if !self.had_keys && read(&flags.config_dir).is_ok_and(|settings| has_keys(&settings)) {
            save(flags, lasting)?;
            systemctl(&["enable", "--quiet"], unit).await.map_err(Failure::new)?;
            let file = file.display();
            remark =
                format!("\nThis machine has its cluster's keys, and keeps {file}. `systemctl start {unit}` goes on");
        } else if let Some(old) = &self.file {
            save(flags, old)?;
        } else {
            std::fs::remove_file(&file).map_err(Failure::of("Error removing the cluster's file"))?;
        }
        if has_stopped && self.was_active {
            systemctl(&["start", "--no-block"], unit).await.map_err(Failure::new)?;
        }
        Ok(remark)
    }
}

fn read(directory: &Path) -> Result<Settings, quorate_config::ConfigError> {
    let sources = Sources { config_paths: vec![directory.to_owned()], ..Sources::default() };
    Ok(quorate_config::read_for(Purpose::Validate, sources, &Machine::this())?.settings)
}

fn data_directory(settings: &Settings) -> PathBuf {
    if let Mode::Disk(directory) = &settings.mode { directory.clone() } else { PathBuf::new() }
}

/// Whether the agent is in a cluster with others.
fn is_member(settings: &Settings) -> bool {
    remembers_members(&*Host::real().disk, &data_directory(settings).join("gossip"))
}

/// Overrides what a node that joins can't have, and keeps the API where its programs reach it.
fn keep_working(before: &Settings, lasting: &mut Value) {
    // The data directory has the gossip keys.
    lasting["encrypt"] = "".into();
    lasting["insecure"] = false.into();
    if before.addresses.http.iter().any(|address| !address.ip().is_loopback()) {
        let sockets = before.http.sockets.iter().map(|path| format!("unix://{}", path.display()));
        let addresses = before.addresses.http.iter().map(|address| address.ip().to_string()).chain(sockets);
        lasting["addresses"] = json!({"http": Vec::from_iter(addresses).join(" ")});
    }
}

fn membership(settings: &Settings) -> Option<Membership> {
    Membership::load(&*Host::real().disk, &introduced::files(&data_directory(settings))).ok()?
}

fn has_keys(settings: &Settings) -> bool {
    membership(settings).is_some_and(|it| it.has_joined())
}

/// Writes [`FILE`], which only root and the group of its directory can read.
fn save(flags: &MachineFlags, content: &Value) -> Result<(), Failure> {
    const MODE: u32 = 0o640;
    let file = flags.config_dir.join(FILE);
    let fresh = file.with_extension("new");
    let written = (|| {
        let mut open = std::fs::File::options().write(true).create(true).truncate(true).mode(MODE).open(&fresh)?;
        open.set_permissions(std::fs::Permissions::from_mode(MODE))?;
        fchown(&open, None, Some(std::fs::metadata(file.with_file_name("."))?.gid()))?;
        writeln!(open, "{content:#}")?;
        open.sync_all()?;
        std::fs::rename(&fresh, &file)
    })();
    written.map_err(Failure::of(&format!("Error writing {}", file.display())))
}

/// Starts the unit, now and at each boot. If that fails, it stays stopped, and the error has the end of its log.
async fn start(unit: &str) -> Result<(), String> {
    if systemctl(&["restart"], unit).await.is_ok() {
        return systemctl(&["enable", "--quiet"], unit).await.map(drop);
    }
    let run = systemctl(&["show", "--value", "--property=InvocationID"], unit).await?;
    systemctl(&["stop"], unit).await?;
    let of_run = format!("_SYSTEMD_INVOCATION_ID={}", run.trim());
    let _ = output(Command::new("journalctl").arg("--sync")).await;
    let log = output(Command::new("journalctl").args(["--quiet", "--output=cat", "--lines=3", &of_run])).await;
    Err(format!(
        "The agent did not start. `journalctl -u {unit}` has its log, which ends:\n{}",
        log.unwrap_or_default().trim_end()
    ))
}

/// A client of the new agent, with the management token.
fn manager(settings: &Settings, token_file: &Path) -> anyhow::Result<Client> {
    client(settings, input::trim(&input::read(token_file)?).to_owned())
}
