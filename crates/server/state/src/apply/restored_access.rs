//! Who has access after a restore: nobody who was shut out before it, and all agents and operators who had it.

use std::collections::BTreeSet;
use std::sync::Arc;

use uuid::Uuid;

use crate::tables::{Acl, references};
use crate::{
    ANONYMOUS_TOKEN, AclEntry, AclId, Author, Grants, Index, Key, KeyOperation, KeyVerb, Link, MANAGEMENT_POLICY,
    OPEN_POLICY, Replacement, RestoreSource, SERVER_SERVICE, State, Token, built_in_policy_name,
};

/// The templates whose rules are meant for agents.
const AGENT_TEMPLATES: [&str; 2] = ["builtin/node", "builtin/dns"];
/// How much of a name stays if it needs a suffix. Roles and policies allow 128 bytes at least.
const NAME_BYTES_KEPT: usize = 119;

impl State {
    /// Whether anybody has stored anything, besides what a new cluster needs to run. The services on servers don't count:
    /// they are there from the first start, and their agents register them again. Nor do copies from other datacenters.
    pub fn has_data(&self) -> bool {
        let management = BTreeSet::from([MANAGEMENT_POLICY]);
        let is_own = |entry: &AclEntry| match entry {
            _ if entry.is_global() && self.has_read_only_acls() => false,
            AclEntry::Token(token) => token.accessor != ANONYMOUS_TOKEN && !gives_access(&token.grants, &management),
            AclEntry::Policy(policy) => built_in_policy_name(policy.id).is_none() && policy.id != OPEN_POLICY,
            AclEntry::Role(_) | AclEntry::AuthMethod(_) | AclEntry::BindingRule(_) => true,
        };
        let is_writable =
            |key: &Key| self.check_writable(&KeyOperation { key: key.clone(), verb: KeyVerb::Delete }).is_ok();
        self.keys_under(b"").any(|(key, _)| is_writable(key))
            || self.services().any(|service| self.service_on(&service.node, SERVER_SERVICE).is_none())
            || self.config_entries().next().is_some() && !self.has_read_only_config()
            || self.queries().next().is_some()
            || self.documents().next().is_some()
            || self.acl.iter().any(|entry| is_own(&entry))
    }

    /// Removes the tokens that were deleted here, unless they are to be revived.
    pub(super) fn leave_out_deleted_tokens(&self, restored: &mut Self, replacement: &Replacement, index: Index) {
        // If nothing but deletions has removed tokens since, each one that is gone was deleted. That also covers those
        // that aren't remembered.
        let only_deletions = matches!(replacement.source, RestoreSource::Staged { is_own: true, .. })
            && (self.restored()..=self.index()).contains(&restored.index());
        let saved = restored.acl.clone();
        let acl = Arc::make_mut(&mut restored.acl);
        acl.deleted = self.acl.deleted.clone();
        for token in saved.tokens.values().filter(|token| self.token_by_secret(&token.secret.digest()).is_none()) {
            if token.accessor == ANONYMOUS_TOKEN || !(only_deletions || acl.deleted.contains(token)) {
                continue;
            }
            // A revived token is remembered too, so that it is deleted again after a rollback.
            acl.deleted.add(token, index);
            if !replacement.revives_tokens {
                acl.remove(&AclId::Token(token.accessor));
            }
        }
    }

