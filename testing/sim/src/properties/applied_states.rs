//! Applied states are equal: two servers that have applied the same part of the log have the same state, in full.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use quorate_consensus::LogId;
use quorate_protocol::{NodeId, codec};
use quorate_state::State;

use super::{Property, View};

#[derive(Default)]
pub(super) struct AppliedStates {
    /// The first state seen after each entry.
    seen: BTreeMap<LogId, Seen>,
    last: BTreeMap<NodeId, LogId>,
}

struct Seen {
    by: NodeId,
    state: Arc<State>,
    /// Computed once there is a second state to compare with.
    digest: Option<u64>,
}

impl Property for AppliedStates {
    fn check(&mut self, view: &View<'_>) -> Result<(), String> {
        for server in view.servers {
            let Some(applied) = server.inside.applied else { continue };
            let id = server.id();
            let state = &server.inside.state;
            if self.last.insert(id, applied) == Some(applied) {
                continue;
            }
            let Some(first) = self.seen.get_mut(&applied) else {
                self.seen.insert(applied, Seen { by: id, state: state.clone(), digest: None });
                continue;
            };
            if *first.digest.get_or_insert_with(|| digest(&first.state)) != digest(state) {
                let difference = difference(&first.state, state);
                return Err(format!(
                    "after entry {applied}, {} and {id} have different states: {difference}",
                    first.by
                ));
            }
        }
        Ok(())
    }
}

/// A hash of everything in a state. The order of its records doesn't matter.
fn digest(state: &State) -> u64 {
    let mut bytes = Vec::new();
    let hashes = state.records().map(|record| {
        bytes.clear();
        codec::encode_record(&record, codec::FORMAT_NEWEST, &mut bytes)
            .expect("the newest format can express any record");
        let mut hasher = DefaultHasher::new();
        bytes.hash(&mut hasher);
        hasher.finish()
    });
    hashes.fold(0, u64::wrapping_add)
}

/// The records that only one of two states has.
fn difference(one: &State, other: &State) -> String {
    let records = |state: &State| state.records().map(|record| format!("{record:?}")).collect::<BTreeSet<_>>();
    let one = records(one);
    let other = records(other);
    format!("{:?} and {:?}", one.difference(&other).collect::<Vec<_>>(), other.difference(&one).collect::<Vec<_>>())
}
