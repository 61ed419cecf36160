//! Points the other servers at the successor, and waits until they are seen to replicate from it.

use super::{Round, demote_semi_sync, is_spent, task, unblock};
use crate::recovery::{Fate, Feed, HookKind, Kind, Member, Recovery, Step};
use crate::{Action, Events, Instance, InstanceKey, Picture, Policy, Protection, Resume, Task, Thread};

/// How long a replica may take to connect to its new source. The hooks after the promotion wait that long at most.
const CONNECT_TIMEOUT_MS: u64 = 3_000;
/// How long a receiver that goes by position must run before we believe it. It does so for a moment before its source
/// refuses the position.
const REFUSAL_MS: u64 = 200;

impl Recovery {
    pub(super) fn repoint_tasks(&self, picture: &Picture, policy: &Policy) -> Vec<Task> {
        let Some(successor) = &self.successor else { return Vec::new() };
        let tasks = self.members.iter().filter_map(|(key, member)| {
            let channel = &member.channel;
            // Detaching would discard a relay log that may hold the only copy of something.
            let may_detach = || !member.is_paused && !member.is_foreign && is_spent(key, channel, picture);
            let actions = match &member.fate {
                Fate::Moves(from) => {
                    let start = member.start().filter(|_| *from == Resume::Gtids);
                    let follow = picture.registry.follow_action(key, channel, successor, from.clone());
                    self.before_move(key, member, picture, policy).into_iter().chain([follow]).chain(start).collect()
                }
                Fate::Lost if *key == self.failed => self.retire(picture.instance(key)?),
                Fate::Lost if policy.detaches_lost && self.is_promoted && may_detach() => {
                    vec![Action::Detach(channel.clone())]
                }
                Fate::Promoted => {
                    let events = self.events_task(picture).filter(|_| !self.are_events_deferred());
                    let feeds = self
                        .stop_acknowledging(key, picture)
                        .into_iter()
                        .chain(self.feeds.iter().flat_map(Feed::set_up));
                    let release = (self.protection == Protection::Ending).then_some(Action::SetSemiSyncSource(false));
                    let feeds = release.into_iter().chain(feeds);
                    let actions: Vec<_> = feeds.chain(events.into_iter().flat_map(|it| it.actions)).collect();
                    Some(actions).filter(|it| !it.is_empty())?
                }
                _ => return None,
            };
            Some(task(key, actions))
        });
        tasks.collect()
    }

    /// What keeps the successor from acknowledging the commits of an outside source, unless the old primary did. A failover
    /// there could not get them from it.
    fn stop_acknowledging(&self, successor: &InstanceKey, picture: &Picture) -> Option<Action> {
        let does = picture.instance(successor).is_some_and(|it| it.semi_sync.is_replica_enabled);
        let did = self.last_seen.as_ref().is_some_and(|(_, sync)| sync.is_replica_active);
        (does && !did && !self.feeds.is_empty()).then_some(Action::SetSemiSyncReplica(false))
    }

    /// What a member needs before its channel is changed.
    fn before_move(&self, key: &InstanceKey, member: &Member, picture: &Picture, policy: &Policy) -> Vec<Action> {
        let instance = picture.instance(key);
        if let Some(old) = instance.filter(|_| *key == self.failed) {
            return [self.retire(old), demote_semi_sync(old)].concat();
        }
        let mut actions = unblock(key, &member.channel, picture);
        let is_meant_to_write = member.is_foreign || picture.is_ruled_out(key, policy);
        if self.is_promoted
            && !member.was_receiving
            && !is_meant_to_write
            && instance.is_some_and(|it| !it.is_read_only)
        {
            // Somebody was about to promote it by hand.
            actions.insert(0, Action::SetReadOnly { grace_ms: Some(0) });
        }
        let is_awaited = self.is_promoted && self.was_semi_sync && self.will_acknowledge(key, picture);
        if is_awaited && !self.has_idle_acknowledger(picture) {
            // It can't be moved in the middle of a statement, and no commit ends before it is.
            actions.push(Action::InterruptApplier(member.channel.clone()));
        }
        if is_awaited && instance.is_some_and(|it| !it.semi_sync.is_replica_enabled) {
            actions.push(Action::SetSemiSyncReplica(true));
        }
        actions
    }

    /// What the old primary of a takeover gives up. The new one is published by now, so its clients may look again.
    fn retire(&self, old: &Instance) -> Vec<Action> {
        let events = old.runs_events_when_read_only().then_some(Action::StopEvents);
        let feeds = self.feeds.iter().map(|feed| Action::Reset(feed.channel.clone()));
        [Action::KillRemoteClients].into_iter().chain(events).chain(feeds).collect()
    }

    fn will_acknowledge(&self, key: &InstanceKey, picture: &Picture) -> bool {
        let does = picture.instance(key).is_some_and(|it| it.semi_sync.is_replica_enabled);
        *key == self.failed || does || (self.is_synchronous && picture.may_acknowledge(key))
    }

    /// The members that will acknowledge the successor's commits.
    pub(super) fn future_acknowledgers(&self, picture: &Picture) -> impl Iterator<Item = (&InstanceKey, &Member)> {
        let moving = self.members.iter().filter(|(_, it)| matches!(it.fate, Fate::Moves(_)) && it.start().is_some());
        moving.filter(|(key, _)| self.will_acknowledge(key, picture))
    }

