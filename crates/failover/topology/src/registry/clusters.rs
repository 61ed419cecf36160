//! Finds the clusters and their primaries in what observers see.
//!
//! A cluster is a primary with all that replicates from it, up to the primary of a different cluster.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::discovery::{Answering, Sightings};
use super::{Cluster, ClusterId, Registry, Standing};
use crate::sighting::Verdict;
use crate::{Flavor, Gtids, Instance, InstanceKey, Policy, Protection, Thread};

/// How many UUIDs of primaries a cluster remembers. Each restore from a backup may add one.
const ORIGINS_MAX: usize = 256;

impl Cluster {
    /// Whether an operator, a query or a pattern has given it its alias.
    fn is_named(&self) -> bool {
        self.is_alias_fixed || !(self.alias.contains(':') || self.alias == format!("cluster-{}", self.id))
    }
}

/// The alias that a query or a pattern gives to the cluster that this server would lead.
pub(crate) fn declared_alias<'a>(key: &InstanceKey, instance: &'a Instance, policy: &'a Policy) -> Option<&'a String> {
    Some(&instance.labels.cluster_alias).filter(|alias| !alias.is_empty()).or_else(|| {
        let name = key.to_string();
        policy.aliases.iter().find(|(pattern, _)| pattern.is_match(&name)).map(|(_, alias)| alias)
    })
}

