//! Replication between datacenters, as pure functions: the source answers a [`Pull`] with a [`Delta`], and the replica
//! turns that into an [`Update`] of its copy.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use quorate_state::{
    ANONYMOUS_TOKEN, AclEntry, AclId, Change, ConfigEdit, CopyEnd, Cursor, Feed, Grants, Index, Key, KeyEntry,
    Revocation, State, Topic, built_in_policy_name,
};
use uuid::Uuid;

/// Asks what has changed in a feed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pull {
    pub feed: Feed,
    /// How far the copy is.
    pub cursor: Option<Cursor>,
    /// Whether a copy of the ACLs is to include tokens.
    pub wants_tokens: bool,
    /// How long to wait for a change.
    pub wait: Duration,
}

/// What makes a copy equal to one state of its source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Delta {
    /// That state.
    pub cursor: Cursor,
    /// See [`Replica::lineage`](quorate_state::Replica::lineage). Nil if it comes straight from Consul.
    pub lineage: Uuid,
    /// See [`FederationMember::restores`](quorate_state::FederationMember::restores).
    pub restores: u64,
    /// Whether the changes list everything, so that anything else must go.
    pub is_full: bool,
    /// All policies and roles, if any has changed. Deleted ones leave no trace. In Consul tokens leave none either, so
    /// a delta from there also names those that are not copied.
    pub rules: Option<Vec<AclId>>,
    /// The changes. Entries come after those that they link to.
    pub changes: Vec<Change>,
}

impl Pull {
    /// The delta on the source's state; `None` if that is in no federation. This looks at the whole feed if any of it
    /// has changed.
    ///
    /// `run` is a random id of the answering process, and only that process continues the cursor. After a start from
    /// an old copy of its disk, a server gives the same indices to different changes.
    pub fn answer(&self, state: &State, run: Uuid) -> Option<Delta> {
        let member = state.federation_member()?;
        let cursor = Cursor {
            source: member.datacenter.clone(),
            incarnation: Uuid::from_u128(member.incarnation.as_u128() ^ run.as_u128()),
            index: state.index(),
            has_tokens: self.wants_tokens,
        };
        let continues = |old: &&Cursor| {
            (old.incarnation, old.has_tokens) == (cursor.incarnation, cursor.has_tokens)
                && (state.restored().max(1)..=cursor.index).contains(&old.index)
        };
        let since = self.cursor.as_ref().filter(continues).map(|old| old.index);
        let lineage = state.lineage(&self.feed)?;
        let mut delta =
            Delta { cursor, lineage, restores: member.restores, is_full: false, rules: None, changes: Vec::new() };
        match &self.feed {
            feed if since.is_some_and(|since| feed.topics().iter().all(|topic| state.last_change(topic) <= since)) => {}
            Feed::Acls => delta.add_acls(state, since.filter(|since| *since >= member.revocations_complete_after)),
            Feed::Keys(prefix) => delta.add_keys(state, prefix, since),
            Feed::Config => delta.add_config(state, since),
        }
        Some(delta)
    }
}

impl Delta {
    /// Whether the copy is up to date without it.
    pub fn is_empty(&self) -> bool {
        !self.is_full && self.rules.is_none() && self.changes.is_empty()
    }

    fn add_keys(&mut self, state: &State, prefix: &Key, since: Option<Index>) {
        let changed = since.and_then(|since| state.keys_changed_after(prefix, since));
        self.is_full = changed.is_none();
        match changed {
            Some(keys) => {
                self.changes.extend(keys.map(|key| Change::Key(key.clone(), state.key(key.as_bytes()).cloned())))
            }
            None => {
                let all = state.keys_under(prefix.as_bytes());
                self.changes.extend(all.map(|(key, entry)| Change::Key(key.clone(), Some(entry.clone()))));
            }
        }
    }

    fn add_config(&mut self, state: &State, since: Option<Index>) {
        let deleted = since.and_then(|since| state.config_deleted_after(since));
        self.is_full = deleted.is_none();
        let since = since.filter(|_| !self.is_full);
        let written = state.config_entries().filter(|entry| Some(entry.stamp.modified) > since);
        let edits = deleted.into_iter().flatten().chain(written.cloned().map(ConfigEdit::Put));
        self.changes.extend(edits.map(Change::Config));
    }

