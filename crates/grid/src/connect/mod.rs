//! Sources and sinks, and the [`Pipeline`] that connects them to a running system. Needs the feature `actors`.
//! [The guide](crate::guide::connectors) introduces them.
//!
//! | for | see | feature |
//! |---|---|---|
//! | lines in files, on Unix | `files` | `files` |
//! | Apache Kafka | `kafka` | `kafka` |
//! | anything else | [`Source`], [`Sink`] | |
//!
//! # Exactly once
//!
//! A feeder stores each batch together with the source's position after it, and keeps its numbered outputs until they
//! are acknowledged. A sink stores outputs together with their number, and the pipeline acknowledges them when all
//! sinks have. After a crash, the source continues at the stored position, and each sink skips what it has.

#[cfg(feature = "hosts")]
mod durable;
#[cfg(all(feature = "files", unix))]
pub mod files;
#[cfg(feature = "kafka")]
pub mod kafka;
mod pauses;
mod pipeline;
mod reader;
mod writer;

use std::fmt::Display;
use std::sync::{Arc, Mutex};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

pub use self::pipeline::Pipeline;
use crate::flow::FlowError;
pub use crate::picture::Lag;
use crate::{Value, lock};

/// Where a pipeline reads. Its methods may block, and none is called after one has failed.
pub trait Source: Send + 'static {
    /// What it reads.
    type Item: Value;
    /// How far it has read. Its JSON must stay below 60 KiB.
    type Position: Serialize + DeserializeOwned + Send + 'static;

    /// Starts reading, or continues at a position. It is called once, and returns where it starts.
    fn open(&mut self, position: Option<Self::Position>) -> Result<Self::Position, ConnectError>;

    /// Returns the next items, about a megabyte at most, and the position after them. It does not wait for new ones.
    fn read(&mut self) -> Result<(Batch<Self::Item>, Self::Position), ConnectError>;

    /// How much was unread after the last [`read`](Self::read), if it knows. It is called after each one, so it must
    /// be cheap.
    fn lag(&self) -> Option<Lag> {
        None
    }
}

/// What a [`Source`] has read in one go.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Batch<T> {
    /// Each item after the number of its partition. Partitions count from 0.
    pub items: Vec<(u16, T)>,
    /// For each partition, whether it is known to have nothing unread. Only such a one can become idle.
    pub caught_up: Vec<bool>,
    /// Whether these are the last items.
    pub is_last: bool,
}

/// Where a pipeline writes. Its methods may block, and none is called after one has failed.
pub trait Sink: Send + 'static {
    /// What it writes.
    type Item: Value;

    /// Makes sure that no earlier process can still commit, and returns the checkpoint of the last commit. It is called
    /// once.
    fn open(&mut self) -> Result<Option<Checkpoint>, ConnectError>;

    /// Durably stores the items and the checkpoint: both or neither, even in a crash. A pipeline without a feeder has
    /// no checkpoints.
    fn commit(&mut self, items: Vec<Self::Item>, checkpoint: Option<Checkpoint>) -> Result<(), ConnectError>;

    /// Whether it can lose its checkpoint and keep its items. Such a sink gets a first commit without items. If its
    /// checkpoint is missing later, the pipeline stops before it could repeat any.
    fn can_forget(&self) -> bool {
        false
    }
}

/// Which outputs a [`Sink`] has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checkpoint {
    /// Chosen at a feeder's first start, so that its numbers are not mistaken for those of a different one.
    pub pipeline: u64,
    /// The number of the feeder's last delivery, or 0 before the first.
    pub delivery: u64,
}

/// Why a pipeline has stopped. With a feeder, it continues at the same place when it is run again.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ConnectError {
    /// A source or a sink has failed.
    #[error("{name}: {problem}")]
    Connector {
        /// Its file or topic.
        name: String,
        /// What went wrong.
        problem: String,
    },
    /// What comes after the source's position is gone.
    #[error("{name}: {problem}; to go on without what is missing, use `skip_lost`")]
    Lost {
        /// Its file or topic.
        name: String,
        /// What is missing.
        problem: String,
    },
    /// A sink has no checkpoint, so nobody knows whether it has the outputs that were under way in a crash.
    #[error(
        "sink {sink} of the pipeline is new or its checkpoint has expired, so it may already have the outputs from \
         {first} on; to write them anyway, run once with `allow_repeats` on the sink"
    )]
    InDoubt {
        /// Its number, from 1.
        sink: usize,
        /// The start of the first such output, as `{:?}` shows it.
        first: String,
    },
    /// The source, the sinks, the system and the feeder don't fit together.
    #[error("{0}")]
    Mismatch(String),
    /// No system has handled this error, and the pipeline has no [sink for it](Pipeline::errors).
    #[error("unhandled error: {0}; to go on, give it a sink with `Pipeline::errors`")]
    Unhandled(crate::Error),
    /// The system or the feeder has failed.
    #[error(transparent)]
    Flow(#[from] FlowError),
}

impl ConnectError {
    /// The error of a source or a sink with this name.
    pub fn new(name: impl Display, problem: impl Display) -> Self {
        Self::Connector { name: name.to_string(), problem: problem.to_string() }
    }
}

/// Something whose methods block, and so must stay off the runtime's threads.
struct Blocking<T>(Arc<Mutex<T>>);

impl<T: Send + 'static> Blocking<T> {
    fn new(value: T) -> Self {
        Self(Arc::new(Mutex::new(value)))
    }

    #[allow(clippy::disallowed_methods, reason = "files and brokers are not simulated")]
    async fn call<R: Send + 'static>(
        &self,
        method: impl FnOnce(&mut T) -> Result<R, ConnectError> + Send + 'static,
    ) -> Result<R, ConnectError> {
        let value = self.0.clone();
        let outcome = tokio::task::spawn_blocking(move || method(&mut lock(&value))).await;
        outcome.map_err(|panic| ConnectError::new("a source or sink", panic))?
    }
}
