//! Queries about the state, and their answers.
//!
//! A query is a value. It can be compared, so that identical queries share one evaluation. It can be sent, so that
//! a different server can answer it. And it knows which *topics* its answer depends on, so that a blocking query sleeps
//! until one of them is touched. An answer contains the state's own entries, which are shared and never change; the
//! layers above decide how clients see them.
//!
//! The index of an answer is that of the last change to anything the query depends on. For a few queries that is
//! more than the answer shows, because programs use them as signals (`signals`).

mod acl;
mod dump;
mod evaluate;
pub mod feed;
mod indexed;
mod kinds;
mod room;
mod select;
mod signals;
mod summarize;
mod summary;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use quorate_mesh::ConfigQuery;
use quorate_state::{
    AclEntry, Autopilot, Check, CheckStatus, Index, Key, KeyEntry, Node, NodeCoordinate, PreparedQuery, Reach, Service,
    Session, SessionId, State, Topic,
};
use uuid::Uuid;

use crate::service_ca::ServiceRoots;

pub use acl::{AclQuery, TokenFilter};
pub use dump::instances_on;
pub(crate) use evaluate::instances_where;
pub use evaluate::{Evaluator, is_health_long};
pub(crate) use indexed::is_long;
pub use indexed::{Indexed, LONG_BYTES};
pub use quorate_state::bytes_of;
pub use room::TooCostly;
pub use select::{FilterText, NODE_META_MAX, NodeMeta, TAGS_MAX, Tags};
pub use summary::{Overview, ServiceSummary, Summary, SummaryQuery, Tally, Usage};

