//! Says which parts of an entry are stored, but have no effect here.

use serde_json::Value;

use crate::entry::Entry;
use crate::kinds::Kind;
use crate::tree::{Tree, is_blank};

/// The settings that the built-in proxy reads.
const PROXY_SETTINGS: [&str; 6] = [
    "bind_address",
    "bind_port",
    "local_service_address",
    "local_connect_timeout_ms",
    "handshake_timeout_ms",
    "telemetry",
];
/// A warning must fit into a header. So it lists only this many names, and this much of each.
const NAMES_MAX: usize = 8;
const NAME_CHARS_MAX: usize = 64;

/// One sentence for each reason why the entry does less than it says.
pub fn warnings(entry: &Entry) -> Vec<String> {
    let unused = |reason: &str| vec![format!("it is stored, but has no effect: {reason}")];
    let texts = match entry.kind {
        Kind::Intentions => of_intentions(&entry.tree),
        Kind::ServiceDefaults | Kind::ProxyDefaults | Kind::Mesh => {
            let start = "these settings take effect only through Envoy, which Quorate does not configure";
            listed(start, &envoy_settings(&entry.tree)).into_iter().collect()
        }
        Kind::Router | Kind::Splitter | Kind::Resolver => {
            vec!["it changes the discovery chain, but not traffic: Quorate does not configure Envoy".into()]
        }
        Kind::JwtProvider => unused("Quorate does not configure Envoy"),
        Kind::IngressGateway
        | Kind::TerminatingGateway
        | Kind::ApiGateway
        | Kind::HttpRoute
        | Kind::TcpRoute
        | Kind::InlineCertificate
        | Kind::FileCertificate => unused("gateways need Envoy, which Quorate does not configure"),
        Kind::ExportedServices | Kind::SamenessGroup => unused("Quorate has no cluster peering or partitions"),
        Kind::RequestLimit | Kind::RateLimit => unused("set limits.request_limits on the servers instead"),
    };
    texts.iter().map(|text| format!("{}/{:.NAME_CHARS_MAX$}: {text}", entry.kind.word(), entry.name())).collect()
}

fn of_intentions(tree: &Value) -> Vec<String> {
    let mut texts = Vec::new();
    if tree["JWT"].has("Providers") {
        texts.push("only Envoy can verify JWTs, so these intentions deny all connections".into());
    }
    for (field, start) in [
        ("Permissions", "only Envoy can enforce HTTP permissions, so these sources are denied"),
        ("SamenessGroup", "Quorate can't enforce sameness groups, so these sources are denied"),
        ("Peer", "Quorate has no cluster peering, so these sources in peers are denied"),
    ] {
        let sources = tree.items("Sources").iter().filter(|source| source.has(field));
        texts.extend(listed(start, &sources.map(|source| source.text("Name")).collect::<Vec<_>>()));
    }
    texts
}

fn envoy_settings(tree: &Value) -> Vec<&str> {
    let mut names = Vec::new();
    for (name, value) in tree.pairs().filter(|(_, value)| !is_blank(value)) {
        match name.as_str() {
            "Kind" | "Name" | "Meta" | "LocalConnectTimeoutMs" | "ConnectTimeoutMs" => {}
            "Protocol" | "protocol" if value == "tcp" => {}
            "MutualTLSMode" if value == "strict" => {}
            "Mode" if value == "direct" => {}
            "Config" | "UpstreamConfig" | "Defaults" => names.extend(envoy_settings(value)),
            "Overrides" => names.extend(tree.items(name).iter().flat_map(envoy_settings)),
            name if PROXY_SETTINGS.contains(&name) => {}
            name => names.push(name),
        }
    }
    names.sort_unstable();
    names.dedup();
    names
}

fn listed(start: &str, names: &[&str]) -> Option<String> {
    let shown: Vec<_> = names.iter().take(NAMES_MAX).map(|name| format!("{name:.NAME_CHARS_MAX$}")).collect();
    let more = if names.len() > NAMES_MAX { " and more" } else { "" };
    (!names.is_empty()).then(|| format!("{start}: {}{more}", shown.join(", ")))
}
