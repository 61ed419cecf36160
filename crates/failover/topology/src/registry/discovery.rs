//! Keeps the registry in step with what observers see: new servers, second names and sources. `clusters` does the
//! rest.
//!
//! A cluster with a recovery under way is left alone: its topology is in flux, and the recovery says how it ends.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::ops::RangeInclusive;

use super::{ClusterId, LOST_IN_RECOVERY, Locality, Registry, Standing};
use crate::collect::by_insertion;
use crate::policy::is_listed;
use crate::sighting::{Sighting, Verdict};
use crate::{Channel, Instance, InstanceKey, LastAddress, Policy, Thread};

pub(super) type Sightings = BTreeMap<InstanceKey, Sighting>;

/// The servers that answer.
pub(super) type Answering<'a> = BTreeMap<&'a InstanceKey, &'a Instance>;

impl Registry {
    /// Takes over what was seen. Returns the clusters whose group has elected a new primary, each with its old one.
    pub(crate) fn update(
        &mut self,
        sightings: &Sightings,
        policy: &Policy,
        now_ms: u64,
    ) -> Vec<(ClusterId, InstanceKey)> {
        let known = sightings.iter().filter(|(key, _)| self.servers.contains_key(key));
        let mut answering: Answering = known.filter_map(|(key, seen)| Some((key, seen.current()?))).collect();
        for (key, _) in sightings.iter().filter(|(_, seen)| !seen.is_up && seen.verdict != Verdict::Unknown) {
            self.edit_if_known(key, |server| server.silent_since_ms = server.silent_since_ms.or(Some(now_ms)));
        }
        for (key, instance) in &answering {
            self.add_neighbours(key, instance, policy, now_ms);
        }
        self.merge_names(&mut answering, sightings);
        self.keep_evidence(sightings);
        let busy: BTreeSet<ClusterId> = by_insertion(self.active_recoveries().map(|recovery| recovery.cluster));
        answering.retain(|key, _| self.server(key).and_then(|it| it.cluster).is_none_or(|id| !busy.contains(&id)));
        for (key, instance) in &answering {
            self.describe(key, instance, &answering, sightings[*key].seen_ms + 1..=now_ms);
        }
        let mut elections = Vec::new();
        for id in self.clusters.keys().copied().filter(|id| !busy.contains(id)).collect::<Vec<_>>() {
            elections.extend(self.follow_primary(id, &answering, sightings).map(|old| (id, old)));
            self.name_cluster(id, &answering, policy);
            self.extend_history(id, &answering);
            self.note_opening(id, &answering);
        }
        for key in answering.keys() {
            self.split_by_alias(key, &answering, policy);
            self.place_in_cluster(key, &answering);
        }
        let used: BTreeSet<ClusterId> = by_insertion(self.servers().filter_map(|(_, server)| server.cluster));
        self.clusters.retain(|id, _| used.contains(id));
        let held: BTreeSet<ClusterId> =
            by_insertion(self.active_recoveries().filter(|it| it.holds_protection()).map(|it| it.cluster));
        for id in used.difference(&held) {
            self.note_durability(*id, sightings, policy);
        }
        elections
    }

    /// Only a server's administrator can give it a source or a group. But any replication account can name a replica.
    fn add_neighbours(&mut self, key: &InstanceKey, instance: &Instance, policy: &Policy, now_ms: u64) {
        let is_trusted = self.server(key).is_some_and(|server| !server.is_untrusted);
        let sources = instance.channels.iter().filter_map(|channel| channel.source.as_ref());
        let members = instance.group.iter().flat_map(|group| &group.members);
        // Where an untrusted replica may be promoted, it becomes a source without any administrator.
        let sources: Vec<_> = sources.filter(|name| !policy.admits_untrusted || self.server(name).is_none()).collect();
        let configured = sources.into_iter().chain(members).chain(&instance.own_name).map(|name| (name, true));
        for (name, is_configured) in configured.chain(instance.replicas.iter().map(|name| (name, false))) {
            let known = self.server(name).or_else(|| self.server(self.canonical(name)));
            if known.is_some_and(|server| !server.is_untrusted) || is_listed(&policy.ignored, name) {
                continue;
            }
            let is_vouched_for = is_trusted && (is_configured || is_expected_replica(name, key, policy));
            // Beyond the limit, discovery just stops.
            let _ = match is_vouched_for || is_listed(&policy.trusted, name) {
                true => self.add(name, now_ms),
                false => self.add_untrusted(name, now_ms),
            };
        }
    }

