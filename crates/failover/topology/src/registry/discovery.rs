//! Keeps the registry in step with what observers see: new servers, second names, sources, clusters and their
//! primaries.
//!
//! A cluster with a recovery under way is left alone: its topology is in flux, and the recovery says how it ends.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::{Cluster, ClusterId, LOST_IN_RECOVERY, Place, Registry, Standing};
use crate::observations::{Sighting, Verdict};
use crate::policy::is_listed;
use crate::{Flavor, Gtids, Instance, InstanceKey, LastAddress, Policy, Thread};

type Sightings = BTreeMap<InstanceKey, Sighting>;

/// The servers that answer.
type Answering<'a> = BTreeMap<&'a InstanceKey, &'a Instance>;

impl Registry {
    /// Takes over what was seen.
    pub fn follow(&mut self, sightings: &Sightings, policy: &Policy, now_ms: u64) {
        let known = sightings.iter().filter(|(key, _)| self.servers.contains_key(key));
        let mut answering: Answering = known.filter_map(|(key, seen)| Some((key, seen.current()?))).collect();
        for (key, _) in sightings.iter().filter(|(_, seen)| !seen.is_up && seen.verdict != Verdict::Unknown) {
            self.edit_if_known(key, |server| server.silent_since_ms = server.silent_since_ms.or(Some(now_ms)));
        }
        for instance in answering.values() {
            self.add_neighbours(instance, policy, now_ms);
        }
        self.merge_names(&mut answering, sightings);
        self.keep_evidence(sightings);
        let busy: BTreeSet<ClusterId> = self.active_recoveries().map(|recovery| recovery.cluster).collect();
        answering.retain(|key, _| self.server(key).and_then(|it| it.cluster).is_none_or(|id| !busy.contains(&id)));
        for (key, instance) in &answering {
            self.describe(key, instance, &answering);
        }
        for id in self.clusters.keys().copied().filter(|id| !busy.contains(id)).collect::<Vec<_>>() {
            self.follow_primary(id, &answering, sightings);
            self.name_cluster(id, &answering, policy);
            self.extend_history(id, &answering);
            self.note_semi_sync(id, &answering, policy);
        }
        for key in answering.keys() {
            self.place_in_cluster(key, &answering);
        }
        let used: BTreeSet<ClusterId> = self.servers().filter_map(|(_, server)| server.cluster).collect();
        self.clusters.retain(|id, _| used.contains(id));
    }

