//! The calls that Consul's agents make, one after another, to a new server. Each gets a header and one result, and the
//! server can still save what they wrote. The management token is `root`.

#![no_main]

use std::sync::Arc;
use std::time::Duration;

use libfuzzer_sys::fuzz_target;
use quorate_base::duration::GoDuration;
use quorate_base::metrics::Registry;
use quorate_base::msgpack::Scan;
use quorate_base::{Host, MemoryDisk};
use quorate_consul_rpc::{ConsulPort, PortSettings};
use quorate_node::{AclConfig, Config, ConsensusConfig, Handle};
use quorate_peer::{Tls, TlsSettings};
use quorate_protocol::{Body, Caller, Consistency, NodeId, Reply, Request};
use quorate_state::Secret;

fuzz_target!(|bytes: &[u8]| {
    if message_bytes(bytes).is_some() {
        tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap().block_on(serve(bytes));
    }
});

async fn serve(mut bytes: &[u8]) {
    let (node, port) = (server().await, ConsulPort::new(settings(), &Registry::default()));
    while let Some(length) = message_bytes(bytes) {
        let answer = port.answer_agent(&node, [192, 0, 2, 1].into(), &bytes[..length]).await;
        assert_eq!(message_bytes(&answer), Some(answer.len()));
        bytes = &bytes[length..];
    }
    let saved = node.serve(Request::by(Caller::itself(), Body::Save(Consistency::STALE))).await.reply().await;
    let Ok(Reply::Archive(mut archive)) = saved else { panic!("{saved:?}") };
    while archive.pieces.recv().await.is_some() {}
    node.shutdown().await;
}

/// The length of the two values at the start.
fn message_bytes(bytes: &[u8]) -> Option<usize> {
    let header_bytes = Scan::default().end(bytes).ok()??;
    Some(header_bytes + Scan::default().end(&bytes[header_bytes..]).ok()??)
}

fn settings() -> PortSettings {
    PortSettings {
        wait_default: Duration::ZERO,
        wait_max: Duration::ZERO,
        session_ttls: (GoDuration::SECOND, GoDuration::from_ms(60_000)),
        consul_version: "1.13.9",
        request_bytes_max: 1 << 20,
        tls: Arc::new(Tls::new(&Host::seeded(1), TlsSettings::default()).unwrap()),
    }
}

async fn server() -> Handle {
    let id = NodeId::from_u128(1);
    let host = Host { disk: Arc::new(MemoryDisk::new(64 << 20)), ..Host::seeded(1) };
    host.disk.create_directory("/".as_ref()).unwrap();
    let config = Config {
        consensus: Some(ConsensusConfig::new(id, "/raft")),
        acl: Some(AclConfig { initial_management: Secret { exposed: "root".into() }, ..AclConfig::default() }),
        connect: true,
        ..Config::new(id, "n1", Registry::default())
    };
    let node = Handle::start_alone(config, Vec::new(), host).await.unwrap();
    while node.serve(Request::by(Caller::with_token("root"), Body::Resolve)).await.reply().await.is_err() {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    node
}
