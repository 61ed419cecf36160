//! Decides whether the commits that a semi-synchronous primary has acknowledged are all within reach.
//!
//! Each of them was in the relay log of some replica. So every replica is a suspect until it is cleared: either it answers and
//! still has its relay log, or the candidate has all that was committed while that replica could acknowledge.

use super::Round;
use super::loss::refusal;
use crate::recovery::{Kind, Recovery};
use crate::{Flavor, Instance, InstanceKey, Picture, RecoveryError, SemiSync};

impl Recovery {
    /// Refuses if as many replicas as a commit waits for may have lost it, or taken it with them. If they are merely cut
    /// off, the primary goes on committing.
    pub(super) fn check_acknowledgements(
        &mut self,
        candidate: &InstanceKey,
        round: &Round,
    ) -> Result<(), RecoveryError> {
        self.had_all_acknowledged = false;
        let Some(candidate) = round.seen(candidate) else { return Ok(()) };
        self.check_witnesses_of_rewind(candidate, round)?;
        let Some(commits) = self.waiting_commits(candidate, round.picture) else { return Ok(()) };
        let replicas = round.picture.replicas(&self.failed).iter();
        let mut suspects: Vec<_> =
            replicas.filter_map(|key| Some(format!("{key}, which {}", commits.suspicion(key)?))).collect();
        let receives = |key: &InstanceKey| self.members.get(key).is_none_or(|member| member.was_receiving);
        let count = match &self.last_seen {
            Some((_, sync)) => sync.clients,
            None => round.picture.registry.server(&self.failed).map_or(0, |server| server.acknowledger_count),
        };
        let unknown = round.picture.unknown_acknowledgers(&self.failed, count, receives);
        if suspects.len() + unknown < commits.sync.wait_count.max(1) as usize {
            self.had_all_acknowledged = commits.always_wait && self.kind == Kind::Failover;
            return Ok(());
        }
        suspects.extend(
            suspects.is_empty().then(|| "a replica that is not discovered, or has removed its channel".to_owned()),
        );
        let risk = format!("acknowledged commits may have reached only {}", suspects.join(", or "));
        if commits.always_wait && !self.may_lose(Some(1), round.policy) {
            return Err(refusal(risk));
        }
        self.say(round.now_ms, risk);
        Ok(())
    }

    /// Refuses if the primary has come back with less, and the replicas that died with it may have the rest.
    fn check_witnesses_of_rewind(&self, candidate: &Instance, round: &Round) -> Result<(), RecoveryError> {
        let picture = round.picture;
        let is_rewound = self.is_synchronous && picture.before_rewind(&self.failed).is_some();
        let Some(sighting) = picture.sightings.get(&self.failed).filter(|_| is_rewound) else { return Ok(()) };
        // What the new process has says nothing about the commits of the old one.
        let (covered_ms, _) = sighting.history.around(&candidate.executed);
        let safe_until_ms = covered_ms.filter(|at_ms| sighting.may_have_started_after(*at_ms));
        let sync = SemiSync::default();
        let commits = Commits { primary: &self.failed, candidate, picture, sync, always_wait: true, safe_until_ms };
        let is_missed = |key: &&InstanceKey| picture.current(key).is_none() && commits.suspicion(key).is_some();
        let missed: Vec<_> = picture.replicas(&self.failed).iter().filter(is_missed).collect();
        let needed = picture.registry.cluster(self.cluster).and_then(|it| it.durable_wait_count).unwrap_or(1).max(1);
        if missed.len() < needed as usize || self.may_lose(Some(1), round.policy) {
            return Ok(());
        }
        Err(refusal(format!("acknowledged commits may have reached only {}, which does not answer", missed[0])))
    }

    /// Whether no client was told of the commits that only this server has, because they were still waiting.
    pub(super) fn has_only_waiting_commits(&self, key: &InstanceKey, candidate: &Instance, picture: &Picture) -> bool {
        let Some(commits) = self.waiting_commits(candidate, picture).filter(|it| it.always_wait) else { return false };
        match picture.instance(key) {
            // MySQL lists a commit only after its wait.
            Some(primary) if *key == self.failed => {
                primary.version.flavor == Flavor::Mariadb && primary.semi_sync.is_source_active
            }
            _ => !commits.may_acknowledge(key),
        }
    }

