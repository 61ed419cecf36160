//! A node: its parts, and which of them answers which request.

mod encoded;
mod standby;

use std::sync::Arc;

use quorate_consensus::BoxFuture;
use quorate_protocol::{
    AclRequest, Archive, Ask, Body, Caller, Consistency, ForeignServers, ReadError, Refusal, Reply, Request, Served,
    Status, StatusFreshness,
};
use tokio::time::Instant;

pub use self::encoded::Asker;
pub(crate) use self::encoded::{read_request, serve_archive, serve_bytes, serve_pull};
use crate::acl::{Acl, AclWriter};
use crate::ca::Ca;
use crate::config_entries::ConfigWriter;
use crate::datacenters::{Datacenters, may_need_primary};
use crate::leader::LeaderState;
use crate::limits::Limiter;
use crate::local::Local;
use crate::pool::{Pool, acts_on_all_members};
use crate::reads::{Parked, Reads};
use crate::role::Role;
use crate::route::{LeaderWait, next_try};
use crate::service_ca::ServiceIssuer;
use crate::store::Store;
use crate::workers::Workers;
use crate::writes::Writes;

/// The parts of a running node. Each is built from those above it in this list, and knows nothing of the rest.
pub(crate) struct Node {
    pub(crate) local: Arc<Local>,
    pub(crate) store: Arc<Store>,
    pub(crate) workers: Arc<Workers>,
    pub(crate) role: Role,
    pub(crate) acl: Arc<Acl>,
    pub(crate) acl_writer: AclWriter,
    pub(crate) limiter: Limiter,
    pub(crate) parked: Arc<Parked>,
    pub(crate) reads: Arc<Reads>,
    pub(crate) writes: Writes,
    pub(crate) config_writer: ConfigWriter,
    pub(crate) ca: Ca,
    pub(crate) leader: Arc<LeaderState>,
    pub(crate) pool: Arc<Pool>,
    pub(crate) datacenters: Arc<Datacenters>,
    pub(crate) service_ca: Arc<ServiceIssuer>,
    /// The way to Consul's servers, if this server takes over from them.
    pub(crate) predecessors: Option<Arc<dyn ForeignServers>>,
    /// See [`Config::restore_step_bytes`](crate::Config::restore_step_bytes).
    pub(crate) restore_step_bytes: usize,
}

