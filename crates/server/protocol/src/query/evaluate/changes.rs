//! Evaluates a list on the rows that have changed: for a subscriber, or to update an earlier answer.

use std::collections::BTreeSet;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;

use quorate_state::{ChangedInstance, Index, Key, OnNode, Reach, State, bytes_of};

use super::cost::LONG_ENTRIES;
use super::health::wanted_checks;
use super::{Evaluator, Rows};
use crate::config::Site;
use crate::permissions::{AclFilter, Permissions};
use crate::query::feed::{Batch, Cursor, Patch, RowId, Source, Subscription};
use crate::query::room::{Room, TooCostly};
use crate::query::select::Run;
use crate::query::summarize::Summarizer;
use crate::query::{Answer, Indexed, Query};

/// More changes than this are evaluated on another thread. These take about a millisecond.
const LONG_CHANGES: usize = 128;
/// A delta that names more removed rows than this becomes a snapshot. After a queue has been filled and emptied, only
/// the snapshot may fit into a message.
const REMOVED_BYTES_MAX: usize = 8 << 20;
/// Evaluating this many instances takes only microseconds.
const FEW_INSTANCES: usize = 16;

/// The rows of a list that have changed, in order.
#[derive(Default)]
pub(super) struct Changed<'a> {
    pub(super) keys: Vec<&'a Key>,
    pub(super) instances: Vec<ChangedInstance<'a>>,
}

impl Evaluator {
    /// The answer on this state. `before` is an answer for the same permissions on an earlier state of this server.
    pub fn update(
        &self,
        before: &Indexed,
        state: &State,
        site: Site<'_>,
        permissions: &Permissions,
    ) -> Result<Indexed, TooCostly> {
        if let Some(changed) = self.changed(state, before.index, usize::MAX) {
            let patch = self.patch(&changed, state, site, permissions, &mut Room::all())?;
            if let Ok(answer) = patch.apply(before) {
                Room::all().count_answer(&answer.answer)?;
                return Ok(answer.with_signal(patch.written.signal()));
            }
        }
        let acl_filter = &AclFilter::new(permissions);
        let filter = Run::new(self.filter.as_ref());
        match (Summarizer { state, datacenter: site.datacenter, acl_filter, filter }).update(&self.query, before)? {
            Some(answer) => Ok(answer),
            None => self.evaluate(state, site, permissions),
        }
    }

    /// Whether an [update](Self::update) is enough cheaper than an evaluation to keep the last answer for it. Listing
    /// keys is as fast as copying them.
    pub fn is_worth_updating(&self, state: &State) -> bool {
        if self.query.is_updated_by_marks() {
            return state.instance_count().max(state.check_count()) > FEW_INSTANCES;
        }
        let Some(Source::Instances { reach, service, .. }) = self.query.source() else { return false };
        state.instances_of(reach, service).nth(FEW_INSTANCES).is_some()
    }

    /// Estimates whether an [update](Self::update) takes a long time.
    pub fn is_update_long(&self, before: &Indexed, state: &State, site: Site<'_>, permissions: &Permissions) -> bool {
        match self.short_patch_rows(state, before.index, permissions) {
            Some(_) => before.answer.entries() > LONG_ENTRIES,
            None => self.query.is_list() || self.is_long(state, site, permissions),
        }
    }

    pub(super) fn batch(
        &self,
        subscription: &Subscription,
        state: &State,
        site: Site<'_>,
        permissions: &Permissions,
    ) -> Result<Answer, TooCostly> {
        let scope = scope(subscription, site, permissions);
        let cursor = subscription.cursor.filter(|cursor| cursor.is_valid_on(state, scope));
        let changed: Option<Vec<_>> =
            self.lists().iter().map(|list| list.changed(state, cursor?.index, usize::MAX)).collect();
        let batch = |is_snapshot, patches| {
            Ok(Answer::Changes(Box::new(Batch { cursor: Cursor::new(state, scope), is_snapshot, patches })))
        };
        if let Some(changed) = changed {
            let mut room = Room::all();
            let patches =
                self.lists().iter().zip(&changed).map(|(list, it)| list.patch(it, state, site, permissions, &mut room));
            let patches: Vec<Patch> = patches.collect::<Result<_, _>>()?;
            if patches.iter().map(|patch| bytes_of(&patch.removed)).sum::<usize>() <= REMOVED_BYTES_MAX {
                return batch(false, patches);
            }
        }
        let mut room = Room::all();
        let lists = self.lists().iter().map(|list| list.evaluate_rows(Rows::All, state, site, permissions, &mut room));
        batch(true, lists.map(|answer| Ok(Patch::whole(answer?.into()))).collect::<Result<_, TooCostly>>()?)
    }

