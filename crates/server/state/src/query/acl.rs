//! Queries about tokens, policies, roles, auth methods and binding rules. Lists are ordered by id, and names match
//! regardless of case. [Placeholders](crate::placeholder) are left out.

use std::sync::Arc;

use uuid::Uuid;

use crate::{AclEntry, AclId, AuthMethod, BindingRule, Index, Policy, Role, SecretDigest, State, Token, fold};

impl State {
    /// The entry with this id.
    pub fn acl_entry(&self, id: &AclId) -> Option<AclEntry> {
        self.acl.get(id).filter(|entry| !entry.is_placeholder())
    }

    /// An entry with the current names in its links.
    pub fn acl_named(&self, mut entry: AclEntry) -> AclEntry {
        if entry.grants().is_some_and(|grants| !grants.policies.is_empty() || !grants.roles.is_empty())
            && let Some(grants) = entry.grants_mut()
        {
            grants.policies.retain(|link| self.policy(link.id).is_some());
            grants.roles.retain(|link| self.role(link.id).is_some());
            for link in &mut grants.policies {
                link.name = self.policy(link.id).map(|policy| policy.name.clone()).unwrap_or_default();
            }
            for link in &mut grants.roles {
                link.name = self.role(link.id).map(|role| role.name.clone()).unwrap_or_default();
            }
        }
        entry
    }

    /// All tokens, including expired ones that are yet to be deleted.
    pub fn tokens(&self) -> impl Iterator<Item = &Arc<Token>> + use<'_> {
        self.acl.tokens.values()
    }

    /// The token with this accessor.
    pub fn token(&self, accessor: Uuid) -> Option<&Arc<Token>> {
        self.acl.tokens.get(&accessor)
    }

    pub fn token_by_secret(&self, secret: &SecretDigest) -> Option<&Arc<Token>> {
        self.acl.token_by_secret(secret)
    }

    /// The token whose secret is this id. People mistake that for its accessor.
    pub fn token_with_secret_id(&self, id: uuid::Uuid) -> Option<&Arc<Token>> {
        let text = id.to_string();
        [text.to_uppercase(), text].iter().find_map(|secret| self.token_by_secret(&SecretDigest::of(secret)))
    }

    /// When the next token expires, in milliseconds since the Unix epoch.
    pub fn next_expiry_ms(&self) -> Option<u64> {
        self.acl.expiries().next().map(|(expires_ms, _)| expires_ms)
    }

    /// The tokens that have expired at this time, the earliest first.
    pub fn expired_tokens(&self, now_ms: u64) -> impl Iterator<Item = &Arc<Token>> + use<'_> {
        let expired = self.acl.expiries().take_while(move |(expires_ms, _)| *expires_ms <= now_ms);
        expired.filter_map(|(_, accessor)| self.token(accessor))
    }

    /// All policies.
    pub fn policies(&self) -> impl Iterator<Item = &Arc<Policy>> + use<'_> {
        self.acl.policies.values().filter(|policy| !policy.is_placeholder())
    }

    /// The policy with this id.
    pub fn policy(&self, id: Uuid) -> Option<&Arc<Policy>> {
        self.acl.policies.get(&id).filter(|policy| !policy.is_placeholder())
    }

    pub fn policy_named(&self, name: &str) -> Option<&Arc<Policy>> {
        self.acl.policy_named(name).filter(|policy| !policy.is_placeholder())
    }

    /// All roles.
    pub fn roles(&self) -> impl Iterator<Item = &Arc<Role>> + use<'_> {
        self.acl.roles.values().filter(|role| !role.is_placeholder())
    }

    /// The role with this id.
    pub fn role(&self, id: Uuid) -> Option<&Arc<Role>> {
        self.acl.roles.get(&id).filter(|role| !role.is_placeholder())
    }

    pub fn role_named(&self, name: &str) -> Option<&Arc<Role>> {
        self.acl.role_named(name).filter(|role| !role.is_placeholder())
    }

    /// All auth methods, by name.
    pub fn auth_methods(&self) -> impl Iterator<Item = &Arc<AuthMethod>> + use<'_> {
        self.acl.methods.values()
    }

    /// The auth method with this name.
    pub fn auth_method(&self, name: &str) -> Option<&Arc<AuthMethod>> {
        self.acl.methods.get(&*fold(name))
    }

    /// All binding rules.
    pub fn binding_rules(&self) -> impl Iterator<Item = &Arc<BindingRule>> + use<'_> {
        self.acl.rules.values()
    }

    /// The binding rules of an auth method.
    pub fn binding_rules_of(&self, method: &str) -> impl Iterator<Item = &Arc<BindingRule>> + use<'_> {
        // They sort before the method's tokens, of which there may be many.
        self.acl.dependents_of(&AclId::AuthMethod(method.to_owned())).map_while(|id| match id {
            AclId::BindingRule(id) => self.acl.rules.get(id),
            _ => None,
        })
    }

    /// The index at which the ACL system was last bootstrapped. Whoever wants to do it again must know it.
    pub fn bootstrapped(&self) -> Option<Index> {
        self.acl.bootstrapped
    }
}
