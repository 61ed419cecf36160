//! Gets everything that any replica has received into one candidate, before anything is discarded.
//!
//! Each round probes all members and decides anew. If the best candidate has not received the most, it first applies
//! its own relay log, and then fetches the rest from a *donor* that has. A member that stops answering no longer
//! counts.

use super::Round;
use super::choice::{PURGED, Replica};
use super::loss::refusal;
use crate::recovery::{Fate, Kind, Member, Recovery, Step};
use crate::{Channel, InstanceKey, Picture, RecoveryError, Symptom, Thread, Verdict, members};

/// How long an applier may stand still before we look for what blocks it.
const BLOCKED_MS: u64 = 300;
/// How long we try to stop a receiver before we see whether we can do without its server.
const STOP_TIMEOUT_MS: u64 = 1_000;

/// How long replicas that only change their source may take to apply their relay logs. A failover would have to wait too.
const REHOME_TIMEOUT_MS: u64 = 3_000;

/// What a round has found.
enum Next {
    /// These members have to apply more.
    Wait(Vec<InstanceKey>),
    Borrow {
        candidate: InstanceKey,
        donor: InstanceKey,
    },
    /// The candidate has all that can be had. The lines say what is lost.
    Ready(InstanceKey, Vec<String>),
}

impl Recovery {
    pub(super) fn drain(&mut self, round: &Round) -> Result<Step, RecoveryError> {
        self.check_still_failed(round)?;
        let moving = self.learn(round);
        let waited_ms = self.waited_ms(round);
        let is_overdue = waited_ms > round.policy.drain_patience_ms;
        if waited_ms >= STOP_TIMEOUT_MS {
            self.leave_out_unruly(round);
        }
        if members::add_orphans(&mut self.members, &self.failed, round.picture) {
            return Ok(Step::Survey);
        }
        if let Some((key, _)) = self.live().find(|(key, member)| !is_in_hand(key, member, round)) {
            return match round.seen(key) {
                None if is_overdue => {
                    Err(format!("{key} may have received the most, and answers other observers but not the leader")
                        .into())
                }
                Some(_) if is_overdue => {
                    Err(format!("{key} may have received the most, and its receiver does not stop").into())
                }
                None => Ok(self.step.clone()),
                Some(_) => Ok(Step::Survey),
            };
        }
        let lacks_candidates = self.designated.is_none() && self.choose(&self.replicas(round), round).is_err();
        if lacks_candidates && members::add_descendants(&mut self.members, &self.failed, round.picture) {
            return Ok(Step::Survey);
        }
        let awaited = match self.next(round)? {
            Next::Borrow { candidate, donor } => return Ok(Step::Borrow { candidate, donor }),
            Next::Ready(candidate, losses) => {
                self.check_sole_writer(&candidate, round)?;
                self.check_latecomers(&candidate, round)?;
                self.check_leavers(&candidate, round)?;
                self.check_acknowledgements(&candidate, round)?;
                self.account_for_loss(&candidate, round)?;
                losses.iter().for_each(|loss| self.say(round.now_ms, loss));
                self.appoint(&candidate, round);
                return Ok(Step::Fence);
            }
            Next::Wait(awaited) => awaited,
        };
        if awaited.iter().any(|key| moving.contains(key)) {
            self.waiting_since_ms = round.now_ms;
            return Ok(Step::Drain(Vec::new()));
        }
        for key in &awaited {
            let channel = round.seen(key).and_then(|it| it.channel_named(&self.members[key].channel));
            let stopped = channel.filter(|channel| channel.applier == Thread::Stopped);
            let error = stopped.map(|it| it.applier_error.as_ref().map_or("no error", |error| &error.text));
            let overdue = is_overdue.then(|| format!("it has applied nothing for {} s", waited_ms / 1_000));
            if let Some(defect) = error.map(|error| format!("its applier has stopped: {error}")).or(overdue) {
                self.give_up_on(key, defect, round);
            }
        }
        Ok(Step::Drain(if waited_ms >= BLOCKED_MS { awaited } else { Vec::new() }))
    }

    /// Lets the replicas of a dead replica apply what they have. Their new source has it too, but may be about to fail.
    pub(super) fn drain_to_rehome(&mut self, round: &Round) -> Step {
        self.learn(round);
        let replicas = self.replicas(round).into_iter().filter(|it| !it.is_drained() && !it.holds_back());
        let awaited: Vec<_> = replicas.map(|it| it.key.clone()).collect();
        // MariaDB serves no replica that is ahead of it.
        let source =
            self.successor.as_ref().and_then(|key| round.picture.current(key)).filter(|it| it.is_replicating());
        let mut received = self.live().filter_map(|(_, member)| member.received.as_ref());
        let is_source_ready = source.is_none_or(move |source| received.all(|it| it.beyond(&source.executed) == 0));
        match self.waited_ms(round) {
            waited_ms if (awaited.is_empty() && is_source_ready) || waited_ms >= REHOME_TIMEOUT_MS => {
                self.leave_out_if_purged(round);
                Step::Repoint
            }
            waited_ms => Step::Drain(if waited_ms >= BLOCKED_MS { awaited } else { Vec::new() }),
        }
    }

