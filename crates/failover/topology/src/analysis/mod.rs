//! Says what is wrong with each server, from the picture alone.
//!
//! A server is *dead* if a majority of observers can't reach it, at least one replica has lost it, and no replica still
//! hears it or might. With less evidence it is *unreachable*, and nothing is done.

mod codes;
mod warnings;

pub use codes::{Code, Remedy, Warning};

use crate::policy::is_listed;
use crate::sighting::Verdict;
use crate::{ClusterId, Doubt, Duty, GroupKind, Hearing, Instance, InstanceKey, Picture, Policy, Symptom, Thread};

/// What is wrong with a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    pub key: InstanceKey,
    pub cluster: ClusterId,
    /// Its place there.
    pub role: Role,
    /// The main problem; `None` if there are only warnings.
    pub code: Option<Code>,
    /// The recovery that this calls for.
    pub remedy: Option<Remedy>,
    /// What would hinder a failover.
    pub warnings: Vec<Warning>,
    /// The state of its replicas.
    pub counts: Counts,
}

/// A server's place in its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It takes the writes.
    Primary,
    /// It and another server replicate from each other.
    CoPrimary,
    /// It is in a replication group or a Galera cluster, which chooses its own writers.
    GroupMember,
    /// It is a replica with replicas.
    Intermediate,
    /// It is a replica without any.
    Replica,
}

/// How many of a server's replicas are in which state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// All.
    pub replicas: usize,
    /// Those that answer. The others count for nothing below.
    pub answering: usize,
    /// Both threads work.
    pub replicating: usize,
    /// They hear the server, or might. That includes servers that may be replicas without our knowing yet.
    pub connected: usize,
    /// They have lost the server.
    pub lost: usize,
    /// They lag by more than the policy's limit.
    pub lagging: usize,
    /// They are delayed on purpose.
    pub delayed: usize,
}

/// The findings for all servers that have any. Servers in maintenance are left out.
pub fn analyse(picture: &Picture, policy: &Policy) -> Vec<Finding> {
    let analysed = picture.registry.servers().filter(|(key, server)| {
        server.maintenance.is_none()
            && picture.verdict(key) != Verdict::Unknown
            && !is_listed(&policy.never_recovered, key)
    });
    let findings =
        analysed.filter_map(|(key, server)| Some(Subject::of(key, picture, policy).finding(server.cluster?)));
    findings.filter(|finding| finding.code.is_some() || !finding.warnings.is_empty()).collect()
}

/// A server that is being analysed.
struct Subject<'a> {
    key: &'a InstanceKey,
    picture: &'a Picture,
    policy: &'a Policy,
    role: Role,
    counts: Counts,
}

impl<'a> Subject<'a> {
    fn of(key: &'a InstanceKey, picture: &'a Picture, policy: &'a Policy) -> Self {
        let mut counts = Counts { connected: picture.possible_replicas(key), ..Counts::default() };
        for replica in picture.replicas(key) {
            counts.replicas += 1;
            let hearing = picture.hearing(replica, key);
            counts.connected += usize::from(matches!(hearing, Hearing::Hears | Hearing::Quiet));
            counts.lost += usize::from(hearing == Hearing::Lost);
            let Some((instance, channel)) = picture.current(replica).zip(picture.channel(replica, key)) else {
                continue;
            };
            counts.answering += 1;
            counts.replicating +=
                usize::from(channel.receiver == Thread::Running && channel.applier == Thread::Running);
            counts.lagging += usize::from(instance.labels.lag_s.or(channel.lag_s) > Some(policy.lag_max_s));
            counts.delayed += usize::from(channel.delay_s > 0);
        }
        if let Some(cluster) =
            picture.registry.cluster_of(key).filter(|it| it.primary == *key && picture.current(key).is_none())
        {
            // They had lost it when an earlier recovery took their channels away.
            let tried = picture.registry.failed_candidates(cluster).into_keys();
            let count = tried.filter(|it| picture.current(it).is_some_and(|it| it.channels.is_empty())).count();
            (counts.replicas, counts.answering) = (counts.replicas + count, counts.answering + count);
            counts.lost += count;
        }
        let role = match picture.group_kind(key) {
            Some(_) => Role::GroupMember,
            _ if picture.co_primary(key).is_some() => Role::CoPrimary,
            _ if picture.is_primary(key) => Role::Primary,
            _ if counts.replicas > 0 && picture.is_member(key) => Role::Intermediate,
            _ => Role::Replica,
        };
        Self { key, picture, policy, role, counts }
    }

