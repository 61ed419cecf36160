//! What can be asked, and how it can fail. Requests travel to the leader as JSON under these names.

use std::fmt::Display;

use hyper::StatusCode;
use quorate_failover::Error;
use quorate_topology::InstanceKey;
use serde::{Deserialize, Serialize};

/// What a call starts with, before the JSON of `[who, request]`.
pub(crate) const MARK: &[u8] = b"v1 ";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Request {
    /// Reads what the leader knows.
    Read(Read),
    /// Says what a change would do.
    Plan(Change),
    /// Begins a change, if its plan still has this id.
    Begin(Change, String),
    /// Says how far the change with this id has got.
    Operation(String),
    /// Acknowledges the recovery with this id, with a comment.
    Acknowledge(u64, String),
}

/// A request whose last answer is still of use when there is no leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Read {
    /// All clusters.
    Clusters,
    /// The cluster with this alias.
    Cluster(String),
    /// The latest recoveries.
    Recoveries {
        /// Only those of the cluster with this alias.
        cluster: Option<String>,
        /// Only those with a lower id.
        before: Option<u64>,
    },
    /// The recovery with this id.
    Recovery(u64),
}

/// A change that has a plan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Moves the first server below the second.
    Move(InstanceKey, InstanceKey),
    /// Makes this server, or the best replica, the primary of the cluster with this alias.
    Takeover(String, Option<InstanceKey>),
}

/// Why a request has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    pub status: StatusCode,
    /// The reason, for the client.
    pub text: String,
}

impl Failure {
    pub(super) fn new(status: StatusCode, text: impl Display) -> Self {
        Self { status, text: text.to_string() }
    }

    pub(super) fn unknown(what: &str, name: impl Display) -> Self {
        Self::new(StatusCode::NOT_FOUND, format_args!("there is no {what} {name}"))
    }

    pub(super) fn unavailable(text: impl Display) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, text)
    }

    /// For a change whose fate is unknown.
    pub(super) fn uncertain(reason: impl Display) -> Self {
        Self::unavailable(format_args!("{reason}; the change may still take place"))
    }

    /// For a change that has not begun. Until then, database servers are only probed.
    pub(super) fn not_begun(error: Error) -> Self {
        match error {
            Error::Refused(_) | Error::Database { .. } => Self::new(StatusCode::CONFLICT, error),
            Error::Cluster(_) => Self::uncertain(error),
        }
    }
}
