//! Records the elections of replication groups, as recoveries that have only their last hooks left to run.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::recovery::{HookKind, Kind, Recovery, Step};
use crate::setup::new_recovery;
use crate::{Cluster, InstanceKey, Picture, Policy, Registry, Sighting};

impl Registry {
    /// Takes over what was seen.
    pub fn follow(&mut self, sightings: &BTreeMap<InstanceKey, Sighting>, policy: &Policy, now_ms: u64) {
        for (id, old) in self.update(sightings, policy, now_ms) {
            if let Some(cluster) = self.cluster(id).filter(|cluster| cluster.is_selected(&policy.recover_primaries)) {
                let picture = Picture::new(Arc::new(self.clone()), sightings.clone(), now_ms);
                // The cluster is idle, so this is refused only while hundreds of other recoveries are under way.
                let _ = self.begin(election(&old, cluster, &picture));
            }
        }
    }
}

/// The record of an election in a replication group, after which `cluster` has its new primary.
fn election(old: &InstanceKey, cluster: &Cluster, picture: &Picture) -> Recovery {
    let mut recovery = Recovery {
        cluster_name: old.clone(),
        cause: "ReplicationGroupElection".to_owned(),
        description: "The replication group has elected a new primary".to_owned(),
        members: Default::default(),
        faults: Vec::new(),
        successor: Some(cluster.primary.clone()),
        is_promoted: true,
        promoted_ms: Some(picture.now_ms),
        step: Step::Hook(HookKind::PostPrimary, 0),
        ..new_recovery(Kind::Failover, old, cluster, picture)
    };
    recovery.say(picture.now_ms, format!("the replication group has elected {}", cluster.primary));
    recovery
}
