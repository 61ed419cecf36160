//! Answers that combine several queries. Their index is the largest of those, and a wait ends when any of them changes.

use std::sync::Arc;

use futures_util::future::select_all;
use quorate_mesh::ConfigQuery;
use quorate_protocol::{Answered, Ask, Consistency, Query, Refusal, Wait, Waiting};
use quorate_state::Index;

use crate::node::handle::Handle;

/// The most queries for one answer: four times as many as a node has ports for sidecars.
const QUERIES_MAX: usize = 1_024;

/// Makes the request for one query.
pub(super) type Sender = Box<dyn Fn(Ask) -> Waiting + Send + Sync>;

/// The queries of one request.
pub(super) struct Reads {
    node: Handle,
    sender: Sender,
    consistency: Consistency,
    near: Option<Box<str>>,
    answered: Vec<Query>,
    sent: usize,
    index: Index,
}

impl Reads {
    /// All queries are as consistent as this one.
    pub(super) fn new(node: Handle, like: &Ask, sender: Sender) -> Self {
        Self {
            node,
            sender,
            consistency: like.consistency,
            near: like.near.clone(),
            answered: Vec::new(),
            sent: 0,
            index: 0,
        }
    }

    pub(super) fn node(&self) -> &Handle {
        &self.node
    }

    /// The index of all answers so far.
    pub(super) fn index(&self) -> Index {
        self.index
    }

    pub(super) async fn ask(&mut self, query: Query) -> Result<Answered, Refusal> {
        self.sent += 1;
        if self.sent > QUERIES_MAX {
            return Err(Refusal::TooCostly(format!("the answer involves more than {QUERIES_MAX} services")));
        }
        let answered = self.send(query.clone(), None).await?;
        self.index = self.index.max(answered.answer.index);
        self.answered.push(query);
        Ok(answered)
    }

    pub(super) async fn json(&mut self, query: ConfigQuery) -> Result<Arc<str>, Refusal> {
        self.ask(query.into()).await?.content().json().cloned()
    }

    /// Waits until one of the answers changes or the time is up, and starts over.
    pub(super) async fn changed(&mut self, wait: Wait) -> Result<(), Refusal> {
        let queries = std::mem::take(&mut self.answered);
        (self.sent, self.index) = (0, 0);
        let waits: Vec<_> = queries.into_iter().map(|query| Box::pin(self.send(query, Some(wait)))).collect();
        if waits.is_empty() { Ok(()) } else { select_all(waits).await.0.map(drop) }
    }

    async fn send(&self, query: Query, wait: Option<Wait>) -> Result<Answered, Refusal> {
        (self.sender)(Ask { query, consistency: self.consistency, wait, near: self.near.clone() })
            .await?
            .into_answered()
    }
}
