//! Runs a prepared query here, and in other datacenters if it finds nothing.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use quorate_protocol::{
    Answer, Caller, Consistency, Execute, Execution, FederationRequest, Freshness, LinkState, Refusal, Reply, Request,
};
use quorate_state::{Failover, PreparedQuery, Secret};
use tokio::time::{Instant, timeout_at};

use super::Datacenters;
use crate::reads::runner;
use crate::routing::LeaderWait;
use crate::routing::link::Link;

/// After this long, a target that has not answered no longer holds up a later one that has instances.
const PREFERENCE: Duration = Duration::from_millis(1_500);

/// After this long it counts as empty. DNS clients give up after five seconds.
const TIMEOUT: Duration = Duration::from_secs(4);

/// What a target has said.
#[derive(Clone)]
enum Outcome {
    Pending,
    Failed,
    Answered(Arc<Execution>, bool, Freshness),
}

impl Outcome {
    fn has_instances(&self) -> bool {
        matches!(self, Self::Answered(found, ..) if !found.instances.is_empty())
    }
}

impl Datacenters {
    pub(crate) async fn execute(
        &self,
        caller: &Caller,
        execute: &Execute,
        consistency: Consistency,
        wait: LeaderWait,
    ) -> Result<Reply, Refusal> {
        let mut freshness = self.role.ready(consistency, wait).await?;
        let Some(query) = self.reads.resolve_query(&execute.name).await? else {
            return Ok(self.reads.executed(None, false, freshness));
        };
        let caller = runner(&query, caller);
        let permissions = self.acl.permissions_in_state(&caller).await?;
        let (mut found, mut is_filtered) = self.reads.run_query(query.clone(), execute, permissions).await?;
        if found.instances.is_empty() && query.selector.failover.is_set() {
            let failover = query.selector.failover.clone();
            let query = PreparedQuery { token: Secret::default(), ..Arc::unwrap_or_clone(query) };
            let body = FederationRequest::Execute(query.into(), execute.for_remote().into(), consistency);
            let (targets, outcomes) =
                self.ask_targets(&failover, &Request::by(self.acl.for_remote(caller), body.into())).await;
            let tried = outcomes.iter().position(Outcome::has_instances).map_or(targets.len(), |winner| winner + 1);
            // As in Consul, the last that answered counts, even if it has nothing.
            for (link, outcome) in targets.iter().zip(outcomes).take(tried) {
                if let Outcome::Answered(there, has_hidden, as_of) = outcome {
                    (found, is_filtered, freshness) = (there, is_filtered || has_hidden, as_of);
                    Arc::make_mut(&mut found).datacenter = Some(link.datacenter.clone());
                }
            }
            Arc::make_mut(&mut found).failovers = tried;
        }
        Ok(self.reads.executed(Some(found), is_filtered, freshness))
    }

    /// The nearest datacenters that are not down, then the named ones that exist; each once.
    fn targets(&self, failover: &Failover) -> Vec<Arc<Link>> {
        let links = self.links();
        let mut targets = Vec::new();
        let mut wanted = failover.nearest;
        for link in &links {
            if wanted > 0 {
                wanted -= i64::from(matches!(link.state(), LinkState::Up | LinkState::NoLeader));
                targets.push(link.clone());
            }
        }
        for link in failover.named().filter_map(|name| links.iter().find(|link| link.datacenter == name)) {
            if !targets.iter().any(|target| Arc::ptr_eq(target, link)) {
                targets.push(link.clone());
            }
        }
        targets
    }

    /// Asks all targets in parallel, until it is clear which is the first with an instance.
    async fn ask_targets(&self, failover: &Failover, request: &Request) -> (Vec<Arc<Link>>, Vec<Outcome>) {
        const LOOK: Duration = Duration::from_millis(100);
        let started = Instant::now();
        let mut asked = BTreeMap::new();
        let mut answers = FuturesUnordered::new();
        loop {
            // If one of the nearest fails meanwhile, the next takes its place.
            let targets = self.targets(failover);
            let mut outcomes = Vec::new();
            for link in targets.iter().cloned() {
                let outcome = asked.entry(link.datacenter.clone()).or_insert_with(|| {
                    answers.push(async move { (ask(&link, request).await, link) });
                    Outcome::Pending
                });
                outcomes.push(outcome.clone());
            }
            let is_open = outcomes.iter().take_while(|it| !it.has_instances()).any(|it| matches!(it, Outcome::Pending));
            let deadline = started + if outcomes.iter().any(Outcome::has_instances) { PREFERENCE } else { TIMEOUT };
            if !is_open || Instant::now() >= deadline {
                return (targets, outcomes);
            }
            if let Ok(Some((outcome, link))) = timeout_at(deadline.min(Instant::now() + LOOK), answers.next()).await {
                asked.insert(link.datacenter.clone(), outcome);
            }
        }
    }
}

async fn ask(link: &Link, request: &Request) -> Outcome {
    let reply = link.ask(request.clone().to(&link.datacenter)).await;
    if let Ok(Reply::Answered(answered)) = &reply
        && let Answer::Execution(Some(found)) = &answered.answer.answer
    {
        return Outcome::Answered(found.clone(), answered.answer.is_filtered, answered.freshness);
    }
    tracing::debug!(datacenter = link.datacenter, error = ?reply.err(), "a prepared query could not fail over");
    Outcome::Failed
}
