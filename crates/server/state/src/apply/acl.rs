//! Writes and deletes tokens, policies, roles, auth methods and binding rules.
//!
//! Only what depends on other entries is checked here: that names and secrets are unique, that links lead somewhere, and
//! that what never changes stays. The errors are Consul's.

use std::collections::BTreeSet;
use std::sync::Arc;

use uuid::Uuid;

use crate::apply::Outcome;
use crate::effects::Effects;
use crate::history::{Action, Event, Log};
use crate::{
    ANONYMOUS_TOKEN, AclEntry, AclId, AclOperation, BindingRule, EXPIRED_TOKENS_MAX, FORMAT_OF_ROLLBACKS, Grants,
    Index, Link, MANAGEMENT_POLICY, Policy, Refusal, Response, Revocation, SecretDigest, Stamp, State, Token, Topic,
    built_in_policy_name, parse_id,
};
use crate::{quote, upgrade};

impl State {
    pub(super) fn apply_acl(&mut self, operation: AclOperation, effects: &mut Effects) -> Response {
        if let Err(refusal) = self.check_acls_writable(&operation) {
            return Response::Refused(refusal);
        }
        let written = match operation {
            AclOperation::Create(entry) => self.create_acl(entry, effects).map(Some),
            AclOperation::Update(entry) => self.update_acl(entry, effects).map(Some),
            AclOperation::Bootstrap(token, reset) => self.bootstrap(token, reset, effects).map(Some),
            AclOperation::Delete(id) => self.delete_acl(&id, effects).map(|()| None),
            AclOperation::Expire => self.expire_tokens(effects).map(|()| None),
        };
        match written {
            Ok(Some(entry)) => Response::Acl(self.acl_named(entry)),
            Ok(None) => Response::Done,
            Err(refusal) => Response::Refused(refusal),
        }
    }

    /// Why the ACL system can't be bootstrapped with this reset index, if it can't.
    pub fn check_bootstrap(&self, reset: Option<Index>) -> Result<(), Refusal> {
        match (self.acl.bootstrapped, reset) {
            (Some(last), None) => Err(format!("ACL bootstrap no longer allowed (reset index: {last})").into()),
            (Some(last), Some(given)) if given != last => {
                Err(format!("Invalid bootstrap reset index (specified {given}, reset index: {last})").into())
            }
            _ => Ok(()),
        }
    }

    fn bootstrap(&mut self, token: Arc<Token>, reset: Option<Index>, effects: &mut Effects) -> Outcome<AclEntry> {
        self.check_bootstrap(reset)?;
        let token = self.create_acl(AclEntry::Token(token), effects)?;
        Arc::make_mut(&mut self.acl).bootstrapped = Some(effects.index);
        Ok(token)
    }

    pub(super) fn create_acl(&mut self, mut entry: AclEntry, effects: &mut Effects) -> Outcome<AclEntry> {
        // An accessor that is used again must not look like the token that was revoked.
        while let AclEntry::Token(token) = &mut entry
            && let Some(later_ns) =
                self.federated.covering(&Revocation::of(token)).and_then(|it| it.created_ns.checked_add(1))
        {
            Arc::make_mut(token).created_ns = later_ns;
        }
        match &entry {
            AclEntry::Token(token) => self.check_new_token(token)?,
            _ if self.acl.get(&entry.id()).is_some() => return Err("it was created just now; try again".into()),
            AclEntry::Policy(policy) if self.acl.is_taken(&entry) => {
                return Err(format!("Invalid Policy: A Policy with Name {} already exists", quote(&policy.name)).into());
            }
            AclEntry::Role(role) if self.acl.is_taken(&entry) => {
                return Err(format!("Invalid Role: A Role with Name {} already exists", quote(&role.name)).into());
            }
            AclEntry::BindingRule(rule) => self.check_method(&rule.auth_method)?,
            _ => {}
        }
        self.store_acl(entry, effects.index, effects)
    }

    /// An accessor is public, so it must not be anybody's secret either.
    fn check_new_token(&self, token: &Token) -> Outcome {
        let is_in_use = |text: &str| {
            self.token_by_secret(&SecretDigest::of(text)).is_some()
                || parse_id(text).is_some_and(|id| self.token(id).is_some())
        };
        if is_in_use(&token.accessor.to_string()) {
            return Err("Invalid Token: AccessorID is already in use".into());
        }
        if is_in_use(&token.secret.exposed) || parse_id(&token.secret.exposed) == Some(token.accessor) {
            return Err("Invalid Token: SecretID is already in use".into());
        }
        if token.auth_method.is_empty() { Ok(()) } else { self.check_method(&token.auth_method) }
    }

    fn check_method(&self, name: &str) -> Outcome {
        self.auth_method(name)
            .map(drop)
            .ok_or_else(|| format!("cannot find auth method with name {}", quote(name)).into())
    }

