//! Which servers should take writes, and which commands would change that for the worse.

use crate::{Cluster, Instance, InstanceKey, Picture, Policy, Refused};

impl Cluster {
    /// Whether its primary is read-only by accident. One that an operator has made read-only stays so.
    pub(crate) fn is_due_to_reopen(&self, primary: &Instance, policy: &Policy) -> bool {
        let has_restarted = self.open_since_s.zip(primary.started_s).is_some_and(|(then_s, now_s)| then_s != now_s);
        let is_accident = || (has_restarted || self.is_closed_by_lease) && self.is_selected(&policy.recover_primaries);
        primary.is_read_only && policy.recovers_read_only.unwrap_or_else(is_accident)
    }
}

impl Picture {
    /// Whether a replica takes writes beside its primary, and a failover would have to choose between the two.
    pub fn is_second_writer(&self, key: &InstanceKey, policy: &Policy) -> bool {
        self.current(key).is_some_and(|it| !it.is_read_only)
            && self.must_be_read_only(key, policy)
            && self.registry.cluster_of(key).is_some_and(|it| it.is_selected(&policy.recover_primaries))
    }

    /// While the primary takes no writes, somebody may be promoting this replica by hand.
    fn must_be_read_only(&self, key: &InstanceKey, policy: &Policy) -> bool {
        let primary = self.registry.cluster_of(key).map(|it| &it.primary).filter(|primary| *primary != key);
        self.current(key).is_some_and(|it| !it.channels.is_empty() && it.group.is_none())
            && primary.and_then(|primary| self.current(primary)).is_some_and(|primary| !primary.is_read_only)
            && !self.is_in_maintenance(key)
            && !self.is_ruled_out(key, policy)
            && self.co_primary(key).is_none()
    }

    fn is_in_maintenance(&self, key: &InstanceKey) -> bool {
        self.registry.server(key).is_some_and(|server| server.maintenance.is_some())
    }

    /// Refuses to make a replica writable beside its primary. One that has never led a cluster that is only watched may be.
    pub fn check_may_write(&self, key: &InstanceKey, policy: &Policy) -> Result<(), Refused> {
        let Some(cluster) = self.registry.cluster_of(key) else { return Ok(()) };
        let matters = cluster.is_selected(&policy.recover_primaries) || self.registry.replacement_of(key).is_some();
        if !(matters && self.must_be_read_only(key, policy)) {
            return Ok(());
        }
        Err(Refused(format!(
            "{key} is a replica, and {} takes the writes. To move them, use graceful-master-takeover. To write on the \
             replica anyway, run begin-maintenance first",
            cluster.primary
        )))
    }

    /// Refuses to turn off semi-synchronous replication where it would be turned on again at once.
    pub fn check_may_stop_waiting(&self, key: &InstanceKey) -> Result<(), Refused> {
        let is_kept = self.registry.cluster_of(key).is_some_and(|it| it.is_synchronous) && !self.is_in_maintenance(key);
        if !is_kept {
            return Ok(());
        }
        Err(Refused(format!(
            "Quorate keeps the cluster of {key} semi-synchronous. List it in failover.asynchronous, or run \
             begin-maintenance first"
        )))
    }
}
