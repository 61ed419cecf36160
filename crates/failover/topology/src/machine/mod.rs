//! The steps of a recovery. [`Recovery::work`] says what to do, and [`Recovery::advance`] takes the outcome. The
//! record is committed in between, and all work may be done twice, so a new leader just asks for the work again.
//!
//! ```text
//! failover  hooks ─▶ (stop writes, if forced) ─▶ survey ─▶ drain ⇄ borrow ─▶ fence ─▶ hooks ─▶ promote ─▶ repoint ─▶ hooks
//!                                                           ▲─────────── the candidate died ──────┘
//! takeover  hooks ─▶ prepare ─▶ verify ─▶ hooks ─▶ stop writes ─▶ catch up ──────────────────▶ promote ─▶ repoint ─▶ hooks
//! rehome    hooks ────────────────────────────▶ survey ─▶ drain ─────────────────────────────────────────▶ repoint ─▶ hooks
//! ```
//!
//! The leases of the fenced servers are revoked after the hooks that fence. Any step before the promotion can fail:
//!
//! ```text
//! failure   roll back ─▶ (revoke the leases of failed candidates ─▶ reopen the old primary, if we closed it) ─▶ hooks
//! ```

mod acknowledgements;
mod choice;
mod drain;
mod loss;
mod plan;
mod promote;
mod repoint;
mod roll_back;
mod takeover;

use std::collections::BTreeMap;
use std::sync::Arc;

pub(crate) use self::roll_back::is_closed;
use crate::collect::by_insertion;
use crate::recovery::{Fate, HookKind, Kind, Member, Recovery, Step};
use crate::sighting::Verdict;
use crate::{Action, Hindrance, Instance, InstanceKey, Picture, Policy, RecoveryError, Symptom, Task, Writes};

/// How the failure of a hook begins, before its kind. Stored recoveries have no other record of a veto, so this can't change.
const HOOK_PREFIX: &str = "hook ";

/// What a recovery needs done.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Work {
    /// Run the hook of this kind with this number, counted from 0.
    Hook(HookKind, usize),
    /// Carry out these at the same time.
    Tasks(Vec<Task>),
    /// Revoke the leases of those of these servers that have one, and wait until they take no writes.
    RevokeLeases(Vec<InstanceKey>),
    /// Nothing; it has ended.
    Done,
}

/// The outcome of [`Work`].
#[derive(Clone, Debug)]
pub enum Event {
    /// There is no hook with that number.
    NoHook,
    /// The hook has ended, with this output, or has failed for this reason.
    Hook(Result<String, RecoveryError>),
    /// The leases have ended, in the ways that these lines say.
    LeasesEnded(Vec<String>),
    /// All tasks have ended.
    Tasks(BTreeMap<InstanceKey, TaskResult>),
}

/// The outcome of a [`Task`].
#[derive(Clone, Debug, Default)]
pub struct TaskResult {
    /// What the actions have reported.
    pub notes: Vec<String>,
    /// Why an action failed.
    pub error: Option<String>,
    /// What the probe afterwards found; `None` if it failed.
    pub seen: Option<Arc<Instance>>,
}

/// All that a step decides on, besides the record.
struct Round<'a> {
    results: &'a BTreeMap<InstanceKey, TaskResult>,
    picture: &'a Picture,
    policy: &'a Policy,
    now_ms: u64,
}

impl Round<'_> {
    /// The last answers of these servers, as if a round had just probed them.
    fn last_answers<'k>(
        keys: impl Iterator<Item = &'k InstanceKey>,
        picture: &Picture,
    ) -> BTreeMap<InstanceKey, TaskResult> {
        let seen = |key| picture.sightings.get(key).filter(|it| it.is_up).and_then(|it| it.instance.clone());
        by_insertion(keys.map(|key| (key.clone(), TaskResult { seen: seen(key), ..TaskResult::default() })))
    }

    fn seen(&self, key: &InstanceKey) -> Option<&Instance> {
        self.results.get(key)?.seen.as_deref()
    }

    /// What a server has answered, if all actions on it have succeeded.
    fn succeeded(&self, key: &InstanceKey) -> Option<&Instance> {
        self.seen(key).filter(|_| self.results[key].error.is_none())
    }
}

