//! The stages that a request passes, in order:
//!
//! 1. [`serve`](Node::serve) chooses the datacenter: the one that the request names, the primary, or this one.
//! 2. [`choose_server`](Node::choose_server) tries this node, and forwards the request if that names a different one.
//! 3. [`check_standby`](Node::check_standby) refuses on a server that doesn't have the data; see `standby`.
//! 4. [`answer`](Node::answer) applies the rate limits, and queues reads during overload. Then the part in charge
//!    checks the permissions, and replies.
//!
//! A request that another server has forwarded enters at the third stage, so it is never forwarded again.

use std::sync::Arc;

use quorate_consensus::BoxFuture;
use quorate_protocol::{Ask, Body, Call, Consistency, Effect, Refusal, Reply, Request, Scope, Served};
use tokio::time::Instant;

use super::Node;
use crate::local::workers::Workers;
use crate::membership::pool::acts_on_all_members;
use crate::routing::{LeaderWait, next_try};

impl Node {
    /// Serves a request of this node's own, and waits for its reply.
    pub(crate) fn call<R>(
        self: &Arc<Self>,
        call: Call<R, impl Into<Request>>,
    ) -> impl Future<Output = Result<R, Refusal>> {
        call.via(async |request| self.serve(request, self.leader_wait()).await.reply().await)
    }

    /// Answers a request, here or by forwarding it.
    #[inline(never)]
    pub(crate) fn serve<'a>(self: &'a Arc<Self>, request: Request, wait: LeaderWait) -> BoxFuture<'a, Served> {
        if acts_on_all_members(&request.body) && self.role.router().uses_upstream() {
            Box::pin(async move { Served::Now(self.hand_to_upstream(request).await) })
        } else if self.local.is_remote(&request.datacenter) {
            Box::pin(self.datacenters.forward(request))
        } else if self.role.is_server() && request.body.rules().scope == Scope::Global {
            Box::pin(self.follow_primary(request, wait))
        } else {
            self.choose_server(request, wait)
        }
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
            self.choose_server(request, wait)
        }
    }

    /// Has an upstream server act on the pool. Only that server knows by which default policy the caller is judged.
    async fn hand_to_upstream(&self, request: Request) -> Result<Reply, Refusal> {
        if let Body::Fire(event) = &request.body {
            self.pool.check_filters(event).await?;
        }
        self.role.router().ask(request).await
    }

    /// Answers a request about ACLs or config entries here or in the primary, and follows a primary that is moving.
    async fn follow_primary(self: &Arc<Self>, request: Request, wait: LeaderWait) -> Served {
        let deadline = Instant::now() + self.leader_wait().0;
        loop {
            let served = match self.datacenters.primary_for(&request, wait).await {
                Ok(Some(primary)) => self.datacenters.forward_to_primary(&primary, request.clone()).await,
                Ok(None) => {
                    let served = self.choose_server(request.clone(), wait).await;
                    if request.body.rules().effect == Effect::MayRevoke && matches!(served, Served::Now(Ok(_))) {
                        // The leader's reply can arrive before the entry, and some decisions go by the local state
                        // alone. The change is committed, even if the leader is lost now.
                        _ = self.datacenters.catch_up(Consistency::Default, wait).await;
                    }
                    served
                }
                Err(refusal) => Served::Now(Err(refusal)),
            };
            if !matches!(served, Served::Now(Err(Refusal::NotPrimary))) || Instant::now() >= deadline {
                return served;
            }
            next_try(deadline).await;
        }
    }

    /// Answers a request in this datacenter.
    #[inline(never)]
    fn choose_server<'a>(self: &'a Arc<Self>, request: Request, wait: LeaderWait) -> BoxFuture<'a, Served> {
        Box::pin(async move {
            let served = self.check_standby(&request, wait).await;
            let Served::Now(Err(refusal)) = served else { return served };
            let router = self.role.router();
            let Some(server) = router.redirect(&request, &refusal) else { return Served::Now(Err(refusal)) };
            let waits = matches!(&request.body, Body::Ask(Ask { wait: Some(_), .. }));
            let node = self.clone();
            let forwarded = router.forward(request, Some(server), wait).or_here(move |request| {
                Box::pin(async move { node.check_standby(&request, wait).await.reply().await })
            });
            if waits { Served::Later(forwarded) } else { Served::Now(forwarded.await) }
        })
    }

    /// Answers from the local state, even on standby.
    pub(crate) async fn answer(&self, request: &Request, wait: LeaderWait) -> Served {
        if self.local.is_remote(&request.datacenter) {
            return Served::Now(Err(Refusal::NoPath));
        }
        let is_leader = || self.status().role == quorate_consensus::Role::Leader;
        if self.limiter.is_on()
            && let Some(refusal) = self.limiter.refusal(request, &self.acl, is_leader)
        {
            return Served::Now(Err(refusal));
        }
        if let Some(server) = self.role.server()
            && let Err(busy) = server.gate.admit(request).await
        {
            return Served::Now(Err(busy.into()));
        }
        match &request.body {
            // Boxed, so that other requests don't pay for the size of this future.
            Body::Ask(ask) if ask.wait.is_some() => {
                match Box::pin(Workers::for_watcher(self.reads.ask(request, ask, wait))).await {
                    Served::Later(waiting) => Served::Later(Box::pin(Workers::for_watcher(waiting))),
                    served => served,
                }
            }
            Body::Ask(ask) => self.reads.ask(request, ask, wait).await,
            Body::Events(ask) => Box::pin(self.pool.ask_events(request, ask, wait)).await,
            _ => Served::Now(self.dispatch(request, wait).await),
        }
    }
}
