//! The errors of a flow.

use std::fmt;

#[cfg(feature = "hosts")]
use crate::deployment::Trouble;

/// Why a call on a flow or a feeder has failed.
///
/// ```
/// use quorate_grid::flow::{ErrorKind, FlowError, Outlet};
///
/// async fn print_all(mut outlet: Outlet) -> Result<(), FlowError> {
///     loop {
///         match outlet.recv().await {
///             Ok(Some(outputs)) => println!("{outputs:?}"),
///             Ok(None) => return Ok(()),
///             Err(error) if error.kind == ErrorKind::Stuck => eprintln!("{error}"),
///             Err(error) => return Err(error),
///         }
///     }
/// }
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct FlowError {
    /// What the caller can do about it.
    pub kind: ErrorKind,
    /// The system that has failed or is stuck, or the output whose async link has failed.
    pub path: String,
    /// What went wrong.
    pub message: String,
    /// What its host reports, if the flow is stuck.
    #[cfg(feature = "hosts")]
    pub trouble: Option<Box<Trouble>>,
}

/// The sorts of [`FlowError`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ErrorKind {
    /// The flow has ended early. Signals that were under way are lost, and so are the states.
    Failed,
    /// The flow [is stuck](super#stalls). It loses nothing, and continues once the cause is fixed.
    Stuck,
    /// The deployment or the feeder was opened again, and belongs to its new holder.
    Replaced,
    /// The host that this end belongs to has stopped.
    HostStopped,
    /// A feeder's request can't be met, for example because a batch is too large.
    Refused,
    /// A feeder's last batch may or may not be stored. Open it again.
    InDoubt,
}

impl FlowError {
    pub(crate) fn new(kind: ErrorKind, path: impl Into<String>, message: impl Into<String>) -> Self {
        Self {
            kind,
            path: path.into(),
            message: message.into(),
            #[cfg(feature = "hosts")]
            trouble: None,
        }
    }

    #[cfg(feature = "hosts")]
    pub(crate) fn stuck(trouble: &Trouble) -> Self {
        let error = Self::new(ErrorKind::Stuck, &trouble.subsystem, trouble.to_string());
        Self { trouble: Some(Box::new(trouble.clone())), ..error }
    }
}

impl fmt::Display for FlowError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.kind {
            ErrorKind::Stuck => write!(f, "the flow is waiting because {}", self.message),
            _ => write!(f, "the flow has failed in {}: {}", self.path, self.message),
        }
    }
}

impl std::error::Error for FlowError {}