impl Recovery {
    /// What to do now.
    pub fn work(&self, picture: &Picture, policy: &Policy) -> Work {
        Work::Tasks(match &self.step {
            Step::Done => return Work::Done,
            Step::Hook(kind, number) => return Work::Hook(*kind, *number),
            Step::RevokeLeases => return Work::RevokeLeases(self.fenced.clone()),
            Step::Prepare | Step::CatchUp => {
                self.tasks(|_, _| Vec::new()).into_iter().chain([task(&self.failed, Vec::new())]).collect()
            }
            Step::Verify => self.verify_tasks(picture, policy),
            Step::StopWrites => {
                // An applier writes even on a fenced server.
                let stops = self.feeds.iter().map(|feed| Action::Stop(feed.channel.clone()));
                vec![task(&self.failed, stops.chain([Action::Fence { grace_ms: policy.grace_ms }]).collect())]
            }
            Step::Survey => self.tasks(|key, member @ Member { channel, donor, .. }| {
                let has_channel = picture.instance(key).is_none_or(|it| it.channel_named(channel).is_some());
                // In this order: MariaDB discards the relay log when a thread starts while both are stopped.
                let is_left_alone = member.is_paused || drain::is_hands_off(key, member, picture);
                let start =
                    if picture.is_stopped_by_harmless(key) { Action::PassHarmless } else { Action::StartApplier };
                let start = (!is_left_alone).then(|| start(channel.clone()));
                let actions = start.into_iter().chain([Action::StopReceiver(channel.clone())]);
                if has_channel && donor.is_none() { actions.collect() } else { Vec::new() }
            }),
            Step::Drain(blocked) => self.tasks(|key, member| {
                let kill = Action::KillBlockers(member.channel.clone());
                let actions = release_applier(key, picture).into_iter().chain([kill]);
                if blocked.contains(key) { actions.collect() } else { Vec::new() }
            }),
            Step::Borrow { candidate, donor } => {
                let mut actions = follow_by_gtids(candidate, &self.members[candidate].channel, donor, picture);
                // If the last leader got this far, the relay log may have something that the donor can't send again.
                actions
                    .retain(|it| !matches!(it, Action::Follow { .. }) || picture.channel(candidate, donor).is_none());
                vec![task(candidate, actions)]
            }
            Step::Fence => self.fence_tasks(picture),
            Step::Promote => self.promote_tasks(picture),
            Step::Repoint => self.repoint_tasks(picture, policy),
            Step::Restart => self.restart_tasks(picture),
            Step::RollBack => self.roll_back_tasks(picture),
            Step::Reopen => self.reopen_tasks(picture, policy),
        })
    }

    /// Whether the last round only waited, so that the next should come after a pause.
    pub fn is_waiting(&self) -> bool {
        match &self.step {
            Step::Survey | Step::Drain(_) | Step::CatchUp | Step::Restart | Step::Reopen => true,
            Step::Prepare => self.first_executed.is_some(),
            Step::Promote => self.successor.iter().all(|key| self.members[key].may_be_writable),
            _ => false,
        }
    }

