//! The stage of the pipeline that keeps programs from an empty or outdated state. During a migration, a server is on
//! standby while other servers have the data.
//!
//! Requests about the cluster itself pass, and so do the node's own. What never enters the pipeline asks the store
//! itself: views for DNS, the leader's duties, and the permissions for what the agent answers alone.

use quorate_consensus::BoxFuture;
use quorate_protocol::{Body, Refusal, Reply, Request, Scope, Served};

use super::Node;
use crate::routing::LeaderWait;

impl Node {
    /// Answers a request on this node, or refuses and names the node to ask.
    pub(crate) async fn check_standby(&self, request: &Request, wait: LeaderWait) -> Served {
        if self.store.is_migrating() && request.body.rules().scope != Scope::Cluster && !request.caller.is_itself() {
            return self.answer_unless_on_standby(request, wait).await;
        }
        self.answer(request, wait).await
    }

    /// The state itself refuses a late write. A read is checked again at its end, because this server may have learned
    /// only while it caught up that the data was handed back.
    fn answer_unless_on_standby<'a>(&'a self, request: &'a Request, wait: LeaderWait) -> BoxFuture<'a, Served> {
        Box::pin(async move {
            if let Err(error) = self.store.check_has_data() {
                return Served::Now(Err(error.into()));
            }
            let store = self.store.clone();
            let checked = move |reply| store.check_has_data().map_err(Into::into).and(reply);
            match self.answer(request, wait).await {
                served if request.body.is_write() => served,
                Served::Now(reply) => Served::Now(checked(reply)),
                Served::Later(waiting) => Served::Later(Box::pin(async move { checked(waiting.await) })),
            }
        })
    }

    /// Serves a request, and ends its wait if this server goes on standby. That is for callers that don't follow the
    /// migration themselves, and would go on waiting at a server whose state no longer changes.
    pub(crate) fn serve_until_standby<'a>(
        &'a self,
        request: Request,
        serve: impl FnOnce(Request) -> BoxFuture<'a, Served>,
    ) -> BoxFuture<'a, Result<Reply, Refusal>> {
        let may_move = self.store.is_migrating() && matches!(request.body, Body::Ask(_));
        let served = serve(request);
        Box::pin(async move {
            let served = served.await;
            tokio::select! {
                biased;
                reply = served.reply() => reply,
                error = self.store.until_standby(), if may_move => Err(error.into()),
            }
        })
    }
}
