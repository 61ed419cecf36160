//! Which host runs which subsystem.

mod wire;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use self::wire::Sent;
pub(super) use self::wire::is_setting;
use super::builds::BuildId;
use super::discards::Discards;
use super::policy::{OnDivergence, OnPoison};
use crate::schema::KeyGroup;

/// How many instances a subsystem may have. Its caller keeps a session with each.
pub const INSTANCES_MAX: usize = 64;

/// Says which host runs which subsystem, and what happens when that host dies.
///
/// ```
/// use std::time::Duration;
/// use quorate_grid::Descriptor;
/// use quorate_grid::deployment::{OnDeath, Spread};
///
/// let descriptor = Descriptor::new(1, "front", OnDeath::Restore)
///     .place("/counter", "big", OnDeath::Restore)
///     .instances("/parser", ["front", "big"], Spread::RoundRobin, OnDeath::Move)
///     .spare("reserve")
///     .snapshots(Duration::from_secs(1));
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Sent", into = "Sent")]
#[non_exhaustive]
#[must_use]
pub struct Descriptor {
    /// The highest version that any host has seen counts.
    pub version: u64,
    /// By the path of a subsystem. One that is not listed has the place of the subsystem around it.
    pub places: BTreeMap<String, Place>,
    /// Hosts that have no place, but may stand in for one that is gone.
    pub spares: BTreeSet<String>,
    /// How often a busy subsystem stores a snapshot, in milliseconds; `None` for never. It also stores one after each
    /// 8 MiB of signals. Signals are kept until a snapshot covers them, and are run again after a death. A subsystem
    /// takes no signals while its states are being encoded.
    pub snapshot_every_ms: Option<u64>,
    /// The builds whose hosts may run side by side during a [rolling change](super::Rollout::Rolling), the oldest
    /// first. Without that, a host is refused if one of a different build is running. During the change, a subsystem
    /// never goes to a stand-in of an earlier build; to roll back, reverse the list.
    pub builds: Vec<BuildId>,
    /// What happens when a link panics.
    pub on_poison: OnPoison,
    /// What happens when a replay differs.
    pub on_divergence: OnDivergence,
    /// The paths of the stored states that may be [discarded](Self::discard()).
    pub discard: BTreeSet<String>,
}

/// Where a subsystem runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Place {
    /// The name of a host for each [instance](Descriptor::instances). If two hosts have one name, the one that started
    /// later replaces the other. For a partitioned system, the hosts that [share](Descriptor::partition) its groups.
    pub hosts: Vec<String>,
    /// Which instance gets a signal.
    #[serde(default)]
    pub spread: Spread,
    /// What happens to an instance while there is no such host.
    pub on_death: OnDeath,
}