    pub(super) fn is_batch_long(
        &self,
        subscription: &Subscription,
        state: &State,
        site: Site<'_>,
        permissions: &Permissions,
    ) -> bool {
        let Some(cursor) = subscription.usable_cursor(state, site, permissions) else {
            return !matches!(self.lists(), [only] if !only.is_long(state, site, permissions));
        };
        let left = self.lists().iter().try_fold(LONG_CHANGES, |left, list| {
            left.checked_sub(1 + list.short_patch_rows(state, cursor.index, permissions)?)
        });
        left.is_none()
    }

    /// How many rows a patch has to look at; `None` if there can be no patch, or it may take a long time.
    fn short_patch_rows(&self, state: &State, since: Index, permissions: &Permissions) -> Option<usize> {
        let changed = self.changed(state, since, LONG_CHANGES)?;
        let is_slow = self.has_slow_filter() || changed.had_hidden(permissions);
        (!is_slow).then_some(changed.keys.len() + changed.instances.len())
    }

    /// `None` if this is no list, if the changes are no longer known, or if there are more than `changes_max`.
    fn changed<'a>(&'a self, state: &'a State, since: Index, changes_max: usize) -> Option<Changed<'a>> {
        let mut changed = Changed::default();
        match self.query.source()? {
            Source::Keys(prefix) => {
                changed.keys.extend(state.keys_changed_after(prefix, since)?.take(changes_max.saturating_add(1)));
                changed.keys.sort_unstable();
            }
            // The journal also has the changes of checks, which a list without health doesn't show.
            Source::Instances { .. } if self.query.index(state) <= since => {}
            Source::Instances { reach, service, tags, meta } => {
                changed.instances = state.instances_changed_after(reach, service, since, changes_max)?;
                for instance in &mut changed.instances {
                    instance
                        .before
                        .take_if(|(node, service)| !tags.matches(&service.tags) || !meta.matches(&node.meta));
                }
            }
        }
        (changed.keys.len() <= changes_max).then_some(changed)
    }

    fn patch(
        &self,
        changed: &Changed<'_>,
        state: &State,
        site: Site<'_>,
        permissions: &Permissions,
        room: &mut Room,
    ) -> Result<Patch, TooCostly> {
        let written = Arc::new(self.evaluate_rows(Rows::Only(changed), state, site, permissions, room)?);
        // Proxies have names of their own, but say where their destination runs.
        if let Some(Source::Instances { reach: Reach::Mesh, service, .. }) = self.query.source()
            && !permissions.sees_service(service)
        {
            return Ok(Patch::whole(written));
        }
        let is_filtered = match written.is_filtered {
            true => Some(true),
            false => changed.had_hidden(permissions).then(|| self.hides_any(state, permissions)),
        };
        Ok(Patch { removed: changed.removed(&written.answer, state, permissions), written, is_filtered })
    }

    /// Whether ACLs hide a row of the whole list. Stops at the first.
    fn hides_any(&self, state: &State, permissions: &Permissions) -> bool {
        let acl_filter = AclFilter::new(permissions);
        self.query.source().is_some_and(|source| match source {
            Source::Keys(prefix) => state.keys_under(prefix.as_bytes()).any(|(key, _)| !acl_filter.key(key)),
            Source::Instances { reach, service, tags, meta } => {
                let all = state.instances_of(reach, service);
                all.filter(|(node, service)| !acl_filter.instance(node, service)).any(|(node, service)| {
                    match &self.query {
                        Query::Health(it) | Query::MeshHealth(it) => wanted_checks(it, state, node, service).is_some(),
                        _ => tags.matches(&service.tags) && meta.matches(&node.meta),
                    }
                })
            }
        })
    }
}

