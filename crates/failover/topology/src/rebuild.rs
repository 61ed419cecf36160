//! Decides whether a server may be rebuilt, from which donor, and what has to be saved first.

use crate::{
    Channel, Cluster, ClusterId, Duty, Gtids, Instance, InstanceKey, LOST_IN_RECOVERY, Picture, Policy, Refused, Server,
};

/// What a receiver fails with if its source can't send from where it stands.
const POSITION_REFUSED: u32 = 1236;

/// A rebuild that may begin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RebuildPlan {
    /// The server whose data is replaced.
    pub key: InstanceKey,
    /// The cluster that it joins.
    pub cluster: ClusterId,
    /// The server that is copied.
    pub donor: InstanceKey,
    /// Whether it goes on if something can't be saved.
    pub is_forced: bool,
    /// Whether the donor is a primary whose commits wait for a replica that it doesn't have. They would hold up the copy, so
    /// it is read-only meanwhile.
    pub closes_donor: bool,
}

/// What a server has that its cluster lacks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Surplus {
    /// Nothing.
    None,
    /// These transactions, and not the shared ones.
    Known {
        /// What only it has.
        own: Gtids,
        /// All that its binary logs may have apart from those.
        shared: Gtids,
    },
    /// Its GTIDs don't tell.
    Unknown,
}

impl Picture {
    /// What a rebuild as a copy of this cluster would destroy on a server.
    pub fn surplus(&self, key: &InstanceKey, cluster: &Cluster) -> Surplus {
        let Some((instance, primary)) = self.current(key).zip(self.current(&cluster.primary)) else {
            return Surplus::Unknown;
        };
        if !instance.has_gtids || instance.binlog.is_none() || self.doubt(key, Duty::Follow).is_some() {
            return Surplus::Unknown;
        }
        // The primary may have lost something, and used its GTIDs again.
        let is_refused = |it: &Channel| it.receiver_error.as_ref().is_some_and(|error| error.code == POSITION_REFUSED);
        let sent = instance.executed.written_on(&primary.uuid, primary.server_id);
        let is_ahead = !instance.is_replicating() && sent.beyond(&primary.executed) > 0;
        if is_ahead || (instance.channels.iter().any(is_refused) && !instance.needs_purged_logs_of(primary)) {
            return Surplus::Unknown;
        }
        let own = match self.sources(key).is_empty() && self.is_member(key) {
            true => instance.executed.without(&primary.executed),
            false => self.errant(key),
        };
        match own.is_empty() {
            true => Surplus::None,
            false => Surplus::Known { shared: instance.executed.without(&own).union(&primary.executed), own },
        }
    }

    /// Whether a server is a whole copy of its cluster: it has what the donor had, and nothing of its own.
    pub fn is_rebuilt(&self, key: &InstanceKey, of_donor: &Gtids) -> bool {
        let is_whole = |it: &Instance| {
            of_donor.beyond(&it.executed) == 0
                && self.unknown_to_primary(key, &it.executed).is_some_and(|own| own.is_empty())
        };
        self.current(key).is_some_and(is_whole)
            && self.registry.lacks_own_transactions(key, &self.sightings) != Some(true)
    }
}

/// The rebuild of a server, or why there can be none. Without a `donor`, it is a replica if possible, or else the primary.
pub fn plan_rebuild(
    key: &InstanceKey,
    donor: Option<&InstanceKey>,
    is_forced: bool,
    picture: &Picture,
) -> Result<RebuildPlan, Refused> {
    let registry = &picture.registry;
    let server = registry.server(key).ok_or_else(|| Refused::unknown(key))?;
    let cluster = registry.cluster_of(donor.unwrap_or(key)).ok_or_else(|| Refused::unknown(donor.unwrap_or(key)))?;
    registry.check_idle(cluster.id)?;
    let refusal = |reason: &str| Refused(format!("{key} can't be rebuilt: {reason}"));
    if let Some(obstacle) = obstacle(key, server, cluster, picture) {
        return Err(refusal(obstacle));
    }
    if let Some(risk) = risk(key, server, cluster, picture).filter(|_| !is_forced) {
        return Err(refusal(&format!("{risk}; -force accepts the loss")));
    }
    let why_not = |donor: &InstanceKey| match picture.current(donor) {
        _ if donor == key => Some("it is the same server".to_owned()),
        _ if *donor == cluster.primary => None,
        Some(instance) if !instance.is_replicating() => Some("it does not replicate".to_owned()),
        _ => picture.doubt(donor, Duty::Lend).or(picture.doubt(donor, Duty::Read)).map(|doubt| doubt.to_string()),
    };
    if let Some((donor, reason)) = donor.and_then(|donor| Some((donor, why_not(donor)?))) {
        return Err(refusal(&format!("{donor} is no donor, since {reason}")));
    }
    let is_far =
        |it: &&InstanceKey| registry.server(it).is_none_or(|it| it.place.datacenter != server.place.datacenter);
    let replica = picture.replicas(&cluster.primary).iter().filter(|it| why_not(it).is_none()).min_by_key(is_far);
    let donor = donor.or(replica).unwrap_or(&cluster.primary).clone();
    let waits_long = picture.current(&cluster.primary).is_some_and(|it| it.semi_sync.waits_long());
    let closes_donor = donor == cluster.primary && waits_long && would_wait_without(key, cluster, picture);
    Ok(RebuildPlan { key: key.clone(), cluster: cluster.id, donor, is_forced, closes_donor })
}

