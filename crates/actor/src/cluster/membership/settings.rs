//! The times that membership goes by.

use std::time::Duration;

/// Reads of the view per lease. One may time out and another fail before the lease runs out.
const READS_PER_LEASE: u32 = 5;

/// How many heartbeats in a row must be missing before a member is suspected.
const HEARTBEATS_MISSED: u32 = 6;

/// How many times longer than the first a repeated block can be.
const BLOCK_FACTOR_MAX: u32 = 12;

/// The shortest lease and silence. Below that, timers are too coarse for the intervals that derive from them.
const TIME_MIN: Duration = Duration::from_millis(50);

/// The longest of all times.
const TIME_MAX: Duration = Duration::from_secs(24 * 60 * 60);

/// The times that membership goes by. All members of a cluster must have the same `lease` and `suspect_after`.
///
/// ```
/// use std::time::Duration;
/// use quorate_actor::cluster::membership::Settings;
///
/// // For machines that sometimes pause for seconds. Raise the node's `silence_timeout` and `peer_timeout` too.
/// let (lease, suspect_after) = (Duration::from_secs(10), Duration::from_secs(6));
/// let patient = Settings { lease, suspect_after, ..Settings::default() };
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settings {
    /// How long one read of the view lets a member act: 2 s by default, at least 50 ms. A member reads five times per
    /// lease. With a short lease, a short outage of the provider stops all virtual actors. With a long one, the actors
    /// of an evicted member take longer to start elsewhere.
    pub lease: Duration,
    /// How long a member may be silent before the others suspect it: 1.2 s by default, at least 50 ms. Six heartbeats
    /// are sent in that time. If it is short, a pause gets a healthy member evicted. If it is long, a dead host is
    /// noticed late. A dead process on a live host is noticed immediately in either case.
    pub suspect_after: Duration,
    /// How long an evicted member stays out: 5 s by default. If it is short, a sick member moves actors back and
    /// forth more often. It doubles each time that the member returns and still can't reach the others, up to 12 times
    /// this value.
    pub block: Duration,
    /// How long joining may take: 60 s by default, so that the provider may start later than the member.
    pub join_timeout: Duration,
    /// How long leaving, or any other change that the application asks for, may take: 5 s by default.
    pub change_timeout: Duration,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            lease: Duration::from_secs(2),
            suspect_after: Duration::from_millis(1200),
            block: Duration::from_secs(5),
            join_timeout: Duration::from_secs(60),
            change_timeout: Duration::from_secs(5),
        }
    }
}

impl Settings {
    /// Describes the first setting that is out of bounds.
    pub(super) fn problem(&self) -> Option<String> {
        let bounds = [
            ("lease", self.lease, TIME_MIN),
            ("suspect_after", self.suspect_after, TIME_MIN),
            ("block", self.block, Duration::ZERO),
            ("join_timeout", self.join_timeout, TIME_MIN),
            ("change_timeout", self.change_timeout, TIME_MIN),
        ];
        let (name, value, min) = bounds.into_iter().find(|(_, value, min)| !(*min..=TIME_MAX).contains(value))?;
        Some(format!("{name} is {value:?}, but must be between {min:?} and {TIME_MAX:?}"))
    }

    /// How long the block lasts after so many repeated evictions.
    pub(super) fn block_after(&self, repeats: u32) -> Duration {
        self.block * 2_u32.saturating_pow(repeats).min(BLOCK_FACTOR_MAX)
    }

    pub(super) fn read_interval(&self) -> Duration {
        self.lease / READS_PER_LEASE
    }

    /// How long a read or a swap may take. There is time for another before the lease runs out.
    pub(super) fn register_timeout(&self) -> Duration {
        self.lease / 2
    }

    pub(super) fn heartbeat_interval(&self) -> Duration {
        self.suspect_after / HEARTBEATS_MISSED
    }
}
