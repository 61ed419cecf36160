//! What is wrong with a subsystem, as its host reports it.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Something that is wrong with a subsystem. Its texts can quote signals, so escape them before they reach a terminal.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Trouble {
    /// The [name of the instance](crate::Descriptor::instances).
    pub subsystem: String,
    /// What sort of trouble it is.
    pub kind: TroubleKind,
    /// What has happened, in at most 1,000 characters.
    pub message: String,
    /// The signal that has caused it: the path of its contact, and the start of its value as `Debug` prints it.
    pub signal: Option<String>,
    /// Whether signals wait, and will probably do so until an operator intervenes. Outlets and feeders then return an error.
    pub is_stuck: bool,
}

/// The sorts of [`Trouble`]. `docs/operating/grid.md` says what to do about each.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum TroubleKind {
    /// A link panics on a signal, or the results of a signal are too many or too large.
    Poison,
    /// Signals were run again after a death, and gave different results.
    Divergence,
    /// Signals must be run again by a build that no host has.
    NeedsBuild,
    /// A state can't be encoded or decoded.
    State,
    /// The journal fails, or does not answer.
    Journal,
    /// A link does not return, or a connection takes no more.
    Hung,
    /// No host runs the subsystem.
    Missing,
    /// The subsystem can't move to its place, and runs where it was.
    Move,
    /// Signals were set aside. Unlike the others, this holds nothing up.
    SetAside,
    /// One from a later release.
    #[default]
    #[serde(other)]
    Other,
}

impl fmt::Display for Trouble {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = if self.is_stuck { " is stuck" } else { "" };
        write!(f, "subsystem {}{state}: {}", self.subsystem, self.message)?;
        self.signal.iter().try_for_each(|signal| write!(f, "; the signal is {signal}"))
    }
}
