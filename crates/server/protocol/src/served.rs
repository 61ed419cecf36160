//! The outcome of serving a request.

use quorate_consensus::BoxFuture;
use quorate_state::Response;

use crate::error::Refusal;
use crate::request::Reply;

/// The outcome of serving a request.
pub enum Served {
    /// It is answered.
    Now(Result<Reply, Refusal>),
    /// The answer may take minutes.
    Later(Waiting),
}

/// The reply to a request that waits. Dropping it ends the wait.
pub type Waiting = BoxFuture<'static, Result<Reply, Refusal>>;

impl Served {
    /// The reply, once it is ready.
    pub async fn reply(self) -> Result<Reply, Refusal> {
        match self {
            Self::Now(reply) => reply,
            Self::Later(waiting) => waiting.await,
        }
    }
}

/// Fails unless a write without a result was carried out.
pub fn done(response: Response) -> Result<(), Refusal> {
    match response {
        Response::Done => Ok(()),
        Response::Refused(refusal) => Err(Refusal::Rejected(refusal.to_string())),
        other => Err(unexpected(&other)),
    }
}

/// The error for a response from the state that doesn't match the command.
pub fn unexpected(response: &Response) -> Refusal {
    tracing::error!(?response, "the state gave an answer that does not belong to the command");
    Refusal::Failed("the state gave an answer that does not belong to the request".to_owned())
}