    fn add_acls(&mut self, state: &State, since: Option<Index>) {
        self.is_full = since.is_none();
        self.changes.extend(state.revoked_after(since.unwrap_or(0)).map(Change::Revoked));
        if Some(state.last_change(&Topic::Rules)) > since {
            self.rules = Some(rules(state).map(|entry| entry.id()).collect());
            self.changes.extend(rules(state).filter(|entry| Some(entry.stamp().modified) > since).map(Change::Acl));
        }
        for token in state.tokens().filter(|token| !token.is_local && Some(token.stamp.modified) > since) {
            // The anonymous token's secret is no secret.
            if self.cursor.has_tokens || token.accessor == ANONYMOUS_TOKEN {
                self.changes.push(Change::Acl(AclEntry::Token(token.clone())));
            } else if !self.is_full {
                self.changes.push(Change::TokenChanged(token.accessor));
            }
        }
    }

    /// What the replica has, and the source no longer does.
    fn surplus(&self, feed: &Feed, state: &State) -> Vec<Change> {
        let mut keys = BTreeSet::new();
        let mut ids = BTreeSet::from_iter(self.rules.iter().flatten().cloned());
        let mut entries = BTreeSet::new();
        for change in &self.changes {
            match change {
                Change::Config(edit) => drop(entries.insert(edit.target())),
                Change::Key(key, _) => drop(keys.insert(key)),
                Change::Acl(entry) => drop(ids.insert(entry.id())),
                Change::AclGone(_) | Change::Revoked(_) | Change::TokenChanged(_) => {}
            }
        }
        match feed {
            Feed::Keys(prefix) if self.is_full => {
                let gone = state.keys_under(prefix.as_bytes()).filter(|(key, _)| !keys.contains(key));
                gone.map(|(key, _)| Change::Key(key.clone(), None)).collect()
            }
            Feed::Acls if self.rules.is_some() => {
                let tokens = state.tokens().take_while(|_| self.is_full).filter(|token| !token.is_local);
                let own = rules(state).map(|entry| entry.id()).chain(state.placeholders());
                let own = own.chain(tokens.map(|token| AclId::Token(token.accessor)));
                own.filter(|id| !ids.contains(id)).map(Change::AclGone).collect()
            }
            Feed::Config if self.is_full => {
                let gone = state.config_entries().filter(|it| !entries.contains(&(&*it.kind, &*it.name)));
                gone.map(|it| Change::Config(ConfigEdit::Delete { kind: it.kind.clone(), name: it.name.clone() }))
                    .collect()
            }
            Feed::Keys(_) | Feed::Acls | Feed::Config => Vec::new(),
        }
    }

    /// The replica's revocations that the source lacks. That happens after a forced promotion.
    fn unknown_revocations(&self, state: &State) -> Vec<Revocation> {
        if !self.is_full {
            return Vec::new();
        }
        let known = self.changes.iter().filter_map(|change| match change {
            Change::Revoked(revocation) => Some(revocation),
            _ => None,
        });
        let known: BTreeSet<_> = known.collect();
        state.revoked_after(0).filter(|revocation| !known.contains(revocation)).collect()
    }
}

/// All policies, then all roles.
fn rules(state: &State) -> impl Iterator<Item = AclEntry> + use<'_> {
    state.policies().cloned().map(AclEntry::Policy).chain(state.roles().cloned().map(AclEntry::Role))
}

/// What a replica has to do about a delta.
#[derive(Debug)]
pub struct Update {
    /// The changes that make a difference.
    pub changes: Vec<Change>,
    /// What completes them.
    pub end: CopyEnd,
    /// What they would delete or overwrite although it did not come from the source. That needs an operator's consent.
    pub conflicts: Vec<String>,
    /// Deleted tokens to report to the source.
    pub to_revoke: Vec<Revocation>,
}

