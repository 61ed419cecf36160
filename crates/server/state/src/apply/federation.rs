//! Adopts a federation, and remembers which global tokens were deleted.

use std::sync::Arc;

use uuid::Uuid;

use super::acl::touch;
use crate::effects::Effects;
use crate::history::{Action, Event};
use crate::{
    ANONYMOUS_TOKEN, AclEntry, AclId, Cursor, Federation, FederationMember, FederationOperation, Feed, Replica,
    Revocation, State, Topic,
};

impl State {
    /// Returns whether the operation was carried out.
    pub(super) fn apply_federation(&mut self, operation: FederationOperation, effects: &mut Effects) -> bool {
        match operation {
            FederationOperation::Adopt { datacenter, incarnation, federation } => {
                self.adopt(datacenter, incarnation, federation, effects)
            }
            _ if self.federation().is_none() => false,
            FederationOperation::Copy { feed, step, changes, end } => self.copy(feed, step, changes, end, effects),
            FederationOperation::Revoke(revocations) => {
                revocations.into_iter().for_each(|revocation| self.revoke(revocation, effects));
                true
            }
            FederationOperation::OwnAcls(lineage) => self.own_copies(Some(lineage), effects),
            FederationOperation::NoteEmptyPrimary(primary) => {
                if let Some(member) = &mut Arc::make_mut(&mut self.federated).member {
                    member.empty_primary = primary;
                }
                effects.touch(Topic::Replicas);
                true
            }
        }
    }

    fn adopt(
        &mut self,
        datacenter: String,
        incarnation: Uuid,
        federation: Arc<Federation>,
        effects: &mut Effects,
    ) -> bool {
        if self.federation().is_some_and(|old| !federation.supersedes(old)) {
            return false;
        }
        if federation.primary == datacenter && self.federation().is_some_and(|old| old.primary != datacenter) {
            self.own_copies(None, effects);
        }
        let is_removed = federation.has_removed(&datacenter);
        let has_ended = |feed: &&Feed| match feed {
            Feed::Acls | Feed::Config => is_removed,
            Feed::Keys(prefix) => {
                is_removed || federation.owner_of(prefix) != self.cursor(feed).map(|cursor| &*cursor.source)
            }
        };
        let ended: Vec<Feed> = self.federated.replicas.keys().filter(has_ended).cloned().collect();
        let federated = Arc::make_mut(&mut self.federated);
        ended.iter().for_each(|feed| drop(federated.replicas.remove(feed)));
        federated.staged = Default::default();
        federated.member = Some(match federated.member.take() {
            // What it writes from now on is its own, and is not overwritten without consent.
            Some(old) if is_removed => FederationMember { incarnation, federation, ..old },
            Some(old) if old.federation.epoch != federation.epoch => {
                FederationMember { federation, empty_primary: None, ..old }
            }
            Some(old) => FederationMember { federation, ..old },
            None => FederationMember {
                datacenter,
                incarnation,
                federation,
                restores: 0,
                revocations_complete_after: effects.index,
                empty_primary: None,
            },
        });
        effects.touch(Topic::Federation);
        true
    }

    /// Returns whether there was any copy from the primary.
    fn own_copies(&mut self, new_lineage: Option<Uuid>, effects: &mut Effects) -> bool {
        Feed::OF_PRIMARY.map(|feed| self.own_copy(feed, new_lineage, effects)).contains(&true)
    }

    fn own_copy(&mut self, feed: Feed, new_lineage: Option<Uuid>, effects: &mut Effects) -> bool {
        let Some(replica) = self.replica(&feed).filter(|replica| replica.cursor.is_some()).cloned() else {
            return false;
        };
        Arc::make_mut(&mut self.federated)
            .replicas
            .insert(feed, Replica { cursor: None, lineage: new_lineage.unwrap_or(replica.lineage), ..replica });
        effects.touch(Topic::Replicas);
        true
    }

    /// Deletes a global token if it is here, and keeps it from coming back. Outside a federation nothing could bring it
    /// back.
    pub(super) fn revoke(&mut self, revocation: Revocation, effects: &mut Effects) {
        if self.federation().is_none() || self.is_revoked(&revocation) || revocation.accessor == ANONYMOUS_TOKEN {
            return;
        }
        if let Some(token) = self.remove_revoked(revocation) {
            effects.note(|| Event::of_acl(&token, Action::Deleted));
        }
        Arc::make_mut(&mut self.federated).revoke(revocation, effects.index);
        touch(&AclId::Token(revocation.accessor), effects);
    }

    /// Revokes a token that is not here. A different primary may have created it, by a clock that is ahead.
    pub(super) fn revoke_unknown(&mut self, accessor: Uuid, effects: &mut Effects) {
        const SKEW_MS_MAX: u64 = 5 * 60_000;
        if !self.is_revoked(&Revocation { accessor, created_ns: i64::MIN }) {
            let created_ms = i64::try_from(self.clock_ms().saturating_add(SKEW_MS_MAX)).unwrap_or(i64::MAX);
            self.revoke(Revocation { accessor, created_ns: created_ms.saturating_mul(1_000_000) }, effects);
        }
    }

    /// Returns the token, if it was here.
    fn remove_revoked(&mut self, revocation: Revocation) -> Option<AclEntry> {
        self.token(revocation.accessor).filter(|token| !token.is_local && token.created_ns <= revocation.created_ns)?;
        Arc::make_mut(&mut self.acl).remove(&AclId::Token(revocation.accessor))
    }

    /// After a restore, each copy starts over. Only the primary may bring deleted global tokens back.
    pub(super) fn federate_restored(&mut self, revives_tokens: bool) {
        let before = self.federated.clone();
        let Some(member) = &before.member else { return };
        if self.has_read_only_acls() || !revives_tokens {
            before.revoked_from(0).for_each(|(_, revocation)| _ = self.remove_revoked(revocation));
        } else {
            Arc::make_mut(&mut self.federated).note_restores(
                member.restores.saturating_add(1),
                true,
                self.header.index,
            );
        }
        let federated = Arc::make_mut(&mut self.federated);
        federated.staged = Default::default();
        for (feed, replica) in before.replicas.iter() {
            let cursor = replica.cursor.clone().map(|cursor| Cursor { index: 0, ..cursor });
            federated.replicas.insert(feed.clone(), Replica { cursor, ..*replica });
        }
    }
}
