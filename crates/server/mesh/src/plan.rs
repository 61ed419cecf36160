//! Turns a write into the one edit that the leader commits.

use std::sync::Arc;

use quorate_acl::{Access, Resource};
use quorate_api::acl::Time;
use quorate_state::{ConfigEdit, ConfigEntry, Index, Stamp, State};
use serde_json::Value;

use crate::context::{Context, Error, Need, ensure};
use crate::entry::{ENTRY_BYTES_MAX, Entry};
use crate::gateways::stored_entry;
use crate::intentions::{Editor, IntentionId};
use crate::kinds::Kind;
use crate::model::{Intention, ServiceIntentions};
use crate::permissions::write_need;
use crate::tree;
use crate::validate::validate_change;
use crate::warnings::{of_protocol, warnings};
use crate::{graph, grpc};

/// A write. Entries and intentions are in the API's JSON.
#[derive(Clone, PartialEq, Eq, Hash)]
pub enum ConfigRequest {
    /// Creates or replaces an entry.
    Put {
        entry: String,
        /// Only if the entry was last changed at this index, or with 0, if there is none.
        cas: Option<Index>,
    },
    /// Deletes an entry.
    Delete {
        kind: String,
        name: String,
        /// Only if it was last changed at this index, or with 0, if there is none.
        cas: Option<Index>,
    },
    /// Creates an intention with an id.
    CreateIntention(String),
    /// Replaces an intention that has an id.
    UpdateIntention {
        id: String,
        /// The new content.
        intention: String,
    },
    /// Creates or replaces the intention between two services.
    UpsertIntention(String),
    DeleteIntention(IntentionId),
}

impl ConfigRequest {
    /// Whether it changes intentions. As in Consul, all other kinds of entries work without `connect`.
    pub fn needs_connect(&self) -> bool {
        match self {
            Self::Put { entry, .. } => Entry::from_json(entry.as_bytes()).is_ok_and(|it| it.kind() == Kind::Intentions),
            Self::Delete { kind, .. } => kind == Kind::Intentions.word(),
            Self::CreateIntention(_)
            | Self::UpdateIntention { .. }
            | Self::UpsertIntention(_)
            | Self::DeleteIntention(_) => true,
        }
    }
}

/// The content stays out of logs, since it may have a private key.
impl std::fmt::Debug for ConfigRequest {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str(match self {
            Self::Put { .. } => "Put",
            Self::Delete { .. } => "Delete",
            Self::CreateIntention(_) => "CreateIntention",
            Self::UpdateIntention { .. } => "UpdateIntention",
            Self::UpsertIntention(_) => "UpsertIntention",
            Self::DeleteIntention(_) => "DeleteIntention",
        })
    }
}

/// What to commit, and what to answer then.
#[derive(Clone, Debug, Default)]
pub struct Plan {
    /// `None` if nothing changes. It is valid only as long as no other entry changes.
    pub edit: Option<ConfigEdit>,
    /// False if a check-and-set failed.
    pub is_done: bool,
    /// The id of an intention that is written by id.
    pub id: String,
    /// What will have no effect.
    pub warnings: Vec<String>,
}

/// Checks a write, including the caller's permissions. `new_id` is a random UUID.
pub fn plan(
    state: &State,
    request: &ConfigRequest,
    context: &Context<'_>,
    now_ms: u64,
    new_id: &str,
) -> Result<Plan, Error> {
    let editor = Editor { state, context, now: Time::from_ms(now_ms) };
    let parse = |json: &str| Intention::from_json(json.as_bytes());
    let (edited, id) = match request {
        ConfigRequest::Put { entry, cas } => return put(state, context, &Entry::from_json(entry.as_bytes())?, *cas),
        ConfigRequest::Delete { kind, name, cas } => {
            return delete(state, context, &Entry::named(Kind::parse(kind)?, name), *cas);
        }
        ConfigRequest::CreateIntention(intention) => (editor.create(new_id, &parse(intention)?)?, new_id),
        ConfigRequest::UpdateIntention { id, intention } => (editor.update(id, &parse(intention)?)?, id.as_str()),
        ConfigRequest::UpsertIntention(intention) => (editor.upsert(&parse(intention)?)?, ""),
        ConfigRequest::DeleteIntention(id) => (editor.delete(id)?, ""),
    };
    let apply = if edited.sources.is_empty() { delete } else { put };
    let edited = Entry { kind: Kind::Intentions, tree: edited.to_api() };
    Ok(Plan { id: id.to_owned(), ..apply(state, context, &edited, None)? })
}

