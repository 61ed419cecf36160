//! Why a call failed, and whether the request may have been carried out all the same.

/// Whether a request that failed may have been carried out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It was not, and won't be.
    NotTaken,
    /// It may have been, or still may be.
    Unknown,
}

/// Why a call was not answered.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// There is no connection to the node. Nothing was sent.
    #[error("{0}")]
    Unreachable(#[from] DialError),
    /// A local limit, named in the text, was reached. Nothing was sent; try again later.
    #[error("{0}")]
    Busy(String),
    /// The request is too long. Nothing was sent.
    #[error("the request has {bytes} bytes, and the limit is {limit}")]
    TooLong { bytes: usize, limit: usize },
    /// The node gave a reason instead of an answer.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The deadline passed.
    #[error("no answer in time{}", suffix(*.outcome))]
    TimedOut {
        /// `NotTaken` if part of the request was never sent.
        outcome: Outcome,
    },
    /// The connection ended before the answer came.
    #[error("the connection was lost: {reason}{}", suffix(*.outcome))]
    Lost {
        /// Why it ended.
        reason: String,
        /// `NotTaken` if part of the request was never sent.
        outcome: Outcome,
    },
}

fn suffix(outcome: Outcome) -> &'static str {
    match outcome {
        Outcome::NotTaken => "; the request was not sent",
        Outcome::Unknown => "; the request may have been carried out",
    }
}

impl CallError {
    /// Whether the request may have been carried out.
    pub fn outcome(&self) -> Outcome {
        match self {
            Self::Unreachable(_) | Self::Busy(_) | Self::TooLong { .. } => Outcome::NotTaken,
            Self::Refused(refusal) => refusal.outcome(),
            Self::TimedOut { outcome } | Self::Lost { outcome, .. } => *outcome,
        }
    }
}

/// What a node says instead of an answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// A limit is reached, which the text names. Nothing was done; try again later.
    #[error("{0}")]
    Busy(String),
    /// The node won't do it, for this reason. Nothing was done.
    #[error("{0}")]
    Refused(String),
    /// The request may have been carried out, but there is no answer, for this reason.
    #[error("{0}")]
    Unanswered(String),
}

impl Refusal {
    /// Whether the request may have been carried out.
    pub fn outcome(&self) -> Outcome {
        match self {
            Self::Busy(_) | Self::Refused(_) => Outcome::NotTaken,
            Self::Unanswered(_) => Outcome::Unknown,
        }
    }
}

/// Why a server turns a caller away. The message is sent to the caller, and logged.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Denial(pub String);

impl From<String> for Denial {
    fn from(message: String) -> Self {
        Self(message)
    }
}

impl From<&str> for Denial {
    fn from(message: &str) -> Self {
        Self(message.to_owned())
    }
}

/// Why there is no connection to a node.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{address}: {problem}")]
pub struct DialError {
    /// The address as it was given.
    pub address: String,
    /// What went wrong.
    pub problem: DialProblem,
}

/// What went wrong when connecting to a node.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DialProblem {
    /// The address has no port, or its name is unknown.
    #[error("the address can't be resolved: {0}")]
    Unresolved(String),
    /// The machine is up, but nothing listens on the port.
    #[error("nothing listens there (connection refused)")]
    NobodyListens,
    /// No connection, for a different reason.
    #[error("can't connect: {0}")]
    Unreachable(String),
    /// Something listens, but it did not answer as a node does.
    #[error("the connection failed before it was ready: {0}")]
    NotGreeted(String),
    /// The other side refused the connection and said why.
    #[error("the connection was refused: {0}")]
    Denied(String),
    /// TLS failed.
    #[error("TLS failed: {0}")]
    Tls(String),
    /// This node makes no calls, because the others would take them for those of a different node.
    #[error("a different node has this node's id")]
    Duplicate,
    /// A different node answered.
    #[error("{found} answered instead of {wanted}")]
    WrongNode {
        /// Who answered.
        found: String,
        /// Who was called.
        wanted: String,
    },
}
