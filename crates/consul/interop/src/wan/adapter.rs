//! How a link reaches a datacenter of Consul.

use std::sync::Arc;

use bytes::Bytes;
use quorate_gossip::NotAdmitted;
use quorate_node::extension::{Adapter, Link, Resolution, SendError, Store};
use quorate_protocol::tags::{Member, check_build};
use quorate_protocol::{BoxFuture, Caller, Refusal, Reply, Request};
use tokio::sync::mpsc;
use uuid::Uuid;

use crate::primary;
use crate::transport::ConsulTransport;

pub(super) struct ConsulDatacenter {
    pub(super) name: String,
    pub(super) transport: Arc<dyn ConsulTransport>,
}

impl Adapter for ConsulDatacenter {
    fn check(&self, server: &Member) -> Result<(), NotAdmitted> {
        check_build(&server.name, &server.tags)
    }

    fn ask(&self, server: &Member, request: Request) -> BoxFuture<'static, Result<Reply, SendError>> {
        server.consul_server().map_or_else(not_a_server, |server| self.transport.ask(&server, request))
    }

    fn restore(
        &self,
        server: &Member,
        caller: &Caller,
        archive: mpsc::Receiver<Bytes>,
    ) -> BoxFuture<'static, Result<(), SendError>> {
        server.consul_server().map_or_else(not_a_server, |it| self.transport.restore(&it, &self.name, caller, archive))
    }

    fn resolve<'a>(
        &self,
        link: &'a Link,
        store: &'a Store,
        caller: &'a Caller,
        replication: Caller,
    ) -> BoxFuture<'a, Result<Resolution, Refusal>> {
        Box::pin(primary::resolve(link, store, caller, replication))
    }

    fn has_deleted<'a>(
        &self,
        link: &'a Link,
        caller: &'a Caller,
        lineage: Option<Uuid>,
    ) -> BoxFuture<'a, Result<bool, Refusal>> {
        Box::pin(primary::has_deleted(link, caller, lineage))
    }
}

fn not_a_server<T>() -> BoxFuture<'static, Result<T, SendError>> {
    Box::pin(async { Err(SendError::NotSent("it is not a server of Consul".to_owned())) })
}
