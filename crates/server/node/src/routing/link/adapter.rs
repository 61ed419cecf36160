//! The seams to a datacenter whose servers are of a different kind.

use std::sync::Arc;

use bytes::Bytes;
use quorate_consensus::BoxFuture;
use quorate_gossip::NotAdmitted;
use quorate_protocol::{Caller, Delta, Holder, Refusal, Reply, Request};
use quorate_state::{Feed, Grants, Revocation, State};
use tokio::sync::mpsc;
use uuid::Uuid;

use super::Link;
use crate::routing::SendError;
use crate::routing::members::Member;
use crate::store::Store;

/// The reply to [`calls::resolve_for`](quorate_protocol::calls::resolve_for).
pub type Resolution = (Holder, Box<Grants>, Revocation, Option<Uuid>);

/// Opens the way to the datacenter with this name.
pub(crate) type Adapters = dyn Fn(&str) -> Arc<dyn Adapter> + Send + Sync;

/// Speaks to the servers of one such datacenter. The link chooses the server, and decides about retries.
pub trait Adapter: Send + Sync + 'static {
    /// Why this server must not be called, if so.
    fn check(&self, server: &Member) -> Result<(), NotAdmitted>;

    /// Sends a request once. If any part of it may have been applied, the error must not allow a retry.
    fn ask(&self, server: &Member, request: Request) -> BoxFuture<'static, Result<Reply, SendError>>;

    /// Replaces the datacenter's state with an archive, which ends when the channel closes.
    fn restore(
        &self,
        server: &Member,
        caller: &Caller,
        archive: mpsc::Receiver<Bytes>,
    ) -> BoxFuture<'static, Result<(), SendError>>;

    /// Resolves a caller's token as a primary of ours would. `replication` may read all tokens there.
    fn resolve<'a>(
        &self,
        link: &'a Link,
        store: &'a Store,
        caller: &'a Caller,
        replication: Caller,
    ) -> BoxFuture<'a, Result<Resolution, Refusal>>;

    /// Whether the datacenter has deleted a caller's token, rather than lost the data of this lineage.
    fn has_deleted<'a>(
        &self,
        link: &'a Link,
        caller: &'a Caller,
        lineage: Option<Uuid>,
    ) -> BoxFuture<'a, Result<bool, Refusal>>;
}

/// What replication needs besides a pull if the primary is of a different kind, or if either side has changed its kind.
/// Each copy has one.
pub trait Source: Send + Sync {
    /// Comes before each pull.
    fn prepare<'a>(&'a mut self, link: &'a Link) -> BoxFuture<'a, Result<(), Refusal>>;

    /// Gives a delta without a lineage one, and adds the tokens that have gone.
    fn complete<'a>(&'a mut self, link: &'a Link, delta: &'a mut Delta) -> BoxFuture<'a, Result<(), Refusal>>;

    /// Whether a delta continues this datacenter's copy although its lineage differs.
    fn continues_copy<'a>(
        &self,
        link: &'a Link,
        feed: &'a Feed,
        delta: &'a Delta,
        state: &'a State,
    ) -> BoxFuture<'a, Result<bool, Refusal>>;
}
