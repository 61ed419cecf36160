//! What a running system has done so far, as plain data.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::schema::{Role, Schema, UNHANDLED};

/// One reading of a running system. Items are named by path, so a reading can be stored, or sent to a different build.
///
/// ```
/// # use std::time::Duration;
/// # use quorate_grid::{Builder, Runner, Signals, picture::Counters};
/// # let system = Builder::new("sink");
/// # let input = system.input::<u32>("in");
/// # input.discard();
/// # let (input, system) = (input.port(), system.build()?);
/// # let mut runner = Runner::new(&system);
/// let before = Counters::new(system.schema(), runner.counts());
/// runner.run(Signals::of(input, 0..10));
/// let now = Counters::new(system.schema(), runner.counts()).with_rates(&before, Duration::from_secs(2));
/// assert_eq!(now.contacts["/in"].per_second, Some(5.0));
/// # Ok::<(), quorate_grid::Faults>(())
/// ```
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Counters {
    /// By the path of the contact.
    pub contacts: BTreeMap<String, ContactCounters>,
    /// By the path of the system.
    pub systems: BTreeMap<String, SystemCounters>,
}

/// The [`Counters`] of one contact.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ContactCounters {
    /// How many signals it has had.
    pub total: u64,
    /// How many it has had per second since an [earlier reading](Counters::with_rates).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub per_second: Option<f64>,
}

/// The [`Counters`] of one system. Set the optional ones if you know them.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct SystemCounters {
    /// How many errors its contact for them (`Builder::errors`) has had. The outermost system also counts those
    /// that nobody has handled.
    pub errors: u64,
    /// How many signals are waiting for it, or are being run by it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub queue_len: Option<u64>,
    /// How long its ticks have taken on average since it started, with those of the inner systems that run in its
    /// place.
    ///
    /// Actors and hosts divide the time that they have worked for the system by the ticks of its finished runs. Passing
    /// signals on is work, and so is encoding them. Waiting for a signal or for a different system is not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mean_tick_seconds: Option<f64>,
    /// Where it runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
}

impl Counters {
    /// Names the counts of a runner (`Runner::counts`), which are in the order of the schema's contacts.
    pub fn new(schema: &Schema, counts: &[u64]) -> Self {
        let systems = schema.systems.iter().map(|system| (system.path.clone(), SystemCounters::default())).collect();
        let mut counters = Self { contacts: BTreeMap::new(), systems };
        for (position, (contact, &total)) in schema.contacts.iter().zip(counts).enumerate() {
            counters.contacts.insert(contact.path.clone(), ContactCounters { total, per_second: None });
            if (contact.role == Role::Errors || position == UNHANDLED)
                && let Some(system) = schema.systems.get(contact.system)
            {
                let errors = &mut counters.systems.entry(system.path.clone()).or_default().errors;
                *errors = errors.saturating_add(total);
            }
        }
        counters
    }

    /// Adds the rates since a reading that was taken `elapsed` before this one.
    ///
    /// A contact has no rate if it is new, or if its count has fallen because its runner was replaced. None has one if
    /// no time has passed.
    #[must_use]
    pub fn with_rates(mut self, earlier: &Self, elapsed: Duration) -> Self {
        for (path, now) in &mut self.contacts {
            let added = earlier.contacts.get(path).and_then(|before| now.total.checked_sub(before.total));
            now.per_second = added.filter(|_| !elapsed.is_zero()).map(|added| added as f64 / elapsed.as_secs_f64());
        }
        self
    }

    /// Joins the readings of several hosts. Where two have an item, its numbers and rates add up, its tick time is
    /// the mean of theirs, and its hosts are listed with commas.
    pub fn join<'a>(readings: impl IntoIterator<Item = &'a Self>) -> Self {
        let mut joined = Self::default();
        let mut ticks = BTreeMap::<&str, f64>::new();
        for reading in readings {
            for (path, its) in &reading.contacts {
                let sum = joined.contacts.entry(path.clone()).or_default();
                sum.total = sum.total.saturating_add(its.total);
                sum.per_second = either_or_both(sum.per_second, its.per_second, |one, other| one + other);
            }
            for (path, its) in &reading.systems {
                let sum = joined.systems.entry(path.clone()).or_default();
                let timed = ticks.entry(path).or_default();
                *timed += f64::from(u8::from(its.mean_tick_seconds.is_some()));
                let mean = |mean, next| mean + (next - mean) / *timed;
                sum.errors = sum.errors.saturating_add(its.errors);
                sum.queue_len = either_or_both(sum.queue_len, its.queue_len, u64::saturating_add);
                sum.mean_tick_seconds = either_or_both(sum.mean_tick_seconds, its.mean_tick_seconds, mean);
                sum.host = either_or_both(sum.host.take(), its.host.clone(), |one, other| one + ", " + &other);
            }
        }
        joined
    }
}

fn either_or_both<T>(one: Option<T>, other: Option<T>, both: impl FnOnce(T, T) -> T) -> Option<T> {
    match (one, other) {
        (Some(one), Some(other)) => Some(both(one, other)),
        (one, other) => one.or(other),
    }
}

impl ContactCounters {
    /// Such as `12 signals, 3.0/s`.
    pub(super) fn summary(&self) -> String {
        let rate = self.per_second.map(|rate| format!(", {}/s", rounded(rate, &["", "k", "M", "G"])));
        counted(self.total, "signal") + &rate.unwrap_or_default()
    }
}

impl SystemCounters {
    /// One line for each thing that is worth saying.
    pub(super) fn summary(&self) -> impl Iterator<Item = String> {
        let host = self.host.as_ref().map(|host| format!("on {host}"));
        let queue = self.queue_len.map(|len| format!("{len} queued"));
        let tick = self.mean_tick_seconds.map(|it| rounded(it * 1e9, &[" ns", " µs", " ms", " s"]) + " per tick");
        [host, queue, tick, (self.errors > 0).then(|| counted(self.errors, "error"))].into_iter().flatten()
    }
}

fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// Each unit is a thousand of the one before it.
fn rounded(value: f64, units: &[&str]) -> String {
    match units {
        [_, larger @ ..] if value >= 1000.0 && !larger.is_empty() => rounded(value / 1000.0, larger),
        _ => format!("{value:.1}{}", units[0]),
    }
}