impl Registry {
    /// The servers above one, nearest first, up to one without a source or until they repeat.
    pub(super) fn ancestors(&self, key: &InstanceKey) -> Vec<InstanceKey> {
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

    /// A server and its chain of sources, up to the top of its own cluster.
    fn line(&self, key: &InstanceKey, answering: &Answering) -> Vec<InstanceKey> {
        let mut line = self.ancestors(key);
        if let Some(top) = line.windows(2).position(|pair| self.is_fed_from_outside(&pair[0], &pair[1], answering)) {
            line.truncate(top + 1);
        }
        line
    }

    /// Whether a server is at the top of its cluster, although it has a source. Such clusters don't merge, since one of them
    /// would lose its name and its failover. One without a name does when its primary becomes read-only.
    fn is_fed_from_outside(&self, key: &InstanceKey, source: &InstanceKey, answering: &Answering) -> bool {
        let own = self.server(key).and_then(|server| server.cluster);
        let is_inside = self.server(source).is_some_and(|server| server.cluster == own);
        let Some(cluster) = own.filter(|_| !is_inside).and_then(|id| self.cluster(id)) else { return false };
        let is_writable = |key| answering.get(key).is_some_and(|instance| !instance.is_read_only);
        match answering.get(key) {
            Some(instance) if instance.group.as_ref().is_some_and(|group| !group.is_primary) => false,
            // Somebody may have promoted it by hand.
            _ if cluster.primary != *key => is_writable(key) && !is_writable(&cluster.primary) && cluster.is_confirmed,
            Some(instance) if instance.is_read_only => cluster.is_named() && cluster.is_confirmed,
            _ => cluster.is_named() || cluster.is_confirmed,
        }
    }

    /// Notices when somebody else has changed a cluster's primary: an operator, or a replication group. Returns the old
    /// primary if a group has.
    pub(super) fn follow_primary(
        &mut self,
        id: ClusterId,
        answering: &Answering,
        sightings: &Sightings,
    ) -> Option<InstanceKey> {
        let old = self.canonical(&self.cluster(id)?.primary).clone();
        let is_writable = |key: &InstanceKey| answering.get(key).is_some_and(|instance| !instance.is_read_only);
        let is_member = |key| self.server(key).is_some_and(|server| server.standing == Standing::Member);
        let line = self.line(&old, answering);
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
        let is_elected = primary != old && is_confirmed && answering.get(&primary).is_some_and(|it| it.group.is_some());

        let is_confirmed = is_writable(&primary) || (is_confirmed && primary == old);
        let is_settled = primary != old || is_writable(&old);
        self.edit_cluster(id, |cluster| {
            if primary != old {
                // Nothing is known about how the new one has waited.
                cluster.protection = Protection::Off;
                cluster.open_since_s = None;
            }
            (cluster.primary, cluster.is_confirmed) = (primary, is_confirmed);
            cluster.is_left_read_only &= !is_settled;
        });
        if is_replaced {
            self.depose(&old);
        }
        is_elected.then_some(old)
    }

    /// The writable server that has taken the place of a primary: the one that a group has elected, or the one that all
    /// members follow that answer.
    fn heir<'a>(&self, id: ClusterId, old: &InstanceKey, answering: &Answering<'a>) -> Option<&'a InstanceKey> {
        let members = self.servers_of(id).filter(|(key, it)| it.standing == Standing::Member && *key != old);
        let members: Vec<_> =
            members.filter_map(|(key, _)| answering.get_key_value(key)).map(|(key, it)| (*key, *it)).collect();
        let is_free = |it: &Instance| !it.is_read_only && it.upstream().is_none();
        let is_elected =
            |it: &Instance| it.group.as_ref().is_some_and(|group| group.is_primary && group.state == "ONLINE");
        if let Some(&(elected, _)) = members.iter().find(|(_, it)| is_free(it) && is_elected(it)) {
            return Some(elected);
        }
        let mut tops: Vec<_> = members.iter().filter_map(|(key, _)| self.line(key, answering).pop()).collect();
        if !self.cluster(id)?.is_confirmed {
            // After a restore, `old` may be a former primary that some replicas have never left.
            tops.retain(|top| top != old);
        }
        let top = tops.pop().filter(|top| tops.iter().all(|other| other == top))?;
        members.iter().find(|(key, it)| **key == top && !it.is_read_only).map(|(key, _)| *key)
    }

    pub(super) fn name_cluster(&mut self, id: ClusterId, answering: &Answering, policy: &Policy) {
        let Some(cluster) = self.cluster(id) else { return };
        let Some(primary) = answering.get(&cluster.primary) else { return };
        let alias = declared_alias(&cluster.primary, primary, policy);
        let labels = &primary.labels;
        let alias = alias.filter(|alias| !cluster.is_alias_fixed && **alias != cluster.alias);
        let alias = alias.filter(|alias| cluster.declined_alias.as_ref() != Some(alias));
        // It may be a copy of the cluster that has the name, and must not get its clients when that one is forgotten.
        let is_in_use = |alias: &&String| {
            self.clusters().any(|it| it.id != id && it.is_confirmed && it.alias.eq_ignore_ascii_case(alias))
        };
        let declined = alias.filter(is_in_use).cloned();
        let alias = alias.filter(|alias| self.check_alias(id, alias).is_ok());
        self.edit_cluster(id, |cluster| {
            cluster.declined_alias = declined.or(cluster.declined_alias.take());
            if let Some(alias) = alias {
                cluster.alias.clone_from(alias);
            }
            if !labels.cluster_domain.is_empty() {
                cluster.domain.clone_from(&labels.cluster_domain);
            }
        });
    }

    /// Notes which process takes the writes, to tell a restart from an operator's `read_only`.
    pub(super) fn note_opening(&mut self, id: ClusterId, answering: &Answering) {
        let Some(primary) = self.cluster(id).and_then(|cluster| answering.get(&cluster.primary)) else { return };
        self.edit_cluster(id, |cluster| {
            if !primary.is_read_only {
                cluster.open_since_s = primary.started_s.or(cluster.open_since_s);
            } else if cluster.open_since_s == primary.started_s {
                cluster.open_since_s = None;
            }
        });
    }

    /// Notes which primaries are read-only because their lease had run out.
    pub fn note_leases(&mut self, is_closed: impl Fn(&InstanceKey) -> bool) {
        let changed = self.clusters().filter(|it| it.is_closed_by_lease != is_closed(&it.primary));
        for id in changed.map(|it| it.id).collect::<Vec<_>>() {
            self.edit_cluster(id, |cluster| cluster.is_closed_by_lease = !cluster.is_closed_by_lease);
        }
    }

    /// Notes the UUID of a primary of MySQL, or what one of MariaDB has from servers that no longer write. Both change only
    /// with the primary.
    pub(super) fn extend_history(&mut self, id: ClusterId, answering: &Answering) {
        let Some(key) = self.cluster(id).map(|cluster| &cluster.primary) else { return };
        let Some(primary) = answering.get(key) else { return };
        if primary.version.flavor == Flavor::Mysql {
            return self.edit_cluster(id, |cluster| {
                if cluster.origins.len() < ORIGINS_MAX {
                    cluster.origins.insert(primary.uuid.clone(), primary.server_id);
                }
            });
        }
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

    /// Founds a cluster for a writable replica with an alias of its own. Without one it can't be told from a replica on
    /// which somebody has forgotten `read_only`.
    pub(super) fn split_by_alias(&mut self, key: &InstanceKey, answering: &Answering, policy: &Policy) {
        let writable = |key| answering.get(key).filter(|it| !it.is_read_only && it.group.is_none());
        let Some(instance) = writable(key).filter(|it| !it.channels.is_empty()) else { return };
        let Some(alias) = declared_alias(key, instance, policy) else { return };
        let line = self.line(key, answering);
        let is_separate = line[1..].last().is_some_and(|top| {
            writable(top).is_some_and(|it| it.channels.is_empty() && declared_alias(top, it, policy) != Some(alias))
        });
        // No cluster has the id 0.
        if is_separate && !self.is_deposed(key) && self.check_alias(0, alias).is_ok() {
            let id = self.found_cluster(key);
            self.edit_cluster(id, |cluster| cluster.alias.clone_from(alias));
            self.edit_if_known(key, |server| server.cluster = Some(id));
        }
    }

    /// Gives a server, and those above it, the cluster of the server at their top.
    pub(super) fn place_in_cluster(&mut self, key: &InstanceKey, answering: &Answering) {
        let line = self.line(key, answering);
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
        let cluster = Cluster {
            id,
            primary: primary.clone(),
            is_confirmed: false,
            is_left_read_only: false,
            open_since_s: None,
            is_closed_by_lease: false,
            alias,
            is_alias_fixed: false,
            declined_alias: None,
            domain: String::new(),
            history: Gtids::default(),
            prehistory: None,
            awaits_semi_sync: false,
            was_semi_sync: false,
            is_synchronous: false,
            forbids_filters: false,
            protection: Protection::Off,
            waits_since_s: None,
            requires_semi_sync: false,
            has_met_requirement: false,
            durable_wait_count: None,
            origins: BTreeMap::new(),
        };
        self.clusters.insert(id, Arc::new(cluster));
        id
    }
}
