//! Tokens, policies, roles, auth methods and binding rules, with an index for each way in which one depends on another.

use std::sync::Arc;

use uuid::Uuid;

use super::deleted_tokens::DeletedTokens;
use crate::redact::is_chosen;
use crate::tables::{Name, Set, Table, fold};
use crate::{
    ANONYMOUS_TOKEN, AclEntry, AclId, AuthMethod, BindingRule, Index, Policy, Role, SecretDigest, Token, TokenRecord,
};

/// The family of ACL entries. Only [`Acl::put`] and [`Acl::remove`] change the tables, which keeps the indices true.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Acl {
    pub(crate) tokens: Table<Uuid, Arc<Token>>,
    pub(crate) policies: Table<Uuid, Arc<Policy>>,
    pub(crate) roles: Table<Uuid, Arc<Role>>,
    pub(crate) methods: Table<Name, Arc<AuthMethod>>,
    pub(crate) rules: Table<Uuid, Arc<BindingRule>>,
    /// The index at which the system was last bootstrapped.
    pub(crate) bootstrapped: Option<Index>,
    pub(crate) deleted: DeletedTokens,
    /// The tokens that came with a different cluster's snapshot. They don't outlast the next restore.
    pub(crate) imported: Set<Uuid>,
    by_secret: Table<SecretDigest, Uuid>,
    /// The tokens whose secret is not a UUID.
    with_chosen_secret: Set<Uuid>,
    by_expiry: Set<(u64, Uuid)>,
    policy_names: Table<Name, Uuid>,
    role_names: Table<Name, Uuid>,
    /// For each entry, those that refer to it. Names of auth methods are folded.
    dependents: Table<AclId, Set<AclId>>,
}

impl Acl {
    pub(crate) fn get(&self, id: &AclId) -> Option<AclEntry> {
        match id {
            AclId::Token(id) => self.tokens.get(id).cloned().map(AclEntry::Token),
            AclId::Policy(id) => self.policies.get(id).cloned().map(AclEntry::Policy),
            AclId::Role(id) => self.roles.get(id).cloned().map(AclEntry::Role),
            AclId::AuthMethod(name) => self.methods.get(&*fold(name)).cloned().map(AclEntry::AuthMethod),
            AclId::BindingRule(id) => self.rules.get(id).cloned().map(AclEntry::BindingRule),
        }
    }

