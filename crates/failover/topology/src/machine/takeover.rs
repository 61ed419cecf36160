//! The steps that only a working primary needs: choosing a successor in peace, stopping writes, and waiting for the
//! last.

use super::choice::Replica;
use super::{Round, task};
use crate::instance::Obstacle;
use crate::recovery::{Fate, HookKind, Kind, Recovery, Step};
use crate::{Action, Duty, Instance, Picture, Policy, RecoveryError, Resume, Task};

/// How long the leader tries to get into a primary that other observers reach. On a full server they all share one connection.
const ADMISSION_TIMEOUT_MS: u64 = 5_000;

impl Recovery {
    pub(super) fn prepare(&mut self, round: &Round) -> Result<Step, RecoveryError> {
        let answers_only_others = round.seen(&self.failed).is_none() && round.picture.current(&self.failed).is_some();
        if answers_only_others && self.waited_ms(round) < ADMISSION_TIMEOUT_MS {
            return Ok(Step::Prepare);
        }
        let primary = self.primary(round)?;
        if let Some(Err(obstacle)) = round.picture.feeds(&self.failed).into_iter().find(Result::is_err) {
            return Err(format!("{obstacle}; stop it, and set it up on the successor afterwards").into());
        }
        self.learn(round);
        let is_close = |instance: &Instance| {
            instance.is_replicating() && instance.lag_s().is_some_and(|lag_s| lag_s <= round.policy.takeover_lag_max_s)
        };
        for member in self.members.values_mut() {
            // All of them will have everything, so only rule and place count.
            (member.received, member.position) = Default::default();
        }
        for key in self.members.keys().cloned().collect::<Vec<_>>() {
            let Some(instance) = round.seen(&key) else { continue };
            // An upgrade ends with a takeover by the newer release. The old primary rejoins when it is upgraded too.
            let obstacle = primary.obstacle(instance).filter(|it| *it != Obstacle::NewerSource).map(Obstacle::text);
            let obstacle = obstacle.map(|it| format!("{} could not follow it: {it}", self.failed));
            let lags = (!is_close(instance)).then(|| "it lags or does not replicate".to_owned());
            self.member(&key).defect = lags.or(obstacle);
        }
        let successor = self.choose(&self.replicas(round), round)?.key.clone();
        self.check_sole_writer(&successor, round)?;
        let will_follow = round.seen(&successor).is_some_and(|it| primary.obstacle_to_following(it).is_none());
        let can_acknowledge =
            |it: &Replica| *it.key != successor && it.doubt(Duty::Lend).is_none() && it.instance.is_replicating();
        if self.requires_semi_sync && !will_follow && !self.replicas(round).iter().any(can_acknowledge) {
            return Err(format!("{successor} would have no replica to acknowledge its commits").into());
        }
        self.members.values_mut().for_each(|member| member.defect = None);
        self.say(round.now_ms, format!("{successor} is to take over"));
        (self.successor, self.events) = (Some(successor), primary.events.clone());
        Ok(Step::Verify)
    }

    /// Waits until the successor has applied what the primary had when the takeover began. Its own figure for its lag doesn't
    /// show that it applies anything, and writes would pause while it doesn't.
    pub(super) fn await_successor(&mut self, round: &Round) -> Result<Step, RecoveryError> {
        let primary = self.primary(round)?;
        let goal = self.first_executed.get_or_insert_with(|| primary.executed.clone());
        let is_behind = |key: &_| round.seen(key).is_some_and(|it| it.has_gtids && goal.beyond(&it.executed) > 0);
        match self.successor.take_if(|key| is_behind(key)) {
            None => Ok(Step::Verify),
            Some(key) if self.waited_ms(round) > round.policy.takeover_lag_max_s.saturating_mul(1_000) => {
                Err(format!("{key} does not catch up, and nothing was changed").into())
            }
            Some(_) => Ok(Step::Prepare),
        }
    }

    /// Whether the old primary is to follow its successor, and has no channel from it yet, as a co-primary does.
    pub(super) fn needs_new_channel(&self, picture: &Picture) -> bool {
        let successor = self.successor.as_ref().and_then(|key| picture.instance(key));
        picture.instance(&self.failed).zip(successor).is_some_and(|(old, new)| {
            old.obstacle_to_following(new).is_none() && old.channels.len() == self.feeds.len()
        })
    }

