//! Everything that involves other datacenters.
//!
//! - The pool of all servers, and the links to them: `wan`. What operators ask of that pool: `wan_requests`.
//! - Clients' requests: to one datacenter (here), to the `primary`, or `everywhere`; prepared queries that `fail_over`.
//! - What remote servers and operators ask about the federation: `requests`, and the changes in `govern`.
//! - The leader's `duty`: it adopts the federation and runs `replication`, whose `progress` operators see.
//!
//! docs/internals/federation.md has the protocol.
//!
//! **Invariants**
//! - A server of a different datacenter may ask no more than a client agent.
//! - No commit waits for the WAN.

mod config_entries;
mod duty;
mod everywhere;
mod fail_over;
mod govern;
mod primary;
mod progress;
mod replication;
mod requests;
pub(crate) mod wan;
mod wan_requests;

pub use self::everywhere::Gathered;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use arc_swap::ArcSwapOption;
use quorate_base::metrics::Registry;
use quorate_protocol::{
    Answered, Ask, Body, BoxFuture, Call, Caller, Permissions, Refusal, Reply, Request, Served, Waiting, calls,
};
use quorate_state::{Federation, FederationOperation, Operation, State, Topic};
use tokio::time::{Instant, timeout, timeout_at};

use self::progress::Copies;
use self::wan::Wan;
use crate::acl::Acl;
use crate::local::Local;
use crate::local::workers::Workers;
use crate::membership::pool::Pool;
use crate::reads::{Parked, Reads};
use crate::role::Role;
use crate::routing::link::Link;
use crate::routing::{SharedQueries, next_try};
use crate::store::Store;

/// How long a client agent trusts that a name was not in the servers' list. Made-up DNS names then cost them little.
const NAMES_TTL: Duration = Duration::from_secs(1);

/// How long a write waits for replication. An election on either side fits in.
const REPLICATION_WAIT: Duration = Duration::from_secs(7);

/// See the module's description.
pub(crate) struct Datacenters {
    local: Arc<Local>,
    store: Arc<Store>,
    workers: Arc<Workers>,
    role: Role,
    acl: Arc<Acl>,
    reads: Arc<Reads>,
    parked: Arc<Parked>,
    pool: Arc<Pool>,
    /// `None` on a client agent, and on a server without a WAN pool.
    pub(crate) wan: Option<Arc<Wan>>,
    /// The blocking queries to other datacenters.
    pub(crate) queries: SharedQueries,
    /// On a client agent: the datacenters that the servers listed last, and when.
    names: ArcSwapOption<(Vec<Box<str>>, Instant)>,
    copies: Copies,
    /// A random id of this process, for the cursors that it gives out.
    run: OnceLock<uuid::Uuid>,
}

impl Datacenters {
    pub(crate) fn new(
        (local, store, workers): (Arc<Local>, Arc<Store>, Arc<Workers>),
        role: Role,
        acl: Arc<Acl>,
        reads: Arc<Reads>,
        parked: Arc<Parked>,
        (pool, wan): (Arc<Pool>, Option<Arc<Wan>>),
        metrics: Registry,
    ) -> Self {
        let sender = role.clone();
        let links = wan.clone();
        let queries = SharedQueries::new(role.router().clone(), workers.clone(), move |request| {
            send(&sender, links.as_deref(), request)
        });
        Self {
            local,
            store,
            workers,
            role,
            acl,
            reads,
            parked,
            pool,
            wan,
            queries,
            names: ArcSwapOption::empty(),
            copies: Copies::new(metrics),
            run: OnceLock::new(),
        }
    }

    pub(crate) fn wan(&self) -> Result<&Wan, Refusal> {
        self.wan.as_deref().ok_or(Refusal::NoPath)
    }

    /// This server's links, nearest first.
    fn links(&self) -> Vec<Arc<Link>> {
        self.wan().map(Wan::links).unwrap_or_default()
    }

