//! `migrate server-config`: the configuration of Quorate's servers, from that of the Consul server on this machine.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use quorate_config::merge::Merged;
use quorate_config::settings::Mode;
use quorate_config::{Settings, Treatment};
use quorate_node::AgentToken;
use serde_json::{Value, json};

use super::servers::read_json;
use super::unit::Unit;
use crate::command::output::{Failure, no_arguments, note, print_block};
use crate::flags::ServerConfigFlags;

const TIMEOUT: Duration = Duration::from_secs(10);

/// Whether a key belongs to one machine, or to how Consul's servers once formed their cluster.
fn is_local(key: &str) -> bool {
    const KEYS: &str =
        "bind_addr bootstrap log_file node_id node_name pid_file read_replica serf_lan serf_wan start_join";
    KEYS.split(' ').any(|local| local == key) || key.starts_with("advertise_addr")
}

/// What a running server knows better than its files.
struct Running {
    /// Its `DebugConfig`.
    settings: Value,
    /// The gossip addresses of Consul's servers.
    servers: Vec<String>,
    is_federated: bool,
    /// The gossip key, which may have been rotated.
    key: Option<Value>,
    /// The tokens that were set through the API, by their purpose; `None` if the server doesn't store them.
    tokens: Option<BTreeMap<String, String>>,
}

pub(super) async fn print_config(flags: &ServerConfigFlags) -> Result<(), Failure> {
    no_arguments(&flags.rest.arguments)?;
    let client = flags.rest.http.client().await?;
    let made = async {
        let unit = Unit::find(&flags.rest.unit).await?;
        let process = unit.process().await?.ok_or_else(|| format!("{} is not running", unit.name))?;
        let configuration = process.configuration()?;
        let read = async |path| read_json(&client, path, TIMEOUT).await.map_err(|error| format!("{path}: {error}"));
        let agent = read("agent/self").await?;
        if !configuration.settings.cluster.is_server || agent["Config"]["NodeName"] != *configuration.settings.node.name
        {
            return Err(format!("{} and -http-addr must be the same server of Consul", unit.name));
        }
        let running = Running {
            settings: agent["DebugConfig"].clone(),
            servers: servers(&read("agent/members").await?),
            is_federated: read("catalog/datacenters").await?.get(1).is_some(),
            key: primary_key(&configuration.settings),
            tokens: stored_tokens(&configuration.settings)?,
        };
        Ok(config(&configuration.merged, &running, flags.servers))
    };
    let (config, remarks) = made.await.map_err(|error: String| Failure::new(format!("Error: {error}")).multiline())?;
    print_block(format!("{config:#}"))?;
    remarks.iter().for_each(note);
    Ok(())
}

fn servers(members: &Value) -> Vec<String> {
    let address = |member: &Value| {
        let address = (member["Addr"].as_str()?.parse::<IpAddr>().ok()?, member["Port"].as_u64()?.try_into().ok()?);
        (member["Tags"]["role"] == "consul" && member["Status"] == 1)
            .then(|| std::net::SocketAddr::from(address).to_string())
    };
    let mut servers = Vec::from_iter(members.as_array().into_iter().flatten().filter_map(address));
    servers.sort();
    servers
}

fn primary_key(settings: &Settings) -> Option<Value> {
    let Mode::Disk(directory) = &settings.mode else { return None };
    let keys = std::fs::read(directory.join("serf/local.keyring")).ok().filter(|_| settings.gossip.keeps_keys)?;
    quorate_json::value(keys).ok()?.get(0).cloned()
}

fn stored_tokens(settings: &Settings) -> Result<Option<BTreeMap<String, String>>, String> {
    let (Mode::Disk(directory), true) = (&settings.mode, settings.acl.keeps_tokens) else { return Ok(None) };
    let path = directory.join("acl-tokens.json");
    let tokens = match std::fs::read(&path) {
        Ok(bytes) => quorate_json::from_slice(&bytes).map_err(|_| "it is damaged".to_owned()),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(BTreeMap::new()),
        Err(error) => Err(error.to_string()),
    };
    tokens.map(Some).map_err(|problem| format!("{}: {problem}", path.display()))
}

/// The configuration, and what the operator must still do.
fn config(old: &Merged, running: &Running, servers: u8) -> (Value, Vec<String>) {
    let mut config = json!({});
    let mut remarks = vec!["The output has secrets. Keep it as safe as Consul's configuration.".to_owned()];
    let mut set = |key: &str, value: Value| *key.split('.').fold(&mut config, |group, name| &mut group[name]) = value;
    for (key, entry) in old {
        match entry.key.treatment {
            _ if is_local(key) => {}
            // Without it, `client_addr` would apply, which may be more open.
            Treatment::Served if key.starts_with("addresses.") && !fits_any_machine(&entry.value) => {
                set(key, "127.0.0.1".into());
                remarks.push(format!("Set {key} on each server."))
            }
            _ if *key == "client_addr" && !fits_any_machine(&entry.value) => {
                remarks.push(format!("Set {key} on each server."))
            }
            Treatment::Served => set(key, entry.value.clone()),
            Treatment::WarnedThat(why) | Treatment::Refused(why) => remarks.push(format!("Left out {key}: {why}.")),
            Treatment::NoEffect(_)
            | Treatment::NoEffectIf(..)
            | Treatment::RefusedUnless(..)
            | Treatment::Renamed(_) => {}
        }
        let is_tls_file = ["ca_file", "ca_path", "cert_file", "key_file"].iter().any(|end| key.ends_with(end));
        if is_tls_file && let Some(path) = entry.value.as_str() {
            remarks.push(format!("Each server needs {path} ({key})."));
        }
    }
    let known = old.get("retry_join").and_then(|entry| entry.value.as_array()).into_iter().flatten().cloned();
    set("retry_join", known.chain(running.servers.iter().map(|address| json!(address))).collect());
    set("bootstrap_expect", servers.into());
    if servers == 1 {
        set("bootstrap", true.into());
    }
    set("data_dir", "/var/lib/quorate".into());
    set("migrate_from_consul", true.into());
    // Its default depends on Consul's release, and on auto_encrypt.
    set("connect.enabled", (running.settings["ConnectEnabled"] == true).into());
    running.key.iter().for_each(|key| set("encrypt", key.clone()));
    for (word, secret) in running.tokens.iter().flatten().filter(|(_, secret)| !secret.is_empty()) {
        let word = if word == "agent_master" { AgentToken::Recovery.word() } else { word };
        if AgentToken::ALL.iter().any(|purpose| purpose.word() == word) {
            set(&format!("acl.tokens.{word}"), json!(secret));
        }
    }
    if running.is_federated {
        set("allow_consul_datacenters", true.into());
    }
    // Settings of ACLs are refused unless the file says whether those are on.
    if config["acl"].is_object() && config["acl"]["enabled"].is_null() {
        config["acl"]["enabled"] = false.into();
    }
    if config["acl"]["enabled"] == true && !config["acl"]["tokens"]["initial_management"].is_string() {
        remarks
            .push("Set acl.tokens.initial_management to a management token of Consul that does not expire.".to_owned());
    }
    if config["acl"]["enabled"] == true && running.tokens.is_none() {
        remarks.push("Add any tokens from `acl set-agent-token` to acl.tokens.".to_owned());
    }
    (config, remarks)
}

fn fits_any_machine(addresses: &Value) -> bool {
    let fits = |word: &str| {
        word.starts_with("unix://") || word.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified() || ip.is_loopback())
    };
    addresses.as_str().is_some_and(|text| text.split_whitespace().all(fits))
}