    fn finding(self, cluster: ClusterId) -> Finding {
        let instance = self.picture.current(self.key);
        let unfenced = self.picture.is_unfenced(self.key).then_some(Code::Unfenced);
        let code = unfenced.or_else(|| self.stall()).or_else(|| match instance {
            Some(instance) if !self.is_down() => self.when_answering(instance),
            _ => self.when_silent(),
        });
        let warnings =
            instance.map_or_else(Vec::new, |instance| warnings::of(self.key, instance, self.picture, self.policy));
        let remedy = code.and_then(|code| self.remedy(code));
        Finding { key: self.key.clone(), cluster, role: self.role, code, remedy, warnings, counts: self.counts }
    }

    fn remedy(&self, code: Code) -> Option<Remedy> {
        use Code::*;
        match code {
            _ if self.picture.group_kind(self.key) == Some(GroupKind::Galera) => None,
            DeadPrimary | DeadPrimaryAndSomeReplicas => Some(Remedy::Promote),
            RewoundPrimary => self.can_undo_rewind().then_some(Remedy::Promote),
            HungPrimary | FullPrimary if self.counts.answering > 0 && self.role != Role::GroupMember => {
                Some(Remedy::Promote)
            }
            DeadCoPrimary | DeadCoPrimaryAndSomeReplicas if self.picture.is_primary(self.key) => Some(Remedy::Promote),
            // The co-primary that takes the writes needs no new source. Without other replicas, only a downtime is due.
            DeadCoPrimary | DeadCoPrimaryAndSomeReplicas => {
                let is_in_service = self.picture.registry.server(self.key)?.downtime.is_none();
                (self.counts.replicas > 1 || is_in_service).then_some(Remedy::Rehome)
            }
            DeadIntermediate
            | DeadIntermediateWithLostReplica
            | DeadIntermediateAndSomeReplicas
            | IntermediateLostByAll
            | DeadGroupMember => Some(Remedy::Rehome),
            _ => None,
        }
    }

    /// Whether a primary that has lost transactions is closed, and a sound replica has received all of them.
    fn can_undo_rewind(&self) -> bool {
        let Self { key, picture, .. } = *self;
        let Some((before, primary)) = picture.before_rewind(key).zip(picture.current(key)) else { return false };
        let has_all = |replica: &InstanceKey| {
            let received = picture.channel(replica, key).map(|channel| &channel.received);
            picture
                .current(replica)
                .zip(received)
                .is_some_and(|(it, received)| before.beyond(&it.executed.clone().union(received)) == 0)
        };
        primary.is_read_only
            && picture.replicas(key).iter().any(|it| picture.doubt(it, Duty::Lend).is_none() && has_all(it))
    }

    fn is_down(&self) -> bool {
        matches!(self.picture.verdict(self.key), Verdict::Down(Symptom::Gone | Symptom::Silent, _))
    }

    /// The finding for a primary that has kept most observers waiting, and has sent no replica anything meanwhile.
    fn stall(&self) -> Option<Code> {
        let Verdict::Down(symptom @ (Symptom::Hung | Symptom::DiskFull), since_ms) = self.picture.verdict(self.key)
        else {
            return None;
        };
        let streams = self.picture.replicas(self.key).iter().filter_map(|it| self.picture.stream(it, self.key));
        let still_since_ms = streams.filter_map(|(_, stream)| stream.moved_ms).fold(since_ms, u64::max);
        let has_lasted = self.picture.now_ms >= still_since_ms.saturating_add(self.policy.stall_ms);
        let code = if symptom == Symptom::Hung { Code::HungPrimary } else { Code::FullPrimary };
        (has_lasted && self.picture.is_primary(self.key)).then_some(code)
    }

