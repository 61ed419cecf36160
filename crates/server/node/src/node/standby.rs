//! A server that takes part in a migration answers programs only while Quorate's servers have the data.
//!
//! No match here has a wildcard arm: a new kind of request doesn't compile until it is classified.

#![deny(clippy::wildcard_enum_match_arm)]

use quorate_consensus::BoxFuture;
use quorate_protocol::{Body, Request, Served, is_write};

use super::Node;
use crate::route::LeaderWait;

/// Whether a request is a program's and about the data, rather than about the servers or the pool.
pub(super) fn needs_data(request: &Request) -> bool {
    match request.body {
        Body::Status(_) | Body::ReadIndex(_) | Body::Govern(_) | Body::Servers | Body::Pool(_) | Body::Events(_) => {
            false
        }
        Body::Propose(_)
        | Body::Txn(_)
        | Body::Ask(_)
        | Body::RenewSession(_)
        | Body::Fire(_)
        | Body::Save(_)
        | Body::Counts
        | Body::Datacenters
        | Body::ReportCoordinate(_)
        | Body::Explain(..)
        | Body::Execute(..)
        | Body::Ca(_)
        | Body::Acl(_)
        | Body::Resolve
        | Body::Login(_)
        | Body::Logout
        | Body::Control(_)
        | Body::Federation(_)
        | Body::Inspect(..)
        | Body::Failover(..)
        | Body::ServiceCa(_)
        | Body::Config(_) => !request.caller.is_itself(),
    }
}

impl Node {
    /// The state itself refuses a late write. A read is checked again at its end, because this server may have learned
    /// only while it caught up that the data was handed back.
    pub(super) fn serve_if_data_is_here<'a>(&'a self, request: &'a Request, wait: LeaderWait) -> BoxFuture<'a, Served> {
        Box::pin(async move {
            if let Err(error) = self.store.check_has_data() {
                return Served::Now(Err(error.into()));
            }
            let store = self.store.clone();
            let checked = move |reply| store.check_has_data().map_err(Into::into).and(reply);
            match self.serve_from_any_state(request, wait).await {
                served if is_write(&request.body) => served,
                Served::Now(reply) => Served::Now(checked(reply)),
                Served::Later(waiting) => Served::Later(Box::pin(async move { checked(waiting.await) })),
            }
        })
    }
}
