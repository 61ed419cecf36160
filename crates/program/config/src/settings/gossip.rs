//! Gossip: access control, encryption and failure detection.

use std::ops::RangeInclusive;
use std::time::Duration;

use quorate_base::duration::GoDuration;
use quorate_gossip::keyring::{FILE as KEYRING_FILE, Key};
use quorate_gossip::swim;
use quorate_gossip::wire::Options;
use quorate_http::Network;

use super::Resolver;
use super::resolver::{hours, seconds};
use crate::introduced;

/// Gossip access control, encryption and failure detection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GossipSettings {
    /// The gossip encryption key; none by default. Keys already in the data directory take precedence.
    pub key: Option<Key>,
    /// Whether the keyring is saved in the data directory, so that changes made at runtime survive a restart; on by
    /// default.
    pub keeps_keys: bool,
    /// How messages are wrapped. Once there is a key, outgoing and incoming messages must be encrypted; both rules can
    /// be switched off while keys are being rolled out.
    pub options: Options,
    /// The networks that members may be in; all if there are none.
    pub member_networks: Vec<Network>,
    /// Failure detection and dissemination settings. All members should use the same values.
    pub watching: swim::Config,
    /// How long a failed member is remembered and tried again; 72 h by default, and at least 8 h. A partition that
    /// lasts longer doesn't heal by itself.
    pub reconnect_timeout: Duration,
    /// Overrides the reconnect time-out that other members apply to this node; for client agents that come and go.
    pub own_reconnect_timeout: Option<Duration>,
}

/// The bounds of `reconnect_timeout`. The lower one is that of Consul's documentation: a night's outage must not tear a
/// cluster apart.
const RECONNECT_TIMEOUTS: RangeInclusive<GoDuration> = hours(8)..=hours(365 * 24);

/// The bounds of the SWIM settings. A test checks that they match [`swim::Config::check`].
const GOSSIP_INTERVALS: RangeInclusive<GoDuration> = GoDuration(10 * MILLISECOND)..=seconds(10);
const GOSSIP_NODES: RangeInclusive<i64> = 1..=32;
const PROBE_INTERVALS: RangeInclusive<GoDuration> = GoDuration(100 * MILLISECOND)..=seconds(60);
const PROBE_TIMEOUT_MIN: GoDuration = GoDuration(10 * MILLISECOND);
const SUSPICION_MULTIPLIERS: RangeInclusive<i64> = 3..=100;
const RETRANSMIT_MULTIPLIERS: RangeInclusive<i64> = 1..=16;

const MILLISECOND: i64 = GoDuration::SECOND.0 / 1_000;

