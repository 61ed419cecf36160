//! How often a client agent asks while its servers have no leader.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use quorate_base::Host;
use quorate_base::metrics::Registry;
use quorate_consensus::{BoxFuture, Member, NodeId, Rpc, RpcReply, Transport, TransportError};
use quorate_protocol::{Ask, Body, Consistency, Query, ReadError, Refusal, Reply, Request, Wait, message};
use quorate_state::{FORMAT_NEWEST, Format};
use tokio::time::sleep;

use crate::node::config::Config;
use crate::node::handle::Handle;
use crate::routing::{Fault, Peers};

const QUERIES: usize = 20;

/// Refuses everything until it has a leader.
#[derive(Default)]
struct Servers {
    has_leader: AtomicBool,
    /// How many queries have arrived.
    queries: AtomicUsize,
}

impl Peers for Servers {
    fn ask(
        &self,
        _: NodeId,
        _: &Member,
        request: Bytes,
        _: Duration,
    ) -> BoxFuture<'static, Result<Bytes, TransportError>> {
        let (request, format) = message::decode_request(&request).expect("a request");
        self.queries.fetch_add(usize::from(matches!(request.body, Body::Ask(_))), Ordering::Relaxed);
        let has_leader = self.has_leader.load(Ordering::Relaxed);
        let reply = if has_leader { Ok(Reply::Done) } else { Err(Refusal::NotRead(ReadError::NoLeader)) };
        Box::pin(std::future::ready(Ok(message::encode_reply(&reply, format))))
    }

    fn fetch(
        &self,
        _: NodeId,
        _: &Member,
        _: u8,
        _: Bytes,
        _: Duration,
    ) -> BoxFuture<'static, Result<Result<Reply, Refusal>, TransportError>> {
        unreachable!("no archives are asked for")
    }

    fn server(&self) -> Option<(NodeId, Member)> {
        Some((NodeId::from_u128(1), Member { name: "s1".into(), address: "10.0.0.1:8300".into() }))
    }

    fn format(&self) -> Format {
        FORMAT_NEWEST
    }

    fn avoid(&self, _: NodeId, _: Fault) {}
}

impl Transport for Servers {
    fn call(&self, _: NodeId, _: &Member, _: Rpc) -> BoxFuture<'static, Result<RpcReply, TransportError>> {
        unreachable!("a client agent takes no part in consensus")
    }
}

impl Servers {
    async fn queries_within(&self, time_ms: u64) -> usize {
        sleep(Duration::from_millis(time_ms)).await;
        self.queries.swap(0, Ordering::Relaxed)
    }
}

/// Starts an agent with blocking queries.
async fn start(consistency: Consistency) -> (Handle, Arc<Servers>) {
    let servers = Arc::new(Servers::default());
    let peers: Arc<dyn Peers> = servers.clone();
    let config = Config { peers: Some(peers), ..Config::new(NodeId::from_u128(4), "c4", Registry::default()) };
    let node = Handle::start(config, Vec::new(), Host::seeded(1), servers.clone()).await.expect("it starts");
    let client = node.0.role.client().expect("a client agent");
    for _ in 0..QUERIES {
        let wait = Some(Wait { seen: 1, at_most: Duration::from_mins(5) });
        let ask = Ask { query: Query::Key("a".into()), consistency, wait, near: None };
        let reply = client.router.ask(Request::local(Body::Ask(ask)));
        client.spawn(async move { drop(reply.await) });
    }
    (node, servers)
}

#[tokio::test(start_paused = true)]
async fn blocking_queries_wait_for_one_probe_and_resume_right_after_an_election() {
    for consistency in [Consistency::Default, Consistency::Stale(Some(Duration::from_millis(500)))] {
        let (_node, servers) = start(consistency).await;
        assert_eq!(servers.queries_within(900).await, QUERIES);
        servers.has_leader.store(true, Ordering::Relaxed);
        assert_eq!(servers.queries_within(25).await, QUERIES);
    }
}

#[tokio::test(start_paused = true)]
async fn other_requests_back_off_after_a_second() {
    let (_node, servers) = start(Consistency::STALE).await;
    assert!(servers.queries_within(1_000).await >= 45 * QUERIES);
    servers.queries_within(4_000).await;
    assert!((QUERIES..=3 * QUERIES).contains(&servers.queries_within(1_100).await));
}
