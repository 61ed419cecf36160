//! What others answer to a query of this member.

use bytes::Bytes;
use tokio::sync::mpsc;

use crate::pool::QueryId;
use crate::wire::message::Name;

/// The most answers to a query that wait to be taken. More are lost and counted.
pub(super) const ANSWERS_WAITING_MAX: usize = 8_192;

/// What a member says to a query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Response {
    /// It has received the query.
    Received(Name),
    /// It answers.
    Answered(Name, Bytes),
}

/// The answers to a query, as they come.
#[derive(Debug)]
pub struct Responses {
    pub(super) query: QueryId,
    pub(super) receiver: mpsc::Receiver<Response>,
}

impl Responses {
    /// Waits for the next one; `None` when the time for answers is over.
    pub async fn next(&mut self) -> Option<Response> {
        self.receiver.recv().await
    }
}
