//! What a host says about itself in the key/value store.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::builds::BuildId;
use crate::picture::Counters;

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
    /// Those that it runs, by the [name of the instance](super::Descriptor::instances).
    pub subsystems: BTreeMap<String, Phase>,
    /// Of these subsystems, with the rates of about the last second.
    pub counters: Counters,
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

impl Refusal {
    /// Keeps the first 2,000 characters of the reason.
    pub fn new(index: u64, reason: &str) -> Self {
        Self { index, reason: reason.chars().take(REASON_CHARS_MAX).collect() }
    }
}

impl Status {
    /// The value of its key. While that has more than 128 KiB, it leaves out first the counters of contacts, then those
    /// of systems, and then the descriptor.
    pub fn into_json(mut self) -> Vec<u8> {
        let json = |status: &Self| serde_json::to_vec(status).expect("a status is plain data");
        let cuts: [fn(&mut Self); 3] =
            [|it| it.counters.contacts.clear(), |it| it.counters.systems.clear(), |it| it.descriptor = None];
        for cut in cuts {
            match json(&self) {
                json if json.len() <= COUNTED_BYTES_MAX => return json,
                _ => cut(&mut self),
            }
        }
        json(&self)
    }
}