/// A query about the state.
#[derive(Clone, Debug, PartialEq, Eq, Hash, derive_more::From)]
pub enum Query {
    /// One key. Answered by [`Answer::Key`].
    Key(Key),
    /// All keys with a prefix. Answered by [`Answer::Keys`].
    Keys(Key),
    /// The names of keys with a prefix, each cut off after the first separator that follows the prefix. Answered by
    /// [`Answer::Names`].
    KeyNames {
        prefix: Key,
        /// The separator; empty for whole names.
        separator: Box<[u8]>,
    },
    /// The nodes. Answered by [`Answer::Nodes`].
    Nodes {
        /// Metadata that the nodes must have.
        meta: NodeMeta,
        /// The filter that the nodes must pass.
        filter: FilterText,
    },
    /// The names of all services with the tags of their instances. Answered by [`Answer::Services`].
    Services {
        /// Metadata that the nodes of the instances must have.
        meta: NodeMeta,
        /// The filter that the instances must pass.
        filter: FilterText,
    },
    /// The instances of a service. Answered by [`Answer::Instances`].
    Instances {
        service: Box<str>,
        /// The tags that the instances must have.
        tags: Tags,
        /// Metadata that their nodes must have.
        meta: NodeMeta,
        /// The filter that the instances must pass.
        filter: FilterText,
    },
    /// A node, given by its name or a prefix of its id, with its services. Answered by [`Answer::NodeServices`].
    NodeServices {
        node: Box<str>,
        /// The filter that the services must pass.
        filter: FilterText,
    },
    /// The checks of a node, given by its name or id, and of its services. Answered by [`Answer::Checks`].
    NodeChecks {
        node: Box<str>,
        /// The filter that the checks must pass.
        filter: FilterText,
    },
    /// The checks of the instances of a service. Answered by [`Answer::Checks`].
    ServiceChecks {
        service: Box<str>,
        /// Metadata that their nodes must have.
        meta: NodeMeta,
        /// The filter that the checks must pass.
        filter: FilterText,
    },
    /// The checks with a certain status. Answered by [`Answer::Checks`].
    ChecksIn {
        status: Wanted,
        /// Metadata that their nodes must have.
        meta: NodeMeta,
        /// The filter that the checks must pass.
        filter: FilterText,
    },
    /// The instances of a service, with the checks that affect them. Answered by [`Answer::Health`].
    Health(Box<HealthQuery>),
    /// A summary of the catalog. Answered by [`Answer::Summary`].
    Summary(SummaryQuery),
    /// Everything about a node, given by its name. Answered by [`Answer::NodeEntries`].
    NodeEntries(Box<str>),
    /// One session; `None` if the client's text can't be a session's id. Answered by [`Answer::Sessions`].
    Session(Option<SessionId>),
    /// The sessions of a node, given by its name or id. Answered by [`Answer::Sessions`].
    NodeSessions(Box<str>),
    /// All sessions. Answered by [`Answer::Sessions`].
    Sessions,
    /// The network coordinates of all nodes, optionally only those in one segment. Answered by [`Answer::Coordinates`].
    Coordinates(Option<Box<str>>),
    /// The network coordinates of a node. Answered by [`Answer::Coordinates`].
    NodeCoordinate {
        /// The node's name.
        node: Box<str>,
        /// Only the one in this segment.
        segment: Option<Box<str>>,
    },
    /// The autopilot configuration. Answered by [`Answer::Autopilot`].
    Autopilot,
    /// The nodes at an address. Answered by [`Answer::Nodes`].
    NodesAt(IpAddr),
    /// The instances whose own address is this one. Answered by [`Answer::Instances`].
    InstancesAt(IpAddr),
    /// When anything on a node last changed, which is cheaper to watch than what changed. Answered by
    /// [`Answer::Change`].
    NodeChange(Box<str>),
    /// All prepared queries. Answered by [`Answer::Queries`].
    AllPrepared,
    /// One prepared query. Answered by [`Answer::Queries`].
    Prepared(Uuid),
    /// Tokens, policies, roles, auth methods or binding rules. Answered by [`Answer::Acl`].
    Acl(AclQuery),
    /// Like [`Query::Instances`], for the proxies, the native instances and the terminating gateways of a service.
    MeshInstances {
        service: Box<str>,
        /// The tags that the instances must have.
        tags: Tags,
        /// Metadata that their nodes must have.
        meta: NodeMeta,
        /// The filter that the instances must pass.
        filter: FilterText,
    },
    /// Like [`Query::Health`], for the same instances.
    MeshHealth(Box<HealthQuery>),
    /// Like [`Query::Health`], for the ingress gateways of a service.
    IngressHealth(Box<HealthQuery>),
    /// The roots of the services' CA. Answered by [`Answer::ServiceRoots`].
    ServiceRoots,
    /// Config entries, intentions, or something that follows from them. Answered by [`Answer::Json`].
    #[from(ConfigQuery)]
    Config(Box<ConfigQuery>),
    /// What has changed in some lists. Answered by [`Answer::Changes`]. A wait ends with the first change after the
    /// cursor, whatever index it names.
    Changes(Box<feed::Subscription>),
}

/// Asks for the instances of a service with their checks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct HealthQuery {
    pub service: Box<str>,
    /// The tags that the instances must have.
    pub tags: Tags,
    /// Whether to leave out instances with a check that is not passing.
    pub only_passing: bool,
    /// Whether to return only instances imported from a peered cluster. Peering doesn't exist here, so there are none.
    pub is_imported: bool,
    /// Metadata that their nodes must have.
    pub meta: NodeMeta,
    /// The filter that the instances must pass.
    pub filter: FilterText,
}

/// Which checks are wanted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Wanted {
    /// All.
    Any,
    /// Those with this status.
    In(CheckStatus),
    /// Those with a status that doesn't exist, which means none.
    Unknown,
}

impl Wanted {
    /// States are matched without regard to case, but `any` is not.
    pub fn from_word(word: &str) -> Self {
        match word {
            "any" => Self::Any,
            word => CheckStatus::from_word(&word.to_lowercase()).map_or(Self::Unknown, Self::In),
        }
    }
}

