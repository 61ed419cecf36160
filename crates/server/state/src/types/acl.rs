//! Who may do what: tokens, the policies and roles that they link to, and the ways of logging in.
//!
//! Rules and the settings of auth methods are stored as text. The state neither reads nor checks them; the leader does,
//! before it proposes them.

use std::collections::BTreeMap;
use std::sync::Arc;

use uuid::Uuid;

use super::{Index, Secret, Stamp};

/// The built-in policy that allows everything. It can be renamed, but not changed or deleted.
pub const MANAGEMENT_POLICY: Uuid = Uuid::from_u128(1);
/// The built-in policy that allows reading everything. It is protected in the same way.
pub const READ_ONLY_POLICY: Uuid = Uuid::from_u128(2);
/// The policy with which programs keep working without a token, after their cluster was secured.
pub const OPEN_POLICY: Uuid = Uuid::from_u128(0x6f70_656e_2d61_4363_a573_7300_0000_0001);
/// The name with which that policy is created.
pub const OPEN_POLICY_NAME: &str = "open-access";
/// The accessor of the built-in token for requests that carry none. It can't be deleted.
pub const ANONYMOUS_TOKEN: Uuid = Uuid::from_u128(2);
/// The secret of that token.
pub const ANONYMOUS_SECRET: &str = "anonymous";

/// The name with which a built-in policy is created; `None` for any other policy.
pub fn built_in_policy_name(id: Uuid) -> Option<&'static str> {
    match id {
        MANAGEMENT_POLICY => Some("global-management"),
        READ_ONLY_POLICY => Some("builtin/global-read-only"),
        _ => None,
    }
}

/// A secret, and what its holder may do.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Token {
    /// Its public id.
    pub accessor: Uuid,
    /// What its holder sends. Unique, and never changes.
    pub secret: Secret,
    /// A label, which need not be unique; empty for none.
    pub name: String,
    /// For people to read.
    pub description: String,
    /// What it may do.
    pub grants: Grants,
    /// Whether it is valid only in the datacenter that issued it.
    pub is_local: bool,
    /// The auth method that issued it; empty for none. The token is deleted together with the method.
    pub auth_method: String,
    /// When it was created, in nanoseconds since the Unix epoch.
    pub created_ns: i64,
    /// When it expires, in nanoseconds since the Unix epoch.
    pub expires_ns: Option<i64>,
    /// When it was created and last changed.
    pub stamp: Stamp,
}

impl Token {
    /// What people know it by: its name, or else its description.
    pub fn label(&self) -> &str {
        if self.name.is_empty() { &self.description } else { &self.name }
    }

    /// Whether it has expired at this time, in milliseconds since the Unix epoch.
    pub fn has_expired(&self, now_ms: u64) -> bool {
        self.expires_ms().is_some_and(|expires_ms| expires_ms <= now_ms)
    }

    /// When it expires, in milliseconds since the Unix epoch.
    pub fn expires_ms(&self) -> Option<u64> {
        self.expires_ns.map(|ns| u64::try_from(ns).unwrap_or(0).div_ceil(1_000_000))
    }
}

/// Where the rules of a token or a role come from.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Grants {
    /// Policies. All of them exist, if only as placeholders: deleting one removes the links to it.
    pub policies: Vec<Link>,
    /// Roles, likewise. A role has none.
    pub roles: Vec<Link>,
    /// The services that it stands for.
    pub services: Vec<ServiceIdentity>,
    /// The nodes that it stands for.
    pub nodes: Vec<NodeIdentity>,
    /// Built-in templates of rules, filled in.
    pub templates: Vec<TemplatedPolicy>,
}

/// Refers to a policy or a role.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Link {
    /// Its id. In a command it may be nil; then the name counts.
    pub id: Uuid,
    /// Its name. Names can change, so they are not stored: [`State::acl_named`](crate::State::acl_named) fills them in.
    pub name: String,
}

impl Link {
    /// A link by id.
    pub fn to(id: Uuid) -> Self {
        Self { id, name: String::new() }
    }
}

/// The right to register a service and to discover others.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ServiceIdentity {
    /// The service's name.
    pub service: String,
    /// Where it holds; empty for everywhere.
    pub datacenters: Vec<String>,
}

/// The right to register a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeIdentity {
    /// The node's name.
    pub node: String,
    /// Where it holds.
    pub datacenter: String,
}

/// A built-in template of rules, filled in.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TemplatedPolicy {
    /// The template's name, such as `builtin/service`.
    pub template: String,
    /// The value of its variable `name`; empty if it has none.
    pub name: String,
    /// Where it holds; empty for everywhere.
    pub datacenters: Vec<String>,
}

/// A named set of rules.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Policy {
    pub id: Uuid,
    /// Its name, unique regardless of case.
    pub name: String,
    /// For people to read.
    pub description: String,
    /// The rules, in HCL or JSON.
    pub rules: Arc<str>,
    /// Where it holds; empty for everywhere.
    pub datacenters: Vec<String>,
    /// When it was created and last changed.
    pub stamp: Stamp,
}

/// A named set of grants that many tokens can share.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Role {
    pub id: Uuid,
    /// Its name, unique regardless of case.
    pub name: String,
    /// For people to read.
    pub description: String,
    /// What its tokens may do.
    pub grants: Grants,
    /// When it was created and last changed.
    pub stamp: Stamp,
}