    /// A move discards what a replica has not applied, and the new source may be unable to send that again.
    fn leave_out_if_purged(&mut self, round: &Round) {
        let Some(source) = self.successor.as_ref().and_then(|key| round.picture.instance(key)) else { return };
        let stuck = self.replicas(round).into_iter().filter(|it| it.instance.needs_purged_logs_of(source));
        for key in stuck.map(|it| it.key.clone()).collect::<Vec<_>>() {
            self.leave_out(&key, &format!("can't be moved: {PURGED}"), round);
        }
    }

    /// Takes in a round's probes. Returns the members that have applied something.
    pub(super) fn learn(&mut self, round: &Round) -> Vec<InstanceKey> {
        self.learn_pauses(round);
        let mut moving = Vec::new();
        for key in self.live().map(|(key, _)| key.clone()).collect::<Vec<_>>() {
            let member = self.member(&key);
            match round.seen(&key) {
                Some(instance) => {
                    let channel = instance.channel_named(&member.channel);
                    moving.extend(channel.is_some_and(|channel| member.learn(instance, channel)).then_some(key));
                }
                None if round.picture.current(&key).is_some() => {}
                None => {
                    member.fate = Fate::Stray;
                    self.say(round.now_ms, format!("{key} does not answer, and is left out"));
                }
            }
        }
        moving
    }

    /// Notes the threads that somebody has stopped or started since the probes with which this recovery began. Until the
    /// replicas are moved, we stop no applier ourselves, and in a takeover no receiver either.
    fn learn_pauses(&mut self, round: &Round) {
        let is_takeover = self.kind == Kind::Takeover;
        for (key, member) in &mut self.members {
            let is_left_by_us = round.picture.registry.server(key).is_some_and(|it| it.left_stopped.is_some());
            let channel = round.seen(key).and_then(|it| it.channel_named(&member.channel)).filter(|_| !is_left_by_us);
            match channel {
                Some(channel) if is_takeover => {
                    member.was_receiving = channel.receiver != Thread::Stopped;
                    member.is_paused = channel.is_paused() || channel.is_unused();
                }
                Some(channel) if is_hands_off(key, member, round.picture) => member.is_paused = channel.is_paused(),
                Some(channel) if channel.applier == Thread::Running => member.is_paused = false,
                _ => {}
            }
        }
    }

    /// Leaves out the members that are not in hand, unless one may have something that no other member has.
    fn leave_out_unruly(&mut self, round: &Round) {
        let mut others = self.replicas(round);
        others.retain(|it| is_in_hand(it.key, it.member, round));
        let is_needless = |key: &InstanceKey, member: &Member| {
            let sighting = round.picture.sightings.get(key).filter(|it| it.seen_ms > self.started_ms)?;
            let instance = sighting.current()?;
            let mut member = member.clone();
            member.learn(instance, instance.channel_named(&member.channel)?);
            let it = Replica { key, member: &member, instance, picture: round.picture };
            Some(others.iter().any(|other| !it.is_ahead_of(other)))
        };
        let unruly = self.live().filter(|(key, member)| !is_in_hand(key, member, round));
        let left_out = unruly.filter(|(key, it)| self.kind == Kind::Forced || is_needless(key, it) == Some(true));
        for key in left_out.map(|(key, _)| key.clone()).collect::<Vec<_>>() {
            self.member(&key).fate = Fate::Stray;
            self.say(round.now_ms, format!("{key} does not obey the leader, and is left out"));
        }
    }

    /// The members that live but don't let us in, as they were last seen.
    fn aloof<'a>(&'a self, round: &'a Round) -> impl Iterator<Item = Replica<'a>> {
        use Symptom::{Refusing, TooManyConnections, Untried};
        let lives =
            |key| matches!(round.picture.verdict(key), Verdict::Suspected(Refusing | TooManyConnections | Untried, _));
        let aloof = self.members.iter().filter(move |(key, member)| member.fate == Fate::Stray && lives(key));
        let picture = round.picture;
        aloof.filter_map(move |(key, member)| Some(Replica { key, member, instance: picture.instance(key)?, picture }))
    }

    fn give_up_on(&mut self, key: &InstanceKey, defect: String, round: &Round) {
        self.say(round.now_ms, format!("{key} is given up: {defect}"));
        self.member(key).defect = Some(defect);
        self.waiting_since_ms = round.now_ms;
    }

