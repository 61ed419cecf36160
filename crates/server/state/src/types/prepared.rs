//! Prepared queries: stored look-ups of a service, which clients run by name or id.

use std::collections::BTreeMap;

use uuid::Uuid;

use super::{Secret, SessionId, Stamp};

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct PreparedQuery {
    pub id: Uuid,
    /// Its name, unique regardless of case; may be empty. For a template, the prefix of the names that it answers to.
    pub name: String,
    /// The session that owns it. The query is deleted when the session ends.
    pub session: Option<SessionId>,
    /// The token that it runs with instead of the caller's; empty for none.
    pub token: Secret,
    /// Whether it is a template, and how that is filled in.
    pub template: QueryTemplate,
    /// What it looks for.
    pub selector: Selector,
    /// How long DNS answers may be cached, as the client wrote it; if empty, the agent's setting applies.
    pub dns_ttl: String,
    /// When it was created and last changed.
    pub stamp: Stamp,
}

impl PreparedQuery {
    /// Whether it answers to all names that start with its own.
    pub fn is_template(&self) -> bool {
        !self.template.kind.is_empty()
    }

    /// The name to which ACL rules apply. A query without one is protected by its id alone.
    pub fn acl_name(&self) -> Option<&str> {
        (self.is_template() || !self.name.is_empty()).then_some(&self.name)
    }
}

/// The id in a text, if that is a UUID with hyphens. Case does not matter.
pub fn parse_id(text: &str) -> Option<Uuid> {
    Uuid::try_parse(text).ok().filter(|_| text.len() == uuid::fmt::Hyphenated::LENGTH)
}

/// How a template is filled in.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct QueryTemplate {
    /// `name_prefix_match`; empty if the query is not a template.
    pub kind: String,
    /// Splits the requested name into groups, in Go's syntax; empty for none.
    pub regexp: String,
    /// Whether tags that turn out empty are dropped.
    pub remove_empty_tags: bool,
}

/// Which instances a query finds, and in which order. `None` means the same as an empty list or map, but each is
/// returned as the client sent it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Selector {
    /// The name of the service.
    pub service: String,
    /// Where else to look if there is no healthy instance.
    pub failover: Failover,
    /// Whether instances with warnings are left out, too. Critical ones always are.
    pub only_passing: bool,
    /// The ids of checks that don't count.
    pub ignored_checks: Option<Vec<String>>,
    /// The node whose neighbours come first: a name, `_agent` or `_ip`; empty for a random order.
    pub near: String,
    /// The tags that instances must have or, after a `!`, must not have.
    pub tags: Option<Vec<String>>,
    /// Metadata that their nodes must have.
    pub node_meta: Option<BTreeMap<String, String>>,
    /// Metadata that they must have.
    pub service_meta: Option<BTreeMap<String, String>>,
    /// Whether only instances in the service mesh count.
    pub only_mesh: bool,
    /// The peered cluster whose instances count; empty for this cluster.
    pub peer: String,
}

/// Where else a query looks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Failover {
    /// How many of the nearest datacenters are tried.
    pub nearest: i64,
    /// The datacenters that are tried after those.
    pub datacenters: Option<Vec<String>>,
    /// The places that are tried instead of both.
    pub targets: Option<Vec<FailoverTarget>>,
}

impl Failover {
    /// The datacenters that it names, in order. A target in a namespace or partition that doesn't exist has no instances.
    pub fn named(&self) -> impl Iterator<Item = &str> {
        let is_default = |name: &str| name.is_empty() || name.eq_ignore_ascii_case("default");
        let targets =
            self.targets.iter().flatten().filter(move |it| is_default(&it.partition) && is_default(&it.namespace));
        let targets = targets.map(|target| &target.datacenter);
        self.datacenters.iter().flatten().chain(targets).map(String::as_str)
    }

    /// Whether it leads anywhere.
    pub fn is_set(&self) -> bool {
        self.nearest > 0 || self.named().next().is_some()
    }
}

/// A place to fail over to. What is not given is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct FailoverTarget {
    /// A peered cluster.
    pub peer: String,
    pub datacenter: String,
    pub partition: String,
    pub namespace: String,
}
