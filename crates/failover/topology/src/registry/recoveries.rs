//! Keeps recoveries, and draws their consequences for servers and clusters.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use super::annotations::check_text;
use super::{Cluster, ClusterId, Hold, LOST_IN_RECOVERY, Refused, Registry, Standing, edit};
use crate::recovery::{Acknowledgement, Fate, Kind, Member, Recovery};
use crate::{Instance, InstanceKey, Protection};

/// How many recoveries are kept. One of the older half is dropped; if possible, none that may block its cluster.
const RECOVERIES_MAX: usize = 500;
/// The downtime of a server that was left behind. It ends earlier when the server rejoins.
const LOST_DOWNTIME_MS: u64 = 365 * 24 * 3_600_000;

impl Registry {
    /// The recoveries, oldest first.
    pub fn recoveries(&self) -> impl DoubleEndedIterator<Item = &Recovery> {
        self.recoveries.values().map(|recovery| &**recovery)
    }

    /// The recovery with this id.
    pub fn recovery(&self, id: u64) -> Option<&Recovery> {
        self.recoveries.get(&id).map(|recovery| &**recovery)
    }

    /// The recovery that is changing a cluster. There is at most one.
    pub fn active_recovery(&self, cluster: ClusterId) -> Option<&Recovery> {
        self.active_recoveries().find(|recovery| recovery.cluster == cluster)
    }

    /// The recoveries that are changing their clusters.
    pub fn active_recoveries(&self) -> impl Iterator<Item = &Recovery> {
        self.recoveries().filter(|recovery| recovery.ended_ms.is_none() && recovery.kind != Kind::Detection)
    }

    /// The servers that are deposed because recoveries of a cluster's primary could not make them writable, each as the
    /// last of those knew it.
    pub(crate) fn failed_candidates(&self, cluster: &Cluster) -> BTreeMap<&InstanceKey, &Member> {
        let earlier = self.recoveries().rev().filter(|it| it.cluster == cluster.id);
        let tries = earlier.take_while(|it| !it.is_promoted).filter(|it| it.failed == cluster.primary);
        let mut candidates = BTreeMap::new();
        for (key, member) in tries
            .flat_map(|it| it.members.iter().filter(|(key, _)| it.fenced.contains(key)))
            .filter(|(key, _)| self.is_deposed(key))
        {
            candidates.entry(key).or_insert(member);
        }
        candidates
    }

    /// Whether it is one of those, and was the primary's co-primary.
    pub(crate) fn is_failed_co_primary(&self, key: &InstanceKey) -> bool {
        self.cluster_of(key)
            .is_some_and(|cluster| self.failed_candidates(cluster).get(key).is_some_and(|it| it.is_co_primary))
    }

    pub(super) fn depose(&mut self, key: &InstanceKey) {
        self.edit_if_known(key, |server| {
            server.standing = Standing::Deposed;
            server.was_deposed = true;
            // Somebody may open it again before any probe has seen it as a read-only replica.
            server.was_read_only = true;
        });
    }

    /// The last recovery that has replaced this server as a primary.
    pub(crate) fn replacement_of(&self, key: &InstanceKey) -> Option<&Recovery> {
        self.recoveries().rev().find(|it| it.failed == *key && it.is_promoted)
    }

    /// The server as the last recovery knew it in which it was a member.
    pub(crate) fn as_member(&self, key: &InstanceKey) -> Option<&Member> {
        self.recoveries().rev().filter(|it| it.kind != Kind::Detection).find_map(|it| it.members.get(key))
    }

    /// Whether a recovery in which this server was a member has ended during this time.
    pub(super) fn has_ended_recovery_of(&self, key: &InstanceKey, time_ms: RangeInclusive<u64>) -> bool {
        self.recoveries()
            .any(|it| it.ended_ms.is_some_and(|at_ms| time_ms.contains(&at_ms)) && it.members.contains_key(key))
    }

    /// The last recovery that has promoted this server, or pointed it at a successor.
    pub(crate) fn last_move_of(&self, key: &InstanceKey) -> Option<&Recovery> {
        let has_moved = |member: &Member| matches!(member.fate, Fate::Promoted | Fate::Moved);
        self.recoveries().rev().find(|it| it.is_successful() && it.members.get(key).is_some_and(has_moved))
    }

