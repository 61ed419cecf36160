//! Updates the copies of what other datacenters own, and keeps clients from writing to them.

use std::sync::Arc;

use super::Outcome;
use super::acl::{note_written, touch};
use crate::effects::Effects;
use crate::history::{Action, Event};
use crate::tables::Acl;
use crate::{
    AclEntry, AclId, AclOperation, Change, CopyEnd, Feed, Index, KeyOperation, KeyValue, KeyVerb, Refusal, Replica,
    Revocation, Stamp, State, Topic, TxnError, TxnOperation,
};

impl State {
    /// Takes a step of an update. Returns whether it was the one that was due, and still applies.
    pub(super) fn copy(
        &mut self,
        feed: Feed,
        step: usize,
        changes: Arc<[Change]>,
        end: Option<CopyEnd>,
        effects: &mut Effects,
    ) -> bool {
        let is_due = step == 0 || self.federated.staged.get(&feed).is_some_and(|steps| steps.len() == step);
        if !is_due || end.as_ref().is_some_and(|end| self.has_outdated(&feed, end.planned_at)) {
            return false;
        }
        let are_void = end.as_ref().is_some_and(|end| self.voids_revocations(end.lineage, end.restores));
        let federated = Arc::make_mut(&mut self.federated);
        if step == 0 {
            federated.staged.remove(&feed);
        }
        federated.stage(&feed, changes);
        let Some(CopyEnd { lineage, cursor, restores, .. }) = end else { return true };

        let steps = federated.staged.remove(&feed).unwrap_or_default();
        let changes = || steps.iter().flat_map(|step| step.iter());
        if feed == Feed::Acls {
            federated.note_restores(restores, are_void, effects.index);
            // If this datacenter becomes the primary, strangers must not be able to bootstrap it.
            Arc::make_mut(&mut self.acl).bootstrapped.get_or_insert(effects.index);
        }
        federated.replicas.insert(feed, Replica { lineage, cursor: Some(cursor), copied_ms: self.header.clock_ms });
        effects.touch(Topic::Replicas);

        // Entries may have swapped their names, so all old ones go first.
        let before = self.acl.clone();
        changes().for_each(|change| self.remove_for_copy(change, effects));
        changes().for_each(|change| self.write_for_copy(change, &before, effects));
        true
    }

    /// Whether an update that was worked out at this index may no longer be right.
    fn has_outdated(&self, feed: &Feed, planned_at: Index) -> bool {
        let written = match feed {
            Feed::Keys(prefix) if self.cursor(feed).is_none() => self.last_change(&Topic::KeysUnder(prefix.clone())),
            // Entries can be deleted here until the first copy. Only a new plan reports that to the source.
            Feed::Acls if self.cursor(feed).is_none() => match self.revoked_after(planned_at).next() {
                Some(_) => return true,
                None => self.last_change(&Topic::Rules),
            },
            Feed::Config => self.last_change(&Topic::Config),
            Feed::Keys(_) | Feed::Acls => 0,
        };
        self.last_change(&Topic::Federation).max(written) > planned_at
    }

    fn remove_for_copy(&mut self, change: &Change, effects: &mut Effects) {
        let id = match change {
            Change::Key(_, Some(_)) | Change::Config(_) => return,
            Change::Key(key, None) => return self.delete(key, effects),
            Change::Revoked(revocation) => return self.revoke(*revocation, effects),
            Change::TokenChanged(accessor) => return effects.touch(Topic::Token(*accessor)),
            Change::Acl(entry) => entry.id(),
            Change::AclGone(id) => id.clone(),
        };
        if let Some(old) = self.acl.get(&id).filter(|old| old.is_global()) {
            Arc::make_mut(&mut self.acl).remove(&id);
            touch(&id, effects);
            if let Change::AclGone(_) = change {
                effects.note(|| Event::of_acl(&old, Action::Deleted));
                Arc::make_mut(&mut self.acl).release(&id);
                Arc::make_mut(&mut self.federated).mark_revocations_incomplete(effects.index);
            }
        }
    }

