//! What is done outside of recoveries, whenever the picture calls for it: fencing, rejoining, and small repairs.
//!
//! Nothing here is remembered. A chore is asked for until the picture shows that it is done.

mod fencing;
mod replication;
mod roster;
mod semi_sync;

use crate::analysis::{Code, Finding};
use crate::machine::is_closed;
use crate::sighting::Verdict;
use crate::{Action, Cluster, InstanceKey, Picture, Policy, Sighting, Task};

/// The reason for a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum Chore {
    /// A deposed primary is writable. This and the next are done even during a recovery or a refactoring.
    Fence,
    /// A primary was replaced a moment ago, and clients may have been sent back to it.
    #[strum(serialize = "disconnect-clients")]
    Evict,
    /// A replica of MySQL has harmless transactions. The primary commits those GTIDs too, so that they are not errant.
    #[strum(serialize = "inject-empty")]
    Adopt,
    /// A harmless transaction has stopped an applier of MariaDB.
    PassHarmless,
    /// A replica is connected to a source that no observer reaches, and hears nothing. A new connection tells whether
    /// the source is idle or gone, long before the replica's own time-out would.
    Reconnect,
    /// That source answers again, and the replica would not try it for a minute.
    Retry,
    /// A source refuses the password of a channel that has our replication account.
    RenewPassword,
    /// What is left of a fence is in the way.
    #[strum(serialize = "lift-fence")]
    AllowPrivilegedWrites,
    /// A replica is writable.
    MakeReadOnly,
    /// A server that a recovery has left out can follow the primary.
    Rejoin,
    /// A recovery or a refactoring that has failed could not start a replica again.
    Restart,
    /// The primary is read-only.
    MakeWritable,
    /// The primary has too few or too many semi-synchronous replicas.
    #[strum(serialize = "adjust-semi-sync")]
    SemiSync,
    /// It has enough of them, and its commits don't wait.
    RequireSemiSync,
    /// The registry says that no replica may be promoted, and the primary still waits for one.
    CommitAlone,
    /// Enough of them have received the commits that wait.
    ReleaseCommits,
    /// The primary still has the connection of one that is down. It would notice only after many minutes.
    DisconnectReplica,
}

impl Chore {
    /// Its name in the audit.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// How long after a try there is no other for the same server.
    pub fn pause_ms(self) -> u64 {
        match self {
            Self::Fence | Self::CommitAlone => 100,
            Self::RequireSemiSync | Self::PassHarmless => 1_000,
            Self::SemiSync => 3_000,
            Self::Evict => 500,
            Self::Adopt | Self::Restart | Self::AllowPrivilegedWrites | Self::MakeReadOnly => 2_000,
            Self::Reconnect | Self::Retry | Self::RenewPassword => 30_000,
            Self::Rejoin | Self::MakeWritable | Self::ReleaseCommits | Self::DisconnectReplica => 10_000,
        }
    }
}

/// What should be done now.
pub fn upkeep(picture: &Picture, findings: &[Finding], policy: &Policy) -> Vec<(Chore, Task)> {
    let registry = &picture.registry;
    let being_fenced: Vec<_> = registry.active_recoveries().flat_map(|it| &it.fenced).collect();
    let is_idle = |key: &InstanceKey| {
        registry.server(key).is_some_and(|server| {
            server.maintenance.is_none()
                && server.cluster.is_some_and(|cluster| registry.active_recovery(cluster).is_none())
        })
    };
    let is_free = |key: &InstanceKey| is_idle(key) && !registry.are_recoveries_disabled();
    let mut chores = Vec::new();
    for (key, server) in registry.servers() {
        let is_rewound = || {
            registry.cluster_of(key).is_some_and(|it| it.primary == *key && it.is_selected(&policy.recover_primaries))
                && picture.before_rewind(key).is_some()
                && is_free(key)
        };
        let chore = fencing::close(key, server, being_fenced.contains(&key) || is_rewound(), picture).or_else(|| {
            let instance = picture.current(key)?;
            fencing::allow_privileged_writes(key, server, instance, picture)
                .or_else(|| replication::resume(key, server, instance, picture, policy).filter(|_| is_free(key)))
        });
        chores.extend(chore.map(|(chore, actions)| (chore, Task { key: key.clone(), actions })));
    }
    chores.extend(fencing::evictions(picture));
    chores.extend(replication::adoptions(picture, policy).filter(|(_, task)| is_free(&task.key)));
    let is_in_service = |it: &&Finding| registry.server(&it.key).is_some_and(|server| server.downtime.is_none());
    for finding in findings.iter().filter(is_in_service) {
        chores.extend(repair(finding, picture, policy).filter(|_| is_free(&finding.key)));
    }
    for cluster in registry.clusters() {
        // We have made its commits wait, so we end that even in a maintenance.
        chores.extend(semi_sync::commit_alone(cluster, picture));
        // Replicas forget to acknowledge when they restart, and operators disable recoveries for just that.
        let may_keep = |key: &InstanceKey| if cluster.must_wait() { is_idle(key) } else { is_free(key) };
        chores.extend(semi_sync::keep(cluster, picture, policy).into_iter().filter(|(_, task)| may_keep(&task.key)));
        let task = semi_sync::disconnect_dead(cluster, picture);
        let task = task.filter(|task| cluster.is_selected(&policy.recover_primaries) && is_free(&task.key));
        chores.extend(task.map(|task| (Chore::DisconnectReplica, task)));
    }
    chores
}

