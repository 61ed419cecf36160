//! Why a message was not delivered.

/// Why a message was not delivered. Each is counted, and published as a [`DeadLetter`](crate::DeadLetter).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, thiserror::Error)]
#[non_exhaustive]
pub enum SendError {
    /// The actor has stopped, is about to, or never existed.
    #[error("the actor has stopped, or does not exist")]
    Stopped,
    /// There was no room, and the sender did not wait for it.
    #[error("the mailbox is full")]
    Full,
    /// A newer message took its place in a full mailbox.
    #[error("a newer message took its place in the mailbox")]
    Displaced,
    /// A middleware dropped it.
    #[error("a middleware refused the message")]
    Refused,
    /// A router has no routees, or no member of the cluster hosts the kind.
    #[error("there is no actor to take the message")]
    NoRoute,
    /// The node can't be reached, or is blocked. The message has not left this node.
    #[error("the node can't be reached")]
    Unreachable,
    /// The connection broke after the message was written, or the member that had it was evicted. It may have arrived.
    #[error("the connection was lost, and the message may or may not have arrived")]
    ConnectionLost,
    /// It can't be serialized.
    #[error("the message can't be encoded")]
    Unencodable,
    /// The receiver does not know its type, or its bytes are wrong.
    #[error("the receiver can't decode the message")]
    Undecodable,
    /// It is larger than the connection allows.
    #[error("the message is too large")]
    TooLarge,
    /// The sender and the receiver were [waiting for each other](crate::Mailbox#cycles), and the mailbox could grow no more.
    #[error("actors are waiting for each other, and the mailbox can't grow any further")]
    Deadlock,
    /// The handler returned an error or panicked, maybe after a part of its work. Only a dead letter has this reason.
    #[error("the actor failed on the message")]
    Failed,
}

impl SendError {
    /// Its name in metrics.
    pub fn name(self) -> &'static str {
        match self {
            Self::Stopped => "stopped",
            Self::Full => "full",
            Self::Displaced => "displaced",
            Self::Refused => "refused",
            Self::NoRoute => "no_route",
            Self::Unreachable => "unreachable",
            Self::ConnectionLost => "connection_lost",
            Self::Unencodable => "unencodable",
            Self::Undecodable => "undecodable",
            Self::TooLarge => "too_large",
            Self::Deadlock => "deadlock",
            Self::Failed => "failed",
        }
    }
}