    /// Whether an answer shows a server in the place from which a recovery has moved it. Times can't tell, because the
    /// clocks of leaders differ.
    pub(crate) fn has_moved_since(&self, key: &InstanceKey, answer: &Instance) -> bool {
        let shown = answer.upstream().map(|source| self.canonical(source));
        self.server(key).is_some_and(|server| server.source.as_ref() != shown)
            && self.last_move_of(key).is_some_and(|recovery| *shown.unwrap_or(key) == recovery.failed)
    }

    pub(super) fn is_deposed(&self, key: &InstanceKey) -> bool {
        self.server(key).is_some_and(|server| server.standing == Standing::Deposed)
    }

    /// Refuses if a recovery is changing the cluster.
    pub fn check_idle(&self, cluster: ClusterId) -> Result<(), Refused> {
        let busy = |it: &Recovery| Refused(format!("recovery {} of {} is under way", it.id, it.failed));
        self.active_recovery(cluster).map(busy).map_or(Ok(()), Err)
    }

    /// Whether automatic recoveries are turned off for all clusters.
    pub fn are_recoveries_disabled(&self) -> bool {
        self.header.are_recoveries_disabled
    }

    /// Turns automatic recoveries off or on. Those that have begun go on.
    pub fn set_recoveries_disabled(&mut self, are_disabled: bool) {
        self.header.are_recoveries_disabled = are_disabled;
    }

    /// Adds a recovery and returns its id.
    pub fn begin(&mut self, mut recovery: Recovery) -> Result<u64, Refused> {
        if recovery.kind != Kind::Detection {
            self.check_idle(recovery.cluster)?;
        }
        if self.recoveries.len() >= RECOVERIES_MAX {
            let ended = self.recoveries().filter(|it| it.ended_ms.is_some()).take(RECOVERIES_MAX / 2);
            let oldest = ended.min_by_key(|it| it.is_successful() && it.acknowledgement.is_none()).map(|it| it.id);
            let oldest = oldest.ok_or_else(|| Refused(format!("{RECOVERIES_MAX} recoveries are under way")))?;
            self.recoveries.remove(&oldest);
        }
        let id = self.next_id();
        recovery.id = id;
        self.recoveries.insert(id, Arc::new(recovery));
        Ok(id)
    }

    /// Stores the progress of a recovery. Refuses if it has ended meanwhile, or has a later owner.
    pub fn record(&mut self, recovery: &Recovery, now_ms: u64) -> Result<(), Refused> {
        let old = self.recoveries.get(&recovery.id).filter(|old| old.ended_ms.is_none() && old.epoch <= recovery.epoch);
        let old = old.cloned().ok_or_else(|| Refused(format!("recovery {} is no longer ours", recovery.id)))?;
        if let Some(successor) = recovery.successor.as_ref().filter(|_| recovery.is_promoted && !old.is_promoted) {
            self.promote(recovery, successor);
        }
        if recovery.ended_ms.is_some() {
            self.settle(recovery, now_ms);
        }
        let stored = Recovery { acknowledgement: old.acknowledgement.clone(), ..recovery.clone() };
        if stored != *old {
            self.recoveries.insert(recovery.id, Arc::new(stored));
        }
        Ok(())
    }

    fn promote(&mut self, recovery: &Recovery, successor: &InstanceKey) {
        self.edit_cluster(recovery.cluster, |it| {
            (it.primary, it.is_confirmed, it.is_left_read_only) = (successor.clone(), true, false);
            it.was_semi_sync = recovery.was_semi_sync;
            it.awaits_semi_sync = recovery.was_semi_sync && !recovery.is_synchronous;
            (it.protection, it.waits_since_s) = (recovery.protection.clone(), None);
        });
        self.edit_if_known(successor, |it| (it.source, it.downtime, it.standing) = (None, None, Standing::Member));
        for key in &recovery.fenced {
            self.depose(key);
        }
        for (key, _) in recovery.members.iter().filter(|(_, member)| !member.is_paused) {
            self.edit_if_known(key, |server| server.left_stopped = None);
        }
    }

