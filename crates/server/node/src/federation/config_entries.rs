//! Sends a secondary's changes of config entries to the primary, and waits until they have come back.

use quorate_mesh::Entry;
use quorate_protocol::{Caller, ConfigQuery, ConfigRequest, Consistency, Refusal, Reply, calls};
use quorate_state::{Feed, Index, State, Topic};

use super::{Datacenters, REPLICATION_WAIT, not_copied};
use crate::routing::LeaderWait;
use crate::routing::link::Link;

/// No entry has this index, so a check-and-set with it fails, after the primary has checked the rest.
const NO_INDEX: Index = Index::MAX;

impl Datacenters {
    /// The primary, if a change of config entries has to go there.
    pub(super) async fn primary_of_config(&self, wait: LeaderWait) -> Result<Option<String>, Refusal> {
        self.catch_up(Consistency::Default, wait).await?;
        Ok(self.local.remote_primary(&self.store.published()).map(str::to_owned))
    }

    /// Has the primary carry out a change.
    pub(super) async fn configure_in(
        &self,
        link: &Link,
        caller: Caller,
        mut change: ConfigRequest,
    ) -> Result<Reply, Refusal> {
        if let Some((kind, name, index)) = condition(&mut change).filter(|(.., index)| **index != 0) {
            *index = self.index_in_primary(link, &caller, (kind, name), *index).await?;
        }
        let deletes = matches!(change, ConfigRequest::Delete { .. } | ConfigRequest::DeleteIntention(_));
        let mut outcome = calls::configure(change.into()).by(caller).via(|request| link.ask(request)).await?;
        let has_it = |state: &State| match state.cursor(&Feed::Config) {
            // The primary may have moved since, and its indices mean nothing any more.
            _ if self.local.remote_primary(state) != Some(&link.datacenter) => true,
            Some(cursor) => cursor.source == link.datacenter && cursor.index >= outcome.index,
            // Nothing is copied until there is an entry.
            None => !outcome.is_done || deletes && state.config_bytes() == 0,
        };
        if !self.until(&[Topic::Replicas, Topic::Federation], REPLICATION_WAIT, has_it).await && outcome.is_done {
            if outcome.id.is_empty() {
                return Err(not_copied(link));
            }
            // The id of a new intention must not be lost.
            outcome.warnings.push(not_copied(link).to_string());
        }
        Ok(Reply::Configured(outcome))
    }

    /// Translates the index of a check-and-set, because a copy has indices of its own.
    async fn index_in_primary(
        &self,
        link: &Link,
        caller: &Caller,
        (kind, name): (String, String),
        seen: Index,
    ) -> Result<Index, Refusal> {
        let state = self.store.snapshot();
        let is_current = state.config_entry(&kind, &name).is_some_and(|entry| entry.stamp.modified == seen);
        let Some(cursor) = state.cursor(&Feed::Config).filter(|it| is_current && it.source == link.datacenter) else {
            return Ok(NO_INDEX);
        };
        let read = calls::read(ConfigQuery::Entry { kind, name }.into(), Consistency::Default).by(caller.clone());
        let answered = read.via(|request| link.ask(request)).await?;
        let entry = quorate_json::value(&**answered.content().json()?).unwrap_or_default();
        Ok(entry["ModifyIndex"].as_u64().filter(|_| answered.answer.index <= cursor.index).unwrap_or(NO_INDEX))
    }
}

/// The kind, the name and the index of a check-and-set.
fn condition(change: &mut ConfigRequest) -> Option<(String, String, &mut Index)> {
    match change {
        ConfigRequest::Put { entry, cas: Some(index) } => {
            let entry = Entry::from_json(entry.as_bytes()).ok()?;
            Some((entry.kind().word().to_owned(), entry.name().to_owned(), index))
        }
        ConfigRequest::Delete { kind, name, cas: Some(index) } => Some((kind.clone(), name.clone(), index)),
        _ => None,
    }
}