impl Update {
    /// Compares a delta with the replica's state. Changes outside the feed are dropped: a source has no say there.
    pub fn plan(feed: &Feed, delta: Delta, state: &State) -> Self {
        let are_void = state.voids_revocations(delta.lineage, delta.restores);
        let to_revoke = if *feed == Feed::Acls && !are_void { delta.unknown_revocations(state) } else { Vec::new() };
        let mut changes = delta.surplus(feed, state);
        let Delta { cursor, lineage, restores, .. } = delta;
        changes.extend(delta.changes.into_iter().filter(|change| match (feed, change) {
            (Feed::Keys(prefix), Change::Key(key, new)) => {
                key.as_bytes().starts_with(prefix.as_bytes()) && !is_same(state.key(key.as_bytes()), new.as_ref())
            }
            (Feed::Config, Change::Config(edit)) => state.is_changed_by(edit),
            (Feed::Keys(_) | Feed::Config, _) | (Feed::Acls, Change::Key(..) | Change::Config(_)) => false,
            (Feed::Acls, Change::Acl(new)) => !state.acl_entry(&new.id()).is_some_and(|old| old.is_same_as(new)),
            (Feed::Acls, Change::Revoked(revocation)) => are_void || !state.is_revoked(revocation),
            (Feed::Acls, Change::AclGone(_) | Change::TokenChanged(_)) => true,
        }));
        let conflicts = match state.lineage(feed) == Some(lineage) {
            true => Vec::new(),
            false => losses(&changes, state),
        };
        let changes = changes.into_iter().filter_map(|change| keeping_links(change, state)).collect();
        Self { changes, end: CopyEnd { planned_at: state.index(), lineage, cursor, restores }, conflicts, to_revoke }
    }
}

/// Replaces the deletion of what local tokens link to with a placeholder, unless it already is one.
fn keeping_links(change: Change, state: &State) -> Option<Change> {
    let Change::AclGone(id) = &change else { return Some(change) };
    match state.placeholder_for(id) {
        Some(placeholder) => state.acl_entry(id).map(|_| Change::Acl(placeholder)),
        None => Some(change),
    }
}

fn is_same(old: Option<&Arc<KeyEntry>>, new: Option<&Arc<KeyEntry>>) -> bool {
    match (old, new) {
        (Some(old), Some(new)) => old.session.is_none() && old.flags == new.flags && old.value == new.value,
        _ => old.is_none() && new.is_none(),
    }
}

/// Names what these changes would lose. A token is no loss if its secret comes back under a different accessor, as
/// `initial_management` does in a rebuilt primary.
fn losses(changes: &[Change], state: &State) -> Vec<String> {
    let renewed = BTreeSet::from_iter(changes.iter().filter_map(|change| match change {
        Change::Acl(AclEntry::Token(new)) => Some(AclId::Token(state.token_by_secret(&new.secret.digest())?.accessor)),
        _ => None,
    }));
    let others = changes.iter().filter(|change| !matches!(change, Change::AclGone(id) if renewed.contains(id)));
    others.filter_map(|change| lost_by(change, state)).collect()
}

/// Names what a change would delete or overwrite. Built-in entries that nobody has changed are no loss.
fn lost_by(change: &Change, state: &State) -> Option<String> {
    let id = match change {
        Change::Key(key, _) => {
            return state.key(key.as_bytes()).map(|_| format!("key {:?}", String::from_utf8_lossy(key.as_bytes())));
        }
        Change::Acl(AclEntry::Token(token)) if state.is_revoked(&Revocation::of(token)) => {
            return Some(format!("the deletion of token {} {:?}", token.accessor, token.description));
        }
        Change::Config(edit) => {
            let (kind, name) = edit.target();
            return state.config_entry(kind, name).map(|old| format!("{kind} {:?}", old.name));
        }
        Change::Acl(entry) => entry.id(),
        Change::AclGone(id) => id.clone(),
        Change::Revoked(_) | Change::TokenChanged(_) => return None,
    };
    match state.acl_entry(&id).filter(AclEntry::is_global)? {
        AclEntry::Token(token) if token.accessor != ANONYMOUS_TOKEN || token.grants != Grants::default() => {
            Some(format!("token {} {:?}", token.accessor, token.description))
        }
        AclEntry::Policy(policy) if built_in_policy_name(policy.id).is_none() => {
            Some(format!("policy {:?}", policy.name))
        }
        AclEntry::Role(role) => Some(format!("role {:?}", role.name)),
        _ => None,
    }
}

#[cfg(test)]
mod tests;