impl Subscription {
    /// The cursor, unless it is for a different history, or for different lists or permissions.
    pub fn usable_cursor(&self, state: &State, site: Site<'_>, permissions: &Permissions) -> Option<Cursor> {
        self.cursor.filter(|cursor| cursor.is_valid_on(state, scope(self, site, permissions)))
    }
}

impl<'a> Changed<'a> {
    fn before(&self) -> impl Iterator<Item = OnNode<'a>> {
        self.instances.iter().filter_map(|instance| instance.before)
    }

    /// Whether the caller may have learnt from one of these rows that the list has hidden ones.
    fn had_hidden(&self, permissions: &Permissions) -> bool {
        let acl_filter = AclFilter::new(permissions);
        let shows_all = || {
            self.keys.iter().all(|key| acl_filter.key(key))
                && self.before().all(|(node, service)| acl_filter.instance(node, service))
        };
        permissions.learns_of_hidden() && !shows_all()
    }

    /// The rows that the caller may have, and that nothing in `written` replaces.
    fn removed(&self, written: &Answer, state: &State, permissions: &Permissions) -> Vec<RowId> {
        let acl_filter = AclFilter::new(permissions);
        let replaced: BTreeSet<_> = match written {
            Answer::Health(rows) => rows.iter().map(|it| (&it.node.name, &it.service.id)).collect(),
            Answer::Instances(rows) => rows.iter().map(|(node, service)| (&node.name, &service.id)).collect(),
            _ => BTreeSet::new(),
        };
        let keys = self.keys.iter().filter(|key| acl_filter.key(key) && state.key(key.as_bytes()).is_none());
        let instances = self
            .before()
            .filter(|(node, service)| {
                acl_filter.instance(node, service) && !replaced.contains(&(&node.name, &service.id))
            })
            .map(|(node, service)| RowId::Instance { node: node.name.clone(), id: service.id.clone() });
        keys.map(|key| RowId::Key(Key::clone(key))).chain(instances).collect()
    }
}

/// A digest of everything but the state that determines a subscriber's rows. If two builds compute it differently, a
/// subscriber that moves between them gets a snapshot.
fn scope(subscription: &Subscription, site: Site<'_>, permissions: &Permissions) -> u64 {
    let rules = (permissions.rules_digest(), permissions.learns_of_hidden());
    let scope = (site.cluster, site.datacenter, subscription.lists(), rules);
    BuildHasherDefault::<DefaultHasher>::new().hash_one(scope)
}

#[cfg(test)]
mod tests {
    use quorate_state::{Changes, Command, KeyOperation, KeyValue, KeyVerb, Operation};

    use super::*;
    use crate::Caller;

    #[test]
    fn a_subscriber_that_missed_too_many_deletions_gets_a_snapshot() {
        const KEY_BYTES: usize = 4_000;
        for (keys, is_snapshot) in [(10, false), (REMOVED_BYTES_MAX / KEY_BYTES + 1, true)] {
            let mut state = State::new();
            let mut apply = |key: &str, verb| {
                let operation = Operation::Key(KeyOperation { key: key.into(), verb });
                state.apply(state.index() + 2, Command::new(1, operation), &mut Changes::default());
            };
            for number in 0..keys {
                let key = format!("q/{number}/{}", "x".repeat(KEY_BYTES));
                apply(&key, KeyVerb::Set(KeyValue { value: b"1"[..].into(), flags: 0 }));
            }
            apply("q/", KeyVerb::DeleteTree);
            let evaluator = Evaluator::new(Query::Keys("q/".into()).changes_after("2".parse().ok()).unwrap()).unwrap();
            let site = Site { datacenter: "dc1", cluster: None, allows_by_default: true };
            let answer = evaluator.evaluate(&state, site, &Permissions::all(Caller::anonymous())).unwrap();
            assert_eq!(answer.answer.batch().unwrap().is_snapshot, is_snapshot);
        }
    }
}
