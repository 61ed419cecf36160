//! `cluster init` and `cluster join`: set up the agent that systemd runs on this machine.
//!
//! They add one file to its configuration. It has a secret only until the agent has started. What can be checked is
//! checked before the agent is stopped, and after a failure or Ctrl-C the machine is as it was. Only the
//! cluster's keys can't be taken back: an agent that has got them keeps the file that goes with them.

use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _, fchown};
use std::path::{Path, PathBuf};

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
async fn set_up(
    flags: &MachineFlags,
    mut lasting: Value,
    secrets: Value,
    agent: &dyn Agent,
) -> Result<Settings, Failure> {
    let MachineFlags { bind, config_dir, datacenter, node, server_port, unit } = flags;
    let state = systemctl(&["show", "--property=LoadState,ActiveState"], unit).await.unwrap_or_default();
    if !state.contains("LoadState=loaded") {
        let remedy = "install the package, or run quorate agent with -init or -join-token";
        return Err(Failure::new(format!("There is no systemd unit {unit:?}; {remedy}")));
    }
    let was_active = state.contains("ActiveState=active");
    let file = config_dir.join(FILE);
    let failed =
        || Failure::of(if file.exists() { "Error replacing the cluster's file" } else { "Error writing a file" });
    let before = read(config_dir).ok();
    let joined = before.as_ref().filter(|settings| membership(settings).is_some_and(|it| it.is_admitted()));
    if let Some(settings) = joined
        && (settings.cluster.is_server || has_leader(settings).await)
    {
        return Err(Failure::new(match was_active {
            true => "This machine belongs to a cluster already; quorate cluster status shows it".to_owned(),
            false => format!("This machine belongs to a cluster already; `systemctl start {unit}` starts its agent"),
        }));
    }
    let had_keys = before.as_ref().is_some_and(has_keys);
    let joins_again = joined.is_some();
    let member = before.filter(is_member);
    if member.as_ref().is_some_and(|before| !before.cluster.is_server) && lasting["server"] == true {
        const REMEDY: &str = "use the command for client agents, or move its data directory aside to make it a server";
        return Err(Failure::new(format!("This machine is a client agent; {REMEDY}")));
    }
    member.iter().for_each(|settings| keep_working(settings, &mut lasting));
    lasting["bootstrap_expect"] = 0.into();
    for (key, value) in [("bind_addr", bind), ("datacenter", datacenter), ("node_name", node)] {
        value.iter().for_each(|value| lasting[key] = value.as_str().into());
    }
    server_port.iter().for_each(|port| lasting["ports"] = json!({"server": port}));
    let replaced = std::fs::read(&file).ok().map(|bytes| quorate_json::from_slice::<Value>(&bytes));
    let replaced = replaced.transpose().map_err(Failure::of("Error reading the cluster's file"))?;
    // The printed command doesn't repeat the flags with which this machine has joined, such as its name.
    for (key, value) in replaced.iter().filter(|_| joins_again).filter_map(Value::as_object).flatten() {
        if lasting.get(key).is_none() && secrets.get(key).is_none() {
            lasting[key] = value.clone();
        }
    }
    let mut first = lasting.clone();
    secrets.as_object().into_iter().flatten().for_each(|(key, secret)| first[key] = secret.clone());
    let signals = Shutdown::listen().and_then(|shutdown| Ok((shutdown, signal(SignalKind::hangup())?)));
    let (mut shutdown, mut hangup) = signals.map_err(Failure::of("Error listening to signals"))?;
    write(&file, &first).map_err(failed())?;
    let mut has_stopped = false;
    let setting_up = async {
        let settings = read(config_dir).and_then(|settings| agent.validate(&settings).map(|_| settings));
        let settings = settings.map_err(|error| error.to_string())?;
        check_address(&settings)?;
        check_servers(&settings, was_active).await?;
        has_stopped = true;
        // A client agent that is stopped leaves the cluster, and its sessions end. It may not be running.
        if member.is_some_and(|before| !before.cluster.is_server) {
            let _ = systemctl(&["kill", "--signal=SIGKILL"], unit).await;
        }
        start(unit).await?;
        if joins_again {
            until_back(&settings, unit).await?;
        }
        Ok(settings)
    };
    let started = tokio::select! {
        started = setting_up => started,
        () = shutdown.requested() => Err("Interrupted".to_owned()),
        _ = hangup.recv() => Err("Interrupted".to_owned()),
    };
    let mut problem = match started {
        Ok(settings) => return write(&file, &lasting).map(|()| settings).map_err(failed()),
        Err(problem) => problem,
    };
    if has_stopped {
        systemctl(&["stop"], unit).await.map_err(Failure::new)?;
    }
    let has_new_keys = !had_keys && read(config_dir).is_ok_and(|settings| has_keys(&settings));
    if has_new_keys {
        write(&file, &lasting).map_err(failed())?;
        systemctl(&["enable", "--quiet"], unit).await.map_err(Failure::new)?;
        problem += &format!(
            "\nThis machine has its cluster's keys, and keeps {}. `systemctl start {unit}` goes on",
            file.display()
        );
    } else {
        replaced.map_or_else(|| std::fs::remove_file(&file), |old| write(&file, &old)).map_err(failed())?;
    }
    if has_stopped && was_active {
        systemctl(&["start", "--no-block"], unit).await.map_err(Failure::new)?;
    }
    Err(Failure::new(problem).multiline())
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

/// Writes a file that only root and the group of its directory can read.
fn write(file: &Path, content: &Value) -> io::Result<()> {
    const MODE: u32 = 0o640;
    let fresh = file.with_extension("new");
    let written = (|| {
        let mut open = std::fs::File::options().write(true).create(true).truncate(true).mode(MODE).open(&fresh)?;
        open.set_permissions(std::fs::Permissions::from_mode(MODE))?;
        fchown(&open, None, Some(std::fs::metadata(file.with_file_name("."))?.gid()))?;
        writeln!(open, "{content:#}")?;
        open.sync_all()?;
        std::fs::rename(&fresh, file)
    })();
    written.map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", file.display())))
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
