//! Many members crash at the same moment, and start again with empty tables.

use std::time::Duration;

use quorate_gossip::wire::message::Condition;

use crate::simulated::faults::Fault;
use crate::simulated::world::World;

/// The members start again within this time of each other.
const STARTS_WITHIN: Duration = Duration::from_secs(10);

impl World {
    /// Restarts `count` members after `downtime`. Returns the time from the first start until everyone lists everyone
    /// as alive, unless that exceeds `limit`.
    pub(crate) fn restart(&mut self, count: usize, downtime: Duration, limit: Duration) -> Option<Duration> {
        self.restarted = count;
        for host in 0..count {
            self.hosts[host].swim = None;
            let delay = self.random.between(downtime, downtime + STARTS_WITHIN);
            self.plan(delay, Fault::Start(host));
        }
        let first_start = self.now + downtime;
        (STARTS_WITHIN.as_secs()..=limit.as_secs()).map(Duration::from_secs).find(|&elapsed| {
            self.advance(first_start + elapsed);
            self.is_settled()
        })
    }

    /// How many members are missing or listed as dead, summed over all tables.
    pub(crate) fn missing(&self) -> usize {
        self.hosts.iter().map(|host| self.hosts.len() - host.swim.as_ref().map_or(0, |swim| swim.present())).sum()
    }

    fn is_settled(&self) -> bool {
        let mut members = self.hosts.iter().flat_map(|host| &host.swim).flat_map(|swim| swim.members());
        self.missing() == 0 && members.all(|member| member.condition == Condition::Alive)
    }
}