    /// Notes where each server has ended up.
    fn settle(&mut self, recovery: &Recovery, now_ms: u64) {
        if recovery.failure.is_some() && recovery.has_stopped_writes {
            self.edit_cluster(recovery.cluster, |cluster| cluster.is_left_read_only = true);
        }
        for key in &recovery.fenced {
            self.depose(key);
            self.leave_behind(key, now_ms);
        }
        if recovery.kind == Kind::Rehome && recovery.is_of_co_primary() && recovery.is_successful() {
            self.leave_behind(&recovery.failed, now_ms);
        }
        for (key, member) in &recovery.members {
            if recovery.failure.is_some() && member.was_receiving && recovery.kind != Kind::Takeover {
                self.edit_if_known(key, |server| {
                    (server.left_stopped, server.is_left_paused) = (Some(member.channel.clone()), member.is_paused);
                });
            }
            match member.fate {
                Fate::Undecided | Fate::Promoted | Fate::Moves(_) => {}
                Fate::Moved => {
                    self.edit_if_known(key, |server| server.source.clone_from(&recovery.successor));
                    self.readmit(key);
                }
                Fate::Stray | Fate::Lost if self.is_deposed(key) || member.is_foreign || recovery.failure.is_some() => {
                }
                Fate::Stray | Fate::Lost => {
                    let may_have_lost = recovery.kind != Kind::Takeover || recovery.lost_transactions > 0;
                    let kept = recovery.promoted_with.clone().filter(|_| may_have_lost);
                    let left_at = self.server(&recovery.failed).map(|it| it.server_id).zip(kept);
                    self.edit_if_known(key, |server| {
                        (server.standing, server.left_at) = (Standing::Stray(member.channel.clone()), left_at);
                    });
                    self.leave_behind(key, now_ms);
                }
            }
        }
    }

    /// Notes that a channel was left stopped by mistake. Upkeep starts it.
    pub fn start_later(&mut self, key: &InstanceKey, channel: &str) -> Result<(), Refused> {
        self.edit(key, |server| (server.left_stopped, server.is_left_paused) = (Some(channel.to_owned()), false))
    }

    fn leave_behind(&mut self, key: &InstanceKey, now_ms: u64) {
        let owner = "quorate".to_owned();
        let reason = LOST_IN_RECOVERY.to_owned();
        let hold = Hold { id: self.next_id(), owner, reason, since_ms: now_ms, until_ms: now_ms + LOST_DOWNTIME_MS };
        self.edit_if_known(key, |server| server.downtime = server.downtime.take().or(Some(hold)));
    }

    /// Makes a server a member of its cluster again.
    pub(super) fn readmit(&mut self, key: &InstanceKey) {
        // What it writes from now on is not that recovery's loss.
        let settled =
            self.replacement_of(key).filter(|it| self.is_deposed(key) && it.ended_ms.is_some()).map(|it| it.id);
        if let Some(recovery) = settled.and_then(|id| self.recoveries.get_mut(&id)) {
            edit(recovery, |it| it.promoted_with = None);
        }
        self.edit_if_known(key, |server| {
            (server.standing, server.may_have_diverged, server.left_at) = (Standing::Member, false, None);
            server.downtime.take_if(|hold| hold.reason == LOST_IN_RECOVERY);
        });
    }

    /// Acknowledges the selected recoveries, so that they no longer block others. Returns how many had not been.
    pub fn acknowledge(
        &mut self,
        is_selected: impl Fn(&Recovery) -> bool,
        acknowledgement: &Acknowledgement,
    ) -> Result<usize, Refused> {
        [&*acknowledgement.who, &acknowledgement.comment].into_iter().try_for_each(check_text)?;
        let selected = self.recoveries.values_mut().filter(|it| it.acknowledgement.is_none() && is_selected(it));
        Ok(selected.map(|recovery| edit(recovery, |it| it.acknowledgement = Some(acknowledgement.clone()))).count())
    }

    /// Adjusts the data to the last restore of a snapshot, once. A snapshot knows nothing of later failovers: a server
    /// that was deposed then may be the primary now.
    pub fn adjust_to_restore(&mut self, restored: u64, now_ms: u64) {
        if self.header.restored == restored {
            return;
        }
        self.header.restored = restored;
        for recovery in self.recoveries.values_mut().filter(|recovery| recovery.ended_ms.is_none()) {
            edit(recovery, |recovery| recovery.abandon("a snapshot was restored", now_ms));
        }
        for key in self.servers.keys().cloned().collect::<Vec<_>>() {
            self.readmit(&key);
            self.edit_if_known(&key, |it| {
                (it.left_stopped, it.last_answer, it.lagging_since_ms, it.before_rewind) = (None, None, None, None);
                (it.watermark, it.witnesses) = Default::default();
            });
        }
        for cluster in self.clusters.values_mut() {
            edit(cluster, |it| {
                (it.is_confirmed, it.is_left_read_only, it.awaits_semi_sync) = (false, false, false);
                it.protection = Protection::Off;
                it.open_since_s = None;
            });
        }
    }
}
