//! Writes of single intentions. Each gives the new entry of its destination.

use quorate_api::acl::Time;
use quorate_state::State;
use serde_json::Value;

use super::find::{IntentionId, SOURCE_FIELDS, find};
use crate::context::{Checked, Context, Error, ensure, none_of};
use crate::decode::decode;
use crate::entry::{ENTRY_BYTES_MAX, Entry};
use crate::kinds::Kind;
use crate::kinds::access::INTENTION;
use crate::lookup;
use crate::permissions::write_need;
use crate::tree::{self, DEFAULT, Tree};
use crate::validate::errors_of_intention;

/// An intention as a client sent it.
#[derive(Clone, Debug)]
pub struct Intention(pub(crate) Value);

impl Intention {
    /// Decodes a request's body.
    pub fn from_json(json: &[u8]) -> Result<Self, String> {
        ensure!(json.len() <= ENTRY_BYTES_MAX, "an intention may have at most {ENTRY_BYTES_MAX} bytes");
        decode(&tree::parse(json)?, INTENTION).map(Self)
    }

    /// Sets the source and the destination, and removes the id.
    pub fn between(mut self, source: &str, destination: &str) -> Self {
        self.0.set("SourceName", source.into());
        self.0.set("DestinationName", destination.into());
        self.0.unset("ID");
        self
    }

    /// Refuses namespaces and partitions other than the default.
    pub fn check_namespaces(&self) -> Result<(), String> {
        for (field, end) in [("DestinationPartition", "destination"), ("SourcePartition", "source")] {
            ensure!(self.0.text_or(field, DEFAULT) == DEFAULT, "Cannot specify a {end} partition with this endpoint");
        }
        for field in ["SourceNS", "DestinationNS"] {
            let name = self.0.text_or(field, DEFAULT);
            ensure!(
                name.eq_ignore_ascii_case(DEFAULT),
                "Invalid {field}({name}): Namespaces is a Consul Enterprise feature"
            );
        }
        Ok(())
    }

    /// For a request to the leader.
    pub fn to_json(&self) -> String {
        self.0.to_string()
    }

    fn destination(&self) -> &str {
        self.0.text("DestinationName")
    }

    /// Refuses the restrictions that a source can't hold, because it would allow more without them.
    fn to_source(&self, entry: &Entry) -> Result<Value, String> {
        self.check_namespaces()?;
        ensure!(
            entry.name() == self.destination(),
            "there are intentions for {:?}, which differs from {:?} only in case; rename that config entry first",
            entry.name(),
            self.destination()
        );
        for field in ["SourcePeer", "SourceSamenessGroup", "JWT"] {
            ensure!(
                !self.0.has(field) || self.0[field] == entry.tree[field],
                "{field} field is not supported on this endpoint. Use config entries instead"
            );
        }
        let mut source = Value::Null;
        for (inside, alone) in SOURCE_FIELDS {
            source.set(inside, self.0[alone].clone());
        }
        Ok(source)
    }
}

pub(crate) struct Editor<'a> {
    pub(crate) state: &'a State,
    pub(crate) context: &'a Context<'a>,
    pub(crate) now: Time,
}

impl Editor<'_> {
    pub(crate) fn create(&self, id: &str, intention: &Intention) -> Result<Entry, Error> {
        let entry = self.open(intention.destination())?;
        ensure!(!intention.0.has("ID"), "ID must be empty when creating a new intention");
        self.put_by_id(entry, id, intention, &self.now.to_string())
    }

    pub(crate) fn update(&self, id: &str, intention: &Intention) -> Result<Entry, Error> {
        let old = find(self.state, &IntentionId::Legacy(id.into()));
        let old = old.ok_or_else(|| format!("Cannot modify non-existent intention: '{id}'"))?;
        let entry = self.open(old.text("DestinationName"))?;
        ensure!(
            entry.name() == intention.destination(),
            "Cannot modify Destination partition/namespace/name for an intention once it exists."
        );
        self.put_by_id(entry, id, intention, old.text("CreatedAt"))
    }

    pub(crate) fn upsert(&self, intention: &Intention) -> Result<Entry, Error> {
        let mut entry = self.open(intention.destination())?;
        if intention.0.has("Meta") {
            ensure!(entry.tree.has("Sources"), "Meta must not be specified");
            ensure!(
                intention.0["Meta"] == entry.tree["Meta"],
                "Meta must not be specified, or should be unchanged during an update."
            );
        }
        let source = intention.to_source(&entry)?;
        let id = IntentionId::Exact { source: source.text("Name").into(), destination: entry.name().into() };
        replace(&mut entry, &id, Some(source));
        entry.forget_ids();
        Ok(entry)
    }

    pub(crate) fn delete(&self, id: &IntentionId) -> Result<Entry, Error> {
        let mut entry = match (id, find(self.state, id)) {
            (_, Some(old)) => self.open(old.text("DestinationName"))?,
            (IntentionId::Legacy(id), None) => {
                return Err(format!("Cannot delete non-existent intention: '{id}'").into());
            }
            (IntentionId::Exact { destination, .. }, None) => return self.open(destination),
        };
        replace(&mut entry, id, None);
        // Metadata can't exist without ids. Consul refuses the delete then, which leaves access open.
        let has_metadata = entry.tree.items("Sources").iter().any(|source| source.has("LegacyMeta"));
        if matches!(id, IntentionId::Exact { .. }) && !has_metadata {
            entry.forget_ids();
        }
        Ok(entry)
    }

    /// The entry of a destination, which may be new. The permission comes first, since errors reveal the content.
    fn open(&self, destination: &str) -> Result<Entry, Error> {
        let entry = match lookup::read(self.state, Kind::Intentions, destination) {
            Value::Null => Entry::named(Kind::Intentions, destination),
            tree => Entry { kind: Kind::Intentions, tree },
        };
        self.context.require(write_need(entry.kind, entry.name()))?;
        Ok(entry)
    }

    fn put_by_id(&self, mut entry: Entry, id: &str, intention: &Intention, created: &str) -> Result<Entry, Error> {
        let mut source = intention.to_source(&entry)?;
        none_of(&errors_of_intention(&intention.0))?;
        all_have_ids(&entry)?;
        source.set("LegacyID", id.into());
        source.set("LegacyMeta", intention.0["Meta"].clone());
        source.set("LegacyCreateTime", created.into());
        source.set("LegacyUpdateTime", self.now.to_string().into());
        replace(&mut entry, &IntentionId::Legacy(id.into()), Some(source));
        Ok(entry)
    }
}

fn all_have_ids(entry: &Entry) -> Checked {
    ensure!(
        entry.tree.items("Sources").iter().all(|source| source.has("LegacyID")),
        "cannot use legacy intention API to edit intentions with a destination of {:?} after editing them via a \
         service-intentions config entry",
        entry.name()
    );
    Ok(())
}

/// Replaces, adds or removes one source.
fn replace(entry: &mut Entry, id: &IntentionId, new: Option<Value>) {
    let mut sources = if let Value::Array(sources) = entry.tree.unset("Sources") { sources } else { Vec::new() };
    match (sources.iter().position(|source| id.is(source)), new) {
        (Some(at), Some(new)) => sources[at] = new,
        (Some(at), None) => drop(sources.remove(at)),
        (None, new) => sources.extend(new),
    }
    entry.tree.set("Sources", Value::Array(sources));
    entry.normalize();
}
