//! What a caller may do, as a value.
//!
//! A secret leads to a [`Holder`]: the texts of all rules that apply to its token. Those compile to [`Permissions`],
//! which decide without looking at anything else. A node finds them for each request and applies them.

mod filter;
mod holder;

use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use quorate_acl::Authorizer;
pub use quorate_acl::{Access, DefaultPolicy, Resource};
use quorate_state::{ANONYMOUS_TOKEN, Author, Index, State, Topic};
use uuid::Uuid;

pub use filter::{AclFilter, HIDDEN};
pub(crate) use holder::applies_in;
pub use holder::{Holder, rules_of_identities};

use crate::caller::Caller;
use crate::error::{Denial, Refusal, UNCONFIRMED};

/// The gossip tag of a server that says whether it enforces ACLs: `1` or `0`.
pub const ACLS_TAG: &str = "acls";

/// A caller with its permissions at one moment. Equal values get equal answers. Clones are cheap.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Permissions {
    caller: Caller,
    /// `None` if everything is allowed, because ACLs are off or the caller is the node itself.
    held: Option<Arc<Held>>,
}

/// A token's rules, ready to decide.
pub struct Held {
    /// Whose rules they are.
    pub bearer: Bearer,
    /// When the token expires, in milliseconds since the Unix epoch.
    pub expires_ms: Option<u64>,
    /// Differs between different rules.
    pub digest: [u8; 32],
    /// The compiled rules.
    pub authorizer: Arc<Authorizer>,
}

/// Whose permissions they are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Bearer {
    /// The token with this accessor.
    Token(Uuid),
    /// The recovery token of the agent with this name.
    Recovery(Box<str>),
    /// Nobody knows, because no server answers.
    Unknown,
}

impl PartialEq for Held {
    fn eq(&self, other: &Self) -> bool {
        self.digest == other.digest && self.bearer == other.bearer
    }
}

impl Eq for Held {}

impl Hash for Held {
    /// The caller is hashed with it, and seldom has more than one set of rules at a time.
    fn hash<H: Hasher>(&self, _: &mut H) {}
}

impl Permissions {
    /// A caller that may do everything.
    pub fn all(caller: Caller) -> Self {
        Self { caller, held: None }
    }

    /// A caller with these rules.
    pub fn new(caller: Caller, held: Arc<Held>) -> Self {
        Self { caller, held: Some(held) }
    }

    pub fn caller(&self) -> &Caller {
        &self.caller
    }

    /// Whether no rules apply, so that nothing needs checking.
    pub fn is_unlimited(&self) -> bool {
        self.held.is_none()
    }

    /// Whether ACLs are on, and the caller has no token that is known to be valid.
    pub fn is_anonymous(&self) -> bool {
        self.held.as_ref().is_some_and(|held| matches!(held.bearer, Bearer::Token(ANONYMOUS_TOKEN) | Bearer::Unknown))
    }

    /// The accessor of the caller's token.
    pub fn accessor(&self) -> Option<Uuid> {
        match self.held.as_ref()?.bearer {
            Bearer::Token(accessor) => Some(accessor),
            Bearer::Recovery(_) | Bearer::Unknown => None,
        }
    }

    /// The caller as the history records it.
    pub fn author(&self) -> Author {
        match self.accessor() {
            Some(accessor) => Author::Token(accessor),
            None if self.caller.is_itself() => Author::Cluster,
            None => Author::Unknown,
        }
    }

    /// A digest of the rules. Tokens with the same rules have the same one.
    pub fn rules_digest(&self) -> Option<&[u8; 32]> {
        self.held.as_ref().map(|held| &held.digest)
    }

    /// The topics that a change of these permissions touches.
    pub fn topics(&self) -> impl Iterator<Item = Topic> + use<> {
        self.accessor().into_iter().flat_map(|accessor| [Topic::Token(accessor), Topic::Rules])
    }

    /// The last time that these permissions may have changed since their token was created.
    pub fn last_change(&self, state: &State) -> Option<Index> {
        let created = state.token(self.accessor()?).map_or(1, |token| token.stamp.created);
        self.topics().map(|topic| state.last_change(&topic)).max().filter(|&changed| changed > created)
    }