    /// Finds the names that lead to one server, and leaves only one of them in `answering`. A name that moves to a
    /// different server is found anew.
    fn merge_names(&mut self, answering: &mut Answering, sightings: &Sightings) {
        let mut names: BTreeMap<&str, Vec<(&InstanceKey, &Instance)>> = BTreeMap::new();
        for (key, instance) in answering.iter() {
            names.entry(&instance.identity).or_default().push((key, instance));
        }
        for names in names.into_values() {
            let is_new = |key: &InstanceKey| self.server(key).is_none_or(|server| server.cluster.is_none());
            // The name of a deposed primary may have been moved to its successor.
            let is_out = |key: &InstanceKey| self.server(key).is_some_and(|server| server.standing != Standing::Member);
            let rank = |(key, instance): &&(&InstanceKey, &Instance)| {
                (is_new(key), is_out(key), instance.own_name.as_ref() != Some(key))
            };
            let Some(&(first, instance)) = names.iter().min_by_key(rank) else { continue };
            // A server that is new gets the name that it gives itself, if that works.
            let is_untried = |name| sightings.get(name).is_none_or(|seen| seen.verdict == Verdict::Unknown);
            let waits = is_new(first) && instance.own_name.iter().any(|it| self.server(it).is_some() && is_untried(it));
            // A second name stays one while the first is merely slow to answer.
            let is_kept = |name: &InstanceKey| {
                let last = sightings.get(name).and_then(|seen| seen.instance.as_ref());
                self.server(name).is_some() && last.is_none_or(|last| last.identity == instance.identity)
            };
            let first = self.server(first).and_then(|it| it.same_as.clone()).filter(is_kept).unwrap_or(first.clone());
            for (key, _) in names {
                let same_as = (*key != first).then(|| first.clone());
                if same_as.is_some() || waits {
                    answering.remove(key);
                }
                self.edit_if_known(key, |server| {
                    server.cluster = server.cluster.filter(|_| same_as.is_none());
                    (server.same_as, server.silent_since_ms) = (same_as, None);
                });
            }
        }
    }

