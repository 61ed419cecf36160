//! Says which parts of an entry are stored, but have no effect here. Most of those can't be written, and come from
//! Consul or an earlier release.

use quorate_state::State;

use crate::check::flaws;
use crate::coverage;
use crate::entry::Entry;
use crate::intentions::http;
use crate::kinds::Kind;
use crate::lookup::Lookup;
use crate::model::{
    Action, Extension, Mesh, ProxyDefaults, ServiceDefaults, ServiceIntentions, Source, TerminatingGateway,
};

/// A warning must fit into a header. So it lists only this many names, and this much of each.
const NAMES_MAX: usize = 8;
pub(crate) const NAME_CHARS_MAX: usize = 64;
const FLAW_CHARS_MAX: usize = 256;

/// One sentence for each reason why the entry does less than it says.
pub fn warnings(entry: &Entry) -> Vec<String> {
    let unused = |reason: &str| vec![format!("it is stored, but has no effect: {reason}")];
    let texts = match entry.kind {
        Kind::Intentions => of_intentions(&entry.view()),
        Kind::ServiceDefaults => of_extensions(&entry.view::<ServiceDefaults>().envoy_extensions),
        Kind::ProxyDefaults => of_extensions(&entry.view::<ProxyDefaults>().envoy_extensions),
        Kind::Mesh => of_mesh(&entry.view()),
        Kind::Router => Vec::from_iter(coverage::check_routes(&entry.view()).err().map(|error| error.0)),
        Kind::Splitter | Kind::Resolver | Kind::IngressGateway => Vec::new(),
        Kind::TerminatingGateway => of_origination(&entry.view()),
        Kind::JwtProvider => unused("Quorate does not verify JWTs in the mesh"),
        Kind::ApiGateway | Kind::HttpRoute | Kind::TcpRoute | Kind::InlineCertificate | Kind::FileCertificate => {
            unused("Quorate does not serve the API gateway")
        }
        Kind::ExportedServices | Kind::SamenessGroup => unused("Quorate has no cluster peering or partitions"),
        Kind::RequestLimit | Kind::RateLimit => unused("set limits.request_limits on the servers instead"),
    };
    let flaws = flaws(&entry.tree, entry.kind.fields(), "");
    let flaws = flaws.iter().take(NAMES_MAX).map(|flaw| format!("{:.FLAW_CHARS_MAX$}", flaw.to_string()));
    texts.into_iter().chain(flaws).map(|text| about(entry, &text)).collect()
}

/// A warning if `service-defaults` turns the global protocol back to TCP, by not naming one.
pub(crate) fn of_protocol(state: &State, entry: &Entry) -> Option<String> {
    if entry.kind != Kind::ServiceDefaults || entry.view::<ServiceDefaults>().protocol.is_some() {
        return None;
    }
    let protocol = Lookup::new(state).global_protocol();
    let text = format!("without Protocol, its discovery chain uses tcp instead of the {protocol} of proxy-defaults");
    protocol.is_http().then(|| about(entry, &text))
}

fn about(entry: &Entry, text: &str) -> String {
    format!("{}/{:.NAME_CHARS_MAX$}: {text}", entry.kind.word(), entry.name())
}

fn of_intentions(entry: &ServiceIntentions) -> Vec<String> {
    let mut texts = Vec::new();
    if entry.needs_jwt() {
        texts.push("it requires a JWT, so these intentions deny all connections".into());
    }
    let mut add = |start: &str, applies: fn(&Source) -> bool| {
        let sources = entry.sources.iter().filter(|source| applies(source));
        texts.extend(listed(start, &sources.map(|source| source.name.as_str()).collect::<Vec<_>>()));
    };
    add("Envoy would reject their permissions, so these sources are denied", |source| {
        http::condition(&source.permissions, false).is_err()
    });
    add("a permission of these sources can never apply, because an earlier one takes all its requests", |source| {
        coverage::check_permissions(&source.permissions).is_err()
    });
    add("their action is unknown, so these sources are denied", |source| matches!(source.action, Action::Unknown(_)));
    add("Quorate can't enforce sameness groups, so these sources are denied", |it| !it.sameness_group.is_empty());
    add("Quorate has no cluster peering, so these sources in peers are denied", |source| !source.peer.is_empty());
    texts
}

fn of_origination(gateway: &TerminatingGateway) -> Vec<String> {
    let plain = gateway.services.iter().filter(|service| service.ca_file.is_empty() && !service.sni.is_empty());
    let names = Vec::from_iter(plain.map(|service| service.name.as_str()));
    Vec::from_iter(listed("without CAFile, SNI has no effect, and these services get plain text", &names))
}

fn of_mesh(mesh: &Mesh) -> Vec<String> {
    let has_peering = mesh.peering.as_ref().is_some_and(|peering| peering.through_mesh_gateways);
    let names =
        has_peering.then_some("Peering").into_iter().chain(mesh.validate_clusters.then_some("ValidateClusters"));
    Vec::from_iter(listed("these settings are stored, but have no effect", &Vec::from_iter(names)))
}

fn of_extensions(extensions: &[Extension]) -> Vec<String> {
    let is_required = extensions.iter().any(|extension| extension.required);
    Vec::from_iter(is_required.then(|| "an extension is required, so its Envoy sidecars deny all connections".into()))
}

pub(crate) fn listed(start: &str, names: &[&str]) -> Option<String> {
    let shown: Vec<_> = names.iter().take(NAMES_MAX).map(|name| format!("{name:.NAME_CHARS_MAX$}")).collect();
    let more = if names.len() > NAMES_MAX { " and more" } else { "" };
    (!names.is_empty()).then(|| format!("{start}: {}{more}", shown.join(", ")))
}