    /// Whether the caller has this access to a name. The name makes no difference for a resource without names.
    pub fn allows(&self, resource: Resource, access: Access, name: impl AsRef<[u8]>) -> bool {
        self.held.as_ref().is_none_or(|held| held.authorizer.allows(resource, access, name))
    }

    /// Whether the caller has this access to every possible name with a prefix.
    pub fn allows_all_under(&self, resource: Resource, access: Access, prefix: impl AsRef<[u8]>) -> bool {
        self.held.as_ref().is_none_or(|held| held.authorizer.allows_all_under(resource, access, prefix))
    }

    /// Whether the caller has this access to at least one possible name.
    pub fn allows_any(&self, resource: Resource, access: Access) -> bool {
        self.held.as_ref().is_none_or(|held| held.authorizer.allows_any(resource, access))
    }

    /// Whether the caller has this access to at least one possible name with a prefix.
    pub fn allows_any_under(&self, resource: Resource, access: Access, prefix: &[u8]) -> bool {
        self.held.as_ref().is_none_or(|held| held.authorizer.allows_any_under(resource, access, prefix))
    }

    /// Decides about an access as a client names it. `None` if the resource has no such access.
    pub fn allows_word(&self, resource: Resource, access: &str, name: &str) -> Option<bool> {
        match (resource, &*access.to_lowercase()) {
            (_, "read") => Some(self.allows(resource, Access::Read, name)),
            (_, "write") => Some(self.allows(resource, Access::Write, name)),
            (Resource::Key, "list") => Some(self.allows(resource, Access::List, name)),
            (Resource::Key, "write-prefix") => Some(self.allows_all_under(resource, Access::Write, name)),
            _ => None,
        }
    }

    /// Whether the caller may read a node.
    pub fn sees_node(&self, name: &str) -> bool {
        self.allows(Resource::Node, Access::Read, name)
    }

    /// Whether the caller may read a service.
    pub fn sees_service(&self, name: &str) -> bool {
        self.allows(Resource::Service, Access::Read, name)
    }

    /// Whether the caller has a token whose rules let it read all services and nodes, as a service identity does. The
    /// default policy doesn't count, since an agent's may differ from its servers'.
    pub fn is_granted_the_catalog(&self) -> bool {
        let reads_all =
            |resource| self.held.as_ref().is_some_and(|it| it.authorizer.grants_all(resource, Access::Read));
        !self.is_anonymous() && reads_all(Resource::Service) && reads_all(Resource::Node)
    }

    /// Whether the caller learns that entries were left out of its answers. One without a token doesn't.
    pub fn learns_of_hidden(&self) -> bool {
        self.caller.token().is_some()
    }

    /// Refuses unless the caller has this access to a name.
    pub fn require(&self, resource: Resource, access: Access, name: impl AsRef<[u8]>) -> Result<(), Refusal> {
        let name = name.as_ref();
        if self.allows(resource, access, name) { Ok(()) } else { Err(self.lacks(resource, access, name)) }
    }

    /// Refuses unless the caller has this access to every possible name with a prefix.
    pub fn require_all_under(&self, resource: Resource, access: Access, prefix: &[u8]) -> Result<(), Refusal> {
        if self.allows_all_under(resource, access, prefix) { Ok(()) } else { Err(self.lacks(resource, access, prefix)) }
    }

    /// The refusal that names the missing permission, in Consul's words.
    pub fn lacks(&self, resource: Resource, access: Access, name: &[u8]) -> Refusal {
        let (accessor, denial): (_, fn(String) -> Denial) = match self.held.as_ref().map(|held| &held.bearer) {
            Some(Bearer::Token(accessor)) => (accessor.to_string(), Denial::Other),
            Some(Bearer::Recovery(node)) => (format!("agent-recovery:{node}"), Denial::Other),
            Some(Bearer::Unknown) | None => (UNCONFIRMED.to_owned(), Denial::UnconfirmedToken),
        };
        let on = match resource.has_names() && !name.is_empty() {
            true => format!(" on \"{}\"", String::from_utf8_lossy(name)),
            false => String::new(),
        };
        let resource = resource.word();
        let access = access.word();
        Refusal::Denied(denial(format!(
            "Permission denied: token with AccessorID '{accessor}' lacks permission '{resource}:{access}'{on}"
        )))
    }
}

impl fmt::Debug for Permissions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Permissions").field(&self.caller).field(&self.held.as_ref().map(|held| &held.bearer)).finish()
    }
}