    /// Takes the outcome of the [work](Self::work).
    pub fn advance(&mut self, event: &Event, picture: &Picture, policy: &Policy) {
        let no_results = BTreeMap::new();
        let results = if let Event::Tasks(results) = event { results } else { &no_results };
        let round = Round { results, picture, policy, now_ms: picture.now_ms };
        for (key, result) in results {
            for line in result.notes.iter().chain(&result.error) {
                self.say(round.now_ms, format!("{key}: {line}"));
            }
        }
        let next = match self.step.clone() {
            Step::Done => return,
            Step::Hook(kind, number) => self.after_hook(kind, number, event, &round),
            Step::Prepare => match self.prepare(&round) {
                Ok(Step::Verify) => self.await_successor(&round),
                other => other,
            },
            Step::Verify => self.verified(&round),
            Step::StopWrites => self.writes_stopped(&round),
            Step::CatchUp => self.catch_up(&round),
            Step::Survey | Step::Drain(_) if self.kind == Kind::Rehome => Ok(self.drain_to_rehome(&round)),
            Step::Survey | Step::Drain(_) => self.drain(&round),
            Step::Borrow { candidate, donor } => self.borrowed(&candidate, donor, &round),
            Step::Fence => self.fenced(&round),
            Step::RevokeLeases => {
                if let Event::LeasesEnded(lines) = event {
                    lines.iter().for_each(|line| self.say(round.now_ms, line));
                }
                match &self.successor {
                    // Hooks and leases take long enough for an operator to step in.
                    Some(successor) => self.check_sole_writer(successor, &round).map(|()| Step::Promote),
                    None => Ok(Step::Reopen),
                }
            }
            Step::Promote => self.promoted(&round),
            Step::Repoint | Step::Restart => Ok(self.repointed(&round)),
            Step::RollBack => Ok(self.rolled_back(&round)),
            Step::Reopen => Ok(self.reopened(&round)),
        };
        let next = next.unwrap_or_else(|reason| self.fail(reason, &round));
        if std::mem::discriminant(&next) != std::mem::discriminant(&self.step) {
            self.waiting_since_ms = round.now_ms;
        }
        if next == Step::Done {
            self.ended_ms = Some(round.now_ms);
        }
        self.step = next;
    }

    /// The first step.
    pub(crate) fn start(&mut self, picture: &Picture, policy: &Policy) {
        if matches!(self.kind, Kind::Failover | Kind::Forced) {
            self.resume_where_needed(picture, policy);
        }
        let round = Round { results: &BTreeMap::new(), picture, policy, now_ms: picture.now_ms };
        self.step = match self.kind {
            Kind::Takeover => self.hooks(HookKind::PreTakeover, &round),
            _ if self.is_detection => self.hooks(HookKind::Detection, &round),
            _ => self.hooks(HookKind::PreFailover, &round),
        };
    }

    fn after_hook(
        &mut self,
        kind: HookKind,
        number: usize,
        event: &Event,
        round: &Round,
    ) -> Result<Step, RecoveryError> {
        let Event::Hook(outcome) = event else { return self.after_hooks(kind, round) };
        let name = format!("{HOOK_PREFIX}{} {}", kind.name(), number + 1);
        match outcome {
            Ok(output) => self.say(round.now_ms, format!("{name} succeeded: {output}").trim_end_matches(": ")),
            Err(reason) if kind <= HookKind::Fence => return Err(format!("{name} failed: {reason}").into()),
            Err(reason) => self.say(round.now_ms, format!("{name} failed: {reason}")),
        }
        Ok(Step::Hook(kind, number + 1))
    }

    /// Whether it has failed because a hook of this kind has.
    pub(crate) fn is_vetoed_by(&self, kind: HookKind) -> bool {
        let hook = self.failure.as_ref().and_then(|reason| reason.strip_prefix(HOOK_PREFIX));
        hook.is_some_and(|hook| hook.starts_with(kind.name()))
    }

    /// The first hook of a kind, or what comes after them if this recovery runs none.
    fn hooks(&mut self, kind: HookKind, round: &Round) -> Step {
        if self.runs_hooks || kind == HookKind::Fence {
            return Step::Hook(kind, 0);
        }
        self.after_hooks(kind, round).unwrap_or_else(|reason| self.fail(reason, round))
    }

