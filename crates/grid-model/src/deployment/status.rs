//! What a host says about itself in the key/value store.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::builds::BuildId;
use super::trouble::Trouble;
use crate::picture::{Counters, Gauges};
use crate::schema::{Role, Schema};

/// The size from which a status leaves its counters out. A busy host sends one through Raft each second.
const COUNTED_BYTES_MAX: usize = 128 << 10;

/// The length of the longest reason for a refusal, in characters. A reason can quote a whole descriptor.
const REASON_CHARS_MAX: usize = 2_000;

/// What a host says about itself, under one of the [`Keys`](super::Keys). Later releases may add fields.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Status {
    /// The name by which descriptors refer to it.
    pub name: String,
    /// The address at which the other hosts reach it.
    pub node: String,
    /// The build that it runs.
    pub build: BuildId,
    /// Whether it can store snapshots.
    pub has_journal: bool,
    /// Whether it is giving its subsystems away.
    pub is_leaving: bool,
    /// The version of the descriptor that it has.
    pub version: Option<u64>,
    /// The text of that descriptor, if the key has a different one.
    pub descriptor: Option<String>,
    /// Why it has not applied what is in the key.
    pub refusal: Option<Refusal>,
    /// Those that it runs, by the [name of the instance](crate::Descriptor::instances).
    pub subsystems: BTreeMap<String, Phase>,
    /// Of these subsystems, with the rates of about the last second.
    pub counters: Counters,
}

/// The value of a host's key.
#[derive(Serialize, Deserialize)]
pub(super) struct Report<S> {
    #[serde(flatten)]
    pub(super) status: S,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) troubles: Vec<Trouble>,
    #[serde(default, skip_serializing_if = "Gauges::is_empty")]
    pub(super) gauges: Gauges,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) steady: Option<Steady>,
}

/// Since when a host has reported the same, apart from figures.
#[derive(Clone, Copy, Serialize, Deserialize)]
#[doc(hidden)]
pub struct Steady {
    /// In milliseconds since the Unix epoch.
    #[doc(hidden)]
    pub since_ms: u64,
    /// How many hosts it has known in that time.
    #[doc(hidden)]
    pub hosts: usize,
}

/// Why a host has not applied the descriptor in the key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refusal {
    /// The key's `ModifyIndex` when the host read it.
    pub index: u64,
    /// For people. It may have several lines.
    pub reason: String,
}

/// What a subsystem is doing on a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// It is fetching its states from another host, or from a snapshot.
    Starting,
    /// It takes signals.
    Running,
    /// It is handing its states to another host.
    Leaving,
}

/// The work of a subsystem on one host, as far as that host has reported it. Its instances there add up.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct Load {
    /// How many signals its inputs have had.
    pub signals: Option<u64>,
    /// How many they have had in about the last second.
    pub per_second: Option<f64>,
    /// How many are waiting for it, or are being run by it.
    pub queue_len: Option<u64>,
    /// How long its ticks have taken on average.
    pub mean_tick_seconds: Option<f64>,
    /// How many errors it has had.
    pub errors: Option<u64>,
}

impl Phase {
    /// Its name in lower case.
    pub fn word(self) -> &'static str {
        match self {
            Self::Starting => "starting",
            Self::Running => "running",
            Self::Leaving => "leaving",
        }
    }
}

impl Refusal {
    /// Keeps the first 2,000 characters of the reason.
    pub fn new(index: u64, reason: &str) -> Self {
        Self { index, reason: reason.chars().take(REASON_CHARS_MAX).collect() }
    }
}

impl Status {
    /// The load of the subsystem with this path. Without a schema, its inputs are unknown.
    pub fn load(&self, path: &str, schema: Option<&Schema>) -> Load {
        let system = schema.and_then(|schema| schema.system(path));
        let contacts = schema.into_iter().flat_map(|schema| &schema.contacts);
        let inputs = contacts.filter(|it| Some(it.system) == system && it.role == Role::Input);
        let inputs = Vec::from_iter(inputs.filter_map(|input| self.counters.contacts.get(&input.path)));
        let own = self.counters.systems.get(path);
        Load {
            signals: inputs.iter().map(|it| it.total).reduce(u64::saturating_add),
            per_second: inputs.iter().filter_map(|it| it.per_second).reduce(|one, other| one + other),
            queue_len: own.and_then(|it| it.queue_len),
            mean_tick_seconds: own.and_then(|it| it.mean_tick_seconds),
            errors: own.map(|it| it.errors),
        }
    }

    /// The value of its key. While that has more than 128 KiB, it leaves out first the counters of contacts, then those
    /// of systems, and then the descriptor.
    pub fn into_json(self) -> Vec<u8> {
        self.into_json_with(&[])
    }

    /// Like [`into_json`](Self::into_json), with the [troubles](super::Overview::troubles) of its subsystems.
    pub fn into_json_with(self, troubles: &[Trouble]) -> Vec<u8> {
        self.into_report(troubles, Gauges::default())
    }

    /// Like [`into_json_with`](Self::into_json_with), with the host's [gauges](super::Overview::gauges) too. In a status
    /// that is too large, they are left out after the counters.
    pub fn into_report(self, troubles: &[Trouble], gauges: Gauges) -> Vec<u8> {
        self.into_report_since(troubles, gauges, None)
    }

    #[doc(hidden)]
    pub fn into_report_since(self, troubles: &[Trouble], gauges: Gauges, steady: Option<Steady>) -> Vec<u8> {
        let mut report = Report { status: self, troubles: troubles.to_vec(), gauges, steady };
        let json = |report: &Report<Self>| serde_json::to_vec(report).expect("a status is plain data");
        let cuts: [fn(&mut Report<Self>); 6] = [
            |it| it.status.counters.contacts.clear(),
            |it| it.status.counters.systems.clear(),
            |it| it.gauges.watermarks.clear(),
            |it| it.gauges.sources.clear(),
            |it| it.status.descriptor = None,
            // The names of pipelines go last, because those that run here then look dead.
            |it| it.gauges = Gauges::default(),
        ];
        for cut in cuts {
            match json(&report) {
                json if json.len() <= COUNTED_BYTES_MAX => return json,
                _ => cut(&mut report),
            }
        }
        json(&report)
    }
}
