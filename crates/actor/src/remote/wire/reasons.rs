//! The numbers that stand for failed asks and for the ends of actors. A later release may add some, so an unknown
//! number is read as the reason that promises least.

use super::WireError;
use crate::{AskError, Detail, Failure, Reason, SendError};

/// The number of each is its place here. Never reorder them.
const ASK_ERRORS: [AskError; 12] = [
    AskError::Unanswered,
    AskError::TimedOut,
    AskError::Undelivered(SendError::Stopped),
    AskError::Undelivered(SendError::Full),
    AskError::Undelivered(SendError::Displaced),
    AskError::Undelivered(SendError::Refused),
    AskError::Undelivered(SendError::NoRoute),
    AskError::Undelivered(SendError::Unreachable),
    AskError::Undelivered(SendError::ConnectionLost),
    AskError::Undelivered(SendError::Unencodable),
    AskError::Undelivered(SendError::Undecodable),
    AskError::Undelivered(SendError::TooLarge),
];

/// A text follows these.
const CYCLE: u64 = 12;
const ACTIVATION: u64 = 13;

const DEADLOCK: u64 = 14;

pub(super) fn of_ask_error(error: &AskError) -> (u64, Option<&Detail>) {
    match error {
        AskError::Cycle(detail) => (CYCLE, Some(detail)),
        AskError::Activation(detail) => (ACTIVATION, Some(detail)),
        AskError::Undelivered(SendError::Deadlock) => (DEADLOCK, None),
        _ => (ASK_ERRORS.iter().position(|known| known == error).unwrap_or(0) as u64, None),
    }
}

pub(super) fn ask_error(code: u64, text: impl FnOnce() -> Result<String, WireError>) -> Result<AskError, WireError> {
    Ok(match code {
        CYCLE => AskError::Cycle(Detail::new(text()?)),
        ACTIVATION => AskError::Activation(Detail::new(text()?)),
        DEADLOCK => SendError::Deadlock.into(),
        _ => usize::try_from(code).ok().and_then(|code| ASK_ERRORS.get(code)).cloned().unwrap_or(AskError::Unanswered),
    })
}

/// The number, and the text of a failure.
pub(super) fn of_termination(reason: &Reason) -> (u64, String) {
    match reason {
        Reason::Stopped => (0, String::new()),
        Reason::Passivated => (1, String::new()),
        Reason::Failed(failure) => (2, failure.to_string()),
        Reason::Killed => (3, String::new()),
        Reason::NotFound => (4, String::new()),
        Reason::Unreachable => (5, String::new()),
    }
}

pub(super) fn termination(code: u64, text: String) -> Reason {
    match code {
        1 => Reason::Passivated,
        2 => Reason::Failed(Failure::new(text)),
        3 => Reason::Killed,
        4 => Reason::NotFound,
        5 => Reason::Unreachable,
        _ => Reason::Stopped,
    }
}
