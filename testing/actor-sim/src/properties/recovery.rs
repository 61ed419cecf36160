//! Soon after the last fault, all views agree, all blocks have ended, and every running process is a member. No
//! identity has two activations, and each member can write to every identity.
//!
//! The run waits for that, and records it if it waits in vain.

use crate::history::{Entry, Event};
use crate::plan::Plan;

pub(super) fn check(_: &Plan, history: &[Entry]) -> Result<(), String> {
    history.iter().try_for_each(|(time, event)| match event {
        Event::Unrecovered(problem) => Err(format!("at {time:?}, {problem}")),
        _ => Ok(()),
    })
}