fn repair(finding: &Finding, picture: &Picture, policy: &Policy) -> Option<(Chore, Task)> {
    let cluster = picture.registry.cluster(finding.cluster)?;
    let is_recovered = cluster.is_selected(&policy.recover_primaries);
    let may_add_replicas = policy.recovers_semi_sync.unwrap_or(is_recovered)
        || policy.enforces_semi_sync_count
        || cluster.requires_semi_sync;
    let is_due_to_reopen = || picture.current(&cluster.primary).is_some_and(|it| cluster.is_due_to_reopen(it, policy));
    match finding.code? {
        Code::ReadOnlyPrimary if cluster.is_left_read_only || is_due_to_reopen() => {
            let actions = semi_sync::before_writes(cluster, picture).into_iter().chain([Action::SetWritable]);
            let task = Task { key: cluster.primary.clone(), actions: actions.collect() };
            may_reopen(cluster, picture).then_some((Chore::MakeWritable, task))
        }
        // Its commits are released only after the registry has noted that.
        Code::SemiSyncLocked if cluster.may_go_alone() => None,
        Code::SemiSyncLocked if may_add_replicas => {
            semi_sync::release(&finding.key, picture).or_else(|| semi_sync::add_replica(&finding.key, picture))
        }
        Code::SemiSyncLocked if is_recovered => semi_sync::release(&finding.key, picture),
        Code::TooManySemiSyncReplicas => semi_sync::drop_surplus(&finding.key, picture),
        _ => None,
    }
}

/// Whether a read-only primary is known to be the only server that would take writes, and to have lost nothing.
fn may_reopen(cluster: &Cluster, picture: &Picture) -> bool {
    let key = &cluster.primary;
    let registry = &picture.registry;
    // If another server takes writes or has become its source, somebody is moving the primary by hand.
    let is_writable = |key| picture.current(key).is_some_and(|instance| !instance.is_read_only);
    let is_top = |other: &InstanceKey| {
        registry.cluster_of(other).is_some_and(|it| it.id == cluster.id)
            && picture.current(other).is_some_and(|it| registry.is_cut_loose_by_hand(other, it))
    };
    let is_alone = !registry.servers_of(cluster.id).any(|(key, _)| is_writable(key))
        && !picture.ancestors(key).into_iter().any(is_top)
        && registry.failed_candidates(cluster).into_iter().all(|(key, member)| is_closed(key, member, picture));
    let is_informed = cluster.is_left_read_only || are_replicas_probed_since_read_only(key, picture);
    // A rebuild may have closed it.
    let is_copied = cluster.is_left_read_only && registry.is_rebuilding(cluster.id);
    is_alone && is_informed && cluster.is_confirmed && picture.is_whole(key) && !is_copied
}

/// Older answers can't show that a replica is ahead of a restarted primary, or that somebody has promoted it.
fn are_replicas_probed_since_read_only(key: &InstanceKey, picture: &Picture) -> bool {
    let Some(since_ms) = picture.sightings.get(key).and_then(|it| it.read_only_since_ms) else { return false };
    let is_fresh = |it: &Sighting| it.verdict != Verdict::Unknown && (!it.is_up || it.seen_ms >= since_ms);
    picture.replicas(key).iter().all(|replica| picture.sightings.get(replica).is_some_and(is_fresh))
}
