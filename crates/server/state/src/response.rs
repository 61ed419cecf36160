//! What the state answers to commands.

use std::sync::Arc;

use crate::quote;
use crate::{AclEntry, Check, Key, KeyEntry, Node, Service, SessionId};

/// The answer to a command.
#[derive(Clone, Debug, PartialEq)]
pub enum Response {
    /// The command was carried out.
    Done,
    /// Whether a conditional write was carried out.
    Flag(bool),
    /// The session was created.
    Session(SessionId),
    /// The transaction was carried out with these results, or failed with these errors and changed nothing.
    Txn(Result<Vec<TxnResult>, Vec<TxnError>>),
    /// This entry was written. Its links have their names.
    Acl(AclEntry),
    /// The command was refused and changed nothing.
    Refused(Refusal),
}

/// The result of one step of a transaction.
#[derive(Clone, Debug, PartialEq)]
pub enum TxnResult {
    /// A key with its entry. Results of writes leave out the value.
    Key(Key, Arc<KeyEntry>, ValueShown),
    Node(Arc<Node>),
    Service(Arc<Service>),
    Check(Arc<Check>),
}

/// Whether a result includes the value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ValueShown {
    /// Yes, because the value was read.
    Yes,
    /// No, because the value was written: the client knows it.
    No,
}

/// Why a step of a transaction failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TxnError {
    /// Which step, counted from 0.
    pub operation: usize,
    /// Why, worded as clients expect.
    pub reason: String,
}

/// Why a command was refused. Clients match on these texts, which are Consul's.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// A lock verb named a session that doesn't exist.
    #[error("invalid session {}", quote(.0))]
    InvalidSession(String),
    /// Only the primary datacenter may write this.
    #[error("this datacenter is not the primary")]
    NotPrimary,
    /// The data is at Consul's servers, or on its way there.
    #[error("these servers take no writes in this phase of the migration")]
    Fenced,
    /// A [premise](crate::Premise) no longer holds.
    #[error("other writes kept changing what this one replaces; nothing was written, so try again")]
    Outdated,
    /// Any other reason, worded as clients expect.
    #[error("{0}")]
    Invalid(String),
}

impl From<String> for Refusal {
    fn from(message: String) -> Self {
        Self::Invalid(message)
    }
}

impl From<&str> for Refusal {
    fn from(message: &str) -> Self {
        Self::Invalid(message.to_owned())
    }
}
