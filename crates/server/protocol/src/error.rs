//! Why a node did not do what it was asked. Each write error says whether the state may have changed.

use quorate_archive::ArchiveError;
use quorate_base::account::NoRoom;
pub use quorate_consensus::Outcome;
use quorate_consensus::{Member, NodeId};
use quorate_mesh::InvalidEntry;

use crate::codec::NeedsNewerFormat;
use crate::invalid::InvalidRequest;

/// The accessor that Consul gives a token that nobody could confirm.
pub(crate) const UNCONFIRMED: &str = "primary-dc-down";

/// Why a write was not answered by the state.
pub use quorate_consensus::ProposeError;

/// Why a query can't be answered now.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// No leader was found in time.
    #[error("No cluster leader")]
    NoLeader,
    /// Only the leader may answer, and that is a different server.
    #[error("this server is not the leader; the leader is {} at {}", leader.1.name, leader.1.address)]
    NotLeader { leader: (NodeId, Member) },
    /// Too many queries are waiting.
    #[error(transparent)]
    TooManyWatches(#[from] TooManyWatches),
    /// The server has stopped.
    #[error("the server has stopped: {0}")]
    Stopped(String),
}

/// Why a request was not answered. The kind decides what callers do, and the HTTP status. The text is only for people.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The request is for a datacenter that is not known here.
    #[error("No path to datacenter")]
    NoPath,
    /// A different datacenter did not answer. No local server would do better.
    #[error("{0}")]
    Remote(String),
    /// Too many requests are in flight to a datacenter. Nothing was sent.
    #[error("{0}")]
    LinkBusy(String),
    /// Only the primary datacenter may do this. Nothing was changed.
    #[error(
        "the primary datacenter is moving, or the datacenters disagree on primary_datacenter; see quorate operator \
         datacenters"
    )]
    NotPrimary,
    /// The state did not answer the operation. The error says whether it may still have been carried out.
    #[error(transparent)]
    NotWritten(#[from] ProposeError),
    /// The query can't be answered now.
    #[error(transparent)]
    NotRead(#[from] ReadError),
    /// The query's filter is invalid.
    #[error("{0}")]
    Filter(String),
    /// This client, or all clients together, already hold as much of the server's memory as they may.
    #[error(transparent)]
    NoRoom(#[from] NoRoom),
    /// Too many expensive requests are waiting.
    #[error(transparent)]
    Busy(#[from] Busy),
    /// Answering the query would take more work than a single query may cost.
    #[error("{0}")]
    TooCostly(String),
    /// The caller's token is unknown, or lacks a permission. Nothing was changed.
    #[error(transparent)]
    Denied(Denial),
    /// The request is about ACLs, which are switched off.
    #[error("ACL support disabled")]
    AclsDisabled,
    /// The server has no service identities. Clients look for these words, which are Consul's.
    #[error("Connect must be enabled in order to use this endpoint")]
    ConnectDisabled,
    /// The request could not be sent or stored, because some server is of the previous release.
    #[error("{0}")]
    NeedsNewerFormat(String),
    /// Consul's servers can't do this.
    #[error("{0}")]
    NeedsOwnServers(String),
    /// The service or check doesn't exist, and the caller may not write its node.
    #[error("{0}")]
    NothingToRemove(String),
    /// A server has the answer, but it doesn't fit into a message.
    #[error("{0}")]
    Unsendable(String),
    /// The request is over a rate limit. Nothing was changed.
    #[error(transparent)]
    RateLimited(RateLimited),
    /// The request is wrong.
    #[error("{0}")]
    Invalid(String),
    /// What the request names doesn't exist.
    #[error("{0}")]
    NotFound(String),
    /// The cluster's state or settings don't allow the request now.
    #[error("{0}")]
    Conflict(String),
    /// One of the last three, for a request that Consul has too. Consul doesn't tell them apart, and its clients expect
    /// the status 500. Errors that Consul or release 0.1.3 send as mere text count as this.
    #[error("{0}")]
    Rejected(String),
    /// A call of Consul sets a field that our servers don't know.
    #[error("Quorate's servers do not support the field {0:?} in this request")]
    UnknownField(String),
    /// The request may be right, but something that it depends on has failed or is not ready.
    #[error("{0}")]
    Failed(String),
}

/// Why a caller was denied. Clients look for the first words, which are Consul's.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Denial {
    /// The token doesn't exist or has expired.
    #[error("ACL not found")]
    UnknownToken,
    /// A permission is lacking only because nobody could confirm the token. That may pass at any moment.
    #[error("{0}")]
    UnconfirmedToken(String),
    /// Any other reason.
    #[error("{0}")]
    Other(String),
}

/// What to do about a request that is over a rate limit. Clients look for these words, which are Consul's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RateLimited {
    /// A different server may accept it.
    #[error("rate limit exceeded, try again later or against a different server")]
    RetryElsewhere,
    /// It is a write, and the leader has refused it.
    #[error("rate limit exceeded for operation that can only be performed by the leader, try again later")]
    RetryLater,
    /// It is over this client agent's `rpc_rate`, and was not sent.
    #[error("RPC rate limit exceeded")]
    AtAgent,
}

impl Denial {
    /// The denial that Consul, or release 0.1.3, has sent as text.
    pub fn from_text(text: String) -> Self {
        if text == Self::UnknownToken.to_string() {
            Self::UnknownToken
        } else if text.contains(&format!("AccessorID '{UNCONFIRMED}'")) {
            Self::UnconfirmedToken(text)
        } else {
            Self::Other(text)
        }
    }

    /// Rewrites the message, and keeps whether the denial may pass.
    pub fn reworded(self, reword: impl FnOnce(&Self) -> String) -> Self {
        match self {
            Self::UnconfirmedToken(_) => Self::UnconfirmedToken(reword(&self)),
            Self::UnknownToken | Self::Other(_) => Self::Other(reword(&self)),
        }
    }
}

impl Refusal {
    /// The error for a caller that lacks a permission.
    pub fn denied(reason: impl std::fmt::Display) -> Self {
        Self::Denied(Denial::Other(format!("Permission denied: {reason}")))
    }

    /// Denies without a reason, where that would give away a name that the caller may not see.
    pub fn denied_without_reason() -> Self {
        Self::Denied(Denial::Other("Permission denied".to_owned()))
    }

    /// The error for a token that doesn't exist or has expired.
    pub fn unknown_token() -> Self {
        Self::Denied(Denial::UnknownToken)
    }

    /// Whether the caller was denied, and would be denied again.
    pub fn is_lasting_denial(&self) -> bool {
        matches!(self, Self::Denied(Denial::UnknownToken | Denial::Other(_)))
    }

    /// The error for removing a service or a check that doesn't exist, by a caller that may not write its node.
    pub fn nothing_to_remove(kind: &str, id: &str) -> Self {
        Self::NothingToRemove(format!("Unknown {kind} ID '{id}'"))
    }

    /// The error for something that Consul's servers can't do.
    pub fn needs_own_servers(what: impl std::fmt::Display) -> Self {
        Self::NeedsOwnServers(format!("{what} needs Quorate's servers, and this agent uses Consul's"))
    }

    /// The error for a subscription at Consul's servers, after which callers use blocking queries.
    pub fn no_change_feed() -> Self {
        Self::NeedsOwnServers("Consul's servers have no change feed".to_owned())
    }

    /// Rejects a request with the message of a different error.
    pub fn rejected(reason: impl std::fmt::Display) -> Self {
        Self::Rejected(reason.to_string())
    }

    /// Gives a rejection its precise kind, where a request that Consul lacks has run into a check for both.
    pub fn rejected_as(self, kind: fn(String) -> Self) -> Self {
        if let Self::Rejected(reason) = self { kind(reason) } else { self }
    }

    /// The error of a node that runs without gossip.
    pub fn no_pool() -> Self {
        Self::Failed("this agent has no gossip pool".to_owned())
    }

    /// The error for a reply of the wrong kind. It is not logged, because it may hold keys.
    #[cold]
    pub fn wrong_reply() -> Self {
        Self::Failed("a server gave an answer that does not belong to the request".to_owned())
    }

    /// The error while the node is shutting down.
    pub fn stopping() -> Self {
        Self::NotRead(ReadError::Stopped("it is shutting down".to_owned()))
    }
}

impl From<InvalidRequest> for Refusal {
    fn from(InvalidRequest(reason): InvalidRequest) -> Self {
        Self::Rejected(reason)
    }
}

impl From<InvalidEntry> for Refusal {
    fn from(InvalidEntry(reason): InvalidEntry) -> Self {
        Self::Rejected(reason)
    }
}

impl From<NeedsNewerFormat> for Refusal {
    fn from(error: NeedsNewerFormat) -> Self {
        Self::NeedsNewerFormat(error.to_string())
    }
}

impl From<quorate_state::Refusal> for Refusal {
    fn from(refusal: quorate_state::Refusal) -> Self {
        if refusal == quorate_state::Refusal::NotPrimary {
            Self::NotPrimary
        } else {
            Self::Rejected(refusal.to_string())
        }
    }
}

impl From<TooManyWatches> for Refusal {
    fn from(error: TooManyWatches) -> Self {
        Self::NotRead(error.into())
    }
}

/// Why a restore failed. The state is unchanged unless the error of a proposal says otherwise.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RestoreError {
    /// The archive can't be restored.
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    /// The archive is longer than the limit.
    #[error("the snapshot takes more than {limit} bytes of memory, which is the limit for a restore")]
    TooLarge { limit: u64 },
    /// One of its steps was not committed.
    #[error(transparent)]
    Propose(#[from] Refusal),
    /// The state refused a step, because a different restore interfered.
    #[error("the restore was interrupted: {0}")]
    Refused(String),
    /// It is not known to be this cluster's snapshot, and would replace data.
    #[error(
        "{0}, and this cluster has data; nothing was changed. To see what a restore would change, run quorate snapshot \
         restore -dry-run. To go ahead, use -force, or ?force in the API"
    )]
    Foreign(String),
}

/// Too many requests are waiting for a permit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{limit} expensive requests are already waiting, which is the limit; try again later")]
pub struct Busy {
    pub limit: usize,
}

/// The node's watch limit has been reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{limit} requests are already waiting for changes, which is the limit")]
pub struct TooManyWatches {
    pub limit: usize,
}

impl From<quorate_consensus::ReadError> for ReadError {
    fn from(error: quorate_consensus::ReadError) -> Self {
        match error {
            quorate_consensus::ReadError::Stopped { reason } => Self::Stopped(reason),
            // The next attempt checks this again.
            quorate_consensus::ReadError::NotLeader { .. }
            | quorate_consensus::ReadError::Unconfirmed
            | quorate_consensus::ReadError::Behind { .. } => Self::NoLeader,
        }
    }
}
