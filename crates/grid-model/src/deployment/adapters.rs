//! The methods that take or return the [first type of a descriptor](super::legacy).

#![allow(deprecated, reason = "it defines the deprecated items")]

use std::fmt;
use std::time::Duration;

use super::descriptor::{Descriptor as Current, OnDeath, Place, Spread, find_place, instances_of};
use super::legacy::{Descriptor, is_setting};
use super::{BuildId, OnDivergence, OnPoison, Overview, ParseError, Plan, PlanError};
use crate::schema::Schema;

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
