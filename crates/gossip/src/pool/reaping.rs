//! Reconnecting to members that have failed, and forgetting those that have been gone for long.
//!
//! After a partition, neither side would begin to talk to the other. So each member tries one that has failed from time
//! to time.

use std::time::Duration;

use quorate_base::duration::GoDuration;

use super::Pool;
use super::config::RECONNECT_TIMEOUT_TAG;
use super::member::Member;
use crate::swim::Effect;
use crate::wire::serf::Status;

/// The reaping interval. Serf retries failed members at the same rate.
const EVERY: Duration = Duration::from_secs(30);

impl Pool {
    /// Schedules reaping, now that a member is gone.
    pub(super) fn plan_reaping(&mut self, now: Duration) {
        self.next_reaping.get_or_insert(now + EVERY);
    }

    pub(super) fn reap(&mut self, now: Duration) {
        if self.next_reaping.is_none_or(|at| now < at) {
            return;
        }
        self.next_reaping = None;
        self.intents.expire(now);
        let gone = self.members.values().map(|entry| entry.member.clone()).filter(Member::is_gone);
        let is_over = |member: &Member| now.saturating_sub(member.since) > self.remembered_for(member);
        let (forgotten, remembered): (Vec<Member>, Vec<Member>) = gone.partition(is_over);
        for member in &forgotten {
            self.swim.forget(now, member.name());
        }
        if !remembered.is_empty() || !self.intents.is_empty() {
            self.plan_reaping(now);
        }
        if self.departure.is_none() {
            self.reconnect(&remembered);
        }
    }

    fn remembered_for(&self, member: &Member) -> Duration {
        let own = member.tags().get(RECONNECT_TIMEOUT_TAG).and_then(|text| GoDuration::parse(text).ok());
        match own.map(GoDuration::to_std) {
            Some(timeout) if !timeout.is_zero() => timeout,
            _ if member.status == Status::Left => self.config.tombstone_timeout,
            _ => self.config.reconnect_timeout,
        }
    }

    /// All members together try each failed one about once.
    fn reconnect(&mut self, gone: &[Member]) {
        let failed: Vec<&Member> = gone.iter().filter(|member| member.status == Status::Failed).collect();
        if self.random.below(self.swim.present()) < failed.len() {
            let member = failed[self.random.below(failed.len())];
            let (with, node) = (member.address(), member.name().clone());
            self.effects.push_back(Effect::Exchange { with, node });
        }
    }
}
