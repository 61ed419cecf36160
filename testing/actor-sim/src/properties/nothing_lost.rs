//! While members only join and leave, and actors passivate or fail, every tell is handled and every ask is answered.

use std::collections::BTreeSet;

use crate::history::{Entry, Event};
use crate::plan::Plan;

pub(super) fn check(plan: &Plan, history: &[Entry]) -> Result<(), String> {
    if !plan.is_calm() {
        return Ok(());
    }
    let call_of = |(_, event): &Entry| if let Event::Stored { call, .. } = event { Some(*call) } else { None };
    let stored: BTreeSet<u64> = history.iter().filter_map(call_of).collect();
    for (time, event) in history {
        match event {
            Event::Told(call, Ok(())) if !stored.contains(&call.number) => {
                return Err(format!("at {time:?}, {call:?} was sent, and never handled"));
            }
            Event::Told(_, Err(_)) | Event::Asked(_, Err(_)) => return Err(format!("at {time:?}, {event:?}")),
            Event::GaveUp(process, error) => return Err(format!("at {time:?}, {process:?} gave up: {error}")),
            _ => {}
        }
    }
    Ok(())
}
