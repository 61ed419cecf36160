//! While members only join and leave, a counter handles each member's calls in order, even if its journal fails or
//! connections break.

use std::collections::BTreeMap;

use crate::history::{Entry, Event};
use crate::plan::{Plan, Trouble};

pub(super) fn check(plan: &Plan, history: &[Entry]) -> Result<(), String> {
    if !plan.is_calm() && !matches!(plan.only_trouble(), Some(Trouble::Journal | Trouble::Resets)) {
        return Ok(());
    }
    let sent = history.iter().filter_map(|(_, event)| match event {
        Event::Told(call, _) | Event::Asked(call, _) => Some((call.number, call)),
        _ => None,
    });
    let (calls, mut latest) = (BTreeMap::from_iter(sent), BTreeMap::new());
    for (time, event) in history {
        if let Event::Stored { by, call, .. } = event
            && let Some(call) = calls.get(call)
            && let Some(later) = latest.insert((call.from, call.to), call.number).filter(|it| *it > call.number)
        {
            return Err(format!("at {time:?}, {by:?} stored {call:?} after call {later}"));
        }
    }
    Ok(())
}
