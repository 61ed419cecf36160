//! What a simulation has measured.

use std::fmt;
use std::time::Duration;

#[derive(Clone, Debug, Default)]
pub(crate) struct Report {
    pub(crate) members: usize,
    pub(crate) time: Duration,
    pub(crate) events: u64,
    pub(crate) deaths: u32,
    pub(crate) pauses: u32,
    /// How often somebody was called dead who was not, by any member.
    pub(crate) false_deaths: u32,
    /// How often a member of a mass restart was called dead when it was back already, by any member.
    pub(crate) late_deaths: u64,
    /// How often a member still did not know of a death when everyone should.
    pub(crate) unnoticed: u32,
    /// The longest time until the first member knew of a death, and until the last one did.
    pub(crate) slowest_first: Duration,
    pub(crate) slowest: Duration,
    /// The sum of the times until the last one knew, for the mean.
    pub(crate) sum: Duration,
    pub(crate) suspicions: u64,
    pub(crate) datagrams: u64,
    pub(crate) bytes: u64,
    /// States of members in exchanges.
    pub(crate) states: u64,
}

/// What one member sends in a second.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Load {
    pub(crate) datagrams: f64,
    pub(crate) bytes: f64,
    pub(crate) states: f64,
}

impl Report {
    pub(crate) fn load(&self) -> Load {
        let member_seconds = self.members as f64 * self.time.as_secs_f64();
        let per_second = |count: u64| count as f64 / member_seconds;
        Load { datagrams: per_second(self.datagrams), bytes: per_second(self.bytes), states: per_second(self.states) }
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let load = self.load();
        writeln!(f, "  false deaths: {} ({} pauses, {} suspicions)", self.false_deaths, self.pauses, self.suspicions)?;
        writeln!(
            f,
            "  deaths: {}, known to the first member within {:.1} s, to all within {:.1} s (on average {:.1} s)",
            self.deaths,
            self.slowest_first.as_secs_f64(),
            self.slowest.as_secs_f64(),
            self.sum.as_secs_f64() / f64::from(self.deaths.max(1)),
        )?;
        write!(
            f,
            "  each member sends {:.1} datagrams, {:.0} bytes and {:.1} states per second ({} events)",
            load.datagrams, load.bytes, load.states, self.events
        )
    }
}
