//! The small types that several records have.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_base::duration::GoDuration;
use serde_json::Value;

use super::record::{Typed, go_duration};
use crate::shape::Shape;
use crate::tree::{hundredths, number};

/// Texts by name, such as metadata or headers.
pub type Texts = BTreeMap<String, String>;

/// A timeout of a route. Zero leaves it to the proxy, and a negative one switches it off.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Timeout(pub GoDuration);

impl Timeout {
    /// `None` if it is not set, and zero if it is switched off.
    pub fn get(self) -> Option<Duration> {
        (self.0.0 != 0).then(|| self.0.to_std())
    }
}

impl Typed for Timeout {
    const SHAPE: Shape = Shape::Duration;

    fn read(value: &Value) -> Option<Self> {
        go_duration(value).map(Self)
    }

    fn write(&self) -> Value {
        self.0.0.into()
    }
}

/// A share of traffic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Percent {
    /// From 0 to 10,000.
    pub hundredths: u32,
}

impl Percent {
    /// This share of another. Consul computes it with 32 bits, which decides how it is rounded.
    pub(crate) fn of(self, whole: Self) -> Self {
        Self::rounded(whole.to_f64() as f32 * self.to_f64() as f32 / 100.0)
    }

    fn rounded(percent: f32) -> Self {
        Self { hundredths: u32::try_from(hundredths(percent)).unwrap_or_default() }
    }

    fn to_f64(self) -> f64 {
        f64::from(self.hundredths) / 100.0
    }
}

impl Typed for Percent {
    const SHAPE: Shape = Shape::Percent;

    fn read(value: &Value) -> Option<Self> {
        value.as_f64().map(|percent| Self::rounded(percent as f32))
    }

    fn write(&self) -> Value {
        number(self.to_f64())
    }
}
