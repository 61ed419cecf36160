//! The first type of a descriptor. Programs construct it, and hosts of earlier releases refuse unknown fields, so it can't
//! grow. It keeps later settings among its spares, under reserved names, which those hosts pass on unchanged.
//!
//! It is still what hosts send each other. Everything else converts it to a [`crate::Descriptor`].

#![allow(deprecated, reason = "it defines the deprecated items")]

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::descriptor::{Descriptor as Current, OnDeath, Place, Spread, find_place, instances_of};
use super::{BuildId, OnDivergence, OnPoison, Overview, ParseError, Plan, PlanError};
use crate::schema::Schema;

const SET_ASIDE: &str = "$on_poison=set_aside";
const CONTINUE: &str = "$on_divergence=continue";
const DISCARD: &str = "$on_restore_discard=";

/// An adapter for [`crate::Descriptor`], which has the same methods and describes them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[deprecated(note = "use `quorate_grid::Descriptor`, which has a field for each setting")]
#[must_use]
#[allow(missing_docs, reason = "the current type has them")]
pub struct Descriptor {
    pub version: u64,
    pub places: BTreeMap<String, Place>,
    /// The spare hosts, and each setting that has no field here.
    #[serde(default)]
    pub spares: BTreeSet<String>,
    #[serde(default)]
    pub snapshot_every_ms: Option<u64>,
    #[serde(default)]
    pub builds: Vec<BuildId>,
}

/// Whether a name is reserved for a setting, of this release or a later one.
pub(super) fn is_setting(name: &str) -> bool {
    name.starts_with("$on_") && name.contains('=')
}

impl From<Descriptor> for Current {
    fn from(Descriptor { version, places, spares, snapshot_every_ms, builds }: Descriptor) -> Self {
        let mut current = Self { version, places, snapshot_every_ms, builds, ..Self::empty() };
        for name in spares {
            match (name.as_str(), name.strip_prefix(DISCARD)) {
                (SET_ASIDE, _) => current.on_poison = OnPoison::SetAside,
                (CONTINUE, _) => current.on_divergence = OnDivergence::Continue,
                (_, Some(path)) => _ = current.discard.insert(path.to_owned()),
                _ if is_setting(&name) => _ = current.later_settings.insert(name),
                _ => _ = current.spares.insert(name),
            }
        }
        current
    }
}

impl From<Current> for Descriptor {
    fn from(current: Current) -> Self {
        let Current {
            version,
            places,
            mut spares,
            snapshot_every_ms,
            builds,
            on_poison,
            on_divergence,
            discard,
            later_settings,
        } = current;
        spares.extend((on_poison == OnPoison::SetAside).then(|| SET_ASIDE.to_owned()));
        spares.extend((on_divergence == OnDivergence::Continue).then(|| CONTINUE.to_owned()));
        spares.extend(discard.iter().map(|path| format!("{DISCARD}{path}")));
        spares.extend(later_settings);
        Self { version, places, spares, snapshot_every_ms, builds }
    }
}

impl From<&Descriptor> for Current {
    fn from(descriptor: &Descriptor) -> Self {
        descriptor.clone().into()
    }
}

#[allow(missing_docs, reason = "the current type has them")]
impl Descriptor {
    pub fn new(version: u64, host: &str, on_death: OnDeath) -> Self {
        Current::new(version, host, on_death).into()
    }

    pub fn parse(text: &str) -> Result<Self, ParseError> {
        Current::parse(text).map(Self::from)
    }

    pub fn place(self, path: &str, host: &str, on_death: OnDeath) -> Self {
        Current::from(self).place(path, host, on_death).into()
    }

    pub fn instances(
        self,
        path: &str,
        hosts: impl IntoIterator<Item = impl Into<String>>,
        spread: Spread,
        on_death: OnDeath,
    ) -> Self {
        Current::from(self).instances(path, hosts, spread, on_death).into()
    }

    pub fn partition(self, path: &str, hosts: impl IntoIterator<Item = impl Into<String>>, on_death: OnDeath) -> Self {
        Current::from(self).partition(path, hosts, on_death).into()
    }

    pub fn allow_builds(self, oldest_first: impl IntoIterator<Item = BuildId>) -> Self {
        Current::from(self).allow_builds(oldest_first).into()
    }

    pub fn spare(self, host: &str) -> Self {
        Current::from(self).spare(host).into()
    }

    pub fn with_spares(self, hosts: impl IntoIterator<Item = impl Into<String>>) -> Self {
        let hosts = hosts.into_iter().map(Into::into).filter(|name: &String| !is_setting(name));
        Current::from(self).with_spares(hosts).into()
    }

    pub fn snapshots(self, every: Duration) -> Self {
        Current::from(self).snapshots(every).into()
    }

    pub fn on_poison(self, policy: OnPoison) -> Self {
        Current::from(self).on_poison(policy).into()
    }

    pub fn on_divergence(self, policy: OnDivergence) -> Self {
        Current::from(self).on_divergence(policy).into()
    }

    pub fn poison_policy(&self) -> OnPoison {
        Current::from(self).on_poison
    }

    pub fn divergence_policy(&self) -> OnDivergence {
        Current::from(self).on_divergence
    }

    pub fn spare_hosts(&self) -> impl Iterator<Item = &str> {
        self.spares.iter().map(String::as_str).filter(|name| !is_setting(name))
    }

    pub fn place_of(&self, path: &str) -> Option<&Place> {
        find_place(&self.places, path).map(|(place, _)| place)
    }

    pub fn instances_of<'a>(&'a self, path: &'a str) -> impl Iterator<Item = (String, &'a str)> {
        instances_of(&self.places, path)
    }

    pub fn newly_spread(&self, earlier: &Self) -> Option<&str> {
        let current = Current::from(self);
        self.places.get_key_value(current.newly_spread(&earlier.into())?).map(|(path, _)| path.as_str())
    }

    pub fn names(&self, host: &str) -> bool {
        Current::from(self).names(host)
    }
}

impl fmt::Display for Descriptor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Current::from(self).fmt(f)
    }
}

impl Plan {
    /// An adapter for [`between`](Self::between).
    #[deprecated(note = "use `between`")]
    pub fn new(current: (&Schema, Option<&Descriptor>), new: (&Schema, &Descriptor)) -> Result<Self, PlanError> {
        Self::between((current.0, current.1.map(Current::from).as_ref()), (new.0, &new.1.into()))
    }
}

impl Overview {
    /// An adapter for [`current_descriptor`](Self::current_descriptor).
    #[deprecated(note = "use `current_descriptor`")]
    pub fn descriptor(&self) -> Option<Descriptor> {
        self.current_descriptor().map(Descriptor::from)
    }
}

#[cfg(feature = "hosts")]
impl crate::hosts::Host {
    /// An adapter for [`current_descriptor`](Self::current_descriptor).
    #[deprecated(note = "use `current_descriptor`")]
    pub fn descriptor(&self) -> Option<Descriptor> {
        self.current_descriptor().map(Descriptor::from)
    }
}
