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
        let Some(commits) = self.waiting_commits(candidate, round.picture) else { return Ok(()) };
        let replicas = round.picture.replicas(&self.failed).iter();
        let mut suspects: Vec<_> =
            replicas.filter_map(|key| Some(format!("{key}, which {}", commits.suspicion(key)?))).collect();
        let receives = |key: &InstanceKey| self.members.get(key).is_none_or(|member| member.was_receiving);
        let unknown = round.picture.unknown_acknowledgers(&self.failed, commits.sync.clients, receives);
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

    /// Whether no client was told of the commits that only this server has, because they were still waiting.
    pub(super) fn has_only_waiting_commits(&self, key: &InstanceKey, candidate: &Instance, picture: &Picture) -> bool {
        let Some(commits) = self.waiting_commits(candidate, picture).filter(|it| it.always_wait) else { return false };
        match picture.instance(key) {
            // MySQL lists a commit only after its wait.
            Some(primary) if *key == self.failed => {
                primary.version.flavor == Flavor::Mariadb && primary.semi_sync.is_source_active
            }
            _ => !commits.may_have_acknowledged(key),
        }
    }

    /// `None` if the failed primary's commits did not wait for replicas.
    fn waiting_commits<'a>(&'a self, candidate: &'a Instance, picture: &'a Picture) -> Option<Commits<'a>> {
        let cluster = picture.registry.cluster(self.cluster)?;
        let sighting = picture.sightings.get(&self.failed);
        let answer = sighting.and_then(|it| it.instance.as_ref().or(it.superseded.as_ref()));
        let seen = self.last_seen.clone().or_else(|| Some((sighting?.seen_ms, answer?.semi_sync.clone())));
        // Of a primary that was just promoted, only an answer as a replica may be known.
        let is_answer_of_primary = self.last_seen.is_some() || picture.instance(&self.failed).is_some();
        let is_seen_waiting =
            |it: &SemiSync| if is_answer_of_primary { it.is_source_active } else { self.was_semi_sync };
        // One that has come back with less may have ended the protection, but not what its commits had waited for.
        let is_protected =
            cluster.protection.is_on() || (self.is_synchronous && picture.before_rewind(&self.failed).is_some());
        let sync = match &seen {
            Some((_, sync)) if is_seen_waiting(sync) => sync.clone(),
            Some(_) if !is_protected => return None,
            _ => SemiSync {
                wait_count: cluster.durable_wait_count.or(is_protected.then_some(1))?,
                timeout_ms: SemiSync::TIMEOUT_MS_MAX,
                clients: picture.registry.server(&self.failed)?.acknowledger_count,
                ..SemiSync::default()
            },
        };
        let safe_until_ms =
            sighting.zip(answer).zip(seen).and_then(|((sighting, answer), (seen_ms, _))| {
                match sighting.history.around(&candidate.executed) {
                    (_, None) if !candidate.has_less_than(answer) => Some(seen_ms),
                    (covered_ms, _) => covered_ms.map(|covered_ms| covered_ms.min(seen_ms)),
                }
            });
        let always_wait = sync.waits_long() || is_protected;
        Some(Commits { primary: &self.failed, candidate, picture, sync, always_wait, safe_until_ms })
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
            self.may_have_acknowledged(key).then_some("does not answer")
        } else if self.has_restarted(key) {
            // It may have acknowledged for too short a time to be seen. Only the primary's count rules that out.
            let are_all_found = self.picture.acknowledgers(self.primary).filter(|it| !self.has_restarted(it)).count()
                >= self.sync.clients.max(1) as usize;
            (self.may_have_acknowledged(key) || !are_all_found).then_some("has restarted")
        } else {
            let discarded = self.picture.registry.discarded(key, &self.picture.sightings)?;
            let is_missed = discarded.beyond(&self.candidate.executed) > 0;
            (self.may_have_acknowledged(key) && is_missed).then_some("has discarded its relay log")
        }
    }

    /// Whether it may have acknowledged a commit that the candidate lacks.
    fn may_have_acknowledged(&self, key: &InstanceKey) -> bool {
        let Picture { registry, sightings, .. } = self.picture;
        if registry.server(key).is_some_and(|server| server.source.as_ref() != Some(self.primary)) {
            // Its watermark is that of a different source.
            return registry.enabled_until_ms(key, sightings) > self.safe_until_ms;
        }
        registry.may_have_acknowledged_more(key, sightings, |it| it.is_received_by(self.candidate))
    }

    /// Whether a replica may have restarted after a commit that the candidate lacks. That may discard its relay log.
    fn has_restarted(&self, key: &InstanceKey) -> bool {
        let since_ms = self.safe_until_ms.or_else(|| self.picture.registry.server(key)?.caught_up_ms);
        self.picture.sightings[key].may_have_started_after(since_ms.unwrap_or(0))
    }
}