/// Checks going back to an earlier version of an entry, or to none, if the entry was last changed at `cas`. Unlike a
/// write of the same JSON, this keeps the ids of intentions.
pub fn plan_revert(
    state: &State,
    context: &Context<'_>,
    (kind, name): (&str, &str),
    old: Option<&ConfigEntry>,
    cas: Index,
) -> Result<Plan, Error> {
    let kind = Kind::parse(kind)?;
    match old {
        Some(old) => put(state, context, &Entry { kind, tree: tree::parse(old.body.as_bytes())? }, Some(cas)),
        None => delete(state, context, &Entry::named(kind, name), Some(cas)),
    }
}

/// The entry that a write replaces. Case matters in ACL rules but not in names, so both spellings need the permission.
fn replaced<'a>(state: &'a State, context: &Context<'_>, entry: &Entry) -> Result<Option<&'a Arc<ConfigEntry>>, Error> {
    context.require(write_need(entry.kind, entry.name()))?;
    let old = state.config_entry(entry.kind.word(), entry.name());
    if let Some(old) = old {
        context.require(write_need(entry.kind, &old.name))?;
    }
    Ok(old)
}

/// Whether a check-and-set fails. Unlike in Consul, it also fails if the write would change nothing.
fn is_outdated(cas: Option<Index>, old: Option<&Arc<ConfigEntry>>) -> bool {
    cas.is_some_and(|cas| cas != old.map_or(0, |old| old.stamp.modified))
}

fn put(state: &State, context: &Context<'_>, entry: &Entry, cas: Option<Index>) -> Result<Plan, Error> {
    let old = replaced(state, context, entry)?;
    let intentions = old.filter(|_| entry.kind == Kind::Intentions).map(|old| tree::stored(&old.body));
    validate_change(entry, &ServiceIntentions::from_api(&intentions.unwrap_or_default()))?;
    for service in entry.related_services() {
        context.require(Need::new(Resource::Service, Access::Read, &service))?;
    }
    if is_outdated(cas, old) {
        return Ok(Plan::default());
    }
    let warnings =
        warnings(entry).into_iter().chain(of_protocol(state, entry)).chain(grpc::warnings(state, entry)).collect();
    let done = Plan { is_done: true, warnings, ..Plan::default() };
    let body = entry.to_json();
    if old.is_some_and(|old| old.body == body) {
        return Ok(done);
    }
    // A larger one can come from a snapshot, and it must be possible to take intentions out of it.
    let bytes_max = old.map_or(0, |old| old.body.len()).max(ENTRY_BYTES_MAX);
    ensure!(body.len() <= bytes_max, "a config entry may have at most {ENTRY_BYTES_MAX} bytes, not {}", body.len());
    graph::check(state, entry.kind, entry.name(), &entry.tree)?;
    let new = stored_entry(entry.kind.word().into(), entry.name().into(), body, Stamp::default());
    Ok(Plan { edit: Some(ConfigEdit::Put(Arc::new(new))), ..done })
}

fn delete(state: &State, context: &Context<'_>, entry: &Entry, cas: Option<Index>) -> Result<Plan, Error> {
    let done = Plan { is_done: true, ..Plan::default() };
    let old = replaced(state, context, entry)?;
    if is_outdated(cas, old) {
        return Ok(Plan::default());
    }
    let Some(old) = old else { return Ok(done) };
    graph::check(state, entry.kind, &old.name, &Value::Null)?;
    Ok(Plan { edit: Some(ConfigEdit::Delete { kind: old.kind.clone(), name: old.name.clone() }), ..done })
}
