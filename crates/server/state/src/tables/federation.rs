//! This datacenter's federation, how far its copies are, and the global tokens that were deleted.

use std::sync::Arc;

use uuid::Uuid;

use super::{Set, Table};
use crate::{Change, FederationMember, FederationRecord, Feed, Index, REVOCATIONS_MAX, Replica, Revocation};

/// The family of tables about other datacenters.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Federated {
    pub(crate) member: Option<FederationMember>,
    pub(crate) replicas: Table<Feed, Replica>,
    /// The steps of unfinished updates.
    pub(crate) staged: Table<Feed, Vec<Arc<[Change]>>>,
    revoked: Set<Revocation>,
    revoked_by_index: Set<(Index, Revocation)>,
}

impl Federated {
    pub(crate) fn is_revoked(&self, revocation: &Revocation) -> bool {
        self.covering(revocation).is_some()
    }

    /// A known revocation that includes this one.
    pub(crate) fn covering(&self, revocation: &Revocation) -> Option<Revocation> {
        self.revoked
            .starting_at(revocation)
            .next()
            .map(|(known, ())| *known)
            .filter(|known| known.accessor == revocation.accessor)
    }

    /// The revocations from this index on, oldest first.
    pub(crate) fn revoked_from(&self, index: Index) -> impl Iterator<Item = (Index, Revocation)> + use<'_> {
        let first = (index, Revocation { accessor: Uuid::nil(), created_ns: i64::MIN });
        self.revoked_by_index.starting_at(&first).map(|(revoked, ())| *revoked)
    }

    /// The index of the last revocation; 0 if there is none.
    pub(crate) fn last_revoked(&self) -> Index {
        self.revoked_by_index.last().map_or(0, |((index, _), ())| *index)
    }

    /// Remembers a revocation, at the expense of the oldest if there are too many.
    pub(crate) fn revoke(&mut self, revocation: Revocation, index: Index) {
        if self.revoked.insert(revocation, ()).is_none() {
            self.revoked_by_index.insert((index, revocation), ());
        }
        if self.revoked.len() > REVOCATIONS_MAX
            && let Some((&oldest, ())) = self.revoked_by_index.first()
        {
            self.revoked_by_index.remove(&oldest);
            self.revoked.remove(&oldest.1);
            self.mark_revocations_incomplete(oldest.0);
        }
    }

    pub(crate) fn mark_revocations_incomplete(&mut self, index: Index) {
        if let Some(member) = &mut self.member {
            member.revocations_complete_after = member.revocations_complete_after.max(index);
        }
    }

    /// Notes how often the primary has restored a snapshot, and forgets all revocations if they are void.
    pub(crate) fn note_restores(&mut self, restores: u64, are_void: bool, index: Index) {
        let Some(member) = &mut self.member else { return };
        member.restores = restores;
        if are_void {
            member.revocations_complete_after = index;
            (self.revoked, self.revoked_by_index) = Default::default();
        }
    }

    pub(crate) fn stage(&mut self, feed: &Feed, changes: Arc<[Change]>) {
        self.staged.get_or_default(feed, || feed.clone()).push(changes);
    }

    pub(crate) fn records(&self) -> impl Iterator<Item = FederationRecord> + use<'_> {
        let replicas =
            self.replicas.iter().map(|(feed, replica)| FederationRecord::Replica(feed.clone(), replica.clone()));
        let staged = self
            .staged
            .iter()
            .flat_map(|(feed, steps)| steps.iter().map(|step| FederationRecord::Step(feed.clone(), step.clone())));
        let revoked = self.revoked_from(0).map(|(index, revocation)| FederationRecord::Revoked(revocation, index));
        self.member.iter().cloned().map(FederationRecord::Member).chain(replicas).chain(staged).chain(revoked)
    }

    pub(crate) fn push(&mut self, record: FederationRecord) {
        match record {
            FederationRecord::Member(member) => self.member = Some(member),
            FederationRecord::Replica(feed, replica) => drop(self.replicas.insert(feed, replica)),
            FederationRecord::Step(feed, changes) => self.stage(&feed, changes),
            FederationRecord::Revoked(revocation, index) => self.revoke(revocation, index),
        }
    }
}
