//! Responses to this member's queries.

use tokio::sync::mpsc;

use crate::pool::{QueryId, Response};

/// The maximum number of buffered answers per query. Any more are dropped and counted. Each of 10,000 members may
/// send an ack and an answer at the same moment.
pub(super) const ANSWERS_WAITING_MAX: usize = 32_768;

/// The answers to a query, as they come.
#[derive(Debug)]
pub struct Responses {
    pub(super) query: QueryId,
    pub(super) receiver: mpsc::Receiver<Response>,
}

impl Responses {
    /// Waits for the next response; `None` once the query has timed out.
    pub async fn next(&mut self) -> Option<Response> {
        self.receiver.recv().await
    }
}
