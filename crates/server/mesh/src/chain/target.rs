//! Which set of instances a chain has come to.

use crate::model::{Step, Target};
use crate::tree::{DEFAULT, or};

#[derive(Clone, PartialEq, Eq)]
pub(super) struct TargetId {
    pub(super) service: String,
    pub(super) subset: String,
    pub(super) peer: String,
    /// It doesn't count in a peer.
    datacenter: String,
    namespace: String,
    partition: String,
}

impl TargetId {
    pub(super) fn new(service: &str, datacenter: &str) -> Self {
        let service = service.into();
        let datacenter = datacenter.into();
        let namespace = DEFAULT.into();
        let partition = DEFAULT.into();
        Self { service, subset: String::new(), peer: String::new(), datacenter, namespace, partition }
    }

    /// Where a step leads from here. A subset belongs to its service.
    pub(super) fn moved(&self, to: Step<'_>) -> Self {
        let service = or(to.service, &self.service);
        Self {
            service: service.into(),
            subset: or(to.service_subset, if service == self.service { &self.subset } else { "" }).into(),
            peer: to.peer.into(),
            datacenter: or(to.datacenter, &self.datacenter).into(),
            namespace: or(to.namespace, &self.namespace).into(),
            partition: or(to.partition, &self.partition).into(),
        }
    }

    pub(super) fn id(&self) -> String {
        let Self { service, peer, datacenter, namespace, partition, .. } = self;
        match peer.as_str() {
            "" => format!("{}.{partition}.{datacenter}", self.prefix()),
            _ => format!("{service}.{namespace}.{partition}.external.{peer}"),
        }
    }

    fn prefix(&self) -> String {
        let dot = if self.subset.is_empty() { "" } else { "." };
        format!("{}{dot}{}.{}", self.subset, self.service, self.namespace)
    }

    /// A target with only the fields that say which it is.
    pub(super) fn to_target(&self, trust_domain: &str) -> Target {
        let target = Target {
            id: self.id(),
            service: self.service.clone(),
            service_subset: self.subset.clone(),
            namespace: self.namespace.clone(),
            partition: self.partition.clone(),
            peer: self.peer.clone(),
            ..Target::default()
        };
        if !self.peer.is_empty() {
            return target;
        }
        let name = match self.partition.as_str() {
            DEFAULT => format!("{}.{}.internal.{trust_domain}", self.prefix(), self.datacenter),
            _ => format!("{}.internal-v1.{trust_domain}", self.id()),
        };
        Target { datacenter: self.datacenter.clone(), sni: name.clone(), name, ..target }
    }
}
