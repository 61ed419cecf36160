//! A set of instances that traffic can go to.

use serde_json::{Value, json};

use crate::tree::{DEFAULT, Tree};

#[derive(Clone, PartialEq, Eq)]
pub(super) struct Target {
    pub(super) service: String,
    pub(super) subset: String,
    pub(super) peer: String,
    /// It doesn't count in a peer.
    pub(super) datacenter: String,
    namespace: String,
    partition: String,
}

impl Target {
    pub(super) fn new(service: &str, datacenter: &str) -> Self {
        let service = service.into();
        let datacenter = datacenter.into();
        let namespace = DEFAULT.into();
        let partition = DEFAULT.into();
        Self { service, subset: String::new(), peer: String::new(), datacenter, namespace, partition }
    }

    /// Where a route, split, redirect or failover leads from here. A subset belongs to its service.
    pub(super) fn moved(&self, to: &Value) -> Self {
        let service = to.text_or("Service", &self.service);
        Self {
            service: service.into(),
            subset: to.text_or("ServiceSubset", if service == self.service { &self.subset } else { "" }).into(),
            peer: to.text("Peer").into(),
            datacenter: to.text_or("Datacenter", &self.datacenter).into(),
            namespace: to.text_or("Namespace", &self.namespace).into(),
            partition: to.text_or("Partition", &self.partition).into(),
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

    /// The fields of the answer that say which target this is.
    pub(super) fn show(&self, trust_domain: &str) -> Value {
        let mut shown = json!({
            "ID": self.id(), "Service": self.service, "ServiceSubset": self.subset, "Namespace": self.namespace,
            "Partition": self.partition, "Peer": self.peer,
        });
        if self.peer.is_empty() {
            let name = match self.partition.as_str() {
                DEFAULT => format!("{}.{}.internal.{trust_domain}", self.prefix(), self.datacenter),
                _ => format!("{}.internal-v1.{trust_domain}", self.id()),
            };
            shown.set("Datacenter", self.datacenter.as_str().into());
            shown.set("SNI", name.as_str().into());
            shown.set("Name", name.into());
        }
        shown
    }
}