    /// `None` if the failed primary's commits did not wait for replicas.
    fn waiting_commits<'a>(&'a self, candidate: &'a Instance, picture: &'a Picture) -> Option<Commits<'a>> {
        let cluster = picture.registry.cluster(self.cluster)?;
        let commits = |sync: SemiSync, safe_until_ms| {
            let always_wait = sync.waits_long() || cluster.protection.is_on();
            Commits { primary: &self.failed, candidate, picture, sync, always_wait, safe_until_ms }
        };
        let sighting = picture.sightings.get(&self.failed);
        let Some((sighting, answer)) =
            sighting.and_then(|it| Some((it, it.instance.as_ref().or(it.superseded.as_ref())?)))
        else {
            let wait_count = cluster.durable_wait_count.or(cluster.protection.is_on().then_some(1))?;
            let sync =
                SemiSync { wait_count, timeout_ms: SemiSync::TIMEOUT_MS_MAX, clients: u32::MAX, ..SemiSync::default() };
            return Some(commits(sync, None));
        };
        let (seen_ms, sync) = self.last_seen.clone().unwrap_or_else(|| (sighting.seen_ms, answer.semi_sync.clone()));
        let is_answer_of_primary = self.last_seen.is_some() || sighting.instance.is_some();
        let was_seen_waiting = if is_answer_of_primary { sync.is_source_active } else { self.was_semi_sync };
        // After a restart, it may have been reopened since its last answer.
        let may_be_reopened = cluster.protection.is_on() && picture.before_rewind(&self.failed).is_none();
        let safe_until_ms = match sighting.history.around(&candidate.executed) {
            (_, None) if !candidate.has_less_than(answer) => Some(seen_ms),
            (covered_ms, _) => covered_ms.map(|covered_ms| covered_ms.min(seen_ms)),
        };
        (was_seen_waiting || may_be_reopened).then(|| commits(sync, safe_until_ms))
    }
}

/// What is known about the last commits of a semi-synchronous primary.
struct Commits<'a> {
    primary: &'a InstanceKey,
    candidate: &'a Instance,
    picture: &'a Picture,
    sync: SemiSync,
    /// Whether they were meant to wait however long it takes.
    always_wait: bool,
    /// The candidate has all that was committed until then. `None` if no such time is known.
    safe_until_ms: Option<u64>,
}

impl Commits<'_> {
    /// Why a replica may have acknowledged a commit that it can't pass on; `None` if it is cleared.
    fn suspicion(&self, key: &InstanceKey) -> Option<&'static str> {
        if self.picture.current(key).is_none() {
            (self.may_acknowledge(key) && !self.has_left_in_time(key)).then_some("does not answer")
        } else if self.has_restarted(key) {
            // It may have acknowledged for too short a time to be seen. Only the primary's count rules that out.
            let are_all_found = self.picture.acknowledgers(self.primary).filter(|it| !self.has_restarted(it)).count()
                >= self.sync.clients.max(1) as usize;
            (self.may_acknowledge(key) || !are_all_found).then_some("has restarted")
        } else {
            let discarded = self.picture.registry.discarded(key, &self.picture.sightings)?;
            let is_missed = discarded.beyond(&self.candidate.executed) > 0;
            (self.may_acknowledge(key) && is_missed).then_some("has discarded its relay log")
        }
    }

    /// Whether it was set to acknowledge at any time at which the candidate may have missed a commit.
    fn may_acknowledge(&self, key: &InstanceKey) -> bool {
        let until_ms = self.picture.registry.server(key).and_then(|server| server.acknowledged_until_ms);
        until_ms > self.safe_until_ms || self.picture.instance(key).is_none_or(|it| it.semi_sync.may_acknowledge())
    }

    /// Whether a silent replica was gone before any commit that the candidate lacks. Its silence is no proof, since it may
    /// only be cut off from us: the primary must have lost it too.
    fn has_left_in_time(&self, key: &InstanceKey) -> bool {
        let Picture { registry, sightings, .. } = self.picture;
        let silent_since_ms = registry.server(key).and_then(|server| server.silent_since_ms);
        let was_silent = silent_since_ms.is_some_and(|since_ms| {
            Some(since_ms) < self.safe_until_ms && sightings.get(key).is_none_or(|it| it.seen_ms <= since_ms)
        });
        was_silent && !self.picture.is_still_connected(key, self.primary, &self.sync)
    }

    /// Whether a replica may have restarted after a commit that the candidate lacks. That may discard its relay log.
    fn has_restarted(&self, key: &InstanceKey) -> bool {
        let since_ms = self.safe_until_ms.or_else(|| self.picture.registry.server(key)?.caught_up_ms);
        self.picture.sightings[key].may_have_started_after(since_ms.unwrap_or(0))
    }
}