    /// Has a different datacenter answer a request.
    pub(crate) async fn forward(self: &Arc<Self>, mut request: Request) -> Served {
        request.caller = self.acl.for_remote(request.caller);
        let Body::Ask(ask @ Ask { wait: Some(wait), .. }) = request.body else {
            return Served::Now(send(&self.role, self.wan.as_deref(), request).await);
        };
        let this = self.clone();
        Served::Later(Box::pin(async move {
            let _permit = this.parked.take_permit(request.client)?;
            let answered =
                this.queries.wait(request.datacenter, request.caller, Ask { wait: None, ..ask }, wait).await?;
            Ok(Reply::Answered(Answered { is_shared: true, ..answered }))
        }))
    }

    /// Has a different datacenter answer a request, and reads the reply.
    pub(crate) fn call<R>(
        self: &Arc<Self>,
        call: Call<R, impl Into<Request>>,
    ) -> impl Future<Output = Result<R, Refusal>> {
        call.via(move |request| -> BoxFuture<'_, _> {
            Box::pin(async move { self.forward(request).await.reply().await })
        })
    }

    /// This datacenter, then the others by distance. Without servers, a client agent goes by what it heard last.
    pub(crate) async fn names(&self) -> Vec<Box<str>> {
        if let Some(client) = self.role.client().filter(|client| client.router.route().target().is_some())
            && let Ok(Ok(names)) =
                timeout(client.router.timeouts().read_wait, client.router.call(calls::datacenters())).await
        {
            self.names.store(Some(Arc::new((names, Instant::now()))));
        }
        if let Some(known) = &*self.names.load() {
            return known.0.clone();
        }
        let others = self.links().into_iter().map(|link| (&*link.datacenter).into());
        std::iter::once(self.local.datacenter().into()).chain(others).collect()
    }

    /// Whether it is known without asking that there is no other datacenter of this name.
    pub(crate) fn lacks(&self, name: &str) -> bool {
        match (self.role.is_server(), self.names.load().as_deref()) {
            (true, _) => self.wan().and_then(|wan| wan.link(name)).is_err(),
            (false, Some((names, asked))) => asked.elapsed() < NAMES_TTL && !names.iter().any(|it| **it == *name),
            (false, None) => false,
        }
    }

    /// The permissions of a caller in a different datacenter.
    pub(crate) async fn permissions_in(
        self: &Arc<Self>,
        datacenter: &str,
        caller: &Caller,
    ) -> Result<Permissions, Refusal> {
        let holder = match self.call(calls::resolve().by(caller.clone()).to(datacenter)).await {
            Ok(holder) => Some(holder),
            Err(Refusal::AclsDisabled) => None,
            Err(refusal) => return Err(refusal),
        };
        self.acl.permissions_of(caller, holder).await
    }

    /// Waits until the state fulfils a condition that only these topics affect. Returns whether it did in time.
    async fn until(&self, topics: &[Topic], limit: Duration, holds: impl Fn(&State) -> bool) -> bool {
        let mut watch = self.store.watch(topics).ok();
        let deadline = Instant::now() + limit;
        while !holds(&self.store.published()) {
            match &mut watch {
                _ if Instant::now() >= deadline => return false,
                Some(watch) => drop(timeout_at(deadline, watch.changed()).await),
                None => next_try(deadline).await,
            }
        }
        true
    }

    /// The operation that makes a federation this datacenter's.
    fn adoption(&self, federation: impl Into<Arc<Federation>>) -> Operation {
        Operation::Federation(Box::new(FederationOperation::Adopt {
            datacenter: self.local.datacenter.clone(),
            incarnation: self.local.host.random.uuid(),
            federation: federation.into(),
        }))
    }
}

/// The error for a write that replication has not brought back in time.
fn not_copied(link: &Link) -> Refusal {
    Refusal::Remote(format!(
        "the change was made in the primary datacenter {:?}, but has not reached this one; see quorate operator \
         datacenters",
        link.datacenter
    ))
}

/// Sends a request towards its datacenter: over the link, or from a client agent to a server.
fn send(role: &Role, wan: Option<&Wan>, request: Request) -> Waiting {
    if let Role::Client(client) = role {
        return client.router.ask(request);
    }
    let link = wan.ok_or(Refusal::NoPath).and_then(|wan| wan.link(&request.datacenter));
    Box::pin(async move { link?.ask(request).await })
}
