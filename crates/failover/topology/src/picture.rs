//! The topologies at one moment: the registry together with what observers see.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::registry::{ClusterId, Registry, Standing};
use crate::sighting::{Sighting, Stream, Verdict};
use crate::{Channel, GroupKind, Instance, InstanceKey, Policy, PromotionRule, Thread};

/// How long a receiver must have been connecting, without an error, before that says something about its source.
const CONNECT_MS_MAX: u64 = 1_000;
/// How long a connected receiver must have heard nothing before it counts as quiet.
const QUIET_MS: u64 = 1_000;
/// For how long after a promotion the clients of the old primary are disconnected again and again. Pools reconnect at once,
/// and a proxy or a resolver may send them back there for a few seconds.
const EVICTION_MS: u64 = 5_000;
/// The server's errors for a broken connection; the client's for one that can't be made or was lost, or for an unknown host.
pub(crate) const CONNECTION_ERRORS: [u32; 9] = [1158, 1159, 1160, 1161, 2002, 2003, 2005, 2006, 2013];
/// The source has answered: it has no connection or thread left, is in `offline_mode`, or refuses the account, the host
/// or a connection without TLS.
pub(crate) const REFUSALS: [u32; 13] = [1040, 1045, 1129, 1130, 1135, 1203, 1226, 1862, 2061, 3032, 3118, 3159, 4151];

/// The topologies at one moment.
#[derive(Clone, Debug, Default)]
pub struct Picture {
    /// What is agreed.
    pub registry: Arc<Registry>,
    /// What is seen, by name.
    pub sightings: BTreeMap<InstanceKey, Sighting>,
    pub now_ms: u64,
    /// What would make the failover of a cluster fail although no probe shows it, such as a missing privilege.
    pub obstacles: Arc<BTreeMap<ClusterId, String>>,
    /// As in the [policy](crate::Policy::admits_untrusted).
    pub admits_untrusted: bool,
    /// The replicas of each server, on any channel.
    replicas: BTreeMap<InstanceKey, Vec<InstanceKey>>,
    /// The servers that have just ceased to be primaries.
    pub(crate) evicting: Vec<InstanceKey>,
}

/// What a replica's receiver says about its source. The applier has no say.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hearing {
    /// The source lives, or there is no news from after it came under suspicion.
    Hears,
    /// It is connected, but nothing arrives. The source may be idle.
    Quiet,
    /// It can't connect, or heartbeats that are due don't arrive.
    Lost,
    /// It does not answer, or its receiver was stopped.
    Unknown,
}

impl Picture {
    /// Puts the two together.
    pub fn new(registry: Arc<Registry>, mut sightings: BTreeMap<InstanceKey, Sighting>, now_ms: u64) -> Self {
        for (key, sighting) in sightings.iter_mut().filter(|(_, sighting)| sighting.instance.is_none()) {
            if let Some((seen_ms, instance)) = registry.server(key).and_then(|server| server.last_answer.clone()) {
                (sighting.seen_ms, sighting.instance) = (seen_ms, Some(instance));
            }
        }
        // Observers tell a new leader their last answers, which may be from before its predecessor's last recovery.
        for (key, sighting) in sightings.iter_mut().filter(|(_, sighting)| !sighting.is_up) {
            sighting.superseded = sighting.instance.take_if(|answer| registry.has_moved_since(key, answer));
        }
        let recent =
            registry.recoveries().filter(|it| it.promoted_ms.is_some_and(|at_ms| now_ms < at_ms + EVICTION_MS));
        let evicting = recent.map(|recovery| recovery.failed.clone()).collect();
        let mut picture = Self { registry, sightings, now_ms, evicting, ..Self::default() };
        let mut replicas: BTreeMap<InstanceKey, Vec<InstanceKey>> = BTreeMap::new();
        for (key, _) in picture.registry.servers() {
            for source in picture.sources(key) {
                replicas.entry(source.clone()).or_default().push(key.clone());
            }
        }
        picture.replicas = replicas;
        picture
    }

    /// A server's last answer, however old.
    pub fn instance(&self, key: &InstanceKey) -> Option<&Instance> {
        self.sightings.get(key)?.instance.as_deref()
    }

    /// Its last answer, if it still answers.
    pub fn current(&self, key: &InstanceKey) -> Option<&Instance> {
        self.sightings.get(key)?.current()
    }

