//! What replication needs besides a pull if the primary is Consul's, or if either side has changed its kind.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_node::extension::{Link, Source};
use quorate_protocol::{BoxFuture, Caller, Delta, Origin, Refusal};
use quorate_state::{AclId, Change, Feed, State, built_in_policy_name};
use tokio::time::sleep;
use uuid::Uuid;

use super::tokens::{origin_of, token_of};

/// Every change in Consul, even a login, costs it a full copy. The pause after one grows with its size.
const PAUSE_PER_ENTRY: Duration = Duration::from_micros(200);
/// The shortest and the longest of those. A write in a secondary waits longer for its copy.
const PAUSES: [Duration; 2] = [Duration::from_millis(50), Duration::from_secs(3)];

/// What a replicator remembers about a primary of Consul.
#[derive(Default)]
struct ConsulSource {
    /// Its origin before the next pull.
    origin: Option<Origin>,
    /// Its tokens at the last pull, if they are not copied.
    accessors: BTreeSet<Uuid>,
    /// How long the next pull has to wait.
    pause: Option<Duration>,
}

pub(crate) fn new_source() -> Box<dyn Source> {
    Box::new(ConsulSource::default())
}

impl Source for ConsulSource {
    fn prepare<'a>(&'a mut self, link: &'a Link) -> BoxFuture<'a, Result<(), Refusal>> {
        Box::pin(self.before_pull(link))
    }

    fn complete<'a>(&'a mut self, link: &'a Link, delta: &'a mut Delta) -> BoxFuture<'a, Result<(), Refusal>> {
        Box::pin(self.after_pull(link, delta))
    }

    fn continues_copy<'a>(
        &self,
        link: &'a Link,
        feed: &'a Feed,
        delta: &'a Delta,
        state: &'a State,
    ) -> BoxFuture<'a, Result<bool, Refusal>> {
        Box::pin(continues_copy(link, feed, delta, state))
    }
}

impl ConsulSource {
    async fn before_pull(&mut self, link: &Link) -> Result<(), Refusal> {
        if let Some(pause) = self.pause.take() {
            sleep(pause).await;
        }
        if link.is_adapted() && self.origin.is_none() {
            self.origin = Some(origin_of(link).await?);
        }
        Ok(())
    }

    /// Gives a delta from Consul its lineage, and reports the tokens that have gone.
    async fn after_pull(&mut self, link: &Link, delta: &mut Delta) -> Result<(), Refusal> {
        let origin = origin_of(link).await?;
        if self.origin.replace(origin) != Some(origin) {
            // That may have happened before or after it was read.
            return Err(Refusal::Failed("the primary's data was replaced by that of a different cluster".to_owned()));
        }
        let is_unused = origin == Origin::UNKNOWN && delta.cursor.index == 1;
        delta.lineage = if is_unused { Origin::UNUSED.0 } else { origin.0 };
        let before = std::mem::take(&mut self.accessors);
        if let Some(ids) = &mut delta.rules {
            let accessor = |id: &AclId| if let AclId::Token(accessor) = id { Some(*accessor) } else { None };
            self.accessors = ids.iter().filter_map(accessor).collect();
            ids.retain(|id| accessor(id).is_none());
        }
        delta.changes.extend(before.difference(&self.accessors).copied().map(Change::TokenChanged));
        let entries = u32::try_from(delta.changes.len() + self.accessors.len()).unwrap_or(u32::MAX);
        self.pause = Some((PAUSE_PER_ENTRY * entries).clamp(PAUSES[0], PAUSES[1]));
        Ok(())
    }
}

/// Whether a delta continues this datacenter's copy although its lineage differs, because one side has migrated.
async fn continues_copy(link: &Link, feed: &Feed, delta: &Delta, state: &State) -> Result<bool, Refusal> {
    let own = state.replica(feed).map(|replica| replica.lineage);
    if !Feed::OF_PRIMARY.contains(feed) || own == Some(delta.lineage) {
        return Ok(false);
    }
    let stored = own.and_then(Origin::of_lineage);
    let sent = Origin::of_lineage(delta.lineage);
    let has_migrated = match state.cursor(feed) {
        Some(_) => stored.is_some() != sent.is_some(),
        None => own.is_none() && state.migration().is_some_and(|it| it.restored_in.is_some()),
    };
    if !has_migrated {
        return Ok(false);
    }
    let theirs = if let Some(sent) = sent { sent } else { origin_of(link).await? };
    Ok(match stored {
        Some(stored) if stored != Origin::UNKNOWN => stored == theirs,
        // The CA here follows any primary, even a new and empty one, so it proves less.
        _ => !delta.changes.is_empty() && theirs.matches(state).unwrap_or_else(|| shares_policy(delta, state)),
    })
}

/// Ids are random, so a policy that both sides have was copied.
fn shares_policy(delta: &Delta, state: &State) -> bool {
    delta
        .rules
        .iter()
        .flatten()
        .any(|id| matches!(id, AclId::Policy(id) if built_in_policy_name(*id).is_none() && state.policy(*id).is_some()))
}

/// Whether Consul has deleted a caller's token, rather than lost all of its data.
pub(crate) async fn has_deleted(link: &Link, caller: &Caller, lineage: Option<Uuid>) -> Result<bool, Refusal> {
    Ok(Some(origin_of(link).await?.0) == lineage
        && token_of(link, caller.clone()).await?.is_none()
        && Some(origin_of(link).await?.0) == lineage)
}