    fn after_hooks(&mut self, kind: HookKind, round: &Round) -> Result<Step, RecoveryError> {
        Ok(match (kind, self.kind) {
            (_, Kind::Detection) => Step::Done,
            (HookKind::Detection, _) => self.hooks(HookKind::PreFailover, round),
            (HookKind::PreTakeover, _) => Step::Prepare,
            (HookKind::PreFailover, Kind::Rehome) => Step::Survey,
            (HookKind::PreFailover, Kind::Failover) => self.check_still_failed(round).map(|()| Step::Survey)?,
            (HookKind::PreFailover, _) => match round.picture.current(&self.failed) {
                Some(primary) => {
                    self.has_stopped_writes = !primary.is_read_only;
                    Step::StopWrites
                }
                None if self.kind == Kind::Forced => Step::Survey,
                None => return Err(format!("{} does not answer", self.failed).into()),
            },
            (HookKind::Fence, _) => Step::RevokeLeases,
            (HookKind::PostPrimary | HookKind::PostIntermediate, _) => self.hooks(HookKind::PostFailover, round),
            (HookKind::PostFailover, Kind::Takeover) => self.hooks(HookKind::PostTakeover, round),
            _ => Step::Done,
        })
    }

    /// Until it is fenced, a primary that comes back stays the primary, if it takes writes or is about to again. One that
    /// comes back without what it had sent is no longer fit.
    fn check_still_failed(&mut self, round: &Round) -> Result<(), RecoveryError> {
        let sighting = round.picture.sightings.get(&self.failed).filter(|it| it.seen_ms > self.started_ms);
        let primary = sighting.and_then(|it| it.current());
        let is_back = match round.picture.verdict(&self.failed) {
            Verdict::Down(..) => false,
            Verdict::Suspected(Symptom::Refusing | Symptom::TooManyConnections, _) if primary.is_none() => true,
            _ => primary.is_some_and(|it| self.may_commit(&self.failed, it) || self.will_reopen(it, round)),
        };
        let may_return = self.kind == Kind::Failover && !self.fenced.contains(&self.failed);
        if !(is_back && may_return) {
            return Ok(());
        }
        let failed = self.failed.clone();
        if !sighting.and_then(|it| self.comeback(it)).is_some_and(|it| self.is_rewound(it)) {
            return Err(format!("{failed} works again").into());
        }
        self.say(
            round.now_ms,
            format!(
                "{failed} is back without transactions that its replicas have; what it has committed since is lost"
            ),
        );
        self.fenced.push(failed);
        Ok(())
    }

    /// Whether [upkeep](crate::upkeep) would make the failed primary writable, which is quicker than any promotion.
    fn will_reopen(&self, primary: &Instance, Round { picture, policy, .. }: &Round) -> bool {
        picture.registry.cluster(self.cluster).is_some_and(|cluster| cluster.is_due_to_reopen(primary, policy))
            && self.fenced.is_empty()
            && !self.is_rewound(primary)
            && picture.is_whole(&self.failed)
    }

    /// Whether a server may be taking writes. A primary that hangs can't even be made read-only.
    fn may_commit(&self, key: &InstanceKey, instance: &Instance) -> bool {
        let hangs = self.is_of_stall && *key == self.failed && instance.writes != Writes::Committed;
        let has_committed = self.stalled_at.as_ref().is_some_and(|then| instance.executed.beyond(then) > 0);
        !instance.is_read_only && (!hangs || has_committed)
    }

    /// Refuses if a server other than the candidate would go on taking writes.
    fn check_sole_writer(&self, candidate: &InstanceKey, round: &Round) -> Result<(), RecoveryError> {
        if let Some(rival) = self.rivals(round.picture, round.policy).find(|rival| *rival != candidate) {
            return Err(Hindrance::Rival(rival.clone()).to_string().into());
        }
        let co_primary =
            self.members.iter().find(|(key, it)| it.is_co_primary && *key != candidate).map(|(key, _)| key);
        match co_primary.filter(|key| round.picture.current(key).is_some_and(|it| !it.is_read_only)) {
            Some(key) => {
                Err(format!("{key} is a writable co-primary, and is not the candidate; make it read-only").into())
            }
            None => Ok(()),
        }
    }

