//! The error of a flow.

use std::fmt;

/// Why a flow has ended early. Signals that were under way are lost, and so are the states.
///
/// On hosts it can also say why a flow [is stuck](Self::is_stuck), which loses nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failed {
    /// The system whose actor has failed, or the output whose async link has.
    pub path: String,
    /// What went wrong.
    pub message: String,
}

impl Failed {
    /// Whether the flow is only [stuck](super#stalls), and continues once the cause is fixed.
    pub fn is_stuck(&self) -> bool {
        // Programs construct and destructure this type, so it can't gain a field. This is how a `Trouble` prints.
        self.message.starts_with(&format!("subsystem {} is stuck: ", self.path))
    }
}

impl fmt::Display for Failed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.is_stuck() {
            true => write!(f, "the flow is waiting because {}", self.message),
            false => write!(f, "the flow has failed in {}: {}", self.path, self.message),
        }
    }
}

impl std::error::Error for Failed {}
