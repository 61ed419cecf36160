//! Says which parts of an entry are stored, but have no effect here.

use quorate_state::State;
use serde_json::Value;

use crate::entry::Entry;
use crate::intentions::http;
use crate::kinds::{GLOBAL, Kind};
use crate::lookup::read;
use crate::tree::{Tree, is_blank};

/// A warning must fit into a header. So it lists only this many names, and this much of each.
const NAMES_MAX: usize = 8;
const NAME_CHARS_MAX: usize = 64;

/// One sentence for each reason why the entry does less than it says.
pub fn warnings(entry: &Entry) -> Vec<String> {
    let unused = |reason: &str| vec![format!("it is stored, but has no effect: {reason}")];
    let texts = match entry.kind {
        Kind::Intentions => of_intentions(&entry.tree),
        Kind::ServiceDefaults | Kind::ProxyDefaults | Kind::Mesh | Kind::Resolver => of_settings(&entry.tree),
        Kind::Router | Kind::Splitter | Kind::IngressGateway => Vec::new(),
        Kind::TerminatingGateway => of_origination(&entry.tree),
        Kind::JwtProvider => unused("Quorate does not verify JWTs in the mesh"),
        Kind::ApiGateway | Kind::HttpRoute | Kind::TcpRoute | Kind::InlineCertificate | Kind::FileCertificate => {
            unused("Quorate does not serve the API gateway")
        }
        Kind::ExportedServices | Kind::SamenessGroup => unused("Quorate has no cluster peering or partitions"),
        Kind::RequestLimit | Kind::RateLimit => unused("set limits.request_limits on the servers instead"),
    };
    texts.iter().map(|text| about(entry, text)).collect()
}

/// A warning if `service-defaults` turns the global protocol back to TCP, by not naming one.
pub(crate) fn of_protocol(state: &State, entry: &Entry) -> Option<String> {
    if entry.kind != Kind::ServiceDefaults || entry.tree.has("Protocol") {
        return None;
    }
    let global = read(state, Kind::ProxyDefaults, GLOBAL);
    let protocol = global["Config"].text("protocol");
    let text = format!("without Protocol, its discovery chain uses tcp instead of the {protocol} of proxy-defaults");
    crate::is_http(protocol).then(|| about(entry, &text))
}

fn about(entry: &Entry, text: &str) -> String {
    format!("{}/{:.NAME_CHARS_MAX$}: {text}", entry.kind.word(), entry.name())
}

fn of_intentions(tree: &Value) -> Vec<String> {
    let mut texts = Vec::new();
    if tree["JWT"].has("Providers") {
        texts.push("Quorate does not verify JWTs, so these intentions deny all connections".into());
    }
    let mut add = |start: &str, applies: fn(&Value) -> bool| {
        let sources = tree.items("Sources").iter().filter(|source| applies(source));
        texts.extend(listed(start, &sources.map(|source| source.text("Name")).collect::<Vec<_>>()));
    };
    add("Quorate does not verify JWTs, so the permissions that need one deny, for these sources", |source| {
        source.items("Permissions").iter().any(|permission| permission["JWT"].has("Providers"))
    });
    add("Envoy would reject their permissions, so these sources are denied", |source| {
        http::condition(source.items("Permissions"), false).is_err()
    });
    add("Quorate can't enforce sameness groups, so these sources are denied", |source| source.has("SamenessGroup"));
    add("Quorate has no cluster peering, so these sources in peers are denied", |source| source.has("Peer"));
    texts
}

fn of_origination(tree: &Value) -> Vec<String> {
    let with_only = |field, lacking| {
        let services = tree.items("Services").iter().filter(|it| it.has(field) && !it.has(lacking));
        Vec::from_iter(services.map(|service| service.text("Name")))
    };
    let plain =
        listed("without CAFile, SNI has no effect, and these services get plain text", &with_only("SNI", "CAFile"));
    let unnamed = listed(
        "without SNI, these services may show any certificate that a CA in CAFile has signed",
        &with_only("CAFile", "SNI"),
    );
    plain.into_iter().chain(unnamed).collect()
}

fn of_settings(tree: &Value) -> Vec<String> {
    let is_unserved = |name: &str, value: &Value| match name {
        "MutualTLSMode" => value == "permissive",
        "RateLimits"
        | "EnvoyExtensions"
        | "Peering"
        | "PrioritizeByLocality"
        | "FailoverPolicy"
        | "ValidateClusters" => !is_blank(value),
        _ => false,
    };
    let names = tree.pairs().filter(|(name, value)| is_unserved(name, value));
    let names = Vec::from_iter(names.map(|(name, _)| name.as_str()));
    let mut texts = Vec::from_iter(listed("these settings are stored, but have no effect", &names));
    if tree.items("EnvoyExtensions").iter().any(|extension| extension.has("Required")) {
        texts.push("an extension is required, so its Envoy sidecars deny all connections".into());
    }
    texts
}

fn listed(start: &str, names: &[&str]) -> Option<String> {
    let shown: Vec<_> = names.iter().take(NAMES_MAX).map(|name| format!("{name:.NAME_CHARS_MAX$}")).collect();
    let more = if names.len() > NAMES_MAX { " and more" } else { "" };
    (!names.is_empty()).then(|| format!("{start}: {}{more}", shown.join(", ")))
}
