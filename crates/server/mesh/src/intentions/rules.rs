//! Decides whether a connection is allowed. A server works out the rules of a destination, and any agent applies them.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use quorate_state::State;
use serde_json::{Value, json};

use super::find::entries_for;
use super::http::{self, Condition};
use super::identity::Identity;
use crate::context::Context;
use crate::tree::{self, DEFAULT, Tree, WILDCARD};

/// Whether a connection is allowed, and why.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Decision {
    /// Whether it is allowed.
    pub is_allowed: bool,
    /// For people.
    pub reason: String,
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
pub struct Rules {
    trust_domain: String,
    /// By source. Precedence is already applied, so a source's own decision beats the wildcard's.
    local: BTreeMap<String, Decision>,
    /// The permissions of those sources that have some. Their connections are denied unless a proxy reads HTTP.
    permissions: BTreeMap<String, Vec<Value>>,
    /// The decisions for sources in peers, by source. They are all denials.
    peers: BTreeMap<String, Decision>,
    default: Decision,
}

impl Rules {
    /// Reads the answer to [`ConfigQuery::Rules`](crate::ConfigQuery::Rules). Anything else denies everybody.
    pub fn from_json(json: &str) -> Self {
        Self::from_value(&tree::stored(json))
    }

    pub(crate) fn from_value(rules: &Value) -> Self {
        let read = |it: &Value| Decision { is_allowed: it["Allowed"] == true, reason: it.text("Reason").into() };
        let table = |name: &str| rules[name].pairs().map(|(source, it)| (source.clone(), read(it))).collect();
        let trust_domain = rules.text("TrustDomain").into();
        let with_permissions = rules["Local"].pairs().filter(|(_, it)| it.has("Permissions"));
        let permissions =
            with_permissions.map(|(source, it)| (source.clone(), it.items("Permissions").into())).collect();
        Self {
            trust_domain,
            local: table("Local"),
            permissions,
            peers: table("Peers"),
            default: read(&rules["Default"]),
        }
    }

    /// Decides about a client whose certificate was verified.
    ///
    /// As in Consul, a different trust domain is no reason to deny, so that a cluster can change its own. But such a
    /// client may be in a peer, so the intentions for peers apply to it first.
    pub fn decide(&self, client: &Identity<'_>) -> Decision {
        for (what, name) in [("partitions", client.partition), ("namespaces", client.namespace)] {
            if !name.eq_ignore_ascii_case(DEFAULT) {
                return Decision { is_allowed: false, reason: format!("Mismatched {what}: {name:?} != {DEFAULT:?}") };
            }
        }
        match matching(&self.peers, &client.service) {
            Some(denied) if !client.trust_domain.eq_ignore_ascii_case(&self.trust_domain) => denied.clone(),
            _ => self.for_service(&client.service).clone(),
        }
    }

    /// Decides about a connection from a service of this cluster.
    pub fn for_service(&self, source: &str) -> &Decision {
        matching(&self.local, source).unwrap_or(&self.default)
    }

    /// Decides about the requests of such a service. `*` stands for all that no intention names.
    pub fn for_requests(&self, source: &str) -> Verdict {
        let name = if self.local.contains_key(source) { source } else { WILDCARD };
        match self.permissions.get(name).map(|it| http::condition(it, self.default.is_allowed)) {
            Some(Ok(condition)) => Verdict::AllowIf(condition),
            Some(Err(reason)) => Verdict::Unenforceable(reason),
            None if self.for_service(source).is_allowed => Verdict::Allow,
            None => Verdict::Deny,
        }
    }

    /// The services that have an intention of their own.
    pub fn named_sources(&self) -> impl Iterator<Item = &str> {
        self.local.keys().map(String::as_str).filter(|name| *name != WILDCARD)
    }

    /// The services that are denied unless they are in this cluster's trust domain; `*` stands for all.
    pub fn denied_in_peers(&self) -> impl Iterator<Item = &str> {
        self.peers.keys().map(String::as_str)
    }

    /// This cluster's trust domain.
    pub fn trust_domain(&self) -> &str {
        &self.trust_domain
    }
}

fn matching<'a>(table: &'a BTreeMap<String, Decision>, source: &str) -> Option<&'a Decision> {
    table.get(source).or_else(|| table.get(WILDCARD))
}

/// The rules of a destination, as they are sent to agents.
pub(crate) fn rules(state: &State, context: &Context<'_>, destination: &str) -> Value {
    let mut local = Value::Null;
    let mut peers = Value::Null;
    for entry in entries_for(state, destination) {
        let mut tree = tree::stored(&entry.body);
        if tree["JWT"].has("Providers") {
            let reason = format!("The intentions of {:?} require a JWT, which Quorate does not verify", entry.name);
            local.fill(WILDCARD, decision(false, &reason));
        }
        tree.items_mut("Sources")
            .sort_by_key(|source| (Reverse(source.int("Precedence")), source.has("SamenessGroup")));
        // Entries are found in any case, but ACLs tell `DB` from `db`. So one can't grant access to the other.
        let may_allow = [destination, WILDCARD].contains(&entry.name.as_str());
        for source in tree.items("Sources").iter().filter(|source| may_allow || source.text("Action") != "allow") {
            let table = if source.has("Peer") { &mut peers } else { &mut local };
            if !table.has(WILDCARD) {
                let mut decision = by_intention(source, &entry.name);
                if may_allow && source.count(&["Peer", "SamenessGroup"]) == 0 {
                    decision.fill("Permissions", source["Permissions"].clone());
                }
                table.fill(source.text("Name"), decision);
            }
        }
    }
    let mut rules = json!({"TrustDomain": context.trust_domain});
    rules.set("Default", decision(context.allows_by_default, "Default behavior configured by ACLs"));
    rules.set("Local", local);
    rules.set("Peers", peers);
    rules
}

fn by_intention(source: &Value, destination: &str) -> Value {
    let id = if source.has("LegacyID") { format!("ID: {}, ", source.text("LegacyID")) } else { String::new() };
    let name = source.text("Name");
    let precedence = source.int("Precedence");
    let action = source.text("Action");
    let start = format!("default/{name} => default/{destination} ({id}Precedence: {precedence}");
    if source.has("Peer") || source.has("SamenessGroup") {
        decision(
            false,
            &format!("Matched an intention for a peer or sameness group, which can't be enforced: {start})"),
        )
    } else if source.has("Permissions") {
        decision(false, &format!("Matched L7 intention: {start}, Permissions: {})", source.items("Permissions").len()))
    } else {
        decision(action == "allow", &format!("Matched L4 intention: {start}, Action: {})", action.to_uppercase()))
    }
}

fn decision(is_allowed: bool, reason: &str) -> Value {
    json!({"Allowed": is_allowed, "Reason": reason})
}