    /// Locks out neither the agents nor the operators, and lets nobody bootstrap the ACLs. The archive may be older than
    /// they are, of a different cluster, or of one without ACLs.
    pub(super) fn pass_access_to(&self, restored: &mut Self, replacement: &Replacement, author: Author) {
        let acl = Arc::make_mut(&mut restored.acl);
        acl.bootstrapped = acl.bootstrapped.or(self.acl.bootstrapped);
        let is_foreign = matches!(replacement.source, RestoreSource::Staged { is_own: false, .. });
        let was_imported = |accessor: &Uuid| self.acl.imported.get(accessor).is_some();
        let is_rollback = matches!(replacement.source, RestoreSource::Kept(_));
        let is_imported = |token: &&Arc<Token>| match is_foreign {
            true if self.token(token.accessor).is_none_or(|now| now.grants != token.grants) => true,
            // A kept state has its own marks.
            _ => !is_rollback && was_imported(&token.accessor),
        };
        for accessor in Vec::from_iter(acl.tokens.values().filter(is_imported).map(|token| token.accessor)) {
            acl.imported.insert(accessor, ());
        }

        let policies = BTreeSet::from_iter(replacement.access_policies.iter().copied());
        let is_access = |token: &&Arc<Token>| {
            let roles = token.grants.roles.iter().filter_map(|link| self.role(link.id));
            std::iter::once(&token.grants).chain(roles.map(|role| &role.grants)).any(|it| gives_access(it, &policies))
        };
        // A rollback takes back what the restore has granted, whatever was done to those tokens since.
        let came_with_restore = |token: &Token| {
            let is_imported = was_imported(&token.accessor) && acl.imported.get(&token.accessor).is_none();
            is_rollback
                && (is_imported || self.acl.deleted.contains(token) && acl.tokens.get(&token.accessor).is_none())
        };
        let own = || self.tokens().filter(|token| !came_with_restore(token));
        let lacking = own().filter(|it| acl.tokens.get(&it.accessor).is_none() && !was_imported(&it.accessor));
        let lacking = Vec::from_iter(lacking.filter(is_access).map(|token| token.accessor));
        // These stay as they are now, even if the archive has them. An update may have taken permissions away.
        let was_updated = |now: &&Arc<Token>| {
            acl.tokens.get(&now.accessor).is_some_and(|saved| saved.stamp.modified < now.stamp.modified)
        };
        let updated = own().filter(|_| !is_foreign && !replacement.revives_tokens).filter(was_updated);
        let updated = Vec::from_iter(updated.map(|token| token.accessor));
        let of_nodes = self.roster.iter().flat_map(|roster| roster.nodes.values().map(|node| node.id));
        let of_author = if let Author::Token(accessor) = author { Some(accessor) } else { None };
        for accessor in lacking.into_iter().chain(updated).chain(of_nodes).chain(of_author) {
            carry_over(&AclId::Token(accessor), &self.acl, acl);
        }
        if self.roster.is_some() {
            self.pass_open_access_to(acl);
        }
    }

    /// Programs without a token keep the access that they have now. They neither lose it nor get it back.
    fn pass_open_access_to(&self, acl: &mut Acl) {
        acl.remove(&AclId::Policy(OPEN_POLICY));
        acl.release(&AclId::Policy(OPEN_POLICY));
        let is_open = |link: &Link| link.id == OPEN_POLICY;
        let Some(now) = self.token(ANONYMOUS_TOKEN).filter(|token| token.grants.policies.iter().any(is_open)) else {
            return;
        };
        carry_over(&AclId::Policy(OPEN_POLICY), &self.acl, acl);
        let bare = || Token { grants: Grants::default(), ..Token::clone(now) };
        let mut anonymous = acl.tokens.get(&ANONYMOUS_TOKEN).map_or_else(bare, |token| Token::clone(token));
        anonymous.grants.policies.push(Link::to(OPEN_POLICY));
        acl.put(AclEntry::Token(anonymous.into()));
    }
}

/// Whether an agent or an operator may depend on these grants, not counting their roles.
fn gives_access(grants: &Grants, access_policies: &BTreeSet<Uuid>) -> bool {
    !grants.nodes.is_empty()
        || grants.templates.iter().any(|it| AGENT_TEMPLATES.contains(&&*it.template))
        || grants.policies.iter().any(|link| access_policies.contains(&link.id))
}

/// Copies an entry, with what it depends on as far as that is missing.
fn carry_over(id: &AclId, from: &Acl, to: &mut Acl) {
    let Some(mut entry) = from.get(id) else { return };
    if to.is_taken(&entry) {
        rename(&mut entry);
    }
    // If it is a token, the archive has its secret under a different accessor.
    if to.is_taken(&entry) {
        return;
    }
    to.put(entry.clone());
    // Nobody can log in with a method that has no rules.
    let rules = from.dependents_of(id).take_while(|id| matches!(id, AclId::BindingRule(_))).cloned();
    for needed in references(&entry).chain(rules) {
        if to.get(&needed).is_none() {
            carry_over(&needed, from, to);
        }
    }
}

/// Adds the start of its id to the name of a policy or a role.
fn rename(entry: &mut AclEntry) {
    let (id, name) = match entry {
        AclEntry::Policy(policy) => (policy.id, &mut Arc::make_mut(policy).name),
        AclEntry::Role(role) => (role.id, &mut Arc::make_mut(role).name),
        AclEntry::Token(_) | AclEntry::AuthMethod(_) | AclEntry::BindingRule(_) => return,
    };
    *name = format!("{}-{:08x}", &name[..name.floor_char_boundary(NAME_BYTES_KEPT)], id.as_fields().0);
}
