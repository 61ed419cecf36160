//! Keeps the links of local tokens to a policy or a role that the primary datacenter no longer has.
//!
//! Restoring a snapshot in the primary can bring it back, and those tokens must then work again. So a secondary replaces
//! it with a *placeholder*: an entry with the same id, which grants nothing, and has a name that no client can choose.
//! That needs no new format. Commands treat a placeholder like any other entry, as older releases do. Queries hide it.

use uuid::Uuid;

use crate::{AclEntry, AclId, Grants, Policy, Refusal, Role, State};

/// Valid names have no spaces.
const PREFIX: &str = "deleted ";

impl Policy {
    pub(crate) fn is_placeholder(&self) -> bool {
        self.name.starts_with(PREFIX)
    }
}

impl Role {
    pub(crate) fn is_placeholder(&self) -> bool {
        self.name.starts_with(PREFIX)
    }
}

impl AclEntry {
    pub(crate) fn is_placeholder(&self) -> bool {
        match self {
            Self::Policy(policy) => policy.is_placeholder(),
            Self::Role(role) => role.is_placeholder(),
            Self::Token(_) | Self::AuthMethod(_) | Self::BindingRule(_) => false,
        }
    }
}

impl State {
    /// The ids of all placeholders.
    pub fn placeholders(&self) -> impl Iterator<Item = AclId> + use<'_> {
        let policies = self.acl.policies.values().filter(|it| it.is_placeholder()).map(|it| AclId::Policy(it.id));
        policies.chain(self.acl.roles.values().filter(|it| it.is_placeholder()).map(|it| AclId::Role(it.id)))
    }

    /// The placeholder that must replace this entry if the primary deletes it; `None` if no local token links to it.
    pub fn placeholder_for(&self, id: &AclId) -> Option<AclEntry> {
        let is_local_token = |id: &AclId| matches!(self.acl.get(id), Some(AclEntry::Token(token)) if token.is_local);
        let name = |id: Uuid| format!("{PREFIX}{id}");
        match *id {
            _ if !self.acl.dependents_of(id).any(is_local_token) => None,
            AclId::Policy(id) => Some(AclEntry::Policy(Policy { id, name: name(id), ..Policy::default() }.into())),
            AclId::Role(id) => Some(AclEntry::Role(Role { id, name: name(id), ..Role::default() }.into())),
            AclId::Token(_) | AclId::AuthMethod(_) | AclId::BindingRule(_) => None,
        }
    }

    /// Refuses a client's link to a placeholder, in the words for a link to nothing.
    pub fn check_no_placeholders(&self, grants: &Grants) -> Result<(), Refusal> {
        let policies = grants.policies.iter().map(|link| ("policy", link.id, AclId::Policy(link.id)));
        let mut links = grants.roles.iter().map(|link| ("role", link.id, AclId::Role(link.id))).chain(policies);
        match links.find(|(.., id)| self.acl.get(id).is_some_and(|entry| entry.is_placeholder())) {
            Some((kind, id, _)) => Err(format!("No such ACL {kind} with ID \"{id}\"").into()),
            None => Ok(()),
        }
    }
}
