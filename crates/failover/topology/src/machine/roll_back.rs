//! Puts everything back when a step before the promotion has failed.

use super::{Round, fence, follow_by_gtids, is_spent, task};
use crate::recovery::{HookKind, Kind, Member, Recovery, Step};
use crate::sighting::Verdict;
use crate::{Action, InstanceKey, Picture, Policy, RecoveryError, Symptom, Task};

impl Recovery {
    pub(super) fn fail(&mut self, RecoveryError(reason): RecoveryError, round: &Round) -> Step {
        self.say(round.now_ms, format!("failed: {reason}"));
        (self.failure, self.successor, self.successor_position) = (Some(reason), None, None);
        (self.lost_transactions, self.faults, self.promoted_with) = (0, Vec::new(), None);
        // The old primary is still the primary.
        self.fenced.retain(|key| *key != self.failed);
        match self.kind {
            Kind::Detection => Step::Done,
            Kind::Rehome => self.hooks(HookKind::PostFailure, round),
            Kind::Failover | Kind::Forced | Kind::Takeover => Step::RollBack,
        }
    }

    /// Receivers run again, so that they can tell whether the primary is back, and a later try finds things as this one
    /// did.
    pub(super) fn roll_back_tasks(&self, picture: &Picture) -> Vec<Task> {
        let mut tasks = self.tasks(|key, member| match &member.donor {
            _ if self.fenced.contains(key) => fence(),
            // What it has fetched may be the last copy. It stays below the donor, where the next try finds it.
            Some(_) if !is_spent(key, &member.channel, picture) => Vec::new(),
            Some(_) => follow_by_gtids(key, &member.channel, &self.failed, picture),
            None if member.was_receiving && self.kind != Kind::Takeover => Vec::from_iter(member.start()),
            None => Vec::new(),
        });
        tasks.retain(|task| !task.actions.is_empty());
        tasks
    }

    /// The old primary is reopened only when the failed candidates are closed, as far as that can be enforced.
    pub(super) fn rolled_back(&mut self, round: &Round) -> Step {
        if !self.has_stopped_writes {
            return self.hooks(HookKind::PostFailure, round);
        }
        // The hooks that fence are not run: they may well turn off the old primary.
        if self.fenced.iter().all(|key| round.seen(key).is_some_and(|it| it.is_read_only)) {
            Step::Reopen
        } else {
            Step::RevokeLeases
        }
    }

    pub(super) fn reopen_tasks(&self, picture: &Picture, policy: &Policy) -> Vec<Task> {
        // `super_read_only` stops the scheduler.
        let events = picture.instance(&self.failed).and_then(|primary| self.events_to_start(primary));
        let feeds = self.feeds.iter().map(|feed| Action::Start(feed.channel.clone()));
        let actions = [Action::SetWritable].into_iter().chain(feeds).chain(events).collect();
        self.should_reopen(picture, policy).then(|| task(&self.failed, actions)).into_iter().collect()
    }

    pub(super) fn reopened(&mut self, round: &Round) -> Step {
        if round.seen(&self.failed).is_some_and(|primary| !primary.is_read_only) {
            self.has_stopped_writes = false;
            self.say(round.now_ms, format!("{} takes writes again", self.failed));
        } else if self.should_reopen(round.picture, round.policy)
            && self.waited_ms(round) <= round.policy.drain_patience_ms
        {
            return Step::Reopen;
        } else {
            let is_open =
                |key: &&InstanceKey| self.members.get(key).is_some_and(|it| !is_closed(key, it, round.picture));
            let until = match self.fenced.iter().find(is_open) {
                Some(key) => format!("{key} is read-only or down, since that one may have been promoted"),
                None => "that is possible and safe".to_owned(),
            };
            self.say(round.now_ms, format!("{} will be made writable again when {until}", self.failed));
        }
        self.hooks(HookKind::PostFailure, round)
    }

    /// A primary that is down needs a failover, which must not wait for this. [Upkeep](crate::upkeep) reopens it
    /// if it comes back instead.
    fn should_reopen(&self, picture: &Picture, policy: &Policy) -> bool {
        let is_down = matches!(picture.verdict(&self.failed), Verdict::Down(..));
        let are_closed =
            self.fenced.iter().all(|key| self.members.get(key).is_none_or(|it| is_closed(key, it, picture)));
        !is_down && are_closed && self.rivals(picture, policy).next().is_none()
    }
}

/// Whether a candidate that was given up takes no writes, and will take none. If it is frozen, the order to do so may be
/// waiting for it.
pub(crate) fn is_closed(key: &InstanceKey, member: &Member, picture: &Picture) -> bool {
    let was_read_only = picture.instance(key).is_none_or(|last| last.is_read_only);
    match picture.verdict(key) {
        Verdict::Fine | Verdict::Down(Symptom::Gone, _) => was_read_only,
        _ => was_read_only && !member.may_be_writable,
    }
}