    fn when_silent(&self) -> Option<Code> {
        use Code::*;
        let Counts { replicas, answering, connected, lost, lagging, delayed, .. } = self.counts;
        let is_down = self.is_down();
        let is_all = answering == replicas;
        let is_dead = is_down && lost > 0 && connected == 0;
        let all_lag = connected > 0 && lagging == replicas && delayed < replicas;
        if let Verdict::Suspected(Symptom::TooManyConnections, _) = self.picture.verdict(self.key) {
            return Some(TooManyConnections);
        }
        Some(match self.role {
            Role::Primary if is_down && replicas == 0 => DeadPrimaryWithoutReplicas,
            Role::Primary if is_down && answering == 0 => DeadPrimaryAndReplicas,
            Role::Primary if is_dead && is_all => DeadPrimary,
            Role::Primary if is_dead => DeadPrimaryAndSomeReplicas,
            Role::Primary if all_lag => UnreachablePrimaryWithLaggingReplicas,
            Role::Primary => UnreachablePrimary,
            Role::CoPrimary if is_dead && is_all => DeadCoPrimary,
            Role::CoPrimary if is_dead => DeadCoPrimaryAndSomeReplicas,
            Role::CoPrimary => UnreachableCoPrimary,
            Role::GroupMember if is_dead => DeadGroupMember,
            Role::Intermediate if is_down && answering == 0 => DeadIntermediateAndReplicas,
            Role::Intermediate if is_dead && replicas == 1 => DeadIntermediateWithLostReplica,
            Role::Intermediate if is_dead && is_all => DeadIntermediate,
            Role::Intermediate if is_dead => DeadIntermediateAndSomeReplicas,
            Role::Intermediate if is_down && replicas == 1 && connected == 0 => DeadIntermediateWithStoppedReplica,
            Role::Intermediate if all_lag => UnreachableIntermediateWithLaggingReplicas,
            Role::Intermediate => UnreachableIntermediate,
            Role::GroupMember | Role::Replica => return is_down.then_some(DeadReplica),
        })
    }

    fn when_answering(&self, instance: &Instance) -> Option<Code> {
        match self.picture.doubt(self.key, Duty::Follow) {
            Some(Doubt::Rewound) if self.picture.is_primary(self.key) => return Some(Code::RewoundPrimary),
            Some(Doubt::Rewound) => return Some(Code::Rewound),
            Some(Doubt::Diverged) => return Some(Code::ErrantReplica),
            _ => {}
        }
        let as_primary = self.picture.is_primary(self.key).then(|| self.as_primary(instance)).flatten();
        as_primary.or_else(|| self.as_source()).or_else(|| self.as_replica(instance))
    }

    fn as_primary(&self, instance: &Instance) -> Option<Code> {
        let semi_sync = &instance.semi_sync;
        let since_ms = self.picture.sightings.get(self.key)?.unacknowledged_since_ms;
        let waits = semi_sync.is_source_enabled && semi_sync.is_source_active;
        let cluster = self.picture.registry.cluster_of(self.key)?;
        if (instance.is_read_only && cluster.is_left_read_only) || cluster.is_due_to_reopen(instance, self.policy) {
            Some(Code::ReadOnlyPrimary)
        } else if since_ms.is_some_and(|since_ms| self.picture.now_ms >= since_ms.saturating_add(self.policy.stall_ms))
        {
            Some(Code::SemiSyncLocked)
        } else if waits && semi_sync.clients < semi_sync.wait_count {
            Some(Code::SemiSyncMayBeLocked)
        } else if waits && self.policy.enforces_semi_sync_count && semi_sync.clients > semi_sync.wait_count {
            Some(Code::TooManySemiSyncReplicas)
        } else {
            (instance.is_read_only && self.counts.connected > 0).then_some(Code::ReadOnlyPrimary)
        }
    }

    fn as_source(&self) -> Option<Code> {
        use Code::*;
        let Counts { replicas, answering, replicating, lost, .. } = self.counts;
        match self.role {
            _ if replicating > 0 => None,
            Role::Primary if replicas == 0 => Some(PrimaryWithoutReplicas),
            Role::Primary if replicas == 1 && answering == 1 => Some(OnlyReplicaStopped),
            Role::Primary if replicas == 1 => Some(OnlyReplicaDead),
            Role::Primary if answering == replicas => Some(AllReplicasStopped),
            Role::Primary => Some(AllReplicasStoppedOrDead),
            Role::CoPrimary => Some(AllCoPrimaryReplicasStopped),
            Role::Intermediate if replicas > 1 && lost > 0 && lost == answering => Some(IntermediateLostByAll),
            Role::Intermediate => Some(AllIntermediateReplicasStopped),
            Role::GroupMember | Role::Replica => None,
        }
    }

    fn as_replica(&self, instance: &Instance) -> Option<Code> {
        let sources = self.picture.sources(self.key);
        let mut lost = sources.into_iter().filter(|source| self.picture.hearing(self.key, source) == Hearing::Lost);
        match lost.next() {
            Some(_) if instance.version.text.contains("maxscale") => Some(Code::BinlogServerCannotConnect),
            Some(source) if self.picture.is_primary(source) => Some(Code::ReplicaCannotConnect),
            _ => (!self.picture.errant(self.key).is_empty()).then_some(Code::ErrantReplica),
        }
    }
}
