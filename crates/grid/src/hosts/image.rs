//! All that a subsystem is while no run is under way. It is what moves, and what a snapshot holds.

use std::collections::BTreeMap;
use std::iter::once;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tracing::warn;

use super::channel::Ledger;
use super::messages::Generation;
use crate::codec::from_message_pack;
use crate::deployment::BuildId;
use crate::link::AnyState;
use crate::system::StaticSystem;

/// The format of images.
const FORMAT: u32 = 1;

/// It grows when fields with defaults are added. Hosts of earlier releases skip those, so images can still move there.
const MINOR_VERSION: u32 = 1;

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Image {
    format: u32,
    #[serde(default)]
    minor: u32,
    pub(super) generation: Generation,
    /// The [`shape`](crate::deployment::shape) of the subsystem in the build that has made its last calls.
    pub(super) shape: u64,
    /// Whether a start that is handed this image has to store it before it takes calls.
    pub(super) needs_storing: bool,
    /// The build that has made its last calls, unless an earlier release has made the image.
    #[serde(default)]
    pub(super) author: Option<BuildId>,
    /// Whether neighbours may have seen more of the subsystem than the image has.
    #[serde(default)]
    pub(super) is_recovering: bool,
    /// The newest start of its caller that it has let in.
    #[serde(default)]
    pub(super) caller: Generation,
    /// By path, each with its type.
    states: BTreeMap<String, (String, Bytes)>,
    /// In place of those, all states of a start in this process.
    #[serde(skip)]
    pub(super) live_states: Option<Vec<AnyState>>,
    pub(super) upstream: Ledger,
    /// By the callee's path.
    pub(super) downstream: BTreeMap<String, Ledger>,
}

impl Image {
    /// One without states, calls or answers.
    pub(super) fn new(generation: Generation, shape: u64) -> Self {
        Self { format: FORMAT, minor: MINOR_VERSION, generation, shape, ..Self::default() }
    }

    /// Adds the states at these positions.
    pub(super) fn keep(
        &mut self,
        system: &StaticSystem,
        positions: impl Iterator<Item = usize>,
        states: &[AnyState],
    ) -> Result<(), String> {
        for position in positions {
            let state = &system.schema().states[position];
            let bytes = (system.0.code.codecs.states[&position].write)(&states[position]);
            let bytes = bytes.map_err(|problem| format!("can't encode the state {}: {problem}", state.path))?;
            self.states.insert(state.path.clone(), (state.type_name.clone(), bytes.into()));
        }
        Ok(())
    }

    /// All states of a system. Those at these positions are carried over, if it has them under the same path and type.
    pub(super) fn restore(
        &mut self,
        system: &StaticSystem,
        positions: impl Iterator<Item = usize>,
    ) -> Result<Vec<AnyState>, String> {
        if let Some(states) = self.live_states.take() {
            return Ok(states);
        }
        let mut states = system.initial_states();
        for position in positions {
            let state = &system.schema().states[position];
            if let Some((_, bytes)) = self.states.get(&state.path).filter(|(name, _)| *name == state.type_name) {
                let read = (system.0.code.codecs.states[&position].read)(bytes);
                states[position] =
                    read.map_err(|problem| format!("can't decode the state {}: {problem}", state.path))?;
                self.states.remove(&state.path);
            }
        }
        for (state, (type_name, _)) in &self.states {
            warn!(state, type_name, "a state is dropped, because this build has none of its path and type");
        }
        Ok(states)
    }

    pub(super) fn states_bytes(&self) -> usize {
        self.states.values().map(|(_, bytes)| bytes.len()).sum()
    }

    pub(super) fn encode(&self) -> Result<Vec<u8>, String> {
        rmp_serde::to_vec_named(self).map_err(|error| error.to_string())
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Self, String> {
        let image: Self = from_message_pack(bytes)?;
        if image.format != FORMAT {
            return Err(format!("it has format {}.{}; this release reads {FORMAT}", image.format, image.minor));
        }
        let is_sound = once(&image.upstream).chain(image.downstream.values()).all(Ledger::is_sound);
        if is_sound { Ok(image) } else { Err("its calls and answers are damaged".into()) }
    }

    /// The image that a start goes on from. That of a move is the newer, unless a later start has stored a snapshot.
    pub(super) fn newest(moved: Option<Self>, stored: Option<Self>) -> Option<Self> {
        let Some(mut stored) = stored else { return moved };
        (stored.needs_storing, stored.is_recovering) = (false, true);
        once(&mut stored.upstream).chain(stored.downstream.values_mut()).for_each(|it| it.released = it.read);
        moved.filter(|moved| moved.generation >= stored.generation).or(Some(stored))
    }
}