/// Which instance of a subsystem gets a signal. The outputs and their order are the same either way.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Spread {
    /// They take turns.
    #[default]
    RoundRobin,
    /// Signals with equal keys go to the same one, as long as the number of instances and the caller's build stay the
    /// same. That helps links with a cache or a connection. All inputs must be marked with `keyed_by`.
    Key,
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
        Self { version, ..Self::empty() }.place("/", host, on_death)
    }

    pub(super) fn empty() -> Self {
        Self {
            version: 0,
            places: BTreeMap::new(),
            spares: BTreeSet::new(),
            snapshot_every_ms: None,
            builds: Vec::new(),
            on_poison: OnPoison::default(),
            on_divergence: OnDivergence::default(),
            discard: BTreeSet::new(),
        }
    }

    /// Sets the [version](Self::version). Each change needs a higher one.
    pub fn with_version(self, version: u64) -> Self {
        Self { version, ..self }
    }

    /// Places a subsystem, and those in it that have no place of their own.
    pub fn place(self, path: &str, host: &str, on_death: OnDeath) -> Self {
        self.instances(path, [host], Spread::RoundRobin, on_death)
    }

    /// Runs an instance of a subsystem on each of these hosts. Name a host twice to use two of its cores.
    ///
    /// The subsystem must have no states and no subsystems in it. Its first instance is named by its path, and the
    /// others `PATH[1]`, `PATH[2]` and so on. Outputs keep their order, so signals wait while one instance is missing.
    /// When the number of instances changes, the signals under way are dealt out again. Their outputs come once, but
    /// their links can run twice.
    pub fn instances(
        mut self,
        path: &str,
        hosts: impl IntoIterator<Item = impl Into<String>>,
        spread: Spread,
        on_death: OnDeath,
    ) -> Self {
        self.places
            .insert(path.to_owned(), Place { hosts: hosts.into_iter().map(Into::into).collect(), spread, on_death });
        self
    }

    /// Divides the key groups of a partitioned (`Contact::partition`) system evenly among these hosts. Name a
    /// host twice to give it two shares.
    ///
    /// To repartition while it runs, apply a descriptor with a different list: groups then move with their states.
    /// The fewest move if you add and remove hosts at the end of the list, or replace one in its position. A busy
    /// group can have a [place](Self::place) of its own, under a path such as `/count@2of8`.
    pub fn partition(self, path: &str, hosts: impl IntoIterator<Item = impl Into<String>>, on_death: OnDeath) -> Self {
        self.instances(path, hosts, Spread::Key, on_death)
    }

    /// Sets the [builds](Self::builds) that may run side by side.
    pub fn allow_builds(self, oldest_first: impl IntoIterator<Item = BuildId>) -> Self {
        Self { builds: oldest_first.into_iter().collect(), ..self }
    }

    /// Adds a [spare](Self::spares) host.
    pub fn spare(mut self, host: &str) -> Self {
        self.spares.insert(host.to_owned());
        self
    }

    /// Replaces the [spare hosts](Self::spares).
    pub fn with_spares(self, hosts: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self { spares: hosts.into_iter().map(Into::into).collect(), ..self }
    }

    /// Chooses what happens when a link panics.
    pub fn on_poison(self, on_poison: OnPoison) -> Self {
        Self { on_poison, ..self }
    }

    /// Chooses what happens when a replay differs.
    pub fn on_divergence(self, on_divergence: OnDivergence) -> Self {
        Self { on_divergence, ..self }
    }

    /// Lets a build start although it lacks the stored state with this path, or can't read all of it. What it can read
    /// is kept. The path of a system stands for all in it, and `/count` for all its key groups.
    pub fn discard(mut self, path: &str) -> Self {
        self.discard.insert(path.to_owned());
        self
    }

    #[doc(hidden)]
    pub fn discards(&self) -> Discards {
        Discards(self.discard.iter().cloned().collect())
    }

    /// Turns [snapshots](Self::snapshot_every_ms) on.
    pub fn snapshots(self, every: Duration) -> Self {
        Self { snapshot_every_ms: Some(every.as_millis().try_into().unwrap_or(u64::MAX)), ..self }
    }

    /// The place of a system: its own, or that of the nearest one around it.
    pub fn place_of(&self, path: &str) -> Option<&Place> {
        find_place(&self.places, path).map(|(place, _)| place)
    }

    /// The name and the host of each instance of a subsystem.
    pub fn instances_of<'a>(&'a self, path: &'a str) -> impl Iterator<Item = (String, &'a str)> {
        let hosts = find_place(&self.places, path).into_iter().flat_map(|(Place { hosts, .. }, group)| {
            let (first, count) = group.map_or((0, INSTANCES_MAX), |group| (group.host(hosts.len()), 1));
            hosts.iter().skip(first).take(count)
        });
        hosts.enumerate().map(|(number, host)| (instance_name(path, number), host.as_str()))
    }

    /// A subsystem that has several instances here, and only one in `earlier`. Hosts refuse that while their builds
    /// differ, because it may have states in a build that they know nothing about.
    pub fn newly_spread(&self, earlier: &Self) -> Option<&str> {
        let is_spread = |descriptor: &Self, path| descriptor.instances_of(path).nth(1).is_some();
        self.places.keys().map(String::as_str).find(|path| is_spread(self, path) && !is_spread(earlier, path))
    }

    /// Whether a host may run subsystems.
    pub fn names(&self, host: &str) -> bool {
        self.spares.contains(host) || self.places.values().flat_map(|place| &place.hosts).any(|it| it == host)
    }
}

type Places = BTreeMap<String, Place>;

/// The place of a system. That of a partitioned system comes with the key group that the path lies in.
pub(super) fn find_place<'p, 'a>(places: &'p Places, path: &'a str) -> Option<(&'p Place, Option<KeyGroup<'a>>)> {
    let outwards = std::iter::successors(Some(path), |path| Some(path.rsplit_once('/')?.0));
    outwards.chain(["/"]).find_map(|path| match places.get(path) {
        Some(place) => Some((place, None)),
        None => KeyGroup::at(path).and_then(|group| Some((places.get(group.whole)?, Some(group)))),
    })
}

/// No path has a bracket.
#[doc(hidden)]
pub fn instance_name(path: &str, number: usize) -> String {
    if number == 0 { path.to_owned() } else { format!("{path}[{number}]") }
}

/// The path of the subsystem that an [instance](Descriptor::instances) belongs to: `/parser` for `/parser[1]`.
pub fn subsystem_of(instance: &str) -> &str {
    instance.split_once('[').map_or(instance, |(path, _)| path)
}
