//! All members see one series of views: two views with the same number have the same members.
//!
//! Support nodes promise this only until one of them ends and forgets the view.

use std::collections::BTreeMap;

use crate::history::{Entry, Event};
use crate::plan::Plan;

pub(super) fn check(plan: &Plan, history: &[Entry]) -> Result<(), String> {
    let mut views = BTreeMap::new();
    for (time, event) in super::until_support_is_lost(plan, history) {
        let Event::Saw { process, number, members, .. } = event else { continue };
        let (first, expected) = *views.entry(number).or_insert((process, members));
        if members != expected {
            return Err(format!(
                "at {time:?}, view {number} has {members:?} for {process:?}, but {expected:?} for {first:?}"
            ));
        }
    }
    Ok(())
}