    pub(super) fn update_acl(&mut self, mut entry: AclEntry, effects: &mut Effects) -> Outcome<AclEntry> {
        let has_expired = |old: &AclEntry| matches!(old, AclEntry::Token(old) if old.has_expired(self.clock_ms()));
        let old = self.acl.get(&entry.id()).filter(|old| !has_expired(old)).ok_or_else(|| not_found(&entry.id()))?;
        let is_taken = self.acl.is_taken(&entry);
        match (&mut entry, &old) {
            (AclEntry::Token(token), AclEntry::Token(old)) => carry_over_token(Arc::make_mut(token), old)?,
            (AclEntry::Policy(policy), _) if is_taken => {
                return Err(format!("Invalid Policy: A policy with name {} already exists", quote(&policy.name)).into());
            }
            (AclEntry::Policy(policy), AclEntry::Policy(old)) => self.check_built_in(policy, old)?,
            (AclEntry::Role(role), _) if is_taken => {
                return Err(format!("Invalid Role: A role with name {} already exists", quote(&role.name)).into());
            }
            (AclEntry::AuthMethod(method), AclEntry::AuthMethod(old)) if method.kind != old.kind => {
                return Err("the Type field of an Auth Method is immutable".into());
            }
            (AclEntry::BindingRule(rule), AclEntry::BindingRule(old)) => check_same_method(rule, old)?,
            _ => {}
        }
        self.store_acl(entry, old.stamp().created, effects)
    }

    fn store_acl(&mut self, mut entry: AclEntry, created: Index, effects: &mut Effects) -> Outcome<AclEntry> {
        if let Some(grants) = entry.grants_mut() {
            self.resolve_links(grants)?;
        }
        *entry.stamp_mut() = Stamp { created, modified: effects.index };
        touch(&entry.id(), effects);
        note_written(&entry, self.acl.get(&entry.id()), effects);
        let acl = Arc::make_mut(&mut self.acl);
        if let AclEntry::Token(token) = &entry {
            acl.deleted.remove(token);
        }
        acl.put(entry.clone());
        Ok(entry)
    }

    fn resolve_links(&self, grants: &mut Grants) -> Outcome {
        let acl = &self.acl;
        grants.roles = resolved(&grants.roles, "role", |link| {
            if link.id.is_nil() { acl.role_named(&link.name) } else { acl.roles.get(&link.id) }.map(|role| role.id)
        })?;
        grants.policies = resolved(&grants.policies, "policy", |link| {
            if link.id.is_nil() { acl.policy_named(&link.name) } else { acl.policies.get(&link.id) }.map(|it| it.id)
        })?;
        Ok(())
    }

    /// The original name of a policy that can't be deleted, and whose rules can't change.
    fn protected_policy(&self, id: Uuid) -> Option<&'static str> {
        built_in_policy_name(id).filter(|_| id == MANAGEMENT_POLICY || self.follows(upgrade::MESH))
    }

    fn check_built_in(&self, policy: &Policy, old: &Policy) -> Outcome {
        match self.protected_policy(policy.id) {
            Some(name) if !policy.datacenters.is_empty() => {
                Err(format!("Changing the Datacenters of the builtin {name} policy is not permitted").into())
            }
            Some(name) if policy.rules != old.rules => {
                Err(format!("Changing the Rules for the builtin {name} policy is not permitted").into())
            }
            _ => Ok(()),
        }
    }

    pub(super) fn delete_acl(&mut self, id: &AclId, effects: &mut Effects) -> Outcome {
        if let AclId::Policy(id) = id
            && let Some(name) = self.protected_policy(*id)
        {
            return Err(format!("Delete operation not permitted on the builtin {name} policy").into());
        }
        match id {
            AclId::Token(ANONYMOUS_TOKEN) => Err("Delete operation not permitted on the anonymous token".into()),
            AclId::Token(accessor) if self.token(*accessor).is_none() => {
                self.revoke_unknown(*accessor, effects);
                Ok(())
            }
            _ => {
                self.remove_acl(id, effects);
                Ok(())
            }
        }
    }

    fn remove_acl(&mut self, id: &AclId, effects: &mut Effects) {
        let Some(entry) = self.acl.get(id) else { return };
        let linked_from = || self.acl.dependents_of(id).cloned().collect();
        effects.note(|| Event::of_acl(&entry, Action::Deleted).replacing(&entry, linked_from));
        self.remember_deletion(&entry, effects.index);
        let global_tokens = match entry {
            AclEntry::Token(token) if !token.is_local => vec![token],
            _ => self.acl.global_tokens_of(id),
        };
        let acl = Arc::make_mut(&mut self.acl);
        acl.remove(id);
        touch(id, effects);
        // Whoever shows links already watches policies and roles, so losing a link touches nothing more.
        let released = acl.release(id);
        released.iter().filter(|_| matches!(id, AclId::AuthMethod(_))).for_each(|id| touch(id, effects));
        for token in global_tokens {
            match self.has_read_only_acls() {
                // It is from the primary's auth method of the same name.
                true => Arc::make_mut(&mut self.acl).put(AclEntry::Token(token)),
                false => self.revoke(Revocation::of(&token), effects),
            }
        }
    }

    /// Remembers the tokens that go with an entry.
    fn remember_deletion(&mut self, entry: &AclEntry, index: Index) {
        if !self.follows(FORMAT_OF_ROLLBACKS) {
            return;
        }
        let keeps_values = self.history().is_some_and(|history| history.settings().keeps_values);
        let issued = self.acl.tokens_of(&entry.id());
        let deleted = &mut Arc::make_mut(&mut self.acl).deleted;
        issued.iter().for_each(|token| deleted.add(token, index));
        if let AclEntry::Token(token) = entry {
            deleted.add(token, index);
            if keeps_values && token.auth_method.is_empty() {
                deleted.secrets.insert(index, token.secret.clone());
            }
        }
    }

    /// Forgets the secrets of deleted tokens as soon as the history has forgotten the rest of them.
    pub(crate) fn forget_deleted_secrets(&mut self) {
        while let Some((&index, _)) = self.acl.deleted.secrets.first()
            && self.history().is_none_or(|it| !it.settings().keeps_values || index <= it.horizon(Log::Acl).index)
        {
            Arc::make_mut(&mut self.acl).deleted.secrets.remove(&index);
        }
    }

    fn expire_tokens(&mut self, effects: &mut Effects) -> Outcome {
        let expired = self.acl.expiries().take_while(|(expires_ms, _)| *expires_ms <= self.clock_ms());
        for (_, accessor) in expired.take(EXPIRED_TOKENS_MAX).collect::<Vec<_>>() {
            let Some(token) = Arc::make_mut(&mut self.acl).remove(&AclId::Token(accessor)) else { continue };
            touch(&AclId::Token(accessor), effects);
            effects.note(|| Event::of_acl(&token, Action::Deleted));
        }
        Ok(())
    }
}

