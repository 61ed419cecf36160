//! Decides whether a connection is allowed. A server works out the rules of a destination, and any agent applies them.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use quorate_state::State;

use super::find::entries_for;
use super::http::{self, Condition};
use super::identity::Identity;
use crate::context::Context;
use crate::model::{Action, Permission, ServiceIntentions, Source, record};
use crate::tree::{self, DEFAULT, WILDCARD};

record! {
    /// Whether a connection is allowed, and why.
    pub struct Decision {
        is_allowed: bool = always("Allowed"),
        /// For people.
        reason: String = always("Reason"),
        /// If there are any, the connection is denied unless a proxy reads HTTP.
        permissions: Vec<Permission> = if_set("Permissions"),
    }

    /// The rules of a destination, as they are sent to agents.
    struct Table {
        trust_domain: String = always("TrustDomain"),
        /// By source. Precedence is already applied, so a source's own decision beats the wildcard's.
        local: BTreeMap<String, Decision> = always("Local"),
        /// The decisions for sources in peers, by source. They are all denials.
        peers: BTreeMap<String, Decision> = always("Peers"),
        default: Decision = always("Default"),
    }
}

/// What a proxy that reads HTTP does with the requests of a source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// It allows all.
    Allow,
    /// It denies all.
    Deny,
    /// It allows those for which this holds.
    AllowIf(Condition),
    /// It denies all, because their permissions can't be enforced for this reason.
    Unenforceable(String),
}

/// The decisions about all connections to one service.
#[derive(Debug)]
pub struct Rules(Table);

impl Rules {
    /// Reads the answer to [`ConfigQuery::Rules`](crate::ConfigQuery::Rules). Anything else denies everybody.
    pub fn from_json(json: &str) -> Self {
        Self(Table::from_api(&tree::stored(json)))
    }

    pub(crate) fn to_json(&self) -> String {
        self.0.to_api().to_string()
    }

    /// Decides about a client whose certificate was verified.
    ///
    /// As in Consul, a different trust domain is no reason to deny, so that a cluster can change its own. But such a
    /// client may be in a peer, so the intentions for peers apply to it first.
    pub fn decide(&self, client: &Identity<'_>) -> Decision {
        for (what, name) in [("partitions", client.partition), ("namespaces", client.namespace)] {
            if !name.eq_ignore_ascii_case(DEFAULT) {
                return decision(false, format!("Mismatched {what}: {name:?} != {DEFAULT:?}"));
            }
        }
        match matching(&self.0.peers, &client.service) {
            Some(denied) if !client.trust_domain.eq_ignore_ascii_case(&self.0.trust_domain) => denied.clone(),
            _ => self.for_service(&client.service).clone(),
        }
    }

    /// Decides about a connection from a service of this cluster.
    pub fn for_service(&self, source: &str) -> &Decision {
        matching(&self.0.local, source).unwrap_or(&self.0.default)
    }

    /// Decides about the requests of such a service. `*` stands for all that no intention names.
    pub fn for_requests(&self, source: &str) -> Verdict {
        let decision = self.for_service(source);
        if decision.permissions.is_empty() {
            return if decision.is_allowed { Verdict::Allow } else { Verdict::Deny };
        }
        http::condition(&decision.permissions, self.0.default.is_allowed)
            .map_or_else(|error| Verdict::Unenforceable(error.0), Verdict::AllowIf)
    }

    /// The services that have an intention of their own.
    pub fn named_sources(&self) -> impl Iterator<Item = &str> {
        self.0.local.keys().map(String::as_str).filter(|name| *name != WILDCARD)
    }

    /// The services that are denied unless they are in this cluster's trust domain; `*` stands for all.
    pub fn denied_in_peers(&self) -> impl Iterator<Item = &str> {
        self.0.peers.keys().map(String::as_str)
    }

    /// This cluster's trust domain.
    pub fn trust_domain(&self) -> &str {
        &self.0.trust_domain
    }
}

fn matching<'a>(table: &'a BTreeMap<String, Decision>, source: &str) -> Option<&'a Decision> {
    table.get(source).or_else(|| table.get(WILDCARD))
}

pub(crate) fn rules(state: &State, context: &Context<'_>, destination: &str) -> Rules {
    let mut rules = Table {
        trust_domain: context.trust_domain.into(),
        default: decision(context.allows_by_default, "Default behavior configured by ACLs".into()),
        ..Table::default()
    };
    for stored in entries_for(state, destination) {
        let mut entry = ServiceIntentions::from_api(&tree::stored(&stored.body));
        if entry.needs_jwt() {
            let reason = format!("The intentions of {:?} require a JWT, which Quorate does not verify", stored.name);
            rules.local.entry(WILDCARD.into()).or_insert(decision(false, reason));
        }
        entry.sources.sort_by_key(|source| (Reverse(source.precedence), !source.sameness_group.is_empty()));
        // Entries are found in any case, but ACLs tell `DB` from `db`. So one can't grant access to the other.
        let may_allow = [destination, WILDCARD].contains(&stored.name.as_str());
        for source in entry.sources.into_iter().filter(|source| may_allow || source.action != Action::Allow) {
            let table = if source.peer.is_empty() { &mut rules.local } else { &mut rules.peers };
            if !table.contains_key(WILDCARD) {
                let mut decision = by_intention(&source, &stored.name);
                if may_allow && source.is_local() {
                    decision.permissions = source.permissions;
                }
                table.entry(source.name).or_insert(decision);
            }
        }
    }
    Rules(rules)
}

fn by_intention(source: &Source, destination: &str) -> Decision {
    let Source { name, precedence, action, permissions, legacy_id, .. } = source;
    let id = if legacy_id.is_empty() { String::new() } else { format!("ID: {legacy_id}, ") };
    let start = format!("default/{name} => default/{destination} ({id}Precedence: {precedence}");
    if !source.is_local() {
        decision(false, format!("Matched an intention for a peer or sameness group, which can't be enforced: {start})"))
    } else if permissions.is_empty() {
        let word = action.word().to_uppercase();
        decision(*action == Action::Allow, format!("Matched L4 intention: {start}, Action: {word})"))
    } else {
        decision(false, format!("Matched L7 intention: {start}, Permissions: {})", permissions.len()))
    }
}

fn decision(is_allowed: bool, reason: String) -> Decision {
    Decision { is_allowed, reason, permissions: Vec::new() }
}
