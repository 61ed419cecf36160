//! Incremental snapshots. Each adds a *layer* to a stream of its own, with a [patch](crate::state_map::changes) for each
//! incremental state of the subsystem. The image names the layers that it needs. It is pure.
//!
//! ```text
//! layer   MessagePack: a map from the path of a state to its patch, as bytes
//! ```

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::codec::from_message_pack;
use crate::codec::states::{Encode, TrackedMap};
use crate::state_map::changes::{STEPS, Stamp, Steps};

/// The layers of the last whole sweep.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Chain {
    /// Those of the states that are in each layer.
    pub(super) paths: BTreeSet<String>,
    next_step: u8,
    /// The oldest first.
    layers: VecDeque<Layer>,
}

#[derive(Clone, Serialize, Deserialize)]
struct Layer {
    /// Its events, counted from 0.
    events: Range<u64>,
    steps: u16,
}

impl Chain {
    pub(super) fn is_empty(&self) -> bool {
        self.layers.is_empty()
    }

    /// The events of each layer.
    pub(super) fn events(&self) -> impl Iterator<Item = Range<u64>> {
        self.layers.iter().map(|layer| layer.events.clone())
    }

    /// Adds a layer that has been stored, and drops those that it makes needless.
    pub(super) fn add(&mut self, events: Range<u64>, steps: usize) {
        self.layers.push_back(Layer { events, steps: steps as u16 });
        self.next_step = ((usize::from(self.next_step) + steps) % STEPS) as u8;
        while self.layers.iter().skip(1).map(|layer| usize::from(layer.steps)).sum::<usize>() >= STEPS {
            self.layers.pop_front();
        }
    }
}

/// The patches in these layers, by the path of their state.
pub(super) fn patches(layers: Vec<Vec<u8>>) -> Result<BTreeMap<String, Vec<Bytes>>, String> {
    let mut patches = BTreeMap::<_, Vec<_>>::new();
    for layer in layers {
        for (path, patch) in from_message_pack::<BTreeMap<String, Bytes>>(&layer)? {
            patches.entry(path).or_default().push(patch);
        }
    }
    Ok(patches)
}

/// What the next layer of a subsystem builds on. With the default, it has all entries.
#[derive(Default)]
pub(super) struct Baseline {
    pub(super) chain: Chain,
    /// For each state, when it was as that chain has it.
    pub(super) stamps: BTreeMap<String, Stamp>,
}

/// A layer that has yet to be encoded.
pub(super) struct Draft {
    pub(super) steps: usize,
    patches: Vec<(String, Encode)>,
}

impl Baseline {
    /// Copies what the next layer needs. It must be stored, or this baseline must be given up.
    pub(super) fn draft(&mut self, maps: &[(&String, &dyn TrackedMap)]) -> Draft {
        let changed = maps.iter().map(|(path, map)| map.changed_since(*self.stamps.get(*path)?)).sum::<Option<usize>>();
        let entries: usize = maps.iter().map(|(_, map)| map.entries()).sum();
        // By sweeping as many entries as have changed, a chain has about twice as many as the maps.
        let count = changed.map_or(STEPS, |changed| (STEPS * changed).div_ceil(entries.max(1)).clamp(1, STEPS));
        let steps = Steps { first: self.chain.next_step.into(), count };
        let patches = maps.iter().map(|(path, map)| ((*path).clone(), map.patch(steps))).collect();
        self.stamps = maps.iter().map(|(path, map)| ((*path).clone(), map.stamp())).collect();
        self.chain.paths = self.stamps.keys().cloned().collect();
        Draft { steps: count, patches }
    }
}

impl Draft {
    pub(super) fn encode(self) -> Result<Vec<u8>, String> {
        let mut layer = BTreeMap::new();
        for (path, encode) in self.patches {
            let patch = encode().map_err(|problem| format!("can't encode the state {path}: {problem}"))?;
            layer.insert(path, Bytes::from(patch));
        }
        rmp_serde::to_vec_named(&layer).map_err(|error| error.to_string())
    }
}
