//! Checks an entry on its own: first each value by its table, then how its fields fit together. `graph` checks it
//! against the other entries.

mod api_gateway;
mod cluster;
mod defaults;
mod gateways;
mod intentions;
mod jwt;
mod parts;
mod requests;
mod routing;

use std::collections::BTreeMap;

pub(crate) use intentions::errors_of_intention;
use serde_json::Value;

use crate::check::flaws;
use crate::context::{Checked, ensure, none_of};
use crate::entry::Entry;
use crate::error::InvalidEntry;
use crate::kinds::Kind;
use crate::model::{ServiceIntentions, Texts, Typed};
use crate::tree::{Tree, no_null_item};

/// The longest name. Answers repeat it for each intention and each route.
const NAME_BYTES_MAX: usize = 512;

/// Checks everything that doesn't depend on other entries.
pub fn validate(entry: &Entry) -> Result<(), InvalidEntry> {
    validate_change(entry, &ServiceIntentions::default())
}

/// Like [`validate`], but passes the intentions that are stored already. One that can't work must not keep anybody from
/// taking a different caller's access away.
pub(crate) fn validate_change(entry: &Entry, stored: &ServiceIntentions) -> Checked {
    let tree = &entry.tree;
    ensure!(!entry.name().is_empty(), "Name is required");
    ensure!(entry.name().len() <= NAME_BYTES_MAX, "Name exceeds maximum length {NAME_BYTES_MAX}");
    ensure!(
        entry.name() == stored.name || !entry.name().contains(char::is_control),
        "Name must not contain control characters"
    );
    no_null_item(tree)?;
    none_of(&parts::errors_of_meta(&Texts::read(&tree["Meta"]).unwrap_or_default()))?;
    if entry.kind != Kind::Intentions {
        no_flaws(tree, entry.kind)?;
    }
    match entry.kind {
        Kind::ServiceDefaults => defaults::service(&entry.view()),
        Kind::ProxyDefaults => defaults::proxy(&entry.view()),
        Kind::Router => routing::router(&entry.view()),
        Kind::Splitter => routing::splitter(&entry.view()),
        Kind::Resolver => routing::resolver(&entry.view()),
        Kind::Intentions => changed_intentions(entry, stored),
        Kind::JwtProvider => jwt::provider(tree),
        Kind::IngressGateway => gateways::ingress(&entry.view()),
        Kind::TerminatingGateway => gateways::terminating(&entry.view()),
        Kind::ApiGateway => api_gateway::gateway(tree),
        Kind::HttpRoute | Kind::TcpRoute => api_gateway::route(tree),
        Kind::InlineCertificate => api_gateway::inline_certificate(tree),
        // The files are on the gateway's host.
        Kind::FileCertificate => Ok(()),
        Kind::Mesh => cluster::mesh(&entry.view()),
        Kind::ExportedServices => cluster::exported_services(tree),
        Kind::SamenessGroup => cluster::sameness_group(tree),
        Kind::RequestLimit => cluster::request_limit(tree),
        Kind::RateLimit => parts::is_global(entry.name()),
    }
}

fn changed_intentions(entry: &Entry, stored: &ServiceIntentions) -> Checked {
    let new: ServiceIntentions = entry.view();
    let old = BTreeMap::from_iter(stored.sources.iter().map(|source| (source.caller(), source)));
    let is_stored = new.sources.iter().map(|it| old.get(&it.caller()).is_some_and(|old| old.says_the_same(it)));
    let is_stored = Vec::from_iter(is_stored);
    let mut changes = entry.tree.clone();
    for (source, _) in changes.items_mut("Sources").iter_mut().zip(&is_stored).filter(|(_, is_stored)| **is_stored) {
        source.take();
    }
    if new.jwt == stored.jwt {
        changes.unset("JWT");
    }
    if new.name == stored.name && !is_stored.contains(&false) {
        changes.unset("Name");
    }
    no_flaws(&changes, entry.kind)?;
    intentions::entry(&new, &is_stored)
}

fn no_flaws(tree: &Value, kind: Kind) -> Checked {
    flaws(tree, kind.fields(), "").first().map_or(Ok(()), |error| Err(error.to_string().into()))
}