/// The answer to a query.
#[derive(Clone, Debug, PartialEq)]
pub enum Answer {
    /// A key's entry, if there is one.
    Key(Option<Arc<KeyEntry>>),
    /// Keys with their entries, in order.
    Keys(Vec<(Key, Arc<KeyEntry>)>),
    /// Names of keys, in order, each once.
    Names(Vec<Key>),
    /// Nodes, by name.
    Nodes(Vec<Arc<Node>>),
    /// The names of services, with their tags.
    Services(BTreeMap<Box<str>, BTreeSet<Box<str>>>),
    /// Instances, by node and id.
    Instances(Vec<(Arc<Node>, Arc<Service>)>),
    /// A node with those of its services that pass the filter; `None` if there is no such node.
    NodeServices(Option<NodeServices>),
    /// Checks, by node and id.
    Checks(Vec<Arc<Check>>),
    /// Instances with the checks that affect them.
    Health(Vec<Instance>),
    /// A summary of the catalog.
    Summary(Summary),
    /// Everything about a node.
    NodeEntries(NodeEntries),
    /// Sessions, by id.
    Sessions(Vec<Arc<Session>>),
    /// Network coordinates, by node and segment.
    Coordinates(Vec<Arc<NodeCoordinate>>),
    /// Autopilot's configuration; `None` if it was never set, so that the default holds.
    Autopilot(Option<Arc<Autopilot>>),
    /// The index of the last change.
    Change(Index),
    /// Prepared queries, by id.
    Queries(Vec<Arc<PreparedQuery>>),
    /// What a prepared query found; `None` if there is no such query.
    Execution(Option<Arc<Execution>>),
    /// ACL entries, with the names in their links.
    Acl(Vec<AclEntry>),
    /// The roots of the services' CA.
    ServiceRoots(ServiceRoots),
    /// The answer to a [`ConfigQuery`].
    Json(Arc<str>),
    Changes(Box<feed::Batch>),
}

/// What a prepared query found.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Execution {
    /// The service that it looked for.
    pub service: String,
    /// The peered cluster that it looked in; empty for this one.
    pub peer: String,
    /// The query's time-to-live for DNS; empty for none.
    pub dns_ttl: String,
    /// The instances, in the order in which they should be tried.
    pub instances: Vec<Instance>,
    /// The datacenter that answered last, if the query failed over.
    pub datacenter: Option<String>,
    /// How many other datacenters it tried.
    pub failovers: usize,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct NodeServices {
    pub node: Arc<Node>,
    /// Whether it has any services, even if none passes the filter.
    pub has_services: bool,
    /// Its services, by id.
    pub services: Vec<Arc<Service>>,
}

/// An instance of a service with the checks that affect it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Instance {
    pub node: Arc<Node>,
    pub service: Arc<Service>,
    /// The checks of its node, then its own.
    pub checks: Vec<Arc<Check>>,
}

/// Everything about a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct NodeEntries {
    /// The node, if there is one with this name.
    pub node: Option<Arc<Node>>,
    /// Its services, by id.
    pub services: Vec<Arc<Service>>,
    /// Its checks and those of its services, by id.
    pub checks: Vec<Arc<Check>>,
}

impl Query {
    /// A query whose answer is always an empty list, because nothing is ever imported. The filter is only validated.
    pub fn nothing(filter: FilterText) -> Self {
        Self::Health(Box::new(HealthQuery { is_imported: true, filter, ..HealthQuery::default() }))
    }

    /// The query for the health of the instances through which a service is reached.
    pub fn health(reach: Reach, query: HealthQuery) -> Self {
        match reach {
            Reach::Direct => Self::Health(query.into()),
            Reach::Mesh => Self::MeshHealth(query.into()),
            Reach::Ingress => Self::IngressHealth(query.into()),
        }
    }