/// Adds an entry that has its new stamp to the history, with the one that it replaces.
pub(super) fn note_written(entry: &AclEntry, old: Option<AclEntry>, effects: &mut Effects) {
    let action = if entry.stamp().created == effects.index { Action::Created } else { Action::Changed };
    effects.note(|| match old {
        Some(old) => Event::of_acl(entry, action).replacing(&old, Vec::new),
        None => Event::of_acl(entry, action),
    });
}

pub(super) fn touch(id: &AclId, effects: &mut Effects) {
    match id {
        AclId::Token(accessor) => {
            effects.touch(Topic::Token(*accessor));
            effects.touch(Topic::Tokens);
        }
        AclId::Policy(_) | AclId::Role(_) => effects.touch(Topic::Rules),
        AclId::AuthMethod(_) | AclId::BindingRule(_) => effects.touch(Topic::Logins),
    }
}

fn not_found(id: &AclId) -> String {
    match id {
        AclId::Token(id) => format!("Cannot find token \"{id}\""),
        AclId::Policy(id) => format!("cannot find policy {id}"),
        AclId::Role(id) => format!("cannot find role {id}"),
        AclId::AuthMethod(name) => format!("cannot find auth method with name {}", quote(name)),
        AclId::BindingRule(id) => format!("cannot find binding rule {id}"),
    }
}

/// Resolves links to their ids, and drops duplicates.
fn resolved(links: &[Link], kind: &str, find: impl Fn(&Link) -> Option<Uuid>) -> Outcome<Vec<Link>> {
    let mut seen = BTreeSet::new();
    let mut resolved = Vec::new();
    for link in links {
        let id = find(link).ok_or_else(|| match link.id.is_nil() {
            true => format!("No such ACL {kind} with name {}", quote(&link.name)),
            false => format!("No such ACL {kind} with ID \"{}\"", link.id),
        })?;
        resolved.extend(seen.insert(id).then(|| Link::to(id)));
    }
    Ok(resolved)
}

/// Keeps what never changes. An update may leave it out, or repeat it.
fn carry_over_token(token: &mut Token, old: &Token) -> Outcome {
    let accessor = token.accessor;
    if !token.secret.exposed.is_empty() && token.secret.digest() != old.secret.digest() {
        return Err("Changing a token's SecretID is not permitted".into());
    }
    if token.is_local != old.is_local {
        return Err(format!("Cannot toggle local mode of {accessor}").into());
    }
    if !token.auth_method.is_empty() && token.auth_method != old.auth_method {
        return Err(format!("Cannot change AuthMethod of {accessor}").into());
    }
    if token.expires_ns.is_some() && token.expires_ns != old.expires_ns {
        return Err(format!("Cannot change expiration time of {accessor}").into());
    }
    let description = std::mem::take(&mut token.description);
    let grants = std::mem::take(&mut token.grants);
    *token = Token { name: std::mem::take(&mut token.name), description, grants, ..old.clone() };
    Ok(())
}

fn check_same_method(rule: &BindingRule, old: &BindingRule) -> Outcome {
    match rule.auth_method == old.auth_method {
        true => Ok(()),
        false => Err("the AuthMethod field of an Binding Rule is immutable".into()),
    }
}
