//! The history of each stream is one line of rising epochs. Once an activation has opened it, no earlier one writes,
//! and no two activations have the same epoch.

use std::collections::BTreeMap;

use crate::history::{Entry, Event};
use crate::plan::Plan;

pub(super) fn check(_: &Plan, history: &[Entry]) -> Result<(), String> {
    let mut owners = BTreeMap::new();
    for (time, event) in history {
        let (Event::Opened(writer) | Event::Stored { by: writer, .. }) = event else { continue };
        if let Some(owner) = owners.insert(writer.identity, writer)
            && owner != writer
            && owner.epoch >= writer.epoch
        {
            return Err(format!("at {time:?}, {writer:?} used the journal after {owner:?}"));
        }
    }
    Ok(())
}
