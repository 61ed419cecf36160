//! Fences the old primary, makes the successor writable and points the others at it.

use super::choice::Replica;
use super::{Round, demote_semi_sync, fence, follow_by_gtids, is_spent, task, unblock};
use crate::observations::Verdict;
use crate::recovery::{Fate, HookKind, Kind, Recovery, Step};
use crate::{Action, InstanceKey, Picture, Policy, Resume, Task};

/// How long we try to make a successor writable that answers, before we take the next.
const PROMOTE_TIMEOUT_MS: u64 = 1_000;

impl Recovery {
    /// Makes a candidate that has everything the successor, and decides the fate of the others.
    pub(super) fn appoint(&mut self, key: &InstanceKey, round: &Round) {
        let replicas = self.replicas(round);
        let Some(successor) = replicas.iter().find(|it| it.key == key) else { return };
        let position = successor.instance.binlog.as_ref().map(|binlog| binlog.position.clone());
        let resume = |it: &Replica| match it.instance.obstacle_to_following(successor.instance) {
            Some(obstacle) => Err(obstacle),
            // In a takeover the probes are not simultaneous, but the successor has everything.
            None if self.kind != Kind::Takeover && it.is_ahead_of(successor) => Err("it has received more"),
            None if it.instance.has_gtids && successor.instance.has_gtids => Ok(Resume::Gtids),
            None if it.member.position == successor.member.position && it.is_drained() => {
                position.clone().map(Resume::At).ok_or("the source writes no binary log")
            }
            None => Err("it is behind, and has no GTIDs to find its place"),
        };
        let others = replicas.iter().filter(|it| it.key != key && !self.fenced.contains(it.key));
        let resumes: Vec<_> = others.map(|it| (it.key.clone(), resume(it))).collect();
        self.say(round.now_ms, format!("{key} is the successor"));
        for (other, resume) in resumes {
            if let Err(reason) = resume {
                self.say(round.now_ms, format!("{other} can't follow {key}: {reason}"));
            }
            self.member(&other).fate = resume.map_or(Fate::Lost, Fate::Moves);
        }
        self.member(key).fate = Fate::Promoted;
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
        self.fenced.iter().filter(answers).map(|key| task(key, fence(0))).collect()
    }

    pub(super) fn fenced(&mut self, round: &Round) -> Result<Step, String> {
        match self.fenced.iter().find(|key| round.seen(key).is_some_and(|instance| self.may_commit(key, instance))) {
            Some(key) if self.kind != Kind::Forced => Err(format!("{key} answers, but can't be made read-only")),
            _ => Ok(self.hooks(HookKind::Fence, round)),
        }
    }

    pub(super) fn promote_tasks(&self, picture: &Picture) -> Vec<Task> {
        let Some(successor) = &self.successor else { return Vec::new() };
        let acknowledges = |key: &InstanceKey| picture.instance(key).is_some_and(|it| it.semi_sync.is_replica_enabled);
        let mut followers = self.members.iter().filter(|(_, member)| matches!(member.fate, Fate::Moves(_)));
        // Without a replica to acknowledge them, commits would only wait.
        let is_semi_sync = self.was_semi_sync && followers.any(|(key, _)| *key == self.failed || acknowledges(key));
        let actions = [Action::Reset(self.members[successor].channel.clone())].into_iter();
        let actions =
            actions.chain(is_semi_sync.then_some(Action::SetSemiSyncSource(true))).chain([Action::SetWritable]);
        vec![task(successor, actions.collect())]
    }

    pub(super) fn promoted(&mut self, round: &Round) -> Result<Step, String> {
        let Some(successor) = self.successor.clone() else { return Err("no successor was chosen".to_owned()) };
        let is_promoted = round.seen(&successor).is_some_and(|it| !it.is_read_only && it.channels.is_empty());
        if is_promoted {
            self.say(round.now_ms, format!("{successor} takes writes"));
            self.is_promoted = true;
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
            Kind::Takeover => Err(format!("{successor} could not be made writable")),
            _ => Ok(Step::Drain(Vec::new())),
        }
    }

    pub(super) fn repoint_tasks(&self, picture: &Picture, policy: &Policy) -> Vec<Task> {
        let Some(successor) = &self.successor else { return Vec::new() };
        let tasks = self.members.iter().filter_map(|(key, member)| {
            let channel = member.channel.clone();
            let follow = match &member.fate {
                Fate::Moves(Resume::Gtids) => follow_by_gtids(&channel, successor, picture),
                Fate::Moves(from) => {
                    vec![Action::Follow {
                        channel: channel.clone(),
                        source: picture.registry.address_of(successor),
                        from: from.clone(),
                    }]
                }
                // Detaching would discard a relay log that may hold the only copy of something.
                Fate::Lost if policy.detaches_lost && self.is_promoted && is_spent(key, &channel, picture) => {
                    return Some(task(key, vec![Action::Detach(channel)]));
                }
                _ => return None,
            };
            let before = match picture.instance(key) {
                Some(old) if *key == self.failed => demote_semi_sync(old),
                _ => unblock(key, &channel, picture, policy),
            };
            Some(task(key, [before, follow].concat()))
        });
        tasks.collect()
    }

    pub(super) fn restart_tasks(&self) -> Vec<Task> {
        let pointed = self.members.iter().filter(|(_, member)| matches!(member.fate, Fate::Moves(_)));
        pointed.map(|(key, member)| task(key, vec![Action::Start(member.channel.clone())])).collect()
    }

    pub(super) fn repointed(&mut self, round: &Round) -> Step {
        for (key, result) in round.results {
            let (fate, line) = match &self.members[key].fate {
                Fate::Moves(_) if result.error.is_some() => (Fate::Stray, "could not be moved"),
                Fate::Moves(Resume::At(_)) if self.step == Step::Repoint => continue,
                Fate::Moves(_) => (Fate::Moved, "follows the successor"),
                _ => continue,
            };
            self.member(key).fate = fate;
            self.say(round.now_ms, format!("{key} {line}"));
        }
        let has = |wanted: fn(&Fate) -> bool| self.members.values().any(|member| wanted(&member.fate));
        if has(|fate| matches!(fate, Fate::Moves(_))) {
            Step::Restart
        } else if self.is_promoted {
            self.hooks(HookKind::PostPrimary, round)
        } else if has(|fate| *fate == Fate::Moved) {
            self.hooks(HookKind::PostIntermediate, round)
        } else {
            self.fail("no replica could be moved".to_owned(), round)
        }
    }
}
