//! Queries about tokens, policies, roles, auth methods and binding rules.

use std::collections::BTreeSet;
use std::sync::Arc;

use quorate_acl::Template;
use quorate_state::{AclEntry, AclId, Grants, State, Token, Topic, fold, parse_id};
use uuid::Uuid;

use crate::InvalidRequest;
use crate::permissions::AclFilter;

/// A query about the ACL system. Answered by [`Answer::Acl`](super::Answer::Acl).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum AclQuery {
    Entry(AclId),
    PolicyNamed(String),
    RoleNamed(String),
    /// The caller's own token, with its secret.
    OwnToken,
    /// A token, then its roles, then its policies and theirs.
    Expanded(Uuid),
    /// The tokens that match.
    Tokens(TokenFilter),
    /// All policies.
    Policies,
    /// All roles, or those that link to a policy.
    Roles(Option<Uuid>),
    /// All auth methods.
    AuthMethods,
    /// The binding rules of an auth method; all if its name is empty.
    BindingRules(String),
}

/// Which tokens are listed. What is empty matches all.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct TokenFilter {
    /// A policy or a role that they link to, or the auth method that issued them.
    pub depending_on: Option<AclId>,
    /// A service whose identity they have.
    pub service: String,
}

impl AclQuery {
    /// The id by which an entry of this kind is looked up. The error doesn't repeat the text, which may be a secret.
    pub fn parse_id(text: &str, kind: &str) -> Result<Uuid, InvalidRequest> {
        let problem =
            if text.len() == uuid::fmt::Hyphenated::LENGTH { "Invalid UUID" } else { "UUID must be 36 characters" };
        parse_id(text).ok_or_else(|| format!("failed acl {kind} lookup: index error: {problem}").into())
    }

    /// A token, then its roles, then its policies and theirs.
    pub fn expand(token: &Arc<Token>, state: &State) -> Vec<AclEntry> {
        let roles: Vec<_> = token.grants.roles.iter().filter_map(|link| state.role(link.id)).collect();
        let links = token.grants.policies.iter().chain(roles.iter().flat_map(|role| &role.grants.policies));
        let ids: BTreeSet<Uuid> = links.map(|link| link.id).collect();
        let policies = ids.into_iter().filter_map(|id| state.policy(id).cloned()).map(AclEntry::Policy);
        let roles = roles.into_iter().cloned().map(AclEntry::Role);
        std::iter::once(AclEntry::Token(token.clone())).chain(roles).chain(policies).collect()
    }

    /// Links show the current names of policies and roles, so whatever has links depends on those, too.
    pub(super) fn topics(&self) -> Vec<Topic> {
        match self {
            Self::Entry(AclId::Token(accessor)) | Self::Expanded(accessor) => {
                vec![Topic::Token(*accessor), Topic::Rules]
            }
            Self::OwnToken | Self::Tokens(_) => vec![Topic::Tokens, Topic::Rules],
            Self::Entry(AclId::Policy(_) | AclId::Role(_))
            | Self::PolicyNamed(_)
            | Self::RoleNamed(_)
            | Self::Policies
            | Self::Roles(_) => vec![Topic::Rules],
            Self::Entry(AclId::AuthMethod(_) | AclId::BindingRule(_)) | Self::AuthMethods | Self::BindingRules(_) => {
                vec![Topic::Logins]
            }
        }
    }

    /// Whether the answer has to look at more than `limit` entries.
    pub(super) fn has_more_than(&self, limit: usize, state: &State) -> bool {
        // Entries with links are copied, which takes as long as looking at several others.
        const COPIED: usize = 8;
        match self {
            Self::Entry(_) | Self::PolicyNamed(_) | Self::RoleNamed(_) | Self::OwnToken | Self::Expanded(_) => false,
            Self::Tokens(_) => state.tokens().nth(limit / COPIED).is_some(),
            Self::Roles(_) => state.roles().nth(limit / COPIED).is_some(),
            Self::Policies => state.policies().nth(limit).is_some(),
            Self::AuthMethods => state.auth_methods().nth(limit).is_some(),
            Self::BindingRules(_) => state.binding_rules().nth(limit).is_some(),
        }
    }

    pub(super) fn answer(&self, state: &State, acl_filter: &AclFilter<'_>) -> Vec<AclEntry> {
        let entries: Vec<AclEntry> = match self {
            Self::OwnToken => {
                let accessor =
                    acl_filter.permissions().accessor().filter(|_| acl_filter.permissions().caller().token().is_some());
                let token = accessor.and_then(|accessor| state.acl_entry(&AclId::Token(accessor)));
                return token.map(|token| state.acl_named(token)).into_iter().collect();
            }
            Self::Entry(id) => state.acl_entry(id).into_iter().collect(),
            Self::PolicyNamed(name) => state.policy_named(name).cloned().map(AclEntry::Policy).into_iter().collect(),
            Self::RoleNamed(name) => state.role_named(name).cloned().map(AclEntry::Role).into_iter().collect(),
            Self::Expanded(accessor) => state.token(*accessor).map(|it| Self::expand(it, state)).unwrap_or_default(),
            Self::Tokens(filter) => {
                state.tokens().filter(|token| filter.matches(token)).cloned().map(AclEntry::Token).collect()
            }
            Self::Policies => state.policies().cloned().map(AclEntry::Policy).collect(),
            Self::Roles(policy) => {
                let roles = state.roles().filter(|role| policy.is_none_or(|id| has_policy(&role.grants, id)));
                roles.cloned().map(AclEntry::Role).collect()
            }
            Self::AuthMethods => state.auth_methods().cloned().map(AclEntry::AuthMethod).collect(),
            Self::BindingRules(method) if method.is_empty() => {
                state.binding_rules().cloned().map(AclEntry::BindingRule).collect()
            }
            Self::BindingRules(method) => state.binding_rules_of(method).cloned().map(AclEntry::BindingRule).collect(),
        };
        entries.into_iter().map(|entry| acl_filter.redacted(state.acl_named(entry))).collect()
    }
}

impl TokenFilter {
    /// Whether a token is listed.
    pub fn matches(&self, token: &Token) -> bool {
        let Grants { roles, services, templates, .. } = &token.grants;
        let depends = match &self.depending_on {
            None => true,
            Some(AclId::Policy(id)) => has_policy(&token.grants, *id),
            Some(AclId::Role(id)) => roles.iter().any(|link| link.id == *id),
            Some(AclId::AuthMethod(name)) => fold(name) == fold(&token.auth_method),
            Some(AclId::BindingRule(_) | AclId::Token(_)) => false,
        };
        let templated = templates.iter().filter(|it| it.template == Template::SERVICE.name).map(|it| &it.name);
        let mut names = services.iter().map(|it| &it.service).chain(templated);
        depends && (self.service.is_empty() || names.any(|name| *name == self.service))
    }
}

fn has_policy(grants: &Grants, id: Uuid) -> bool {
    grants.policies.iter().any(|link| link.id == id)
}
