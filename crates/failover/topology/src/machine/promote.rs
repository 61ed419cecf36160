//! Fences the old primary, and makes the successor writable.

use super::choice::{PURGED, Replica};
use super::{Round, fence, task};
use crate::instance::Obstacle;
use crate::recovery::{Fate, HookKind, Kind, Recovery, Step};
use crate::sighting::Verdict;
use crate::{Action, Duty, Instance, InstanceKey, Picture, Protection, RecoveryError, Resume, Task, WaitRules};

/// How long we try to make a successor writable that answers, before we take the next.
const PROMOTE_TIMEOUT_MS: u64 = 1_000;

impl Recovery {
    /// Makes a candidate that has everything the successor, and decides the fate of the others.
    pub(super) fn appoint(&mut self, key: &InstanceKey, round: &Round) {
        let replicas = self.replicas(round);
        let Some(successor) = replicas.iter().find(|it| it.key == key) else { return };
        let position = successor.instance.binlog.as_ref().map(|binlog| binlog.position.clone());
        let resume = |it: &Replica| match it.instance.obstacle(successor.instance) {
            Some(obstacle) => Err(obstacle),
            // In a takeover the probes are not simultaneous, but the successor has everything.
            None if self.kind != Kind::Takeover && it.is_ahead_of(successor) => {
                Err(Obstacle::Other("it has received more"))
            }
            None if it.instance.needs_purged_logs_of(successor.instance) => Err(Obstacle::Other(PURGED)),
            None if it.instance.has_gtids && successor.instance.has_gtids => Ok(Resume::Gtids),
            None if it.member.position == successor.member.position && it.is_drained() => {
                position.clone().map(Resume::At).ok_or(Obstacle::Other("the source writes no binary log"))
            }
            None => Err(Obstacle::Other("it is behind, and has no GTIDs to find its place")),
        };
        let others = replicas.iter().filter(|it| it.key != key && !self.fenced.contains(it.key));
        let resumes: Vec<_> = others.map(|it| (it.key.clone(), resume(it))).collect();
        let flaw = successor.doubt(Duty::Lead).map(|doubt| format!(", although {doubt}")).unwrap_or_default();
        self.promoted_with = successor.instance.has_gtids.then(|| successor.instance.executed.clone());
        self.say(round.now_ms, format!("{key} is the successor{flaw}"));
        for (other, resume) in resumes {
            match resume {
                Err(obstacle @ Obstacle::NewerSource) => {
                    self.say(round.now_ms, format!("{other} can't follow {key}: {}", obstacle.text()))
                }
                Err(Obstacle::Other(reason)) => self.leave_out(&other, &format!("can't follow {key}: {reason}"), round),
                Ok(_) => {}
            }
            self.member(&other).fate = resume.map_or(Fate::Lost, Fate::Moves);
        }
        self.member(key).fate = Fate::Promoted;
        // A takeover first sees whether it obeys. Until then, the old primary can be reopened whatever becomes of it.
        self.member(key).may_be_writable |= self.kind != Kind::Takeover;
        (self.successor, self.successor_position) = (Some(key.clone()), position);
        self.fenced.retain(|fenced| fenced != key);
        if !self.fenced.contains(&self.failed) {
            self.fenced.push(self.failed.clone());
            self.has_stopped_writes |= round.picture.instance(&self.failed).is_some_and(|old| !old.is_read_only);
        }
    }

    /// Waiting for one that doesn't answer would only delay the promotion. [Upkeep](crate::upkeep) fences it when it
    /// does.
    pub(super) fn fence_tasks(&self, picture: &Picture) -> Vec<Task> {
        let answers = |key: &&_| picture.current(key).is_some() && !matches!(picture.verdict(key), Verdict::Down(..));
        self.fenced.iter().filter(answers).map(|key| task(key, fence())).collect()
    }

    pub(super) fn fenced(&mut self, round: &Round) -> Result<Step, RecoveryError> {
        match self.fenced.iter().find(|key| round.seen(key).is_some_and(|instance| self.may_commit(key, instance))) {
            Some(key) if self.kind != Kind::Forced => Err(format!("{key} answers, but can't be made read-only").into()),
            _ => Ok(self.hooks(HookKind::Fence, round)),
        }
    }

