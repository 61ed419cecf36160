//! What a client agent can have a view of.

use std::net::IpAddr;
use std::sync::Arc;

use quorate_protocol::{FilterText, HealthQuery, Query};
use quorate_state::{Topic, fold};

/// What a DNS name or address can refer to.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Subject {
    /// The instances of a service, with their nodes and checks.
    Service(Arc<str>),
    /// The proxies and native instances of a service, with their nodes and checks.
    Mesh(Arc<str>),
    /// A node, without its services and checks.
    Node(Arc<str>),
    /// The nodes and the instances at an address. These are not followed: any node could get that address.
    Address(IpAddr),
}

impl Subject {
    /// The service with this name, regardless of case.
    pub fn service(name: &str) -> Self {
        Self::Service(fold(name).into())
    }

    /// The proxies and the native instances of the service with this name, regardless of case.
    pub fn mesh(name: &str) -> Self {
        Self::Mesh(fold(name).into())
    }

    /// The node with this name, regardless of case.
    pub fn node(name: &str) -> Self {
        Self::Node(fold(name).into())
    }

    /// The queries whose answers fully describe the subject.
    pub(crate) fn queries(&self) -> Vec<Query> {
        let health = |service: &str| Box::new(HealthQuery { service: service.into(), ..HealthQuery::default() });
        match self {
            Self::Service(service) => vec![Query::Health(health(service))],
            Self::Mesh(service) => vec![Query::MeshHealth(health(service))],
            Self::Node(node) => vec![Query::NodeServices { node: (**node).into(), filter: FilterText::default() }],
            Self::Address(address) => vec![Query::NodesAt(*address), Query::InstancesAt(*address)],
        }
    }

    pub(crate) fn is_followed(&self) -> bool {
        !matches!(self, Self::Address(_))
    }

    /// The topic that a change to the subject touches.
    pub(super) fn topic(&self) -> Topic {
        match self {
            Self::Service(name) => Topic::health(name),
            Self::Mesh(name) => Topic::mesh_health(name),
            Self::Node(name) => Topic::node(name),
            Self::Address(_) => Topic::Nodes,
        }
    }
}