/// A third party whose credentials can be exchanged for a token.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct AuthMethod {
    /// Its name, unique regardless of case.
    pub name: String,
    /// `jwt`, `oidc` or `kubernetes`. It never changes.
    pub kind: String,
    /// A name for people to read.
    pub display_name: String,
    /// For people to read.
    pub description: String,
    /// How long its tokens last, in nanoseconds; 0 for ever.
    pub token_ttl_ns: i64,
    /// `global` if its tokens are valid in all datacenters; otherwise `local` or empty.
    pub token_locality: String,
    /// The template for the names of its tokens; empty for none.
    pub token_name_format: String,
    /// Its settings as a JSON object; empty for none. They may contain credentials.
    pub config: Secret,
    /// When it was created and last changed.
    pub stamp: Stamp,
}

/// Says what those who log in with an auth method are granted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct BindingRule {
    pub id: Uuid,
    /// For people to read.
    pub description: String,
    /// The name of its auth method, which never changes. The rule is deleted together with the method.
    pub auth_method: String,
    /// A filter over the verified identity; empty for all.
    pub selector: String,
    /// What is granted: `service`, `node`, `role`, `policy` or `templated-policy`.
    pub bind_type: String,
    /// The name of what is granted. It may contain `${…}` with fields of the identity.
    pub bind_name: String,
    /// The variables of a templated policy, likewise.
    pub bind_variables: BTreeMap<String, String>,
    /// When it was created and last changed.
    pub stamp: Stamp,
}

/// Any one entry of the ACL system.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum AclEntry {
    Token(Arc<Token>),
    Policy(Arc<Policy>),
    Role(Arc<Role>),
    AuthMethod(Arc<AuthMethod>),
    BindingRule(Arc<BindingRule>),
}

impl AclEntry {
    pub fn id(&self) -> AclId {
        match self {
            Self::Token(token) => AclId::Token(token.accessor),
            Self::Policy(policy) => AclId::Policy(policy.id),
            Self::Role(role) => AclId::Role(role.id),
            Self::AuthMethod(method) => AclId::AuthMethod(method.name.clone()),
            Self::BindingRule(rule) => AclId::BindingRule(rule.id),
        }
    }

    /// Whether it is written in the primary datacenter and holds in all of them.
    pub fn is_global(&self) -> bool {
        match self {
            Self::Token(token) => !token.is_local,
            Self::Policy(_) | Self::Role(_) => true,
            Self::AuthMethod(_) | Self::BindingRule(_) => false,
        }
    }

    /// Whether two entries differ in their stamps at most.
    pub fn is_same_as(&self, other: &Self) -> bool {
        let mut own = self.clone();
        *own.stamp_mut() = other.stamp();
        own == *other
    }

    /// What it grants, if it is a token or a role.
    pub fn grants(&self) -> Option<&Grants> {
        match self {
            Self::Token(token) => Some(&token.grants),
            Self::Role(role) => Some(&role.grants),
            _ => None,
        }
    }

    /// Mutable access to the entry's grants, if it has any. A shared entry is copied first.
    pub fn grants_mut(&mut self) -> Option<&mut Grants> {
        match self {
            Self::Token(token) => Some(&mut Arc::make_mut(token).grants),
            Self::Role(role) => Some(&mut Arc::make_mut(role).grants),
            _ => None,
        }
    }

    pub(crate) fn stamp_mut(&mut self) -> &mut Stamp {
        match self {
            Self::Token(token) => &mut Arc::make_mut(token).stamp,
            Self::Policy(policy) => &mut Arc::make_mut(policy).stamp,
            Self::Role(role) => &mut Arc::make_mut(role).stamp,
            Self::AuthMethod(method) => &mut Arc::make_mut(method).stamp,
            Self::BindingRule(rule) => &mut Arc::make_mut(rule).stamp,
        }
    }

    /// When it was created and last changed.
    pub fn stamp(&self) -> Stamp {
        match self {
            Self::Token(token) => token.stamp,
            Self::Policy(policy) => policy.stamp,
            Self::Role(role) => role.stamp,
            Self::AuthMethod(method) => method.stamp,
            Self::BindingRule(rule) => rule.stamp,
        }
    }
}

impl From<Token> for AclEntry {
    fn from(token: Token) -> Self {
        Self::Token(token.into())
    }
}

impl From<Policy> for AclEntry {
    fn from(policy: Policy) -> Self {
        Self::Policy(policy.into())
    }
}

impl From<Role> for AclEntry {
    fn from(role: Role) -> Self {
        Self::Role(role.into())
    }
}

/// Names one entry of the ACL system.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum AclId {
    Policy(Uuid),
    Role(Uuid),
    /// An auth method, by its name.
    AuthMethod(String),
    BindingRule(Uuid),
    /// A token, by its accessor.
    Token(Uuid),
}

/// A change to the ACL system. Stamps are ignored. Whatever writes an entry is answered with
/// [`Response::Acl`](crate::Response::Acl), everything else with [`Response::Done`](crate::Response::Done).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AclOperation {
    /// Add an entry; an error if its id, name or secret is taken.
    Create(AclEntry),
    /// Replace an entry; an error if there is none, or if something that never changes would change.
    Update(AclEntry),
    /// Delete an entry and all that depends on it; no error if there is none.
    Delete(AclId),
    /// Add the first management token. That works once; after that, only with the index of the last time.
    Bootstrap(Arc<Token>, Option<Index>),
    /// Delete tokens that have expired by the state's clock, at most [`EXPIRED_TOKENS_MAX`] of them.
    Expire,
}

/// The most tokens that one command deletes because they have expired, so that applying it stays short.
pub const EXPIRED_TOKENS_MAX: usize = 128;