    /// What observers agree on about it.
    pub fn verdict(&self, key: &InstanceKey) -> Verdict {
        self.sightings.get(key).map_or(Verdict::Unknown, |sighting| sighting.verdict)
    }

    /// The sources of its channels, by their canonical names.
    pub fn sources(&self, key: &InstanceKey) -> Vec<&InstanceKey> {
        let names: Vec<&InstanceKey> = match self.instance(key) {
            Some(instance) => instance.channels.iter().filter_map(|channel| channel.source.as_ref()).collect(),
            None => self.registry.server(key).and_then(|server| server.source.as_ref()).into_iter().collect(),
        };
        let mut sources: Vec<_> = names.into_iter().map(|name| self.registry.canonical(name)).collect();
        sources.dedup();
        sources
    }

    /// The servers with a channel from this one.
    pub fn replicas(&self, key: &InstanceKey) -> &[InstanceKey] {
        self.replicas.get(key).map_or(&[], Vec::as_slice)
    }

    /// All servers from which transactions reach this one. In a ring, that includes itself.
    pub fn ancestors(&self, key: &InstanceKey) -> Vec<&InstanceKey> {
        let mut found = self.sources(key);
        let mut next = 0;
        while let Some(ancestor) = found.get(next) {
            let more: Vec<_> = self.sources(ancestor).into_iter().filter(|source| !found.contains(source)).collect();
            found.extend(more);
            next += 1;
        }
        found
    }

    /// The server of its cluster that replicates from this one and is also its source.
    pub fn co_primary(&self, key: &InstanceKey) -> Option<&InstanceKey> {
        let cluster = |key| self.registry.server(key).map(|server| server.cluster);
        self.sources(key).into_iter().find(|it| self.replicas(key).contains(it) && cluster(it) == cluster(key))
    }

    /// The kind of group that it was in when it last answered any leader.
    pub fn group_kind(&self, key: &InstanceKey) -> Option<GroupKind> {
        match self.instance(key) {
            Some(instance) => instance.group.as_ref().map(|group| group.kind),
            None => self.registry.server(key)?.group_kind,
        }
    }

    /// Whether it is the primary of its cluster.
    pub fn is_primary(&self, key: &InstanceKey) -> bool {
        self.registry.cluster_of(key).is_some_and(|cluster| cluster.primary == *key)
    }

    /// Whether it is known, and no recovery has left it out.
    pub fn is_member(&self, key: &InstanceKey) -> bool {
        self.registry.server(key).is_some_and(|server| server.standing == Standing::Member)
    }

    /// The servers of a cluster, other than `primary`, that take writes: somebody has promoted them by hand, or at
    /// least writes there. A replica that is never to be promoted may have writers of its own, such as reports.
    pub(crate) fn rivals(
        &self,
        cluster: ClusterId,
        primary: &InstanceKey,
        policy: &Policy,
    ) -> impl Iterator<Item = &InstanceKey> {
        let others = self.registry.servers_of(cluster).map(|(key, _)| key).filter(move |key| *key != primary);
        others.filter(|key| {
            // Its new clients may have left no connection for us.
            let lives = self.current(key).is_some() || matches!(self.verdict(key), Verdict::Suspected(..));
            let Some(instance) = self.instance(key).filter(|it| lives && !it.is_read_only && it.group.is_none()) else {
                return false;
            };
            let is_fed = instance.channels.iter().any(|it| it.source.is_some() && !it.is_paused());
            if is_fed && self.is_member(key) && self.is_ruled_out(key, policy) {
                return false;
            }
            // Without GTIDs its writes can't be seen, so it is enough that somebody has stopped its replication.
            let is_cut_loose =
                |it: &Channel| !instance.has_gtids && it.receiver == Thread::Stopped && it.applier == Thread::Stopped;
            (self.is_member(key) && instance.channels.iter().all(is_cut_loose)) || !self.errant(key).is_empty()
        })
    }

    /// Its promotion rule: the registered one, or else that of the operator's query.
    pub fn rule(&self, key: &InstanceKey) -> PromotionRule {
        let registered = self.registry.server(key).and_then(|server| server.rule).map(|(rule, _)| rule);
        registered.or_else(|| self.instance(key)?.labels.rule).unwrap_or_default()
    }

    /// A replica's channel from a source, as last seen.
    pub fn channel(&self, replica: &InstanceKey, source: &InstanceKey) -> Option<&Channel> {
        self.stream(replica, source).map(|(channel, _)| channel)
    }