impl Resolver<'_> {
    pub(super) fn gossip(&self) -> GossipSettings {
        let flag = |path, default| self.flag(path).unwrap_or(default);
        let options = Options::default();
        self.check_verification();
        GossipSettings {
            key: self.gossip_key(),
            keeps_keys: !flag("disable_keyring_file", self.is_in_memory()),
            options: Options {
                verify_incoming: flag("encrypt_verify_incoming", options.verify_incoming),
                verify_outgoing: flag("encrypt_verify_outgoing", options.verify_outgoing),
                ..options
            },
            member_networks: self.networks("serf_lan_allowed_cidrs"),
            watching: self.watching("gossip_lan", swim::Config::default()),
            reconnect_timeout: self.reconnect_timeout("reconnect_timeout"),
            own_reconnect_timeout: self.own_reconnect_timeout(),
        }
    }

    /// Without a key nothing is encrypted, whatever these keys demand.
    fn check_verification(&self) {
        if self.is_joined || self.has_stored_keyring() || introduced::is_awaited(self.merged) {
            return;
        }
        for entry in ["encrypt_verify_incoming", "encrypt_verify_outgoing"].iter().filter_map(|key| self.entry(key)) {
            if !introduced::is_source(self.merged, entry) {
                self.require(entry.key.path, "encrypt");
            }
        }
    }

    /// The second is Consul's.
    pub(super) fn has_stored_keyring(&self) -> bool {
        ["gossip", "serf"].iter().any(|folder| self.has_stored(&format!("{folder}/{KEYRING_FILE}")))
    }

    fn gossip_key(&self) -> Option<Key> {
        let text = self.text("encrypt").filter(|text| !text.is_empty())?;
        let wrong = |error| self.report("encrypt", format_args!("{error}; quorate keygen makes one"));
        Key::from_base64(text).map_err(wrong).ok()
    }

    pub(super) fn watching(&self, block: &str, defaults: swim::Config) -> swim::Config {
        let duration = |key, default: Duration, bounds| {
            let path = &format!("{block}.{key}");
            self.given_duration(path).map_or(default, |given| self.nearest(path, given, bounds).to_std())
        };
        let number = |key, default: u32, bounds| {
            let path = &format!("{block}.{key}");
            let given = self.entry(path).and_then(|entry| entry.value.as_i64());
            given.map_or(default, |given| self.nearest(path, given, bounds) as u32)
        };
        let probe_interval = duration("probe_interval", defaults.probe_interval, PROBE_INTERVALS);
        // There must be time left for asking through others.
        let probe_timeout_max = GoDuration::from_ms(probe_interval.as_millis() as u64 - 1);
        let probe_timeout =
            if probe_interval < defaults.probe_interval { probe_interval / 2 } else { defaults.probe_timeout };
        let probe_timeouts = PROBE_TIMEOUT_MIN..=probe_timeout_max;
        swim::Config {
            gossip_interval: duration("gossip_interval", defaults.gossip_interval, GOSSIP_INTERVALS),
            gossip_nodes: number("gossip_nodes", defaults.gossip_nodes, GOSSIP_NODES),
            probe_interval,
            probe_timeout: duration("probe_timeout", probe_timeout, probe_timeouts),
            suspicion_mult: number("suspicion_mult", defaults.suspicion_mult, SUSPICION_MULTIPLIERS),
            retransmit_mult: number("retransmit_mult", defaults.retransmit_mult, RETRANSMIT_MULTIPLIERS),
            ..defaults
        }
    }

    /// As in Consul, 0 stands for the default.
    pub(super) fn reconnect_timeout(&self, path: &str) -> Duration {
        let given = self.given_duration(path).filter(|given| *given != GoDuration(0));
        self.nearest(path, given.unwrap_or(hours(72)), RECONNECT_TIMEOUTS).to_std()
    }

    fn own_reconnect_timeout(&self) -> Option<Duration> {
        const PATH: &str = "advertise_reconnect_timeout";
        let given = self.given_duration(PATH).filter(|given| *given != GoDuration(0))?;
        if self.is_server() {
            self.report(PATH, "only client agents have it; the servers go by their reconnect_timeout");
        }
        Some(self.nearest(PATH, given, seconds(1)..=*RECONNECT_TIMEOUTS.end()).to_std())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether gossip accepts both ends of these bounds, and nothing beyond them.
    fn are_its_bounds(bounds: [i64; 2], config: impl Fn(i64) -> swim::Config) -> bool {
        let [low, high] = bounds;
        let is_accepted = |value| config(value).check().is_ok();
        [low, high].map(is_accepted) == [true, true] && [low - 1, high + 1].map(is_accepted) == [false, false]
    }

    #[test]
    fn the_bounds_are_those_of_gossip() {
        let plain = swim::Config::default;
        let ends = |bounds: RangeInclusive<GoDuration>| [bounds.start().0, bounds.end().0];
        let numbers = |bounds: RangeInclusive<i64>| [*bounds.start(), *bounds.end()];
        let duration = |nanoseconds| GoDuration(nanoseconds).to_std();
        assert!(are_its_bounds(ends(GOSSIP_INTERVALS), |value| swim::Config {
            gossip_interval: duration(value),
            ..plain()
        }));
        assert!(are_its_bounds(ends(PROBE_INTERVALS), |value| swim::Config {
            probe_interval: duration(value),
            probe_timeout: duration(PROBE_TIMEOUT_MIN.0),
            ..plain()
        }));
        let probe_timeouts = [PROBE_TIMEOUT_MIN.0, 999 * MILLISECOND];
        assert!(are_its_bounds(probe_timeouts, |value| swim::Config { probe_timeout: duration(value), ..plain() }));
        let number = |value| value as u32;
        assert!(are_its_bounds(numbers(GOSSIP_NODES), |value| swim::Config { gossip_nodes: number(value), ..plain() }));
        assert!(are_its_bounds(numbers(SUSPICION_MULTIPLIERS), |value| swim::Config {
            suspicion_mult: number(value),
            ..plain()
        }));
        assert!(are_its_bounds(numbers(RETRANSMIT_MULTIPLIERS), |value| swim::Config {
            retransmit_mult: number(value),
            ..plain()
        }));
    }
}