    /// Notes a server's source and place, and whether it has found its way back into its cluster. `unseen_ms` is the
    /// time since its answer.
    fn describe(
        &mut self,
        key: &InstanceKey,
        instance: &Instance,
        answering: &Answering,
        unseen_ms: RangeInclusive<u64>,
    ) {
        let canonical = |name: Option<&InstanceKey>| name.map(|name| self.canonical(name).clone());
        let is_followed = |name: &str| {
            let channel = instance.channel_named(name).filter(|channel| channel.receiver == Thread::Running);
            let source = canonical(channel.and_then(|channel| channel.source.as_ref()));
            let is_member = |source| self.server(source).is_some_and(|it| it.standing == Standing::Member);
            source.as_ref().is_some_and(|source| answering.contains_key(source) && is_member(source))
        };
        let primary = self.cluster_of(key).and_then(|cluster| answering.get(&cluster.primary));
        let has_same_data = || {
            self.server(key).is_some_and(|it| it.maintenance.is_some())
                || primary.is_some_and(|primary| !self.has_lost_transactions(key, instance, primary))
        };
        let has_rejoined = match self.server(key).map(|server| &server.standing) {
            Some(Standing::Deposed) => {
                let is_back = |it: &Channel| is_followed(&it.name) && !self.is_handed_over(key, it);
                (instance.is_read_only && instance.channels.iter().any(is_back) && has_same_data())
                    || primary.is_some_and(|primary| self.is_reinstated(key, instance, primary))
            }
            Some(Standing::Stray(channel)) => {
                is_followed(channel)
                    && has_same_data()
                    && self.server(key).is_some_and(|it| !it.may_have_diverged || it.maintenance.is_some())
            }
            // A co-primary that was down.
            Some(Standing::Member) => {
                let downtime = self.server(key).and_then(|server| server.downtime.as_ref());
                downtime.is_some_and(|hold| hold.reason == LOST_IN_RECOVERY) && instance.is_replicating()
            }
            None => false,
        };
        // The answer may show threads that a recovery has stopped since.
        let is_outdated = (has_rejoined || self.server(key).is_some_and(|it| it.left_stopped.is_some()))
            && self.has_ended_recovery_of(key, unseen_ms);
        let has_old_feed = instance.channels.iter().any(|channel| self.is_handed_over(key, channel));
        let source = canonical(instance.upstream()).filter(|source| source != key && !has_old_feed);
        self.edit_if_known(key, |server| {
            (server.source, server.server_id, server.place) =
                (source, instance.server_id, Locality::of(&instance.labels));
            server.was_deposed =
                server.standing == Standing::Deposed || (server.was_deposed && instance.is_transaction_read_only);
            server.was_read_only |= instance.is_read_only && server.source.is_some() && server.maintenance.is_none();
            server.group_kind = instance.group.as_ref().map(|group| group.kind);
            server.left_stopped.take_if(|name| !is_outdated && !instance.is_stopped(name));
            if let Some(channel) = instance.channel().filter(|channel| !channel.options.is_empty()) {
                server.channel_options.clone_from(&channel.options);
            }
            // Observers may each get a different part of a name's addresses. One on the same host may get only loopback.
            let is_local = instance.addresses.iter().all(IpAddr::is_loopback);
            let is_valid = |last: &LastAddress| {
                let agrees = |it: &IpAddr| instance.addresses.contains(it) || (is_local && !it.is_loopback());
                last.identity == instance.identity && last.addresses.iter().any(agrees)
            };
            if !instance.addresses.is_empty() && !server.address.as_ref().is_some_and(is_valid) {
                let addresses = instance.addresses.clone();
                let identity = instance.identity.clone();
                server.address = Some(LastAddress { addresses, identity });
            }
        });
        if has_rejoined && !is_outdated {
            self.readmit(key);
        }
    }

    /// Whether a deposed primary has this channel from outside its cluster, although its successor has taken that over.
    pub(crate) fn is_handed_over(&self, key: &InstanceKey, channel: &Channel) -> bool {
        let mut feeds = self.replacement_of(key).into_iter().flat_map(|recovery| &recovery.feeds);
        self.is_deposed(key)
            && feeds.any(|feed| feed.channel == channel.name && channel.source.as_ref() == Some(&feed.source))
    }

    /// Whether an operator has failed back by hand: the cluster's primary has become a replica of this server.
    pub(crate) fn is_reinstated(&self, key: &InstanceKey, instance: &Instance, primary: &Instance) -> bool {
        let follows = primary.upstream().is_some_and(|source| self.canonical(source) == key);
        follows && primary.is_read_only && primary.is_replicating() && self.is_cut_loose_by_hand(key, instance)
    }

    /// Whether a server has no source, unless it is a co-primary that a recovery has reset and then given up.
    pub(crate) fn is_cut_loose_by_hand(&self, key: &InstanceKey, instance: &Instance) -> bool {
        instance.channels.is_empty() && !(instance.is_read_only && self.is_failed_co_primary(key))
    }
}

/// Whether a replica is on the host of its source, or has a name that the configuration expects. A pattern such as `^db`
/// also matches names in other people's domains.
fn is_expected_replica(name: &InstanceKey, source: &InstanceKey, policy: &Policy) -> bool {
    let domain = |key: &InstanceKey| {
        let is_name = key.host().parse::<IpAddr>().is_err();
        key.host().split_once('.').filter(|_| is_name).map(|(_, domain)| domain.to_owned())
    };
    let has_alias = || policy.aliases.iter().any(|(pattern, _)| pattern.is_match(&name.to_string()));
    name.host() == source.host() || (domain(name) == domain(source) && has_alias())
}