    pub(super) fn promote_tasks(&self, picture: &Picture) -> Vec<Task> {
        let Some(successor) = &self.successor else { return Vec::new() };
        let mut actions = vec![Action::Reset(self.members[successor].channel.clone())];
        if self.members[successor].may_be_writable {
            actions.extend(picture.instance(successor).into_iter().flat_map(|it| self.start_waiting(it, picture)));
            actions.extend([Action::SetWritable, Action::BreakGlobalLock]);
        }
        vec![task(successor, actions)]
    }

    /// What makes the successor's commits wait for replicas, at least as those of the old primary did.
    fn start_waiting(&self, successor: &Instance, picture: &Picture) -> Vec<Action> {
        let own = successor.semi_sync.rules();
        let old = self.last_seen.as_ref().map(|(_, sync)| sync).filter(|sync| sync.is_source_enabled);
        let mut wanted = old.map_or(own, |old| own.at_least(old.rules()));
        let acknowledgers = self.future_acknowledgers(picture).count() as u32;
        if self.is_synchronous {
            // Its timeout is set anyway. With too few replicas for the old number, it would have to commit alone.
            wanted = WaitRules { count: own.count.max(wanted.count.min(Some(acknowledgers))), ..own };
        }
        let start = match self.is_synchronous {
            true => (successor.semi_sync.is_available || self.requires_semi_sync).then_some(Action::RequireSemiSync),
            // Without a replica to acknowledge them, commits would only wait.
            false => (self.was_semi_sync && acknowledgers > 0).then_some(Action::SetSemiSyncSource(true)),
        };
        (wanted != own).then_some(Action::SetWaitRules(wanted)).into_iter().chain(start).collect()
    }

    /// A successor without replicas goes on alone as soon as the promotion is committed, and not before.
    fn protection_of(&self, successor: &Instance, picture: &Picture) -> Protection {
        let is_alone = !self.requires_semi_sync && self.future_acknowledgers(picture).next().is_none();
        match self.is_synchronous {
            true if is_alone => Protection::Ending,
            true => Protection::begun_on(successor),
            false => Protection::Off,
        }
    }

    pub(super) fn promoted(&mut self, round: &Round) -> Result<Step, RecoveryError> {
        let Some(successor) = self.successor.clone() else { return Err("no successor was chosen".into()) };
        if !self.members[&successor].may_be_writable && round.succeeded(&successor).is_some() {
            self.member(&successor).may_be_writable = true;
            return Ok(Step::Promote);
        }
        if let Some(promoted) = round.seen(&successor).filter(|it| !it.is_read_only && it.channels.is_empty()) {
            self.protection = self.protection_of(promoted, round.picture);
            self.say(round.now_ms, format!("{successor} takes writes"));
            (self.is_promoted, self.promoted_ms) = (true, Some(round.now_ms));
            return Ok(Step::Repoint);
        }
        let timeout_ms = match round.seen(&successor) {
            Some(_) => PROMOTE_TIMEOUT_MS,
            // Others still reach it, so that probe may just have been unlucky.
            None if round.picture.current(&successor).is_some() => {
                PROMOTE_TIMEOUT_MS + 2 * round.policy.probe_timeout_ms
            }
            None => 0,
        };
        if self.waited_ms(round) < timeout_ms {
            return Ok(Step::Promote);
        }
        // It may be writable all the same, or become so when a statement on its way arrives.
        self.fenced.push(successor.clone());
        self.member(&successor).was_tried = true;
        self.say(round.now_ms, format!("{successor} is given up: it could not be made writable"));
        (self.successor, self.successor_position) = (None, None);
        self.members.remove(&self.failed);
        for member in self.members.values_mut().filter(|member| member.fate != Fate::Stray) {
            member.fate = Fate::Undecided;
        }
        match self.kind {
            Kind::Takeover => Err(format!("{successor} could not be made writable").into()),
            _ => Ok(Step::Drain(Vec::new())),
        }
    }
}
