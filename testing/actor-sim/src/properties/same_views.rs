//! All members see one series of views: two views with the same number have the same members.
//!
//! Support nodes promise this only until they have lost the newest view: see `lost_view`.

use std::collections::BTreeMap;

use super::lost_view::LostView;
use crate::history::{Entry, Event};
use crate::plan::Plan;

pub(super) fn check(plan: &Plan, history: &[Entry]) -> Result<(), String> {
    let (mut views, mut lost) = (BTreeMap::new(), LostView::new(plan));
    for (time, event) in history {
        lost.take_in(event);
        if lost.has_forked {
            break;
        }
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
