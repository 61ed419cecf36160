//! A client agent: a node without a state, which asks servers.
//!
//! Most requests are simply forwarded (`route`). Two kinds of queries are not:
//! - blocking queries. Identical ones share a single request to a server ([`SharedQueries`]);
//! - those about services and nodes that may be answered from an older state. The agent keeps a copy of what it was
//!   asked for (`views`) and has servers report changes (`follow`). DNS is answered from there, too.
//!
//! `contact` knows whether servers are responding.

mod contact;
mod follow;
mod lookups;
mod part;
mod route;
mod subject;
mod views;

use std::net::Ipv4Addr;
use std::sync::Arc;

use quorate_base::host::Task;
use quorate_base::metrics::Registry;
use quorate_protocol::{ProposeError, ReadError, Request};
use tokio::sync::mpsc;
use tokio::time::Instant;

use self::contact::Contact;
pub(crate) use self::lookups::Lookups;
pub(crate) use self::part::Part;
use self::route::ToServers;
pub use self::subject::Subject;
#[cfg(test)]
pub(crate) use self::views::VIEWS_MAX;
use self::views::Views;
pub(crate) use self::views::{Known, ViewKey};
use crate::local::Local;
use crate::local::workers::Workers;
use crate::routing::throttle::RequestRate;
use crate::routing::{LeaderWait, Links, Marks, Route as _, Router, SharedQueries, next_try};
use crate::store::Store;

/// See the module's description.
pub(crate) struct Client {
    store: Arc<Store>,
    workers: Arc<Workers>,
    route: Arc<ToServers>,
    pub(crate) router: Arc<Router>,
    /// This agent's own queries.
    pub(crate) queries: SharedQueries,
    /// The blocking queries of programs, which must not take the room of its own.
    pub(crate) watches: SharedQueries,
    pub(crate) views: Views,
    pub(crate) lookups: Lookups,
    /// Spawns tasks on the node's runtime regardless of the calling thread, because the DNS runtime may stop first.
    tasks: mpsc::UnboundedSender<Task>,
}

impl Client {
    /// Starts a client agent on the current runtime.
    pub(crate) fn start(
        local: Arc<Local>,
        store: Arc<Store>,
        workers: Arc<Workers>,
        links: Links,
        rate: Option<RequestRate>,
        registry: &Registry,
    ) -> Arc<Self> {
        // Each task is short, or belongs to a view, whose number is limited.
        let (tasks, mut wanted) = mpsc::unbounded_channel::<Task>();
        let host = local.host.clone();
        local.host.spawn(async move {
            while let Some(task) = wanted.recv().await {
                host.spawn(task);
            }
        });
        let (route, outages) = ToServers::new(links.peers.clone(), rate, registry);
        let router = Arc::new(Router::new(local.clone(), route.clone(), links));
        local.host.spawn(route::reconnect(Arc::downgrade(&route), Arc::downgrade(&router), outages));
        let sender = router.clone();
        let queries = SharedQueries::new(router.clone(), workers.clone(), move |request| sender.ask(request));
        let sender = router.clone();
        // A shared query has no single client, so it counts as a program's on this host.
        let send = move |request| sender.ask(Request { client: Some(Ipv4Addr::LOCALHOST.into()), ..request });
        let watches = SharedQueries::new(router.clone(), workers.clone(), send);
        let (views, lookups) = Default::default();
        Arc::new(Self { store, workers, route, router, queries, watches, views, lookups, tasks })
    }

    pub(crate) fn contact(&self) -> &Contact {
        &self.route.contact
    }

    pub(crate) fn marks(&self) -> &Marks {
        &self.route.marks
    }

    /// The error for a read that this agent can't answer. It names a server to ask, if there is one.
    pub(crate) fn no_state(&self) -> ReadError {
        self.route.no_state()
    }

    /// The error for a write that can't be forwarded. Waits briefly for a server to be found.
    pub(crate) async fn not_leader(&self, wait: LeaderWait) -> ProposeError {
        self.store.metrics.proposals.increment();
        let deadline = self.router.deadline(Instant::now(), wait);
        loop {
            match self.route.target() {
                None if Instant::now() < deadline => next_try(deadline).await,
                leader => return ProposeError::NotLeader { leader },
            }
        }
    }

    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        // An error means that the node has stopped.
        let _ = self.tasks.send(Box::pin(task));
    }
}
