//! Reconnecting to members that have failed, and forgetting those that have been gone for long.
//!
//! After a partition, neither side would begin to talk to the other. So the members try those that have failed, every
//! two seconds in a small pool.

use std::cmp::Reverse;
use std::time::Duration;

use quorate_base::duration::GoDuration;

use super::Pool;
use super::config::RECONNECT_TIMEOUT_TAG;
use super::member::Member;
use crate::swim::Effect;
use crate::wire::serf::Status;

/// The reaping interval, and the longest pause between two attempts to reconnect. Serf always pauses that long.
const EVERY: Duration = Duration::from_secs(30);
/// The pause between two attempts to reconnect, for each [`MEMBERS_PER_PAUSE`] members. An attempt sends the whole list
/// of members, so the load stays the same as the pool grows.
const RECONNECT_PAUSE: Duration = Duration::from_secs(2);
const MEMBERS_PER_PAUSE: usize = 256;
/// Every other attempt goes to one of this many members that failed last. A pool may remember hundreds of machines that
/// are gone for good.
const LATEST_FAILURES: usize = 8;

/// How long a member that left is remembered, so that old news doesn't revive it. Consul has the same.
const TOMBSTONE_TIMEOUT: Duration = Duration::from_hours(24);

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
        let gone = self.members().filter(|member| member.is_gone()).cloned();
        let is_over = |member: &Member| now.saturating_sub(member.since) > self.remembered_for(member);
        let (forgotten, remembered): (Vec<Member>, Vec<Member>) = gone.partition(is_over);
        for member in &forgotten {
            self.swim.forget(now, member.name());
        }
        if !remembered.is_empty() || !self.intents.is_empty() {
            self.plan_reaping(now);
        }
    }

    fn remembered_for(&self, member: &Member) -> Duration {
        let own = member.tags().get(RECONNECT_TIMEOUT_TAG).and_then(|text| GoDuration::parse(text).ok());
        match own.map(GoDuration::to_std) {
            Some(timeout) if !timeout.is_zero() => timeout,
            _ if member.status == Status::Left => TOMBSTONE_TIMEOUT,
            _ => self.config.reconnect_timeout,
        }
    }

    /// Schedules an attempt to reconnect, now that a member has failed.
    pub(super) fn plan_reconnect(&mut self, now: Duration) {
        let times = u32::try_from(self.members.len().div_ceil(MEMBERS_PER_PAUSE)).unwrap_or(u32::MAX);
        self.next_reconnect.get_or_insert(now + RECONNECT_PAUSE.saturating_mul(times).min(EVERY));
    }

    /// All members together try each failed one about once.
    pub(super) fn reconnect(&mut self, now: Duration) {
        if self.next_reconnect.take_if(|at| *at <= now).is_none() || self.departure.is_some() {
            return;
        }
        let members = self.members.values().map(|entry| &entry.member);
        let mut failed: Vec<&Member> = members.filter(|member| member.status == Status::Failed).collect();
        if failed.is_empty() {
            return;
        }
        if self.random.below(self.swim.present()) < failed.len() {
            if self.random.below(2) == 0 {
                failed.sort_by_key(|member| Reverse(member.since));
                failed.truncate(LATEST_FAILURES);
            }
            let member = failed[self.random.below(failed.len())];
            let with = member.address();
            let node = member.name().clone();
            self.effects.push_back(Effect::Exchange { with, node });
        }
        self.plan_reconnect(now);
    }
}