    fn has_idle_acknowledger(&self, picture: &Picture) -> bool {
        self.future_acknowledgers(picture).any(|(key, member)| is_spent(key, &member.channel, picture))
    }

    /// What makes the old primary's events run on a server, unless they do.
    pub(super) fn events_to_start(&self, server: &Instance) -> Option<Action> {
        let enabled: Vec<_> =
            self.events.enabled.iter().filter(|it| !server.events.enabled.contains(it)).cloned().collect();
        let is_scheduler_on = self.events.is_scheduler_on && !server.events.is_scheduler_on;
        (is_scheduler_on || !enabled.is_empty()).then_some(Action::StartEvents(Events {
            is_scheduler_on,
            enabled,
            listed_s: self.events.listed_s,
        }))
    }

    fn events_task(&self, picture: &Picture) -> Option<Task> {
        let key = self.successor.as_ref().filter(|_| self.is_promoted)?;
        Some(task(key, vec![self.events_to_start(picture.instance(key)?)?]))
    }

    /// Enabling an event is a commit. It would wait for replicas that are only started in the next step.
    fn are_events_deferred(&self) -> bool {
        self.was_semi_sync
            && self.members.values().any(|it| matches!(it.fate, Fate::Moves(Resume::At(_))) && !it.is_started)
    }

    pub(super) fn restart_tasks(&self, picture: &Picture) -> Vec<Task> {
        let moving = self.members.iter().filter(|(_, member)| matches!(member.fate, Fate::Moves(_)));
        let start = |member: &Member| member.start().filter(|_| !member.is_started);
        let events = self.events_task(picture).filter(|_| self.are_events_deferred());
        moving.map(|(key, member)| task(key, start(member).into_iter().collect())).chain(events).collect()
    }

    pub(super) fn repointed(&mut self, round: &Round) -> Step {
        if self.kind == Kind::Takeover {
            self.compare_again(round);
        }
        for (key, result) in round.results {
            match (self.members[key].fate.clone(), &result.error) {
                (Fate::Promoted, Some(error)) => {
                    self.fault(format!("the events or the outside sources of {key} were not started: {error}"), round)
                }
                (Fate::Moves(_), Some(_)) => self.leave_out(key, "could not be moved", round),
                (Fate::Moves(from), None) => self.confirm(key, &from, round),
                _ => {}
            }
        }
        let has = |wanted: fn(&Fate) -> bool| self.members.values().any(|member| wanted(&member.fate));
        if has(|fate| matches!(fate, Fate::Moves(_))) {
            Step::Restart
        } else if self.is_promoted {
            self.hooks(HookKind::PostPrimary, round)
        } else if has(|fate| *fate == Fate::Moved) || (self.members.is_empty() && self.successor.is_some()) {
            self.hooks(HookKind::PostIntermediate, round)
        } else {
            self.fail("no replica could be moved".into(), round)
        }
    }

    /// Decides the fate of a member that was pointed at the successor, if that can be told yet.
    fn confirm(&mut self, key: &InstanceKey, from: &Resume, round: &Round) {
        let is_by_gtids = *from == Resume::Gtids;
        let is_restart = self.step == Step::Restart;
        if !is_by_gtids && !is_restart {
            return;
        }
        self.member(key).is_started = true;
        if self.members[key].is_paused {
            self.member(key).fate = Fate::Moved;
            return self.say(round.now_ms, format!("{key} is pointed at the successor; its applier stays stopped"));
        }
        let waited_ms = if is_restart { self.waited_ms(round) } else { 0 };
        let channel = round.seen(key).and_then(|it| it.channel_named(&self.members[key].channel));
        let error = channel.and_then(|it| it.receiver_error.as_ref().or(it.applier_error.as_ref()));
        let runs = channel.is_some_and(|it| {
            // A source that accepts GTIDs answers with the name of its binary log.
            let is_accepted = if is_by_gtids { !it.received_position.file.is_empty() } else { waited_ms >= REFUSAL_MS };
            it.receiver == Thread::Running && it.applier == Thread::Running && is_accepted
        });
        match error {
            None if runs => {
                self.member(key).fate = Fate::Moved;
                self.say(round.now_ms, format!("{key} follows the successor"));
            }
            Some(error) => {
                self.leave_out(key, &format!("does not replicate from the successor: {}", error.text), round)
            }
            None if waited_ms >= CONNECT_TIMEOUT_MS => self.leave_out(key, "has not connected to the successor", round),
            None => {}
        }
    }

    /// A takeover that breaks what worked has failed.
    pub(super) fn leave_out(&mut self, key: &InstanceKey, reason: &str, round: &Round) {
        self.member(key).fate = Fate::Stray;
        let Member { is_foreign, was_replicating, .. } = self.members[key];
        if *key == self.failed || is_foreign || (self.kind == Kind::Takeover && was_replicating) {
            self.fault(format!("{key} {reason}"), round);
        } else {
            self.say(round.now_ms, format!("{key} {reason}"));
        }
    }
}