    pub(crate) fn stream(&self, replica: &InstanceKey, source: &InstanceKey) -> Option<(&Channel, &Stream)> {
        let sighting = self.sightings.get(replica)?;
        let mut streams = sighting.instance.as_ref()?.channels.iter().zip(sighting.streams.iter());
        streams.find(|(channel, _)| channel.source.as_ref().is_some_and(|it| self.registry.canonical(it) == source))
    }

    /// What a replica says about its source.
    pub fn hearing(&self, replica: &InstanceKey, source: &InstanceKey) -> Hearing {
        let Some(sighting) = self.sightings.get(replica).filter(|it| it.verdict != Verdict::Unknown) else {
            // Its first probe is still to come.
            return Hearing::Hears;
        };
        let Some((channel, stream)) = self.stream(replica, source).filter(|_| sighting.is_up) else {
            return Hearing::Unknown;
        };
        let has_error = |codes: &[u32]| channel.receiver_error.as_ref().is_some_and(|it| codes.contains(&it.code));
        let is_outdated = matches!(self.verdict(source), Verdict::Down(_, since_ms) if sighting.seen_ms < since_ms);
        let silence_ms = sighting.seen_ms.saturating_sub(stream.silent_since_ms);
        let period_ms = channel.heartbeat_period_ms;
        match channel.receiver {
            Thread::Stopped if !has_error(&CONNECTION_ERRORS) => Hearing::Unknown,
            _ if is_outdated => Hearing::Hears,
            Thread::Connecting if has_error(&REFUSALS) => Hearing::Hears,
            Thread::Stopped | Thread::Connecting if has_error(&CONNECTION_ERRORS) => Hearing::Lost,
            Thread::Connecting if sighting.seen_ms >= stream.state_since_ms + CONNECT_MS_MAX => Hearing::Lost,
            Thread::Running if period_ms > 0 && silence_ms > period_ms.saturating_add(period_ms / 2 + QUIET_MS) => {
                Hearing::Lost
            }
            Thread::Running if silence_ms >= QUIET_MS => Hearing::Quiet,
            _ => Hearing::Hears,
        }
    }

    /// If this is a primary that is down: how many servers of its cluster may have become its replicas unnoticed,
    /// because their last answers are older than its failure.
    pub(crate) fn possible_replicas(&self, key: &InstanceKey) -> usize {
        let Verdict::Down(_, since_ms) = self.verdict(key) else { return 0 };
        let Some(cluster) = self.registry.cluster_of(key).filter(|cluster| cluster.primary == *key) else { return 0 };
        let is_outdated = |it: &Sighting| it.verdict == Verdict::Unknown || (it.is_up && it.seen_ms < since_ms);
        let all = self.registry.servers_of(cluster.id).map(|(other, _)| other);
        let others = all.filter(|other| *other != key && !self.replicas(key).contains(other));
        others.filter(|other| self.sightings.get(other).is_none_or(is_outdated)).count()
    }

    /// Whether filters keep writes from a replica. A primary's own don't apply to what it writes, so even equal filters lose
    /// rows. Only where that is accepted is what they match each server's own business.
    pub fn is_filtered(&self, key: &InstanceKey) -> bool {
        let mut filtered = self.instance(key).into_iter().flat_map(|it| &it.channels).filter(|it| it.has_filters);
        if let Some(cluster) = self.registry.cluster_of(key).filter(|it| it.forbids_filters && it.primary != *key) {
            let of_binlog = self.instance(&cluster.primary).and_then(Instance::binlog_filters);
            return filtered.next().is_some() || of_binlog.is_some_and(|filters| !filters.is_empty());
        }
        filtered.any(|channel| channel.filters.is_empty() || self.filters_of_primary(key) != Some(&channel.filters))
    }

    /// MySQL 5.7 shows filters only with a channel. Those count then on which all of at least two replicas agree.
    fn filters_of_primary(&self, key: &InstanceKey) -> Option<&String> {
        let primary = &self.registry.cluster_of(key)?.primary;
        self.instance(primary).and_then(|it| it.filters.as_ref()).or_else(|| {
            let mut all = self.replicas(primary).iter().filter_map(|it| Some(&self.channel(it, primary)?.filters));
            let first = all.next()?;
            let second = all.next()?;
            (first == second && all.all(|filters| filters == first)).then_some(first)
        })
    }
}
