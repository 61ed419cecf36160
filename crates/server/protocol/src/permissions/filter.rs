//! Leaves out of an answer what its caller may not read, and remembers whether there was any.

use std::cell::Cell;
use std::sync::Arc;

use quorate_state::{AclEntry, Check, Key, Node, PreparedQuery, Service, Session, Token, TxnResult};

use super::Access::{Read, Write};
use super::{Permissions, Resource};

/// What stands for a secret that the caller may not see.
pub const HIDDEN: &str = "<hidden>";

/// Filters the entries of one answer. Each method says whether an entry may be shown.
pub struct AclFilter<'a> {
    permissions: &'a Permissions,
    has_hidden: Cell<bool>,
}

impl<'a> AclFilter<'a> {
    /// A filter that has hidden nothing yet.
    pub fn new(permissions: &'a Permissions) -> Self {
        Self { permissions, has_hidden: Cell::new(false) }
    }

    /// The permissions that it applies.
    pub fn permissions(&self) -> &'a Permissions {
        self.permissions
    }

    /// Whether to report to the caller that something was left out.
    pub fn is_filtered(&self) -> bool {
        self.has_hidden.get() && self.permissions.learns_of_hidden()
    }

    /// Notes whether code that asks the permissions itself has left something out.
    pub(crate) fn note(&self, has_hidden: bool) {
        self.has_hidden.set(self.has_hidden.get() || has_hidden);
    }

    /// Anything that needs one permission to read.
    pub fn shows(&self, resource: Resource, name: impl AsRef<[u8]>) -> bool {
        let is_shown = self.permissions.allows(resource, Read, name);
        self.note(!is_shown);
        is_shown
    }

    pub fn key(&self, key: &Key) -> bool {
        self.shows(Resource::Key, key.as_bytes())
    }

    pub fn node(&self, name: &str) -> bool {
        self.shows(Resource::Node, name)
    }

    /// A service. An empty name stands for none.
    pub fn service(&self, name: &str) -> bool {
        name.is_empty() || self.shows(Resource::Service, name)
    }

    /// An instance of a service on a node.
    pub fn instance(&self, node: &Node, service: &Service) -> bool {
        self.node(&node.name) && self.service(&service.name)
    }

    /// A check, with its node and service.
    pub fn check(&self, check: &Check) -> bool {
        self.node(&check.node) && self.service(&check.service_name)
    }

    pub fn session(&self, session: &Session) -> bool {
        self.shows(Resource::Session, &session.node)
    }

    pub(crate) fn txn_result(&self, result: &TxnResult) -> bool {
        match result {
            TxnResult::Key(key, ..) => self.key(key),
            TxnResult::Node(node) => self.node(&node.name),
            TxnResult::Service(service) => self.service(&service.name),
            TxnResult::Check(check) if check.service_name.is_empty() => self.node(&check.node),
            TxnResult::Check(check) => self.service(&check.service_name),
        }
    }

    /// A prepared query in a list. One without a name is protected only by its id, so it is not listed.
    pub fn query(&self, query: &PreparedQuery) -> bool {
        self.sees_secrets() || query.acl_name().is_some_and(|name| self.shows(Resource::Query, name))
    }

    /// A prepared query without its token, unless the caller could read that anyway.
    pub fn redacted_query(&self, query: &Arc<PreparedQuery>) -> Arc<PreparedQuery> {
        match query.token.exposed.is_empty() || self.sees_secrets() {
            true => query.clone(),
            false => Arc::new(PreparedQuery { token: HIDDEN.into(), ..PreparedQuery::clone(query) }),
        }
    }

    /// Hides the secret of a token, unless the caller may see secrets.
    pub(crate) fn redacted(&self, entry: AclEntry) -> AclEntry {
        match entry {
            AclEntry::Token(token) if !self.sees_secrets() => {
                AclEntry::Token(Arc::new(Token { secret: HIDDEN.into(), ..Arc::unwrap_or_clone(token) }))
            }
            entry => entry,
        }
    }

    fn sees_secrets(&self) -> bool {
        self.permissions.allows(Resource::Acl, Write, "")
    }
}