/// What not even force overrules.
fn obstacle(key: &InstanceKey, server: &Server, cluster: &Cluster, picture: &Picture) -> Option<&'static str> {
    let Some(primary) = picture.current(&cluster.primary).filter(|it| !it.is_read_only) else {
        return Some("the primary takes no writes");
    };
    let is_awaited = acknowledges(key, cluster, picture) && would_wait_without(key, cluster, picture);
    let is_in_use = picture.instance(key).is_some_and(|it| !it.is_read_only && !it.executed.is_empty());
    let obstacles = [
        (cluster.primary == *key, "it is a primary; to copy a different cluster, name a donor"),
        (picture.is_primary(key) && is_in_use, "it takes writes for a different cluster; make it read-only first"),
        (server.rebuild.as_ref().is_some_and(|it| it.outcome.is_none()), "it is being rebuilt"),
        (picture.registry.is_rebuilding(cluster.id), "a different server of the cluster is being rebuilt"),
        (picture.replicas(key).iter().any(|it| picture.is_member(it)), "it has replicas; move them away first"),
        (
            picture.group_kind(key).or(picture.group_kind(&cluster.primary)).is_some(),
            "groups rebuild their own members",
        ),
        (!primary.has_gtids, "its cluster has no GTIDs"),
        (is_awaited, "the primary's commits would wait for it"),
    ];
    obstacles.into_iter().find_map(|(applies, obstacle)| applies.then_some(obstacle))
}

fn acknowledges(key: &InstanceKey, cluster: &Cluster, picture: &Picture) -> bool {
    picture.replicas(&cluster.primary).contains(key)
        && picture.current(key).is_some_and(|it| it.semi_sync.is_replica_active)
}

/// Whether the primary's commits would wait if this server acknowledged none.
fn would_wait_without(key: &InstanceKey, cluster: &Cluster, picture: &Picture) -> bool {
    let others =
        picture.replicas(&cluster.primary).iter().filter(|it| *it != key && acknowledges(it, cluster, picture));
    let sync = picture.current(&cluster.primary).filter(|_| !cluster.may_go_alone()).map(|it| &it.semi_sync);
    sync.is_some_and(|it| it.is_source_enabled && it.is_source_active && others.count() < it.wait_count as usize)
}

/// What might be lost, since it can't be saved.
fn risk(key: &InstanceKey, server: &Server, cluster: &Cluster, picture: &Picture) -> Option<&'static str> {
    let Some(instance) = picture.current(key) else { return Some("it does not answer, so nothing can be saved") };
    let is_unique = |received: &Gtids| {
        received.beyond(&instance.executed) > 0
            && picture.unknown_to_primary(key, received).is_none_or(|it| !it.is_empty())
    };
    let risks = [
        (instance.channels.len() > 1, "it has several sources, and would keep only this one"),
        (!instance.has_gtids || instance.binlog.is_none(), "without GTIDs and a binary log, nothing can be saved"),
        (
            server.cluster != Some(cluster.id) && !instance.executed.is_empty(),
            "it is not of this cluster, and not empty",
        ),
        (
            instance.channels.iter().any(|it| is_unique(&it.received)),
            "its relay log has transactions that the primary lacks",
        ),
    ];
    risks.into_iter().find_map(|(applies, risk)| applies.then_some(risk))
}

/// The rebuilds that the policy calls for: one in each cluster at most, and only of servers that can't come back otherwise.
pub fn due_rebuilds(picture: &Picture, policy: &Policy) -> Vec<RebuildPlan> {
    let registry = &picture.registry;
    let in_cluster = |cluster: &Cluster| {
        let primary = picture.current(&cluster.primary)?;
        let is_due = |(key, server): &(&InstanceKey, &Server)| {
            let Some(instance) = picture.current(key).filter(|it| it.is_read_only) else { return false };
            let is_held = server.maintenance.is_some()
                || server.downtime.as_ref().is_some_and(|it| it.reason != LOST_IN_RECOVERY);
            let is_special = picture.is_ruled_out(key, policy)
                || picture.is_filtered(key)
                || instance.channels.iter().any(|it| it.delay_s > 0);
            let is_stuck =
                !picture.is_member(key) && (!picture.errant(key).is_empty() || instance.needs_purged_logs_of(primary));
            let is_empty = instance.channels.is_empty() && instance.executed.is_empty() && !primary.executed.is_empty();
            !is_held && !is_special && (is_stuck || is_empty || picture.doubt(key, Duty::Follow).is_some())
        };
        registry.servers_of(cluster.id).filter(is_due).find_map(|(key, _)| plan_rebuild(key, None, false, picture).ok())
    };
    let selected = registry.clusters().filter(|it| it.is_selected(&policy.rebuild_diverged));
    selected.filter(|_| !registry.are_recoveries_disabled()).filter_map(in_cluster).collect()
}
