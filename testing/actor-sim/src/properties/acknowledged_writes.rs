//! What a caller hears is true. An ask that was answered is in the journal, at the position that the answer names. A
//! call that was reported as not delivered is not. No call is there twice.

use std::collections::BTreeMap;

use quorate_actor::{AskError, SendError};

use crate::history::{Entry, Event};
use crate::plan::Plan;

pub(super) fn check(_: &Plan, history: &[Entry]) -> Result<(), String> {
    let mut stored = BTreeMap::new();
    for (time, event) in history {
        if let Event::Stored { by, call, position } = event
            && stored.insert(*call, (by.identity, *position)).is_some()
        {
            return Err(format!("at {time:?}, {by:?} stored call {call} a second time"));
        }
    }
    for (time, event) in history {
        let (call, expected) = match event {
            Event::Asked(call, Ok(position)) => (call, Some((call.to, *position))),
            Event::Asked(call, Err(AskError::Undelivered(reason))) | Event::Told(call, Err(reason))
                if *reason != SendError::ConnectionLost =>
            {
                (call, None)
            }
            Event::Asked(call, Err(AskError::Activation(_))) => (call, None),
            _ => continue,
        };
        let found = stored.get(&call.number).copied();
        if found != expected {
            return Err(format!("at {time:?}, {event:?}, but the journal has it at {found:?}"));
        }
    }
    Ok(())
}