    fn write_for_copy(&mut self, change: &Change, before: &Acl, effects: &mut Effects) {
        match change {
            Change::Key(key, Some(entry)) => {
                let old = self.keys.get(key).cloned();
                let lock_index = old.as_ref().map_or(0, |old| old.lock_index);
                let value = KeyValue { value: entry.value.clone(), flags: entry.flags };
                self.write(key.clone(), value, old, None, lock_index, effects);
            }
            Change::Acl(entry) if entry.is_global() => {
                let created = before.get(&entry.id()).map_or(effects.index, |old| old.stamp().created);
                self.copy_acl(entry.clone(), created, effects);
            }
            Change::Config(edit) => self.edit_config(edit, effects),
            _ => {}
        }
    }

    /// Adds an entry, which must come after those that it links to. A local token keeps its accessor and its secret.
    fn copy_acl(&mut self, mut entry: AclEntry, created: Index, effects: &mut Effects) {
        let id = entry.id();
        if self.acl.get(&id).is_some()
            || matches!(&entry, AclEntry::Token(token) if self.is_revoked(&Revocation::of(token)))
        {
            return;
        }
        if self.acl.is_taken(&entry) {
            Arc::make_mut(&mut self.acl).release(&id);
            return;
        }
        if let Some(grants) = entry.grants_mut() {
            grants.policies.retain(|link| self.acl.policies.get(&link.id).is_some());
            grants.roles.retain(|link| self.acl.roles.get(&link.id).is_some());
        }
        *entry.stamp_mut() = Stamp { created, modified: effects.index };
        note_written(&entry, None, effects);
        Arc::make_mut(&mut self.acl).put(entry);
        touch(&id, effects);
    }

    /// Refuses a client's write to a copy.
    pub(crate) fn check_writable(&self, KeyOperation { key, verb }: &KeyOperation) -> Outcome {
        if self.federated.replicas.len() == 0 || !verb.writes() {
            return Ok(());
        }
        for (feed, replica) in self.federated.replicas.iter() {
            let (Feed::Keys(prefix), Some(cursor)) = (feed, &replica.cursor) else { continue };
            let key = key.as_bytes();
            let prefix = prefix.as_bytes();
            if key.starts_with(prefix) || *verb == KeyVerb::DeleteTree && prefix.starts_with(key) {
                let prefix = String::from_utf8_lossy(prefix);
                let owner = &cursor.source;
                return Err(format!(
                    "the keys under {prefix:?} are a read-only copy; write them in datacenter {owner:?}"
                )
                .into());
            }
        }
        Ok(())
    }

    /// Checks that each key operation of a transaction may be written in this datacenter.
    pub(super) fn check_steps_writable(&self, steps: &[TxnOperation]) -> Result<(), Vec<TxnError>> {
        let refused = steps.iter().enumerate().filter_map(|(operation, step)| match step {
            TxnOperation::Key(step) => {
                Some(TxnError { operation, reason: self.check_writable(step).err()?.to_string() })
            }
            _ => None,
        });
        let errors: Vec<TxnError> = refused.collect();
        if errors.is_empty() { Ok(()) } else { Err(errors) }
    }

    /// Refuses a write that only the primary datacenter may make. The leader has checked that, but the primary may have
    /// moved since.
    pub(super) fn check_acls_writable(&self, operation: &AclOperation) -> Result<(), Refusal> {
        let is_global = match operation {
            _ if !self.has_read_only_acls() => false,
            AclOperation::Create(entry) | AclOperation::Update(entry) => entry.is_global(),
            AclOperation::Delete(id @ AclId::AuthMethod(name)) => {
                let issues_global = self.auth_method(name).is_some_and(|method| method.token_locality == "global");
                if issues_global && !self.acl.global_tokens_of(id).is_empty() {
                    const REASON: &str = "this auth method issued global tokens while this datacenter was the \
                                          primary; delete them first";
                    return Err(Refusal::Invalid(REASON.to_owned()));
                }
                false
            }
            AclOperation::Delete(AclId::BindingRule(_)) | AclOperation::Expire => false,
            AclOperation::Delete(id) => self.acl.get(id).is_none_or(|entry| entry.is_global()),
            AclOperation::Bootstrap(..) => true,
        };
        if is_global { Err(Refusal::NotPrimary) } else { Ok(()) }
    }
}
