//! A request on its way to the leader, and the clusters that it may change.

use bytes::Bytes;
use quorate_topology::{Cluster, ClusterFilter, ClusterId, Refused, Registry};
use serde::{Deserialize, Serialize};

use crate::answer::Answer;
use crate::arguments::{Arguments, in_maintenance};

/// A request on its way to the leader. It travels as JSON, so that releases can be mixed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Call {
    /// What follows `/api/`, with the query.
    pub(crate) target: String,
    /// Who asks.
    pub(crate) user: String,
    /// The filters for the clusters that it may change. Empty unless it was admitted as a mutation.
    pub(crate) clusters: Vec<String>,
}

impl Call {
    pub(crate) fn encode(&self) -> Bytes {
        Answer::bare(self).body
    }

    /// Refuses a mutation unless the user may change everything that it names.
    pub(crate) fn check_permissions(&self, arguments: &Arguments, registry: &Registry) -> Result<(), Refused> {
        if self.clusters.iter().any(|filter| filter == "*") {
            return Ok(());
        }
        let named = named_clusters(arguments, registry);
        let lacks = |what: &str| Refused(format!("Unauthorized: {} may not change {what}", self.user));
        for id in if named.is_empty() { vec![None] } else { named } {
            let cluster =
                id.and_then(|id| registry.cluster(id)).ok_or_else(|| lacks("what is outside its clusters"))?;
            if !self.clusters.iter().any(|filter| grants(filter, cluster)) {
                return Err(lacks(&format!("the cluster {}", cluster.alias)));
            }
        }
        Ok(())
    }
}

/// Unlike in other filters, a bare name is no pattern: the right to `shop` is none to `workshop`.
fn grants(filter: &str, cluster: &Cluster) -> bool {
    let name = cluster.primary.to_string();
    match filter.contains('=') {
        true => ClusterFilter::parse(filter).is_ok_and(|filter| filter.matches(&name, &cluster.alias)),
        false => filter == name || filter == cluster.alias,
    }
}

/// The cluster of everything that a path names; `None` for what is in none.
fn named_clusters(arguments: &Arguments, registry: &Registry) -> Vec<Option<ClusterId>> {
    let servers = arguments.server.iter().chain(&arguments.other).map(|key| Some(registry.cluster_of(key)?.id));
    let cluster = arguments.get("cluster").map(|hint| Some(registry.cluster_named(hint)?.id));
    let recovery = arguments.get("recovery").map(|id| Some(registry.recovery(id.parse().ok()?)?.cluster));
    let maintenance = arguments.get("maintenance").map(|id| in_maintenance(registry, id.parse().ok()?)?.1.cluster);
    // Whoever gives a server a further name can claim a different cluster's, or have passwords sent to any host.
    let host = arguments.get("host").map(|_| None);
    servers.chain(cluster).chain(recovery).chain(maintenance).chain(host).collect()
}
