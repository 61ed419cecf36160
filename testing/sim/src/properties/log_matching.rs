//! Log matching: two entries with the same index and term are equal, and so are all entries before them.

use std::collections::BTreeMap;

use quorate_consensus::{LogId, Payload};

use super::{Property, View};

#[derive(Default)]
pub(super) struct LogMatching {
    /// Each entry seen, with the one before it if that was seen, too.
    entries: BTreeMap<LogId, (Payload, Option<LogId>)>,
}

impl Property for LogMatching {
    fn check(&mut self, view: &View<'_>) -> Result<(), String> {
        for server in view.servers {
            let mut previous = None;
            for entry in &server.inside.entries {
                let (payload, before) =
                    self.entries.entry(entry.id).or_insert_with(|| (entry.payload.clone(), previous));
                let differs = *before != previous && before.is_some() && previous.is_some();
                if *payload != entry.payload || differs {
                    return Err(format!(
                        "entry {} of {} is {:?} after {previous:?}, but was {payload:?} after {before:?} elsewhere",
                        entry.id,
                        server.id(),
                        entry.payload
                    ));
                }
                *before = before.or(previous);
                previous = Some(entry.id);
            }
        }
        Ok(())
    }
}