    /// The topics that the answer depends on. Which ones these are may itself depend on the state.
    pub fn topics(&self, state: &State) -> Vec<Topic> {
        match self {
            Self::Key(key) => vec![Topic::Key(key.clone())],
            Self::Keys(_) | Self::KeyNames { .. } if self.empty_prefix(state).is_some() => {
                vec![Topic::KeysUnder("".into())]
            }
            Self::Keys(prefix) | Self::KeyNames { prefix, .. } => vec![Topic::KeysUnder(prefix.clone())],
            Self::Nodes { .. } => vec![Topic::Nodes],
            Self::Services { meta, filter } if meta.is_empty() && filter.is_empty() => vec![Topic::Instances],
            Self::Services { .. } => vec![Topic::Instances, Topic::Nodes],
            Self::Instances { service, .. } => vec![Topic::service(service)],
            Self::NodeServices { node, .. } => match state.node_by_name_or_id_prefix(node) {
                Some(found) if state.node(node).is_some() => vec![Topic::node(&found.name)],
                // Found by its id. Another matching node may be added later.
                Some(found) => vec![Topic::node(&found.name), Topic::node(node), Topic::Nodes],
                None => vec![Topic::node(node), Topic::Nodes],
            },
            Self::NodeChecks { node, .. } => topics_of_node(state, node, Topic::node_checks),
            Self::NodeSessions(node) => topics_of_node(state, node, Topic::node_sessions),
            Self::NodeEntries(node) | Self::NodeChange(node) => vec![Topic::node(node), Topic::node_checks(node)],
            Self::ServiceChecks { service, meta, .. } if meta.is_empty() => vec![Topic::health(service)],
            // A check keeps its service's name when the instance is renamed, so it may be on any node.
            Self::ServiceChecks { service, .. } => vec![Topic::health(service), Topic::Nodes],
            Self::Health(query) => vec![Topic::health(&query.service)],
            Self::MeshInstances { service, .. } => {
                [vec![Topic::mesh_service(service)], state.gateway_topics(Reach::Mesh, service, Topic::service)]
                    .concat()
            }
            Self::MeshHealth(query) => {
                let of_gateways = state.gateway_topics(Reach::Mesh, &query.service, Topic::health);
                [vec![Topic::mesh_health(&query.service)], of_gateways].concat()
            }
            Self::IngressHealth(query) => state.gateway_topics(Reach::Ingress, &query.service, Topic::health),
            Self::Config(query) => query
                .topics(state)
                .into_iter()
                .chain(query.uses_trust_domain().then_some(Topic::ServiceRoots))
                .collect(),
            Self::ServiceRoots => vec![Topic::ServiceRoots],
            Self::Summary(query) => query.topics(),
            Self::ChecksIn { status, meta, .. } => {
                let checks = match status {
                    Wanted::Any | Wanted::Unknown => Topic::Checks,
                    Wanted::In(status) => Topic::ChecksIn(*status),
                };
                if meta.is_empty() { vec![checks] } else { vec![checks, Topic::Nodes] }
            }
            Self::Session(Some(id)) => vec![Topic::Session(*id)],
            Self::Session(None) => Vec::new(),
            Self::Sessions => vec![Topic::Sessions],
            Self::Coordinates(_) => vec![Topic::Coordinates],
            Self::NodeCoordinate { node, .. } => vec![Topic::node_coordinate(node)],
            Self::Autopilot => vec![Topic::Autopilot],
            Self::AllPrepared | Self::Prepared(_) => vec![Topic::Queries],
            Self::Acl(query) => query.topics(),
            Self::Changes(subscription) => {
                // An empty prefix has the index of all keys, but its rows depend only on its own.
                let of_rows = |list: &Self| match list {
                    Self::Keys(prefix) => vec![Topic::KeysUnder(prefix.clone())],
                    list => list.topics(state),
                };
                subscription.lists().iter().flat_map(of_rows).collect()
            }
            Self::NodesAt(_) => vec![Topic::Nodes],
            Self::InstancesAt(_) => vec![Topic::Instances, Topic::Nodes],
        }
    }