    /// Only a server itself can tell whether it can log in: the account may be limited to its host, or need its certificate.
    pub(super) fn verify_tasks(&self, picture: &Picture, policy: &Policy) -> Vec<Task> {
        let (registry, Some(successor)) = (&picture.registry, &self.successor) else { return Vec::new() };
        let login =
            Action::TryFollowing(registry.address_of(successor), registry.channel_options(&self.failed, successor));
        let login = self.needs_new_channel(picture).then_some(login);
        let of_old = login.into_iter().chain([Action::VerifyNoBatch { grace_ms: policy.grace_ms }]).collect();
        let of_new = self.feeds.iter().map(|it| Action::TryFollowing(it.source.clone(), it.options.clone())).collect();
        [task(&self.failed, of_old), task(successor, of_new)].into_iter().filter(|it| !it.actions.is_empty()).collect()
    }

    pub(super) fn verified(&mut self, round: &Round) -> Result<Step, RecoveryError> {
        match round.results.iter().find_map(|(key, result)| Some((key, result.error.as_ref()?))) {
            None => Ok(self.hooks(HookKind::PreFailover, round)),
            Some((key, error)) => Err(format!("{key} is not ready for it, and nothing was changed: {error}").into()),
        }
    }

    pub(super) fn writes_stopped(&mut self, round: &Round) -> Result<Step, RecoveryError> {
        let has_stopped = round.succeeded(&self.failed).is_some_and(|primary| primary.is_read_only);
        if has_stopped {
            self.say(round.now_ms, format!("{} is read-only", self.failed));
        }
        match self.kind {
            Kind::Takeover if has_stopped => Ok(Step::CatchUp),
            Kind::Takeover => Err(format!("{} could not be made read-only", self.failed).into()),
            _ => Ok(Step::Survey),
        }
    }

    pub(super) fn catch_up(&mut self, round: &Round) -> Result<Step, RecoveryError> {
        let primary = self.primary(round)?;
        if !primary.is_read_only {
            return Err(format!("somebody has made {} writable again", self.failed).into());
        }
        self.learn(round);
        let Some(successor) = self.successor.clone() else { return Err("no successor was chosen".into()) };
        let candidate = round.seen(&successor).ok_or_else(|| format!("{successor} does not answer"))?;
        if candidate.executed.written_on(&primary.uuid, primary.server_id).beyond(&primary.executed) > 0 {
            return Err(
                format!("{successor} has GTIDs that {} has lost, so they can't be compared", self.failed).into()
            );
        }
        let end = primary.binlog.as_ref().map(|binlog| &binlog.position);
        let has_all = |key, instance: &Instance| {
            let channel = instance.channel_named(&self.members[key].channel);
            let by_position = channel.is_some_and(|channel| Some(&channel.applied_position) == end);
            if instance.has_gtids && primary.has_gtids {
                primary.executed.beyond(&instance.executed) == 0
            } else {
                by_position
            }
        };
        // Without GTIDs, the others can only follow from exactly the same position.
        let is_awaited = |it: &Replica| {
            let needs_all =
                !(it.instance.has_gtids && candidate.has_gtids) || it.instance.needs_purged_logs_of(candidate);
            needs_all && it.instance.is_replicating() && !it.holds_back()
        };
        let replicas = self.replicas(round);
        let mut awaited = replicas.iter().filter(|it| *it.key == successor || is_awaited(it));
        if let Some(behind) = awaited.find(|it| !has_all(it.key, it.instance)) {
            let limit_ms = round.policy.takeover_lag_max_s.saturating_mul(1_000);
            let is_late = self.waited_ms(round) > limit_ms;
            return if is_late {
                Err(format!("{} has not caught up in time", behind.key).into())
            } else {
                Ok(Step::CatchUp)
            };
        }
        self.say(round.now_ms, format!("{successor} has all transactions of {}", self.failed));
        self.check_sole_writer(&successor, round)?;
        self.appoint(&successor, round);
        let by_position =
            self.successor_position.clone().map(Resume::At).filter(|_| !(primary.has_gtids && candidate.has_gtids));
        let is_from_successor = round.picture.channel(&self.failed, &successor);
        let failed = self.failed.clone();
        let channel = is_from_successor.map_or(&self.members[&successor].channel, |it| &it.name).clone();
        let obstacle = primary.obstacle_to_following(candidate).filter(|_| is_from_successor.is_none());
        if let Some(obstacle) = obstacle {
            self.say(round.now_ms, format!("{failed} can't follow {successor}, and stays read-only: {obstacle}"));
        }
        let old = self.member(&failed);
        old.channel = channel;
        old.fate = if obstacle.is_some() { Fate::Lost } else { Fate::Moves(by_position.unwrap_or(Resume::Gtids)) };
        Ok(Step::Promote)
    }

    fn primary<'a>(&self, round: &'a Round) -> Result<&'a Instance, RecoveryError> {
        round.seen(&self.failed).ok_or_else(|| format!("{} does not answer", self.failed).into())
    }
}
