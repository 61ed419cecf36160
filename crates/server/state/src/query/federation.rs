//! Queries about the federation and the copies from other datacenters.

use std::sync::Arc;

use uuid::Uuid;

use crate::{Cursor, Federation, FederationMember, Feed, Index, Replica, Revocation, State, Topic};

impl State {
    /// This datacenter as a member of a federation; `None` until it has met another.
    pub fn federation_member(&self) -> Option<&FederationMember> {
        self.federated.member.as_ref()
    }

    pub fn federation(&self) -> Option<&Arc<Federation>> {
        self.federation_member().map(|member| &member.federation)
    }

    /// The primary of this datacenter's ACLs, if the configuration names this one. A former primary stands for the
    /// current one.
    pub fn primary<'a>(&'a self, configured: &'a str) -> &'a str {
        let Some(FederationMember { datacenter, federation, .. }) = self.federation_member() else { return configured };
        match federation.has_removed(datacenter) {
            true if self.bootstrapped().is_some() => datacenter,
            false if federation.was_primary(configured) => &federation.primary,
            _ => configured,
        }
    }

    /// Whether policies, roles and global tokens are a copy, or are being handed over.
    pub fn has_read_only_acls(&self) -> bool {
        self.federation_member().is_some_and(|FederationMember { datacenter, federation, .. }| {
            let is_deposed = federation.was_primary(datacenter) && !federation.is_led_by(datacenter);
            is_deposed && !federation.has_removed(datacenter) || self.cursor(&Feed::Acls).is_some()
        })
    }

    /// The primary, if it last reported that it has no config entries.
    pub fn empty_primary(&self) -> Option<&str> {
        self.federation_member()?.empty_primary.as_deref()
    }

    /// The copy of a feed.
    pub fn replica(&self, feed: &Feed) -> Option<&Replica> {
        self.federated.replicas.get(feed)
    }

    /// How far it is.
    pub fn cursor(&self, feed: &Feed) -> Option<&Cursor> {
        self.replica(feed)?.cursor.as_ref()
    }

    /// The incarnation in which this datacenter's data of a feed originated.
    pub fn lineage(&self, feed: &Feed) -> Option<Uuid> {
        Some(self.replica(feed).map_or(self.federation_member()?.incarnation, |replica| replica.lineage))
    }

    /// Whether a global token is known to be deleted.
    pub fn is_revoked(&self, revocation: &Revocation) -> bool {
        self.federated.is_revoked(revocation)
    }

    /// Whether the revocations here mean nothing to a source: it has different ACLs, or has restored a snapshot since.
    pub fn voids_revocations(&self, lineage: Uuid, restores: u64) -> bool {
        self.lineage(&Feed::Acls) != Some(lineage) || self.federation_member().is_some_and(|it| it.restores < restores)
    }

    /// The revocations after an index, as far as they are remembered.
    pub fn revoked_after(&self, index: Index) -> impl Iterator<Item = Revocation> + use<'_> {
        self.federated.revoked_from(index.saturating_add(1)).map(|(_, revocation)| revocation)
    }

    /// A copy that has reached this index lacks every policy, role and global token that was deleted here so far.
    pub fn last_acl_deletion(&self) -> Index {
        self.last_change(&Topic::Rules).max(self.federated.last_revoked())
    }
}
