//! Finds the members of a recovery: the servers that may have received something from the failed one.

use std::collections::BTreeMap;

use crate::recovery::{Fate, Member};
use crate::registry::Cluster;
use crate::{Channel, Gtids, Instance, InstanceKey, Picture, Thread};

/// The defect of a member that does not get exactly what the primary has sent.
const ALTERED: &str = "a server above it has filters or several sources";

type Members = BTreeMap<InstanceKey, Member>;

/// The failed server's own replicas.
pub(crate) fn replicas(failed: &InstanceKey, cluster: &Cluster, picture: &Picture) -> Members {
    // The registry notes that only a moment later.
    let has_rejoined = |key| {
        picture.channel(key, failed).is_some_and(|it| it.receiver != Thread::Stopped)
            && picture.errant(key).is_empty()
            && picture.current(key).is_some_and(|it| it.is_read_only)
    };
    let replicas = picture.replicas(failed).iter().filter(|key| **key != cluster.primary);
    let replicas = replicas.filter(|key| picture.is_member(key) || has_rejoined(key));
    replicas.map(|key| (key.clone(), Member::default().found(key, failed, picture))).collect()
}

/// Adds the replicas of dead members: what one of those had received may have reached no other server. Returns whether
/// there were any.
pub(crate) fn add_orphans(members: &mut Members, failed: &InstanceKey, picture: &Picture) -> bool {
    add_replicas_of(|member| member.fate == Fate::Stray, members, failed, picture)
}

/// Adds the replicas of all members. Returns whether there were any.
pub(crate) fn add_descendants(members: &mut Members, failed: &InstanceKey, picture: &Picture) -> bool {
    add_replicas_of(|_| true, members, failed, picture)
}

fn add_replicas_of(
    is_chosen: fn(&Member) -> bool,
    members: &mut Members,
    failed: &InstanceKey,
    picture: &Picture,
) -> bool {
    let count = members.len();
    let mut sources: Vec<_> =
        members.iter().filter(|(_, it)| is_chosen(it) && !it.is_foreign).map(|(key, _)| key.clone()).collect();
    while let Some(source) = sources.pop() {
        for key in picture.replicas(&source).iter().filter(|key| *key != failed && picture.is_member(key)) {
            let member = members[&source].replica(&source, picture).found(key, &source, picture);
            // Without GTIDs it can't be compared with the others.
            if member.received.is_some() && !members.contains_key(key) {
                sources.extend(is_chosen(&member).then(|| key.clone()));
                members.insert(key.clone(), member);
            }
        }
    }
    members.len() > count
}

/// The candidates that earlier tries could not make writable. They have left the primary, but may have the most.
pub(crate) fn failed_candidates(cluster: &Cluster, picture: &Picture) -> Members {
    let again = |(key, old): (&InstanceKey, &Member)| {
        let member = Member { was_tried: false, was_receiving: false, defect: None, donor: None, ..old.clone() };
        let mut member = member.found(key, &cluster.primary, picture);
        let instance = picture.instance(key);
        let own = instance.map(Instance::own_transactions).unwrap_or_default();
        match &old.received {
            None => member.errant = Gtids::default(),
            // It did become writable, and its clients' commits continue the primary's history.
            Some(received) if old.may_be_writable && old.errant.is_empty() && has_all(key, received, picture) => {
                member.errant = Gtids::default();
                member.received = Some(own.union(received));
            }
            Some(received) => {
                // An earlier try may have counted its commits as received, before a different server had any.
                let unknown_to_primary = instance.map(|it| member.errant.written_on(&it.uuid, it.server_id));
                member.errant = own.without(received).union(&unknown_to_primary.unwrap_or_default());
            }
        }
        (key.clone(), member)
    };
    picture.registry.failed_candidates(cluster).into_iter().map(again).collect()
}

/// Whether no other server of its cluster was seen with more than a server has received.
fn has_all(key: &InstanceKey, received: &Gtids, picture: &Picture) -> bool {
    let Some(cluster) = picture.registry.cluster_of(key) else { return false };
    let others = picture.registry.servers_of(cluster.id).filter(|(other, _)| *other != key);
    others.filter_map(|(other, _)| picture.instance(other)).all(|other| other.received().without(received).is_empty())
}

impl Member {
    /// What its replicas inherit from it.
    fn replica(&self, key: &InstanceKey, picture: &Picture) -> Self {
        let is_altered = picture.instance(key).is_some_and(|it| it.channels.len() > 1) || picture.is_filtered(key);
        let is_flawed = is_altered || self.defect.as_deref() == Some(ALTERED);
        let defect = is_flawed.then(|| ALTERED.to_owned());
        Self { is_indirect: true, errant: self.errant.clone(), defect, ..Self::default() }
    }

    /// Adds what the picture says about it, as a replica of `source`.
    fn found(mut self, key: &InstanceKey, source: &InstanceKey, picture: &Picture) -> Self {
        self.fate = if picture.current(key).is_some() { Fate::Undecided } else { Fate::Stray };
        let harmless = picture.harmless(key);
        (self.rule, self.errant) = (picture.rule(key), picture.errant(key).without(&harmless).union(&self.errant));
        self.is_foreign = picture.is_primary(key);
        self.shares_filters = !picture.is_filtered(key);
        self.is_co_primary = picture.co_primary(source) == Some(key);
        if let Some((instance, channel)) = picture.instance(key).zip(picture.channel(key, source)) {
            self.channel.clone_from(&channel.name);
            self.was_replicating = channel.receiver == Thread::Running && channel.applier == Thread::Running;
            self.was_receiving = channel.receiver != Thread::Stopped;
            // What an earlier try has left stopped was not stopped on purpose.
            let left = picture.registry.server(key).filter(|it| it.left_stopped.as_ref() == Some(&channel.name));
            self.is_paused = channel.is_paused() && left.is_none_or(|server| server.is_left_paused);
            self.was_receiving |= left.is_some();
            self.learn(instance, channel);
        }
        self
    }

    /// Adds what a probe shows to have been received. Returns whether it has applied anything since the last one.
    pub(crate) fn learn(&mut self, instance: &Instance, channel: &Channel) -> bool {
        // With several sources or with writers of its own, its transactions can't be compared with those of others.
        if (channel.uses_gtids || self.received.is_some()) && instance.channels.len() == 1 && !self.is_foreign {
            if let Some(known) = self.received.as_ref().filter(|_| !self.errant.is_empty()) {
                // Its own writers may go on.
                self.errant = instance.own_transactions().without(known).union(&self.errant);
            }
            // MariaDB shows its own writes in a channel's position, too.
            let received = instance.executed.clone().union(&channel.received).without(&self.errant);
            // There, a harmless transaction takes a number that the primary uses too.
            let received = received.without(&instance.harmless.select_entries(|_, _, _| true));
            self.received = Some(received.union(&self.received.take().unwrap_or_default()));
        }
        if self.donor.is_none() && !self.is_indirect {
            self.position = channel.received_position.clone().max(self.position.clone());
        }
        let progress = instance.executed.beyond(&Gtids::default()).wrapping_add(channel.applied_position.offset);
        std::mem::replace(&mut self.progress, progress) != progress
    }
}