    /// The index of the answer on this state.
    pub fn index(&self, state: &State) -> Index {
        self.topics(state).iter().map(|topic| state.last_change(topic)).max().unwrap_or(1)
    }

    /// Whether answers are cached. A single key is found faster than a cached answer would be, a node's services and
    /// a session are each asked about by one client, and coordinates change all the time.
    pub fn is_cached(&self) -> bool {
        match self {
            Self::Summary(query) => query.is_of_everything(),
            // Batches have a cache of their own.
            Self::Changes(_) => false,
            Self::Keys(_)
            | Self::KeyNames { .. }
            | Self::Nodes { .. }
            | Self::Services { .. }
            | Self::Instances { .. }
            | Self::NodeChecks { .. }
            | Self::ServiceChecks { .. }
            | Self::ChecksIn { .. }
            | Self::Health(_)
            | Self::MeshInstances { .. }
            | Self::MeshHealth(_)
            | Self::IngressHealth(_)
            | Self::ServiceRoots
            | Self::Config(_)
            | Self::AllPrepared => true,
            Self::Key(_)
            | Self::NodeServices { .. }
            | Self::NodeEntries(_)
            | Self::Session(_)
            | Self::NodeSessions(_)
            | Self::Sessions
            | Self::Coordinates(_)
            | Self::NodeCoordinate { .. }
            | Self::Autopilot
            | Self::NodesAt(_)
            | Self::InstancesAt(_)
            | Self::NodeChange(_)
            | Self::Prepared(_)
            | Self::Acl(_) => false,
        }
    }
}

/// The topics for a list that belongs to one node. If no node has this name, one with this name or id may be added.
fn topics_of_node(state: &State, node: &str, topic: fn(&str) -> Topic) -> Vec<Topic> {
    match state.node(node) {
        Some(_) => vec![topic(node)],
        None => vec![topic(node_named(state, node)), topic(node), Topic::Nodes],
    }
}

/// Resolves a node name or id from a client to the node's name.
fn node_named<'a>(state: &'a State, text: &'a str) -> &'a str {
    match state.node(text) {
        Some(_) => text,
        None => state.node_by_id(text).map_or(text, |node| &node.name),
    }
}

impl Answer {
    /// How many entries it has, as a measure of how much there is to send.
    pub fn entries(&self) -> usize {
        let in_instances = |instances: &[Instance]| instances.iter().map(|it| 2 + it.checks.len()).sum();
        match self {
            Self::Key(entry) => usize::from(entry.is_some()),
            Self::Keys(keys) => keys.len(),
            Self::Names(names) => names.len(),
            Self::Nodes(nodes) => nodes.len(),
            Self::Services(services) => services.values().map(|tags| 1 + tags.len()).sum(),
            Self::Instances(instances) => instances.len(),
            Self::NodeServices(node) => node.as_ref().map_or(0, |node| 1 + node.services.len()),
            Self::Checks(checks) => checks.len(),
            Self::Health(instances) => in_instances(instances),
            Self::Summary(summary) => summary.entries(),
            Self::NodeEntries(entries) => entries.services.len() + entries.checks.len(),
            Self::Sessions(sessions) => sessions.len(),
            Self::Coordinates(coordinates) => coordinates.len(),
            Self::Autopilot(autopilot) => usize::from(autopilot.is_some()),
            Self::Change(_) => 0,
            Self::Changes(batch) => batch.patches.iter().map(feed::Patch::entries).sum(),
            Self::Queries(queries) => queries.len(),
            Self::ServiceRoots(found) => found.roots.len(),
            Self::Json(text) => text.len().div_ceil(indexed::ENTRY_BYTES),
            Self::Acl(entries) => entries.len(),
            Self::Execution(found) => found.as_ref().map_or(0, |found| in_instances(&found.instances)),
        }
    }
}