    /// The servers that somebody else has promoted meanwhile.
    fn rivals<'a>(&'a self, picture: &'a Picture, policy: &'a Policy) -> impl Iterator<Item = &'a InstanceKey> {
        picture.rivals(self.cluster, &self.failed, policy).filter(|key| !self.fenced.contains(key))
    }

    /// For how long the step has made no progress.
    fn waited_ms(&self, round: &Round) -> u64 {
        round.now_ms.saturating_sub(self.waiting_since_ms)
    }

    /// The members that answer.
    fn live(&self) -> impl Iterator<Item = (&InstanceKey, &Member)> {
        self.members.iter().filter(|(_, member)| member.fate != Fate::Stray)
    }

    /// A task for each member that answers. The new source of a rehoming is probed too, since it may just have purged logs.
    fn tasks(&self, actions: impl Fn(&InstanceKey, &Member) -> Vec<Action>) -> Vec<Task> {
        let new_source = self.successor.iter().filter(|_| self.kind == Kind::Rehome).map(|key| task(key, Vec::new()));
        self.live().map(|(key, member)| task(key, actions(key, member))).chain(new_source).collect()
    }

    fn member(&mut self, key: &InstanceKey) -> &mut Member {
        self.members.entry(key.clone()).or_default()
    }
}

fn task(key: &InstanceKey, actions: Vec<Action>) -> Task {
    Task { key: key.clone(), actions }
}

/// Stops the writes to a server at once.
pub(crate) fn fence() -> Vec<Action> {
    vec![Action::Fence { grace_ms: 0 }]
}

/// Points a server's channel at a source, and starts it.
pub(crate) fn follow_by_gtids(
    key: &InstanceKey,
    channel: &str,
    source: &InstanceKey,
    picture: &Picture,
) -> Vec<Action> {
    vec![picture.registry.follow_action(key, channel, source, crate::Resume::Gtids), Action::Start(channel.to_owned())]
}

impl Member {
    /// What starts the threads that are to run, once its channel was stopped.
    pub(crate) fn start(&self) -> Option<Action> {
        match self.is_paused {
            false => Some(Action::Start(self.channel.clone())),
            true => self.was_receiving.then(|| Action::StartReceiver(self.channel.clone())),
        }
    }
}

/// What turns a former primary into a replica as far as semi-synchronous replication goes. Otherwise its applier would
/// wait for replicas that it no longer has.
pub(crate) fn demote_semi_sync(old: &Instance) -> Vec<Action> {
    let actions = [Action::SetSemiSyncReplica(true), Action::SetSemiSyncSource(false)];
    if old.semi_sync.is_source_enabled { actions.into() } else { Vec::new() }
}

/// What lets a channel be changed. An applier that waits for a lock can't be stopped.
pub(crate) fn unblock(key: &InstanceKey, channel: &str, picture: &Picture) -> Vec<Action> {
    let kill = (!is_spent(key, channel, picture)).then(|| Action::KillBlockers(channel.to_owned()));
    release_applier(key, picture).into_iter().chain(kill).collect()
}

/// What frees an applier that waits for semi-synchronous replicas of its own, as it does with a primary's settings.
pub(crate) fn release_applier(key: &InstanceKey, picture: &Picture) -> Option<Action> {
    let is_stuck = picture.instance(key).is_some_and(|it| it.is_read_only && it.semi_sync.lacks_acknowledgers());
    (is_stuck && !picture.is_primary(key)).then_some(Action::SetSemiSyncSource(false))
}

/// Whether a replica was last seen with nothing left in its relay log.
fn is_spent(key: &InstanceKey, channel: &str, picture: &Picture) -> bool {
    let channel = picture.instance(key).and_then(|instance| instance.channel_named(channel));
    channel.is_none_or(|it| it.has_applied_by_position() || (it.is_applier_idle && it.delay_s == 0))
}
