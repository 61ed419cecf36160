//! Explains and runs prepared queries on a server's state: inline if that is quick, otherwise on another thread.
//!
//! Unlike a `Query`, these requests never wait for a change, and each gets an order of its own. A client agent
//! forwards them. A name is first resolved to a query ([`Templates::resolve`]), which then selects and orders the
//! instances of a service ([`Execute::run`]). Failing over is up to `datacenters`.

mod effective;
mod interpolate;
mod templates;

use std::sync::Arc;

use quorate_protocol::{
    AclFilter, Answer, Answered, Caller, Consistency, Execute, Execution, Freshness, Indexed, Instance, Permissions,
    Refusal, Reply, is_health_long,
};
use quorate_state::{Index, PreparedQuery, State};

pub use self::templates::Templates;
use super::{Reads, View};
use crate::routing::LeaderWait;

/// The index of these answers, as in Consul. There is no waiting for the next one.
const INDEX: Index = 1;

impl Reads {
    /// Returns a query that a client wants to store, unless a part of it can't work. The state doesn't check that.
    pub async fn try_template(self: &Arc<Self>, query: Box<PreparedQuery>) -> Result<Box<PreparedQuery>, Refusal> {
        effective::check(&query).map_err(|problem| Refusal::Rejected(format!("Invalid prepared query: {problem}")))?;
        if !query.is_template() {
            return Ok(query);
        }
        let reads = self.clone();
        let tried = self.workers.run(move || reads.templates.check_new(&query).map(|()| query)).await?;
        tried.map_err(|reason| Refusal::Rejected(format!("raft apply failed: failed compiling template: {reason}")))
    }

    pub(crate) async fn explain(
        self: &Arc<Self>,
        permissions: &Permissions,
        name: &str,
        consistency: Consistency,
        wait: LeaderWait,
    ) -> Result<Reply, Refusal> {
        let freshness = self.role.ready(consistency, wait).await?;
        let query = self.resolve_query(name).await?;
        let acl_filter = AclFilter::new(permissions);
        if query.as_ref().is_some_and(|query| !acl_filter.query(query)) {
            return Err(Refusal::denied_without_reason());
        }
        let queries = query.iter().map(|query| acl_filter.redacted_query(query)).collect();
        Ok(self.unshared(Indexed::new(INDEX, Answer::Queries(queries)), freshness))
    }

    /// Runs a query on this datacenter's state, which must be fresh enough. Also says whether instances were left out.
    pub(crate) async fn run_query(
        &self,
        query: Arc<PreparedQuery>,
        execute: &Execute,
        permissions: Permissions,
    ) -> Result<(Arc<Execution>, bool), Refusal> {
        let state = self.store.snapshot();
        let is_long = is_health_long(&state, execute.reach(&query), &query.selector.service);
        let execute = execute.clone();
        let seed = self.local.host.random.number();
        let run = move || run(&execute, &query, &state, seed, &permissions);
        self.workers.run_if_long(is_long, run).await?
    }

    /// The reply with what a query has found; `None` if there is no such query.
    pub(crate) fn executed(&self, found: Option<Arc<Execution>>, is_filtered: bool, freshness: Freshness) -> Reply {
        self.unshared(Indexed::new(INDEX, Answer::Execution(found)).filtered(is_filtered), freshness)
    }

    /// Runs a prepared query on a view, and returns the content of its [`Answer::Execution`]. `None` if that takes a
    /// request: on a client agent, if it would take long, or if it fails or fails over.
    pub fn execute_now(&self, view: &View, execute: &Execute) -> Option<Option<Arc<Execution>>> {
        if !view.is_whole() || self.templates.is_long(view, &execute.name) {
            return None;
        }
        match self.templates.resolve(view, &execute.name).ok()? {
            Some(query) if is_health_long(view, execute.reach(&query), &query.selector.service) => None,
            Some(query) => {
                let permissions = self.acl.permissions_now(&runner(&query, view.caller()))?.ok()?;
                let (found, _) = run(execute, &query, view, self.local.host.random.number(), &permissions).ok()?;
                (!found.instances.is_empty() || !query.selector.failover.is_set()).then_some(Some(found))
            }
            None => Some(None),
        }
    }

    pub(crate) async fn resolve_query(self: &Arc<Self>, name: &str) -> Result<Option<Arc<PreparedQuery>>, Refusal> {
        let state = self.store.snapshot();
        let is_long = self.templates.is_long(&state, name);
        let there = self.clone();
        let name = name.to_owned();
        let resolve = move || there.templates.resolve(&state, &name);
        self.workers.run_if_long(is_long, resolve).await?.map_err(Refusal::rejected)
    }

    fn unshared(&self, answer: Indexed, freshness: Freshness) -> Reply {
        Reply::Answered(Answered::new(Arc::new(answer.counted(self.workers.account())), freshness))
    }
}

/// Whose permissions a query runs with: those of its own token, if it has one.
pub(crate) fn runner(query: &PreparedQuery, caller: &Caller) -> Caller {
    Caller::with_token(&query.token.exposed).or_else(|| caller.clone())
}

/// Runs a query, and says whether to report that instances were left out.
fn run(
    execute: &Execute,
    query: &PreparedQuery,
    state: &State,
    seed: u64,
    permissions: &Permissions,
) -> Result<(Arc<Execution>, bool), Refusal> {
    let acl_filter = AclFilter::new(permissions);
    let found = execute.run(query, state, seed, |it: &Instance| acl_filter.instance(&it.node, &it.service))?;
    Ok((Arc::new(found), acl_filter.is_filtered()))
}
