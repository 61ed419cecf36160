//! What signals carry.

use std::fmt::Debug;

use serde::{Deserialize, Serialize};

/// What a contact can carry. Every type with these traits is one.
///
/// A signal is cloned for each link out of its contact but the last. Put a large value into an `Arc`.
pub trait Value: Clone + Debug + Send + Sync + 'static {}

impl<T: Clone + Debug + Send + Sync + 'static> Value for T {}

/// An error as a value: a [link](crate::Contact::try_map) has failed, or a run has exceeded its
/// [limits](crate::Limits).
///
/// It is a signal on the [`errors`](crate::Builder::errors) of the nearest system that has them. If none has, it comes
/// out among the [outputs](crate::Signals::errors). Other signals go on, and no state is rolled back.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{path}: {message}")]
pub struct Error {
    /// The contact whose signal the link has failed on, or the system that has exceeded a limit.
    pub path: String,
    /// What went wrong.
    pub message: String,
}

/// Milliseconds, usually since 1970.
pub type Time = i64;
