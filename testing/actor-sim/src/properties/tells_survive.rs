//! Every accepted tell is stored, although the journal or the register fails, connections break or members are
//! evicted. The one exception is a handler that an eviction interrupts, and its process must report that.

use std::collections::{BTreeMap, BTreeSet};

use crate::history::{Entry, Event};
use crate::plan::{Plan, Trouble};

pub(super) fn check(plan: &Plan, history: &[Entry]) -> Result<(), String> {
    let Some(trouble) = plan.only_trouble() else { return Ok(()) };
    let (mut stored, mut begun, mut reports) = (BTreeSet::new(), BTreeMap::new(), Vec::new());
    for (_, event) in history {
        match event {
            Event::Stored { call, .. } => _ = stored.insert(*call),
            Event::Began { by, call } => _ = begun.insert(*call, by.process),
            Event::Interrupted(process) if trouble == Trouble::Evictions => reports.push(*process),
            _ => {}
        }
    }
    for (time, event) in history {
        if let Event::Told(call, Ok(())) = event
            && !stored.contains(&call.number)
        {
            let report = reports.iter().position(|process| begun.get(&call.number) == Some(process));
            reports.swap_remove(report.ok_or_else(|| format!("at {time:?}, {call:?} was sent, and never stored"))?);
        }
    }
    Ok(())
}
