//! The settings of a pool.
//!
//! The first six are those of Consul's `gossip_lan`, with its names and defaults; then come memberlist's. All members
//! should have the same ones: a member that suspects others sooner than they expect declares them dead before they can
//! refute it.

use std::fmt::Debug;
use std::time::Duration;

use super::member::Profile;
use crate::wire::message::META_BYTES_MAX;

/// The longest name of a member, in bytes: that of a host.
pub(super) const NAME_BYTES_MAX: usize = 255;

/// How a member watches the others and spreads news.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The shortest time between two gossip rounds. The first round after a quiet period starts immediately. 10 ms to
    /// 10 s; 200 ms is typical. Longer: fewer packets, slower news, and suspects get more time.
    pub gossip_interval: Duration,
    /// How many members hear of the news in each round. 1 to 32; typically 3.
    pub gossip_nodes: u32,
    /// How often a member probes a random peer. In between it probes a neighbour, so each member is probed about twice
    /// in this time. 100 ms to 60 s; 1 s is typical. Shorter: deaths are noticed sooner, with more packets.
    pub probe_interval: Duration,
    /// How long to wait for an answer before probing indirectly. Above the 99th percentile round-trip time, and below
    /// [`probe_interval`](Self::probe_interval), because the others need the rest; 500 ms is typical.
    pub probe_timeout: Duration,
    /// The minimum suspicion time-out, in probe intervals. 3 to 100; typically 4. Lower: members that pause are
    /// declared dead. Higher: deaths are detected later. This minus two is the number of confirmations needed.
    pub suspicion_mult: u32,
    /// How many times each member retransmits a rumour, multiplied by the number of digits of the pool's size. 1 to 16;
    /// typically 4. Lower: some members miss it. Higher: more packets.
    pub retransmit_mult: u32,

    /// Without confirmations, a suspect has this many times as long. 1 to 100; typically 6.
    pub suspicion_max_timeout_mult: u32,
    /// How often a member exchanges full state with a random other one, in a pool of up to 64 members. In larger pools
    /// it is less often, so that the load stays the same, unless gossip is behind. 1 s to 1 h; 30 s is typical.
    pub push_pull_interval: Duration,
    /// How long the dead still hear the news, in case they are not dead. 0 s to 1 h; 30 s is typical.
    pub gossip_to_the_dead_time: Duration,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            gossip_interval: Duration::from_millis(200),
            gossip_nodes: 3,
            probe_interval: Duration::from_secs(1),
            probe_timeout: Duration::from_millis(500),
            suspicion_mult: 4,
            retransmit_mult: 4,
            suspicion_max_timeout_mult: 6,
            push_pull_interval: Duration::from_secs(30),
            gossip_to_the_dead_time: Duration::from_secs(30),
        }
    }
}

/// A setting that no pool can work with.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{setting} is {value}, but must be {range}")]
pub struct InvalidConfig {
    setting: &'static str,
    value: String,
    range: String,
}

impl Config {
    /// The defaults between datacenters: those of Consul's `gossip_wan`.
    pub fn wan() -> Self {
        Self {
            gossip_interval: Duration::from_millis(500),
            probe_interval: Duration::from_secs(5),
            probe_timeout: Duration::from_secs(3),
            suspicion_mult: 6,
            push_pull_interval: Duration::from_secs(60),
            gossip_to_the_dead_time: Duration::from_secs(60),
            ..Self::default()
        }
    }

    /// Checks that each setting is in its range.
    pub fn check(&self) -> Result<(), InvalidConfig> {
        let ms = Duration::from_millis;
        let second = Duration::from_secs(1);
        let hour = Duration::from_hours(1);
        within("gossip_interval", self.gossip_interval, ms(10), 10 * second)?;
        within("gossip_nodes", self.gossip_nodes, 1, 32)?;
        within("probe_interval", self.probe_interval, ms(100), 60 * second)?;
        within("probe_timeout", self.probe_timeout, ms(10), self.probe_interval.saturating_sub(ms(1)))?;
        within("suspicion_mult", self.suspicion_mult, 3, 100)?;
        within("retransmit_mult", self.retransmit_mult, 1, 16)?;
        within("suspicion_max_timeout_mult", self.suspicion_max_timeout_mult, 1, 100)?;
        within("push_pull_interval", self.push_pull_interval, second, hour)?;
        within("gossip_to_the_dead_time", self.gossip_to_the_dead_time, Duration::ZERO, hour)
    }
}

/// Checks what a member says about itself: no packet could hold more.
pub(super) fn check_profile(profile: &Profile) -> Result<(), InvalidConfig> {
    within("the length of the node's name", profile.node.len(), 1, NAME_BYTES_MAX)?;
    check_meta(&profile.meta)
}

pub(super) fn check_meta(meta: &[u8]) -> Result<(), InvalidConfig> {
    within("the length of the encoded tags", meta.len(), 0, META_BYTES_MAX)
}

pub(crate) fn within<T: PartialOrd + Debug>(
    setting: &'static str,
    value: T,
    least: T,
    most: T,
) -> Result<(), InvalidConfig> {
    if least <= value && value <= most {
        return Ok(());
    }
    Err(InvalidConfig { setting, value: format!("{value:?}"), range: format!("from {least:?} to {most:?}") })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::swim::size::{ROOM_BYTES, bytes_max};
    use crate::wire::message::{Alive, Message};

    #[test]
    fn a_datagram_has_room_for_the_longest_description() {
        let alive = Alive {
            incarnation: u32::MAX,
            node: "n".repeat(NAME_BYTES_MAX).into(),
            address: "[2001:db8::1]:65535".parse().unwrap(),
            meta: vec![0; META_BYTES_MAX].into(),
            versions: [1, 5, 2, 2, 5, 4],
        };
        assert!(bytes_max(&Message::Alive(alive)) <= ROOM_BYTES);
    }

    #[test]
    fn a_setting_out_of_its_range_is_named_with_the_range() {
        assert_eq!(Config::default().check(), Ok(()));
        let config = Config { probe_timeout: Duration::from_secs(2), ..Config::default() };
        let message = config.check().unwrap_err().to_string();
        assert_eq!(message, "probe_timeout is 2s, but must be from 10ms to 999ms");
    }
}