    fn add_neighbours(&mut self, instance: &Instance, policy: &Policy, now_ms: u64) {
        let sources = instance.channels.iter().filter_map(|channel| channel.source.as_ref());
        let members = instance.group.iter().flat_map(|group| &group.members);
        for name in sources.chain(&instance.replicas).chain(members).chain(&instance.own_name) {
            if self.server(self.canonical(name)).is_none() && !is_listed(&policy.ignored, name) {
                // Beyond the limit, discovery just stops.
                let _ = self.add(name, now_ms);
            }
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

    /// Notes a server's source and place, and whether it has found its way back into its cluster.
    fn describe(&mut self, key: &InstanceKey, instance: &Instance, answering: &Answering) {
        let canonical = |name: Option<&InstanceKey>| name.map(|name| self.canonical(name).clone());
        let is_followed = |name: &str| {
            let channel = instance.channel_named(name).filter(|channel| channel.receiver == Thread::Running);
            let source = canonical(channel.and_then(|channel| channel.source.as_ref()));
            let is_member = |source| self.server(source).is_some_and(|it| it.standing == Standing::Member);
            source.as_ref().is_some_and(|source| answering.contains_key(source) && is_member(source))
        };
        let has_rejoined = match self.server(key).map(|server| &server.standing) {
            Some(Standing::Deposed) => {
                let primary = self.cluster_of(key).and_then(|cluster| answering.get(&cluster.primary));
                (instance.is_read_only && instance.channels.iter().any(|it| is_followed(&it.name)))
                    || primary.is_some_and(|primary| self.is_reinstated(key, instance, primary))
            }
            Some(Standing::Stray(channel)) => is_followed(channel),
            // A co-primary that was down.
            Some(Standing::Member) => {
                let downtime = self.server(key).and_then(|server| server.downtime.as_ref());
                downtime.is_some_and(|hold| hold.reason == LOST_IN_RECOVERY) && instance.is_replicating()
            }
            None => false,
        };
        let source = canonical(instance.upstream()).filter(|source| source != key);
        self.edit_if_known(key, |server| {
            (server.source, server.server_id, server.place) = (source, instance.server_id, Place::of(&instance.labels));
            server.was_deposed =
                server.standing == Standing::Deposed || (server.was_deposed && instance.is_transaction_read_only);
            server.left_stopped.take_if(|name| !instance.is_stopped(name));
            if let Some(channel) = instance.channel().filter(|channel| !channel.options.is_empty()) {
                server.channel_options.clone_from(&channel.options);
            }
            // Observers may each get a different part of a name's addresses.
            let is_valid = |last: &LastAddress| {
                last.identity == instance.identity && last.addresses.iter().any(|it| instance.addresses.contains(it))
            };
            if !instance.addresses.is_empty() && !server.address.as_ref().is_some_and(is_valid) {
                let (addresses, identity) = (instance.addresses.clone(), instance.identity.clone());
                server.address = Some(LastAddress { addresses, identity });
            }
        });
        if has_rejoined {
            self.readmit(key);
        }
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

    /// The servers above one, nearest first, up to one without a source or until they repeat.
    fn ancestors(&self, key: &InstanceKey) -> Vec<InstanceKey> {
        let mut line = vec![key.clone()];
        while let Some(source) = line.last().and_then(|last| self.server(last)?.source.as_ref()) {
            let source = self.canonical(source);
            if self.server(source).is_none() || line.contains(source) {
                break;
            }
            line.push(source.clone());
        }
        line
    }

    /// Notices when somebody else has changed a cluster's primary: an operator, or a replication group.
    fn follow_primary(&mut self, id: ClusterId, answering: &Answering, sightings: &Sightings) {
        let Some(old) = self.cluster(id).map(|cluster| self.canonical(&cluster.primary).clone()) else { return };
        let is_writable = |key: &InstanceKey| answering.get(key).is_some_and(|instance| !instance.is_read_only);
        let is_member = |key| self.server(key).is_some_and(|server| server.standing == Standing::Member);
        let line = self.ancestors(&old);
        let top = line.last().unwrap_or(&old);
        let is_ring = self.server(top).and_then(|it| it.source.as_ref()).is_some_and(|it| line.contains(it));
        let is_down = sightings.get(&old).is_some_and(|seen| matches!(seen.verdict, Verdict::Down(..)));
        let is_confirmed = self.cluster(id).is_some_and(|cluster| cluster.is_confirmed);
        let is_read_only = answering.get(&old).is_some_and(|instance| instance.is_read_only);
        let new = if is_ring {
            // Co-primaries may both be writable. So it takes more than silence for one to succeed the other.
            let has_left =
                |key: &InstanceKey| answering[key].channels.iter().all(|channel| channel.receiver == Thread::Stopped);
            let mut writable = line.iter().filter(|key| is_writable(key) && is_member(key));
            writable.find(|key| is_read_only || (is_down && (!is_confirmed || has_left(key))))
        } else if *top != old {
            // A writable server stays the primary if it is fed by one that we don't know to be writable.
            Some(top).filter(|top| is_member(top) && (is_writable(top) || !is_confirmed))
        } else if is_down || is_read_only || self.server(&old).is_none() {
            self.heir(id, &old, answering)
        } else {
            None
        };
        let primary = new.unwrap_or(&old).clone();
        // A group fences its own members, and a co-primary goes on replicating.
        let is_by_hand = *top == old && answering.get(&primary).is_some_and(|it| it.group.is_none());
        let is_replaced = primary != old && is_by_hand && is_down && is_confirmed;

        let is_confirmed = is_writable(&primary) || (is_confirmed && primary == old);
        let is_settled = primary != old || is_writable(&old);
        self.edit_cluster(id, |cluster| {
            (cluster.primary, cluster.is_confirmed) = (primary, is_confirmed);
            cluster.is_left_read_only &= !is_settled;
        });
        if is_replaced {
            self.depose(&old);
        }
    }

    /// The writable server that has taken the place of a primary: the one that a group has elected, or the one that all
    /// members follow that answer.
    fn heir<'a>(&self, id: ClusterId, old: &InstanceKey, answering: &Answering<'a>) -> Option<&'a InstanceKey> {
        let members = self.servers_of(id).filter(|(key, it)| it.standing == Standing::Member && *key != old);
        let members: Answering =
            members.filter_map(|(key, _)| answering.get_key_value(key)).map(|(key, it)| (*key, *it)).collect();
        let is_free = |it: &Instance| !it.is_read_only && it.upstream().is_none();
        let is_elected =
            |it: &Instance| it.group.as_ref().is_some_and(|group| group.is_primary && group.state == "ONLINE");
        if let Some((elected, _)) = members.iter().find(|(_, it)| is_free(it) && is_elected(it)) {
            return Some(elected);
        }
        let mut tops: BTreeSet<InstanceKey> = members.keys().filter_map(|key| self.ancestors(key).pop()).collect();
        if !self.cluster(id)?.is_confirmed {
            // After a restore, `old` may be a former primary that some replicas have never left.
            tops.remove(old);
        }
        let top = tops.pop_first().filter(|_| tops.is_empty())?;
        members.get_key_value(&top).filter(|(_, it)| !it.is_read_only).map(|(key, _)| *key)
    }

    fn name_cluster(&mut self, id: ClusterId, answering: &Answering, policy: &Policy) {
        let Some(cluster) = self.cluster(id) else { return };
        let Some(labels) = answering.get(&cluster.primary).map(|primary| &primary.labels) else { return };
        let name = cluster.primary.to_string();
        let by_pattern = policy.aliases.iter().find(|(pattern, _)| pattern.is_match(&name)).map(|(_, alias)| alias);
        let alias = Some(&labels.cluster_alias).filter(|alias| !alias.is_empty()).or(by_pattern);
        let alias = alias.filter(|alias| !cluster.is_alias_fixed && **alias != cluster.alias);
        let alias = alias.filter(|alias| self.check_alias(id, alias).is_ok());
        self.edit_cluster(id, |cluster| {
            if let Some(alias) = alias {
                cluster.alias.clone_from(alias);
            }
            if !labels.cluster_domain.is_empty() {
                cluster.domain.clone_from(&labels.cluster_domain);
            }
        });
    }

    /// A restart undoes what a promotion has set. That matters if we are the ones who make the primary writable again.
    fn note_semi_sync(&mut self, id: ClusterId, answering: &Answering, policy: &Policy) {
        let Some(primary) = self.cluster(id).and_then(|cluster| answering.get(&cluster.primary)) else { return };
        let is_on = primary.semi_sync.is_source_enabled;
        self.edit_cluster(id, |cluster| {
            cluster.was_semi_sync = is_on || (cluster.was_semi_sync && primary.is_read_only);
            cluster.awaits_semi_sync =
                !is_on && (cluster.awaits_semi_sync || (cluster.was_semi_sync && policy.recovers_read_only));
        });
    }

    /// Notes what a primary of MariaDB has from servers that no longer write. That changes only with the primary.
    fn extend_history(&mut self, id: ClusterId, answering: &Answering) {
        let Some(key) = self.cluster(id).map(|cluster| &cluster.primary) else { return };
        let Some(primary) = answering.get(key).filter(|it| it.version.flavor == Flavor::Mariadb) else { return };
        let line = self.ancestors(key);
        let writers: Vec<u32> = line.iter().filter_map(|key| Some(self.server(key)?.server_id)).collect();
        let are_writers_known = primary.channels.is_empty() || (primary.channels.len() == 1 && line.len() > 1);
        let past = primary.executed.select_entries(|_, origin, _| are_writers_known && !writers.contains(&origin));
        self.edit_cluster(id, |cluster| {
            cluster.history = past.union(&cluster.history);
            if primary.has_details && cluster.prehistory.is_none() {
                cluster.prehistory = Some(primary.purged.clone());
            }
        });
    }

    /// Gives a server, and those above it, the cluster of the server at their top.
    fn place_in_cluster(&mut self, key: &InstanceKey, answering: &Answering) {
        let line = self.ancestors(key);
        let Some((top, server)) = line.last().and_then(|top| Some((top, self.server(top)?))) else { return };
        let led = |key| self.cluster_of(key).filter(|cluster| cluster.primary == *key).map(|cluster| cluster.id);
        let is_writable = |key: &&InstanceKey| answering.get(key).is_some_and(|instance| !instance.is_read_only);
        // A server that has left its source founds a cluster once it takes writes beside a primary that does too.
        let has_split = server.standing == Standing::Member
            && answering.get(top).is_some_and(|instance| !instance.is_read_only && instance.channels.is_empty())
            && self.cluster_of(top).is_some_and(|cluster| is_writable(&&cluster.primary));
        let id = match line.iter().rev().find_map(led).or(server.cluster.filter(|_| !has_split)) {
            Some(id) => id,
            // The top of a ring is arbitrary.
            None if server.source.is_some() => self.found_cluster(line.iter().rfind(is_writable).unwrap_or(top)),
            None => self.found_cluster(top),
        };
        for key in &line {
            self.edit_if_known(key, |server| server.cluster = Some(id));
        }
    }

    fn found_cluster(&mut self, primary: &InstanceKey) -> ClusterId {
        let id = self.next_id();
        let name = format!("{}:{}", primary.host(), primary.port());
        // The cluster that it once led may still be called after it.
        let alias = if self.check_alias(id, &name).is_ok() { name } else { format!("cluster-{id}") };
        let primary = primary.clone();
        let cluster = Cluster {
            id,
            primary,
            is_confirmed: false,
            is_left_read_only: false,
            alias,
            is_alias_fixed: false,
            domain: String::new(),
            history: Gtids::default(),
            prehistory: None,
            awaits_semi_sync: false,
            was_semi_sync: false,
        };
        self.clusters.insert(id, Arc::new(cluster));
        id
    }
}
