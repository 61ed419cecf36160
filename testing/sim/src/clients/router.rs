//! How a client calls the cluster.

use std::time::Duration;

use quorate_protocol::{
    Answered, Ask, Body, Caller, Consistency, Outcome, Proposal, Query, Refusal, Reply, Request, Wait,
};
use quorate_state::{Operation, Response};
use tokio::time::{sleep, timeout};

use super::Accounts;
use crate::directory::{Directory, Node};

/// How long a client waits for an answer.
pub(super) const TIMEOUT: Duration = Duration::from_secs(4);

/// A client's route to the cluster.
pub struct Router {
    pub(super) directory: Directory,
    /// What all clients know together.
    pub(super) accounts: Accounts,
    random: fastrand::Rng,
}

/// The result of a write.
#[derive(Clone, Debug, PartialEq)]
pub enum Write {
    /// The state's response.
    Answered(Response),
    /// The write was not carried out and won't be.
    Refused,
    /// The write may have been carried out, or still may be.
    Unknown,
}

/// The result of any request.
pub(super) enum Sent {
    Answered(Reply),
    Refused,
    Unknown,
}

impl Router {
    /// A client whose random choices follow from `seed`.
    pub fn new(directory: Directory, accounts: Accounts, seed: u64) -> Self {
        Self { directory, accounts, random: fastrand::Rng::with_seed(seed) }
    }

    /// A router for a concurrent call.
    pub(super) fn fork(&mut self) -> Self {
        let directory = self.directory.clone();
        let accounts = self.accounts.clone();
        Self { directory, accounts, random: self.random.fork() }
    }

    /// The client's own randomness.
    pub fn random(&mut self) -> &mut fastrand::Rng {
        &mut self.random
    }

    /// Waits for a random time of up to `ms_max`.
    pub async fn pause(&mut self, ms_max: u64) {
        sleep(Duration::from_millis(self.random.u64(1..=ms_max))).await;
    }

    /// Any running node.
    pub(super) fn pick(&mut self) -> Option<Node> {
        self.random.choice(self.directory.get())
    }

    /// Sends a write to one node, once. That node may have others carry it out.
    pub async fn write(&mut self, operation: Operation) -> Write {
        match self.send(Body::Propose(Proposal { operation, term: None })).await {
            Sent::Answered(Reply::Written(response)) => {
                self.accounts.note_write();
                Write::Answered(response)
            }
            Sent::Refused => Write::Refused,
            _ => Write::Unknown,
        }
    }

    /// Sends a request to one node, once.
    pub(super) async fn send(&mut self, body: Body) -> Sent {
        let Some(node) = self.pick() else { return Sent::Refused };
        match timeout(TIMEOUT, serve(&node, body)).await {
            Ok(Some(Ok(reply))) => Sent::Answered(reply),
            Ok(Some(Err(Refusal::NotWritten(error)))) if error.outcome() == Outcome::Unchanged => Sent::Refused,
            _ => Sent::Unknown,
        }
    }

    /// Sends a question to one node, once; `None` if there is no answer.
    pub async fn ask(&mut self, query: Query, consistency: Consistency) -> Option<Answered> {
        let node = self.pick()?;
        timeout(TIMEOUT, ask(&node, query, consistency, None)).await.ok()??.ok()
    }
}

/// Sends a request to a node. `None` if its machine crashes first.
pub(super) async fn serve(node: &Node, body: Body) -> Option<Result<Reply, Refusal>> {
    serve_by(node, Caller::anonymous(), body).await
}

/// Sends a request to a node on behalf of a caller. `None` if its machine crashes first.
pub(super) async fn serve_by(node: &Node, caller: Caller, body: Body) -> Option<Result<Reply, Refusal>> {
    let handle = node.handle.clone();
    node.run(async move { handle.serve(Request::by(caller, body)).await.reply().await }).await
}

/// Asks a node a question, optionally waiting for a change. `None` if its machine crashes first.
pub async fn ask(
    node: &Node,
    query: Query,
    consistency: Consistency,
    wait: Option<Wait>,
) -> Option<Result<Answered, Refusal>> {
    let reply = serve(node, Body::Ask(Ask { query, consistency, wait, near: None })).await?;
    Some(reply.and_then(|reply| match reply {
        Reply::Answered(answered) => Ok(answered),
        other => Err(Refusal::Failed(format!("a question got the reply {other:?}"))),
    }))
}