    /// All entries, each after those that it can refer to.
    pub(crate) fn iter(&self) -> impl Iterator<Item = AclEntry> + use<'_> {
        (self.policies.values().cloned().map(AclEntry::Policy))
            .chain(self.roles.values().cloned().map(AclEntry::Role))
            .chain(self.methods.values().cloned().map(AclEntry::AuthMethod))
            .chain(self.rules.values().cloned().map(AclEntry::BindingRule))
            .chain(self.tokens.values().cloned().map(AclEntry::Token))
    }

    pub(crate) fn load(&mut self, record: TokenRecord) {
        match record {
            TokenRecord::Deleted(deleted) => self.deleted.put(deleted),
            TokenRecord::Secret(index, secret) => drop(self.deleted.secrets.insert(index, secret)),
            TokenRecord::Imported(accessor) => drop(self.imported.insert(accessor, ())),
        }
    }

    pub(crate) fn token_by_secret(&self, secret: &SecretDigest) -> Option<&Arc<Token>> {
        self.tokens.get(self.by_secret.get(secret)?)
    }

    /// The secrets that are not UUIDs. They come from a configuration, or from a Consul cluster.
    pub(crate) fn chosen_secrets(&self) -> impl Iterator<Item = &str> {
        self.with_chosen_secret.keys().filter_map(|accessor| Some(&*self.tokens.get(accessor)?.secret.exposed))
    }

    pub(crate) fn policy_named(&self, name: &str) -> Option<&Arc<Policy>> {
        self.policies.get(self.policy_names.get(&*fold(name))?)
    }

    pub(crate) fn role_named(&self, name: &str) -> Option<&Arc<Role>> {
        self.roles.get(self.role_names.get(&*fold(name))?)
    }

    /// The tokens that expire, with the time in milliseconds; the earliest first.
    pub(crate) fn expiries(&self) -> impl Iterator<Item = (u64, Uuid)> + use<'_> {
        self.by_expiry.keys().copied()
    }

    /// The entries that refer to this one.
    pub(crate) fn dependents_of(&self, id: &AclId) -> impl Iterator<Item = &AclId> + use<'_> {
        self.dependents.get(&folded(id)).into_iter().flat_map(Set::keys)
    }

    /// Whether one entry refers to another.
    pub(crate) fn is_linked(&self, from: &AclId, to: &AclId) -> bool {
        self.dependents.get(&folded(to)).is_some_and(|dependents| dependents.get(from).is_some())
    }

    /// The global tokens that an auth method has issued; none for any other entry.
    pub(crate) fn global_tokens_of(&self, id: &AclId) -> Vec<Arc<Token>> {
        Vec::from_iter(self.tokens_of(id).into_iter().filter(|token| !token.is_local))
    }

    /// All tokens that an auth method has issued; none for any other entry.
    pub(crate) fn tokens_of(&self, id: &AclId) -> Vec<Arc<Token>> {
        if !matches!(id, AclId::AuthMethod(_)) {
            return Vec::new();
        }
        let tokens = self.dependents_of(id).filter_map(|id| match id {
            AclId::Token(accessor) => self.tokens.get(accessor),
            _ => None,
        });
        tokens.cloned().collect()
    }

    /// What entries refer to, although it doesn't exist. Only records from outside can leave such references.
    pub(crate) fn missing(&self) -> Vec<AclId> {
        self.dependents.keys().filter(|id| self.get(id).is_none()).cloned().collect()
    }

    /// Whether a different entry has the name or the secret of this one.
    pub(crate) fn is_taken(&self, entry: &AclEntry) -> bool {
        match entry {
            AclEntry::Token(token) => {
                self.by_secret.get(&token.secret.digest()).is_some_and(|other| *other != token.accessor)
            }
            AclEntry::Policy(policy) => self.policy_named(&policy.name).is_some_and(|other| other.id != policy.id),
            AclEntry::Role(role) => self.role_named(&role.name).is_some_and(|other| other.id != role.id),
            AclEntry::AuthMethod(_) | AclEntry::BindingRule(_) => false,
        }
    }

    /// Adds or replaces an entry whose name or secret is not taken.
    pub(crate) fn put(&mut self, entry: AclEntry) {
        let id = entry.id();
        self.remove(&id);
        for target in references(&entry) {
            self.dependents.get_or_default(&target, || target.clone()).insert(id.clone(), ());
        }
        match entry {
            AclEntry::Token(token) => {
                self.by_secret.insert(token.secret.digest(), token.accessor);
                if is_chosen(&token.secret.exposed) && token.accessor != ANONYMOUS_TOKEN {
                    self.with_chosen_secret.insert(token.accessor, ());
                }
                if let Some(expires_ms) = token.expires_ms() {
                    self.by_expiry.insert((expires_ms, token.accessor), ());
                }
                self.tokens.insert(token.accessor, token);
            }
            AclEntry::Policy(policy) => {
                self.policy_names.insert(fold(&policy.name).into(), policy.id);
                self.policies.insert(policy.id, policy);
            }
            AclEntry::Role(role) => {
                self.role_names.insert(fold(&role.name).into(), role.id);
                self.roles.insert(role.id, role);
            }
            AclEntry::AuthMethod(method) => drop(self.methods.insert(fold(&method.name).into(), method)),
            AclEntry::BindingRule(rule) => drop(self.rules.insert(rule.id, rule)),
        }
    }

    /// Removes an entry, but not what refers to it.
    pub(crate) fn remove(&mut self, id: &AclId) -> Option<AclEntry> {
        let entry = self.get(id)?;
        for target in references(&entry) {
            self.dependents.remove_from(&target, id);
        }
        match &entry {
            AclEntry::Token(token) => {
                self.by_secret.remove(&token.secret.digest());
                self.with_chosen_secret.remove(&token.accessor);
                if let Some(expires_ms) = token.expires_ms() {
                    self.by_expiry.remove(&(expires_ms, token.accessor));
                }
                self.tokens.remove(&token.accessor);
            }
            AclEntry::Policy(policy) => {
                self.policy_names.remove(&*fold(&policy.name));
                self.policies.remove(&policy.id);
            }
            AclEntry::Role(role) => {
                self.role_names.remove(&*fold(&role.name));
                self.roles.remove(&role.id);
            }
            AclEntry::AuthMethod(method) => drop(self.methods.remove(&*fold(&method.name))),
            AclEntry::BindingRule(rule) => drop(self.rules.remove(&rule.id)),
        }
        Some(entry)
    }

    /// Ends all references to an entry that is gone, and returns the entries that had one. Links to a policy or a role
    /// are removed. Whatever belongs to an auth method is removed altogether.
    pub(crate) fn release(&mut self, gone: &AclId) -> Vec<AclId> {
        let dependents: Vec<AclId> = self.dependents_of(gone).cloned().collect();
        for id in &dependents {
            let Some(mut entry) = self.remove(id) else { continue };
            match (gone, entry.grants_mut()) {
                (AclId::Policy(gone), Some(grants)) => grants.policies.retain(|link| link.id != *gone),
                (AclId::Role(gone), Some(grants)) => grants.roles.retain(|link| link.id != *gone),
                _ => continue,
            }
            self.put(entry);
        }
        dependents
    }
}

fn folded(id: &AclId) -> AclId {
    match id {
        AclId::AuthMethod(name) => AclId::AuthMethod(fold(name).into_owned()),
        other => other.clone(),
    }
}

/// What an entry refers to.
pub(crate) fn references(entry: &AclEntry) -> impl Iterator<Item = AclId> + use<'_> {
    let method = match entry {
        AclEntry::Token(token) => Some(&token.auth_method).filter(|name| !name.is_empty()),
        AclEntry::BindingRule(rule) => Some(&rule.auth_method),
        _ => None,
    };
    let links = entry.grants().into_iter().flat_map(|grants| {
        let policies = grants.policies.iter().map(|link| AclId::Policy(link.id));
        policies.chain(grants.roles.iter().map(|link| AclId::Role(link.id)))
    });
    links.chain(method.map(|name| AclId::AuthMethod(fold(name).into_owned())))
}
