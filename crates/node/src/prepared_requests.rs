//! Explains and runs prepared queries on a server's state: inline if that is quick, otherwise on another thread.
//!
//! These requests are not questions: they never wait for a change, and each gets an order of its own. A client agent
//! forwards them.

use std::sync::Arc;

use quorate_state::{Index, PreparedQuery};

use crate::error::Refusal;
use crate::freshness::{Consistency, Freshness};
use crate::handle::Handle;
use crate::prepared::Execute;
use crate::question::{Answer, Execution, Indexed, is_health_long};
use crate::request::{Answered, Reply};
use crate::view::View;

/// The index of these answers, as in Consul. There is no waiting for the next one.
const INDEX: Index = 1;

impl Handle {
    pub(crate) async fn explain(&self, name: &str, consistency: Consistency) -> Result<Reply, Refusal> {
        let freshness = self.ready(consistency).await?;
        let query = self.resolve_query(name).await?;
        Ok(self.unshared(Answer::Queries(query.into_iter().collect()), freshness))
    }

    pub(crate) async fn execute(&self, execute: &Execute, consistency: Consistency) -> Result<Reply, Refusal> {
        let freshness = self.ready(consistency).await?;
        let Some(query) = self.resolve_query(&execute.name).await? else {
            return Ok(self.unshared(Answer::Execution(None), freshness));
        };
        let is_long = is_health_long(&self.published(), &query.selector.service);
        let (there, execute, seed) = (self.clone(), execute.clone(), self.host().random.number());
        let found = self.here_or_in_turn(is_long, move || execute.run(&query, &there.snapshot(), seed)).await??;
        Ok(self.unshared(Answer::Execution(Some(Arc::new(found))), freshness))
    }

    /// Runs a prepared query on a view, and returns the content of its [`Answer::Execution`]. `None` if that takes a
    /// request: on a client agent, if it would take long, or if it fails.
    pub fn execute_now(&self, view: &View, execute: &Execute) -> Option<Option<Arc<Execution>>> {
        if !self.is_server() || self.templates().is_long(view, &execute.name) {
            return None;
        }
        match self.templates().resolve(view, &execute.name).ok()? {
            Some(query) if is_health_long(view, &query.selector.service) => None,
            Some(query) => Some(Some(Arc::new(execute.run(&query, view, self.host().random.number()).ok()?))),
            None => Some(None),
        }
    }

    async fn resolve_query(&self, name: &str) -> Result<Option<Arc<PreparedQuery>>, Refusal> {
        let is_long = self.templates().is_long(&self.published(), name);
        let (there, name) = (self.clone(), name.to_owned());
        let resolve = move || there.templates().resolve(&there.snapshot(), &name);
        self.here_or_in_turn(is_long, resolve).await?.map_err(Refusal::Other)
    }

    fn unshared(&self, answer: Answer, freshness: Freshness) -> Reply {
        let answer = Arc::new(Indexed::new(INDEX, answer).counted(self.account()));
        Reply::Answered(Answered { answer, freshness, is_shared: false, is_kept: false })
    }
}
