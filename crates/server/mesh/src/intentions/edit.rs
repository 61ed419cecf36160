//! Writes of single intentions. Each gives the new entry of its destination.

use quorate_api::acl::Time;
use quorate_state::State;

use super::find::{IntentionId, find};
use crate::check::check_values;
use crate::context::{Checked, Context, Error, ensure, none_of};
use crate::decode::decode;
use crate::entry::ENTRY_BYTES_MAX;
use crate::error::InvalidEntry;
use crate::flaw::FieldError;
use crate::kinds::Kind;
use crate::lookup;
use crate::model::{Intention, ServiceIntentions, Source};
use crate::permissions::write_need;
use crate::tree::{self, DEFAULT, or};
use crate::validate::errors_of_intention;

impl Intention {
    /// Decodes a request's body.
    pub fn from_json(json: &[u8]) -> Result<Self, InvalidEntry> {
        ensure!(json.len() <= ENTRY_BYTES_MAX, "an intention may have at most {ENTRY_BYTES_MAX} bytes");
        decode(&tree::parse(json)?, Self::FIELDS).map(|tree| Self::from_api(&tree))
    }

    /// Refuses a value that can't work.
    pub fn check_values(&self) -> Result<(), FieldError> {
        check_values(&self.to_api(), Self::FIELDS, "")
    }

    /// Sets the source and the destination, and removes the id.
    pub fn between(self, source: &str, destination: &str) -> Self {
        Self { source_name: source.into(), destination_name: destination.into(), id: String::new(), ..self }
    }

    /// Refuses namespaces and partitions other than the default.
    pub fn check_namespaces(&self) -> Result<(), InvalidEntry> {
        for (name, end) in [(&self.destination_partition, "destination"), (&self.source_partition, "source")] {
            ensure!(or(name, DEFAULT) == DEFAULT, "Cannot specify a {end} partition with this endpoint");
        }
        for (name, field) in [(&self.source_namespace, "SourceNS"), (&self.destination_namespace, "DestinationNS")] {
            ensure!(
                or(name, DEFAULT).eq_ignore_ascii_case(DEFAULT),
                "Invalid {field}({name}): Namespaces is a Consul Enterprise feature"
            );
        }
        Ok(())
    }

    /// For a request to the leader.
    pub fn to_json(&self) -> String {
        self.to_api().to_string()
    }

    /// Refuses the restrictions that a source can't hold, because it would allow more without them.
    fn to_source(&self, entry: &ServiceIntentions) -> Result<Source, InvalidEntry> {
        self.check_namespaces()?;
        ensure!(
            entry.name == self.destination_name,
            "there are intentions for {:?}, which differs from {:?} only in case; rename that config entry first",
            entry.name,
            self.destination_name
        );
        for (field, is_fine) in [
            ("SourcePeer", self.source_peer.is_empty()),
            ("SourceSamenessGroup", self.source_sameness_group.is_empty()),
            ("JWT", self.jwt.is_none() || self.jwt == entry.jwt),
        ] {
            ensure!(is_fine, "{field} field is not supported on this endpoint. Use config entries instead");
        }
        Ok(self.clone().into())
    }
}

pub(crate) struct Editor<'a> {
    pub(crate) state: &'a State,
    pub(crate) context: &'a Context<'a>,
    pub(crate) now: Time,
}

impl Editor<'_> {
    pub(crate) fn create(&self, id: &str, intention: &Intention) -> Result<ServiceIntentions, Error> {
        let entry = self.open(&intention.destination_name)?;
        ensure!(intention.id.is_empty(), "ID must be empty when creating a new intention");
        self.put_by_id(entry, id, intention, self.now.to_string())
    }

    pub(crate) fn update(&self, id: &str, intention: &Intention) -> Result<ServiceIntentions, Error> {
        let old = find(self.state, &IntentionId::Legacy(id.into()));
        let old = old.ok_or_else(|| format!("Cannot modify non-existent intention: '{id}'"))?;
        let entry = self.open(&old.destination_name)?;
        ensure!(
            entry.name == intention.destination_name,
            "Cannot modify Destination partition/namespace/name for an intention once it exists."
        );
        self.put_by_id(entry, id, intention, old.created_at)
    }

    pub(crate) fn upsert(&self, intention: &Intention) -> Result<ServiceIntentions, Error> {
        let mut entry = self.open(&intention.destination_name)?;
        if !intention.meta.is_empty() {
            ensure!(!entry.sources.is_empty(), "Meta must not be specified");
            ensure!(
                intention.meta == entry.meta,
                "Meta must not be specified, or should be unchanged during an update."
            );
        }
        let mut source = intention.to_source(&entry)?;
        source.legacy_meta.clear();
        let id = IntentionId::Exact { source: source.name.clone(), destination: entry.name.clone() };
        replace(&mut entry, &id, Some(source));
        entry.forget_ids();
        Ok(entry)
    }

    pub(crate) fn delete(&self, id: &IntentionId) -> Result<ServiceIntentions, Error> {
        let mut entry = match (id, find(self.state, id)) {
            (_, Some(old)) => self.open(&old.destination_name)?,
            (IntentionId::Legacy(id), None) => {
                return Err(format!("Cannot delete non-existent intention: '{id}'").into());
            }
            (IntentionId::Exact { destination, .. }, None) => return self.open(destination),
        };
        replace(&mut entry, id, None);
        // Metadata can't exist without ids. Consul refuses the delete then, which leaves access open.
        let has_metadata = entry.sources.iter().any(|source| !source.legacy_meta.is_empty());
        if matches!(id, IntentionId::Exact { .. }) && !has_metadata {
            entry.forget_ids();
        }
        Ok(entry)
    }

    /// The entry of a destination, which may be new. The permission comes first, since errors reveal the content.
    fn open(&self, destination: &str) -> Result<ServiceIntentions, Error> {
        let mut entry = ServiceIntentions::from_api(&lookup::read(self.state, Kind::Intentions, destination));
        entry.kind = Kind::Intentions.word().into();
        entry.name = or(&entry.name, destination).to_owned();
        self.context.require(write_need(Kind::Intentions, &entry.name))?;
        Ok(entry)
    }

    fn put_by_id(
        &self,
        mut entry: ServiceIntentions,
        id: &str,
        intention: &Intention,
        created: String,
    ) -> Result<ServiceIntentions, Error> {
        let source = Source {
            legacy_id: id.into(),
            legacy_create_time: created,
            legacy_update_time: self.now.to_string(),
            ..intention.to_source(&entry)?
        };
        none_of(&errors_of_intention(intention))?;
        all_have_ids(&entry)?;
        replace(&mut entry, &IntentionId::Legacy(id.into()), Some(source));
        Ok(entry)
    }
}

fn all_have_ids(entry: &ServiceIntentions) -> Checked {
    ensure!(
        entry.sources.iter().all(|source| !source.legacy_id.is_empty()),
        "cannot use legacy intention API to edit intentions with a destination of {:?} after editing them via a \
         service-intentions config entry",
        entry.name
    );
    Ok(())
}

/// Replaces, adds or removes one source.
fn replace(entry: &mut ServiceIntentions, id: &IntentionId, new: Option<Source>) {
    let sources = &mut entry.sources;
    match (sources.iter().position(|source| id.is(source)), new) {
        (Some(at), Some(new)) => sources[at] = new,
        (Some(at), None) => drop(sources.remove(at)),
        (None, new) => sources.extend(new),
    }
    entry.normalize();
}