impl Node {
    /// Answers a request, here or by forwarding it.
    #[inline(never)]
    pub(crate) fn serve<'a>(self: &'a Arc<Self>, request: Request, wait: LeaderWait) -> BoxFuture<'a, Served> {
        if acts_on_all_members(&request.body) && self.role.router().is_foreign() {
            Box::pin(async move { Served::Now(self.serve_through_foreign(request).await) })
        } else if self.local.is_remote(&request.datacenter) {
            Box::pin(self.datacenters.forward(request))
        } else if self.role.is_server() && may_need_primary(&request.body) {
            Box::pin(self.serve_global(request, wait))
        } else {
            self.serve_locally(request, wait)
        }
    }

    /// Has a foreign server act on the pool. Only that server knows by which default policy the caller is judged.
    async fn serve_through_foreign(&self, request: Request) -> Result<Reply, Refusal> {
        if let Body::Fire(event) = &request.body {
            self.pool.check_filters(event).await?;
        }
        self.role.router().ask(request).await
    }

    /// Answers a remote server. Its request names this datacenter, or none if it is meant for the primary.
    /// Only the first kind may go on to the primary, so no request goes in circles.
    pub(crate) fn serve_for_remote<'a>(
        self: &'a Arc<Self>,
        request: Request,
        wait: LeaderWait,
    ) -> BoxFuture<'a, Served> {
        if *request.datacenter == *self.local.datacenter {
            self.serve(request, wait)
        } else if self.acl.is_secondary() {
            Box::pin(async { Served::Now(Err(Refusal::NotPrimary)) })
        } else {
            self.serve_locally(request, wait)
        }
    }

    /// Answers a request about ACLs or config entries here or in the primary, and follows a primary that is moving.
    async fn serve_global(self: &Arc<Self>, request: Request, wait: LeaderWait) -> Served {
        let deadline = Instant::now() + self.leader_wait().0;
        loop {
            let served = match self.datacenters.primary_for(&request, wait).await {
                Ok(Some(primary)) => self.datacenters.forward_to_primary(&primary, request.clone()).await,
                Ok(None) => self.serve_global_locally(request.clone(), wait).await,
                Err(refusal) => Served::Now(Err(refusal)),
            };
            if !matches!(served, Served::Now(Err(Refusal::NotPrimary))) || Instant::now() >= deadline {
                return served;
            }
            next_try(deadline).await;
        }
    }

    /// A change that may take permissions away returns when this server has applied it. The leader's reply can arrive
    /// before the entry, and some decisions go by the local state alone.
    async fn serve_global_locally(self: &Arc<Self>, request: Request, wait: LeaderWait) -> Served {
        let may_revoke = matches!(
            request.body,
            Body::Acl(AclRequest::Write(_) | AclRequest::Delete(_)) | Body::Logout | Body::Config(_)
        );
        let served = self.serve_locally(request, wait).await;
        if may_revoke && matches!(served, Served::Now(Ok(_))) {
            // The change is committed, even if the leader is lost now.
            _ = self.datacenters.catch_up(Consistency::Default, wait).await;
        }
        served
    }

    /// Answers a request in this datacenter.
    #[inline(never)]
    fn serve_locally<'a>(self: &'a Arc<Self>, request: Request, wait: LeaderWait) -> BoxFuture<'a, Served> {
        Box::pin(self.serve_or_forward(request, wait))
    }

    async fn serve_or_forward(self: &Arc<Self>, request: Request, wait: LeaderWait) -> Served {
        let served = self.serve_here(&request, wait).await;
        let Served::Now(Err(refusal)) = served else { return served };
        let router = self.role.router();
        let Some(server) = router.redirect(&request, &refusal) else { return Served::Now(Err(refusal)) };
        let waits = matches!(&request.body, Body::Ask(Ask { wait: Some(_), .. }));
        let node = self.clone();
        let forwarded = router
            .forward(request, Some(server), wait)
            .or_here(move |request| Box::pin(async move { node.serve_here(&request, wait).await.reply().await }));
        if waits { Served::Later(forwarded) } else { Served::Now(forwarded.await) }
    }

    /// Answers a request here, or refuses and names the node to ask.
    pub(crate) async fn serve_here(&self, request: &Request, wait: LeaderWait) -> Served {
        if self.store.is_migrating() && standby::needs_data(request) {
            return self.serve_if_data_is_here(request, wait).await;
        }
        self.serve_from_any_state(request, wait).await
    }

    /// The same, whoever has the data during a migration.
    pub(crate) async fn serve_from_any_state(&self, request: &Request, wait: LeaderWait) -> Served {
        if self.local.is_remote(&request.datacenter) {
            return Served::Now(Err(Refusal::NoPath));
        }
        let is_leader = || self.status().role == quorate_consensus::Role::Leader;
        if self.limiter.is_on()
            && let Some(refusal) = self.limiter.refusal(request, &self.acl, is_leader)
        {
            return Served::Now(Err(refusal));
        }
        match &request.body {
            Body::Ask(ask) => self.reads.ask(request, ask, wait).await,
            Body::Events(ask) => Box::pin(self.pool.ask_events(request, ask, wait)).await,
            // Boxed, because a write's future is much larger than a read's.
            body => Served::Now(self.boxed_serve_now(&request.caller, body, wait).await),
        }
    }

    /// A function of its own, so that there is one copy of that future's code.
    #[inline(never)]
    fn boxed_serve_now<'a>(
        &'a self,
        caller: &'a Caller,
        body: &'a Body,
        wait: LeaderWait,
    ) -> BoxFuture<'a, Result<Reply, Refusal>> {
        Box::pin(self.serve_now(caller, body, wait))
    }

    /// Answers requests that never wait for a change.
    async fn serve_now(&self, caller: &Caller, body: &Body, wait: LeaderWait) -> Result<Reply, Refusal> {
        let permissions = self.acl.admit(caller, body, wait).await?;
        Ok(match body {
            Body::Propose(proposal) => Reply::Written(self.writes.propose(&permissions, proposal, wait).await?),
            Body::Txn(txn) => {
                Reply::Txn(self.writes.transact(&permissions, txn, wait).await?.acl_filtered(&permissions))
            }
            Body::RenewSession(id) => Reply::Session(self.writes.renew(*id, wait).await?),
            Body::Fire(event) => self.pool.fire(event).await.map(|()| Reply::Done)?,
            Body::Save(consistency) => {
                let server = self.role.require_server()?;
                let freshness = server.ready(*consistency, wait).await?;
                let index = self.store.published().index().max(1);
                Reply::Archive(Archive { index, freshness, pieces: server.save_archive() })
            }
            Body::Status(StatusFreshness::Local) => Reply::Status(Box::new(self.status())),
            Body::Status(StatusFreshness::After(consistency)) => {
                Reply::Status(Box::new(self.role.require_server()?.status_after(*consistency, wait).await?))
            }
            Body::Counts => {
                self.role.ready(Consistency::STALE, wait).await?;
                Reply::Counts(self.reads.counts().await?)
            }
            Body::Datacenters => Reply::Datacenters(Box::pin(self.datacenters.names()).await),
            Body::Federation(request) => self.datacenters.serve(&permissions, request, wait).await?,
            Body::ReadIndex(consistency) => {
                Reply::ReadIndex(self.role.server().ok_or(ReadError::NoLeader)?.own_read_index(*consistency).await?)
            }
            Body::Govern(change) => self.leader.govern(change, wait).await.map(|()| Reply::Done)?,
            Body::Servers => Reply::Servers(self.leader.ask_servers_health(wait).await?),
            Body::ReportCoordinate(report) => {
                self.role.require_server()?;
                self.pool.reports.add(report.clone());
                Reply::Done
            }
            Body::Explain(name, consistency) => self.reads.explain(&permissions, name, *consistency, wait).await?,
            Body::Execute(execute, consistency) => {
                Box::pin(self.datacenters.execute(caller, execute, *consistency, wait)).await?
            }
            Body::Inspect(inspect, consistency) => {
                Box::pin(self.reads.inspect(&permissions, inspect, *consistency, wait)).await?
            }
            Body::Pool(request) => Reply::Pool(self.pool.ask(&permissions, request).await?),
            Body::Ca(request) => Box::pin(self.ca.ask(request, wait)).await?,
            Body::ServiceCa(request) => Box::pin(self.service_ca.ask(request, wait)).await?,
            Body::Config(request) => {
                Reply::Configured(Box::pin(self.config_writer.change(&permissions, request, wait)).await?)
            }
            Body::Acl(request) => Reply::Acl(self.acl_writer.change(&permissions, request.clone(), wait).await?),
            Body::Login(login) => Box::pin(self.acl_writer.log_in(login, wait)).await?,
            Body::Logout => self.acl_writer.log_out(caller, wait).await?,
            Body::Control(message) => Reply::Control(self.leader.control(message.clone(), wait).await?),
            Body::Failover(access, message) => {
                let accessor = self.acl.trusted_accessor(&permissions);
                Reply::Control(self.leader.ask_gateway(accessor, *access, message.clone()).await?)
            }
            Body::Resolve => Reply::Holder(self.acl.holder(caller, wait).await?),
            Body::Ask(_) | Body::Events(_) => return Err(Refusal::stopping()),
        })
    }

    /// This node's view of itself and the cluster.
    pub(crate) fn status(&self) -> Status {
        self.role.server().map_or_else(|| self.local.status(), |server| server.status())
    }

    /// How long this node's own requests wait for a leader.
    pub(crate) fn leader_wait(&self) -> LeaderWait {
        self.role.router().timeouts().leader_wait
    }
}