    fn next(&self, round: &Round) -> Result<Next, RecoveryError> {
        let replicas = self.replicas(round);
        let candidate = self.choose(&replicas, round)?;
        let ahead: Vec<&Replica> = replicas.iter().filter(|it| it.is_ahead_of(&candidate)).collect();
        let donors = ahead.iter().filter(|it| it.obstacle_to_lending(&candidate).is_none());
        if let Some(donor) =
            donors.max_by_key(|it| (candidate.member.donor.as_ref() == Some(it.key), it.beyond(&candidate)))
        {
            let undrained = [&candidate, donor].into_iter().filter(|it| !it.is_drained());
            let awaited: Vec<InstanceKey> = undrained.map(|it| it.key.clone()).collect();
            let is_lending = candidate.member.donor.as_ref() == Some(donor.key);
            let candidate = candidate.key.clone();
            return Ok(match awaited.is_empty() {
                false => Next::Wait(awaited),
                true if is_lending => Next::Wait(vec![candidate]),
                true => Next::Borrow { candidate, donor: donor.key.clone() },
            });
        }
        let ahead = ahead.into_iter().copied().chain(self.aloof(round).filter(|it| it.is_ahead_of(&candidate)));
        let losses = ahead.map(|it| self.accept_loss(&it, &candidate, round)).collect::<Result<_, _>>()?;
        // Without GTIDs, a replica can only follow from exactly the candidate's position.
        let is_peer = |it: &&Replica| {
            it.member.position == candidate.member.position && !(it.instance.has_gtids && candidate.instance.has_gtids)
        };
        // A move discards the relay log, and the candidate may be unable to send that again.
        let needs_purged = |it: &&Replica| it.instance.needs_purged_logs_of(candidate.instance);
        let can_drain = |it: &&Replica| it.member.defect.is_none() && !it.holds_back();
        let peers = replicas.iter().filter(|it| is_peer(it) || needs_purged(it));
        let peers = peers.filter(can_drain).filter(|it| it.key != candidate.key);
        let awaited: Vec<_> =
            peers.chain([&candidate]).filter(|it| !it.is_drained()).map(|it| it.key.clone()).collect();
        Ok(if awaited.is_empty() { Next::Ready(candidate.key.clone(), losses) } else { Next::Wait(awaited) })
    }

    /// A line about what `ahead` has and the candidate can't get; an error if that must not be lost.
    fn accept_loss(&self, ahead: &Replica, candidate: &Replica, round: &Round) -> Result<String, RecoveryError> {
        let count = ahead.beyond(candidate);
        let what = format!(
            "{} has received {} transactions that {} can't get ({})",
            ahead.key,
            count.map_or("some".to_owned(), |count| count.to_string()),
            candidate.key,
            ahead.obstacle_to_lending(candidate).as_deref().unwrap_or("it can't be probed"),
        );
        if self.has_only_waiting_commits(ahead.key, candidate.instance, round.picture) {
            Ok(format!("{what}; no client was told of them"))
        } else if self.may_lose(count, round.policy) {
            Ok(format!("{what}; they are lost"))
        } else {
            Err(refusal(what))
        }
    }

    pub(super) fn borrowed(
        &mut self,
        candidate: &InstanceKey,
        donor: InstanceKey,
        round: &Round,
    ) -> Result<Step, RecoveryError> {
        if round.succeeded(candidate).is_some() {
            self.say(round.now_ms, format!("{candidate} fetches what it lacks from {donor}"));
            // It is only promoted once it has all that the donor has, or the donor is gone.
            self.member(candidate).position = self.members[&donor].position.clone();
        } else {
            self.give_up_on(candidate, format!("it can't follow {donor}"), round);
        }
        self.member(candidate).donor = Some(donor);
        Ok(Step::Drain(Vec::new()))
    }
}

/// Whether a member answers the leader, and receives nothing from a failed server that may come back.
fn is_in_hand(key: &InstanceKey, member: &Member, round: &Round) -> bool {
    let is_stopped = |channel: &Channel| member.donor.is_some() || channel.receiver == Thread::Stopped;
    round.seen(key).is_some_and(|instance| instance.channel_named(&member.channel).is_none_or(is_stopped))
}

/// Whether a member's applier is never started, however it was last seen. It may have been stopped a moment ago.
pub(super) fn is_hands_off(key: &InstanceKey, member: &Member, picture: &Picture) -> bool {
    let channel = picture.instance(key).and_then(|it| it.channel_named(&member.channel));
    channel.is_some_and(|it| it.delay_s > 0) || picture.registry.server(key).is_some_and(|it| it.maintenance.is_some())
}
