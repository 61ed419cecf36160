//! What a client agent can have a view of.

use std::net::IpAddr;
use std::sync::Arc;

use quorate_protocol::{ConfigQuery, FilterText, HealthQuery, Query};
use quorate_state::{Reach, Topic, fold};

/// What a DNS name or address can refer to.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Subject {
    /// The instances through which a service is reached, with their nodes and checks.
    Instances(Reach, Arc<str>),
    /// The virtual IP of a service.
    VirtualIp(Arc<str>),
    /// A node, without its services and checks.
    Node(Arc<str>),
    /// The nodes and the instances at an address. These are not followed: any node could get that address.
    Address(IpAddr),
}

impl Subject {
    /// The instances through which the service with this name is reached, regardless of case.
    pub fn instances(reach: Reach, name: &str) -> Self {
        Self::Instances(reach, fold(name).into())
    }

    /// The service with this name, regardless of case.
    pub fn service(name: &str) -> Self {
        Self::instances(Reach::Direct, name)
    }

    /// The virtual IP of the service with this name, regardless of case.
    pub fn virtual_ip(name: &str) -> Self {
        Self::VirtualIp(fold(name).into())
    }

    /// The node with this name, regardless of case.
    pub fn node(name: &str) -> Self {
        Self::Node(fold(name).into())
    }

    /// The queries whose answers fully describe the subject.
    pub(crate) fn queries(&self) -> Vec<Query> {
        match self {
            Self::Instances(reach, service) => {
                vec![Query::health(*reach, HealthQuery { service: (**service).into(), ..HealthQuery::default() })]
            }
            Self::VirtualIp(service) => vec![ConfigQuery::VirtualIps((**service).into()).into()],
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
            Self::Instances(reach, name) => Topic::health_of(*reach, name),
            Self::VirtualIp(_) => Topic::VirtualIps,
            Self::Node(name) => Topic::node(name),
            Self::Address(_) => Topic::Nodes,
        }
    }
}
