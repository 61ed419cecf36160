//! The startup banner: who this agent is, where it listens and where its data is, laid out as Consul does.

use std::fmt::Display;

use quorate_protocol::{DefaultPolicy, NodeId};

use super::cluster_ports::ClusterPorts;
use super::gossip_key;
use crate::BUILD;
use quorate_base::printable;
use quorate_config::Settings;
use quorate_config::settings::Mode;
use quorate_config::version;

/// The lines for a node with this id.
pub(super) fn of(settings: &Settings, id: NodeId, ports: &ClusterPorts) -> String {
    let Settings { addresses, cluster, http, dns, .. } = settings;
    let sockets = http.sockets.iter().map(|socket| format!("unix://{}", socket.display()));
    let http_addresses = addresses.http.iter().map(ToString::to_string).chain(sockets);
    let verifies = !http.https.is_empty() && http.tls.as_ref().is_some_and(|tls| tls.verify_clients);
    let https = match list(&http.https) {
        addresses if verifies => format!("{addresses} (clients need a certificate)"),
        addresses => addresses,
    };
    let is_encrypted = settings.gossip.key.is_some()
        || settings.certificates.joiner().is_some()
        || matches!(gossip_key::kept(settings), Ok(Some(_)));
    let acls = match settings.acl.enforced.as_ref().map(|acl| acl.default_policy) {
        Some(DefaultPolicy::Deny) => "on (default policy: deny)",
        Some(DefaultPolicy::Allow) => "on (default policy: allow)",
        None => "off",
    };
    let is_open = ports.closed.is_none();
    let rows = [
        ("Version", format!("'{}' (API of Consul {})", version::QUORATE, version::CONSUL_API)),
        ("Revision", format!("'{}'", BUILD.revision)),
        ("Node ID", format!("'{id}'")),
        ("Node name", format!("'{}'", settings.node.name)),
        ("Datacenter", format!("'{}'", settings.datacenter)),
        ("Server", format!("{} (Bootstrap: {})", cluster.is_server, cluster.servers_expected == 1)),
        ("HTTP", list(http_addresses)),
        ("HTTPS", https),
        ("Web UI", ui(settings)),
        ("DNS", list(&dns.addresses)),
        ("Cluster Addr", addresses.advertise.to_string()),
        ("Server Addr", list((is_open && cluster.is_server).then_some(addresses.nodes))),
        ("Gossip Addr", list(is_open.then_some(addresses.gossip))),
        ("Gossip Encryption", is_encrypted.to_string()),
        ("TLS between nodes", settings.peers.tls.summary()),
        ("ACLs", acls.to_owned()),
        ("Data directory", data(settings)),
    ];
    let lines = rows.iter().map(|(label, value)| format!("    {label:>17}: {}\n", printable::line(value)));
    format!(
        "==> Starting Quorate agent...\n{}\n==> Log data will now stream in as it occurs:\n\n",
        lines.collect::<String>()
    )
}

/// The address of the web UI on the first listener.
fn ui(Settings { addresses, http, ui, .. }: &Settings) -> String {
    let plain = addresses.http.first().map(|address| format!("http://{address}"));
    let origin = plain.or_else(|| http.https.first().map(|address| format!("https://{address}")));
    list(ui.is_enabled.then(|| origin.unwrap_or_default() + &ui.content_path))
}

/// Where the data is, in words.
pub(super) fn data(settings: &Settings) -> String {
    match &settings.mode {
        Mode::Dev => "in memory: nothing is kept".to_owned(),
        Mode::Disk(directory) => directory.display().to_string(),
    }
}

fn list(addresses: impl IntoIterator<Item = impl Display>) -> String {
    let addresses: Vec<String> = addresses.into_iter().map(|address| address.to_string()).collect();
    if addresses.is_empty() { "off".to_owned() } else { addresses.join(", ") }
}
