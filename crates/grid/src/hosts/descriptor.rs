//! Which host runs which subsystem.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// Says which host runs which subsystem, and what happens when that host dies.
///
/// ```
/// use std::time::Duration;
/// use quorate_grid::hosts::{Descriptor, OnDeath};
///
/// let descriptor = Descriptor::new(1, "front", OnDeath::Restore)
///     .place("/counter", "big", OnDeath::Restore)
///     .spare("reserve")
///     .snapshots(Duration::from_secs(1));
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[must_use]
pub struct Descriptor {
    /// The highest version that any host has seen counts.
    pub version: u64,
    /// By the path of a subsystem. One that is not listed has the place of the subsystem around it.
    pub places: BTreeMap<String, Place>,
    /// Hosts that have no place, but may stand in for one that is gone.
    #[serde(default)]
    pub spares: BTreeSet<String>,
    /// How often a busy subsystem stores a snapshot, in milliseconds; `None` for never. It also stores one after each
    /// 8 MiB of signals. Signals are kept until a snapshot covers them, and are run again after a death. A subsystem
    /// takes no signals while its states are being encoded.
    #[serde(default)]
    pub snapshot_every_ms: Option<u64>,
}

/// Where a subsystem runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Place {
    /// The name of a host. If two have this name, the one that started later replaces the other.
    pub host: String,
    /// What happens while there is no such host.
    pub on_death: OnDeath,
}

/// What happens to a subsystem whose host is gone. When a host with that name is back, the subsystem moves there.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum OnDeath {
    /// Its signals wait. If the host was only cut off, it goes on. A new process starts from the last snapshot, or with
    /// initial states if there are no snapshots.
    Wait,
    /// It starts on a different host with initial states. With snapshots, this is only for subsystems without states.
    Move,
    /// It starts on a different host from its last snapshot.
    Restore,
}

impl Descriptor {
    /// Places the whole system on one host.
    pub fn new(version: u64, host: &str, on_death: OnDeath) -> Self {
        Self { version, places: BTreeMap::new(), spares: BTreeSet::new(), snapshot_every_ms: None }
            .place("/", host, on_death)
    }

    /// Places a subsystem, and those in it that have no place of their own.
    pub fn place(mut self, path: &str, host: &str, on_death: OnDeath) -> Self {
        self.places.insert(path.to_owned(), Place { host: host.to_owned(), on_death });
        self
    }

    /// Adds a [spare](Self::spares) host.
    pub fn spare(mut self, host: &str) -> Self {
        self.spares.insert(host.to_owned());
        self
    }

    /// Turns [snapshots](Self::snapshot_every_ms) on.
    pub fn snapshots(self, every: Duration) -> Self {
        Self { snapshot_every_ms: Some(every.as_millis().try_into().unwrap_or(u64::MAX)), ..self }
    }

    /// The place of a system: its own, or that of the nearest one around it.
    pub fn place_of(&self, path: &str) -> Option<&Place> {
        let mut outwards = std::iter::successors(Some(path), |path| Some(path.rsplit_once('/')?.0));
        outwards.find_map(|path| self.places.get(path)).or_else(|| self.places.get("/"))
    }

    /// Whether a host may run subsystems.
    pub(super) fn names(&self, host: &str) -> bool {
        self.spares.contains(host) || self.places.values().any(|place| place.host == host)
    }
}
