//! The topologies at one moment: the registry together with what observers see.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::observations::{Sighting, Stream, Verdict};
use crate::registry::{ClusterId, Registry, Standing};
use crate::{Channel, Flavor, Gtids, Instance, InstanceKey, PromotionRule, Thread};

/// How long a receiver must have been connecting, without an error, before that says something about its source.
const CONNECT_MS_MAX: u64 = 1_000;
/// How long a connected receiver must have heard nothing before it counts as quiet.
const QUIET_MS: u64 = 1_000;
/// The client's errors for a connection that can't be made or was lost, and the server's for a broken one.
const CONNECTION_ERRORS: [u32; 8] = [1158, 1159, 1160, 1161, 2002, 2003, 2006, 2013];
/// Too many connections, access denied, host blocked, and too many of one user: the source has answered.
const REFUSALS: [u32; 4] = [1040, 1045, 1129, 1203];

/// The topologies at one moment.
#[derive(Clone, Debug, Default)]
pub struct Picture {
    /// What is agreed.
    pub registry: Arc<Registry>,
    /// What is seen, by name.
    pub sightings: BTreeMap<InstanceKey, Sighting>,
    /// The moment.
    pub now_ms: u64,
    /// The replicas of each server, on any channel.
    replicas: BTreeMap<InstanceKey, Vec<InstanceKey>>,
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
    pub fn new(registry: Arc<Registry>, sightings: BTreeMap<InstanceKey, Sighting>, now_ms: u64) -> Self {
        let mut picture = Self { registry, sightings, now_ms, replicas: BTreeMap::new() };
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

    /// The server that replicates from this one and is also its source.
    pub fn co_primary(&self, key: &InstanceKey) -> Option<&InstanceKey> {
        self.sources(key).into_iter().find(|source| self.replicas(key).contains(source))
    }

    /// Whether it is the primary of its cluster.
    pub fn is_primary(&self, key: &InstanceKey) -> bool {
        self.registry.cluster_of(key).is_some_and(|cluster| cluster.primary == *key)
    }

    /// Whether it is known, and no recovery has left it out.
    pub fn is_member(&self, key: &InstanceKey) -> bool {
        self.registry.server(key).is_some_and(|server| server.standing == Standing::Member)
    }

    /// The members of a cluster, other than `primary`, that are writable and have no source: somebody has promoted them
    /// by hand.
    pub(crate) fn rivals(&self, cluster: ClusterId, primary: &InstanceKey) -> impl Iterator<Item = &InstanceKey> {
        let is_on_its_own = |it: &Instance| !it.is_read_only && it.channels.is_empty() && it.group.is_none();
        let others = self.registry.servers_of(cluster).map(|(key, _)| key).filter(move |key| *key != primary);
        others.filter(move |key| self.is_member(key) && self.current(key).is_some_and(is_on_its_own))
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

    /// The transactions that a server has and its sources lack. For one that a recovery has left out: those that its
    /// cluster's primary lacks.
    pub fn errant(&self, key: &InstanceKey) -> Gtids {
        let Some(instance) = self.instance(key).filter(|instance| instance.group.is_none()) else {
            return Gtids::default();
        };
        if !self.is_member(key) {
            return self.unknown_to_primary(key, &instance.executed).unwrap_or_default();
        }
        let (sources, ancestors) = (self.sources(key), self.ancestors(key));
        if sources.is_empty() || ancestors.contains(&key) || self.is_primary(key) {
            return Gtids::default();
        }
        let Some(known) = sources.iter().map(|source| self.instance(source)).collect::<Option<Vec<_>>>() else {
            // The source has never answered this leader. What it had, the other replicas have too.
            let siblings = sources.iter().flat_map(|source| self.replicas(source)).filter(|sibling| *sibling != key);
            let known: Vec<_> = siblings.filter_map(|sibling| self.instance(sibling)).collect();
            return if known.is_empty() { Gtids::default() } else { lacking(instance.own_transactions(), &known) };
        };
        let ancestors: Option<Vec<_>> = ancestors.iter().map(|ancestor| self.instance(ancestor)).collect();
        match ancestors.filter(|_| instance.version.flavor == Flavor::Mysql) {
            // The ancestors go on writing, and were probed at a different time.
            Some(ancestors) => ancestors.iter().fold(lacking(instance.executed.clone(), &known), |left, ancestor| {
                left.without(&left.written_on(&ancestor.uuid, ancestor.server_id))
            }),
            // MariaDB's source need not know the origins of old transactions.
            None => lacking(instance.own_transactions(), &known),
        }
    }

    /// Those of a left-out server's transactions that its cluster's primary lacks; `None` if that can't be told.
    pub(crate) fn unknown_to_primary(&self, key: &InstanceKey, transactions: &Gtids) -> Option<Gtids> {
        let cluster = self.registry.cluster_of(key)?;
        let primary = self.instance(&cluster.primary)?;
        let mut unknown = transactions.without(&primary.executed);
        if primary.version.flavor == Flavor::Mariadb {
            let left_out = self.registry.servers_of(cluster.id).filter(|(_, it)| it.standing != Standing::Member);
            unknown = left_out.fold(Gtids::default(), |all, (_, it)| all.union(&unknown.written_on("", it.server_id)));
        }
        // It may have rejoined a moment ago, and be ahead of what was last seen of the primary.
        let is_fed = self.ancestors(key).contains(&&cluster.primary);
        Some(if is_fed { unknown.without(&unknown.written_on(&primary.uuid, primary.server_id)) } else { unknown })
    }
}

fn lacking(transactions: Gtids, others: &[&Instance]) -> Gtids {
    others.iter().fold(transactions, |left, other| left.without(&other.executed))
}
