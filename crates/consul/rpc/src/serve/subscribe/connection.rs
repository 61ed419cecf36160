//! A connection with subscriptions. An agent stays with its server for as long as this lasts, whatever its streams say.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use h2::server::{Builder, Connection};
use h2::{Ping, PingPong};
use quorate_base::network::Stream;
use quorate_node::extension::Internals;
use tokio::time::{sleep, timeout};

use super::follow;
use super::grpc::{Exchange, PIECE_BYTES, STALL_TIMEOUT};
use crate::serve::peer::ConsulPeer;

/// The most subscriptions on one connection. An agent has one for each service, token and filter in use.
const STREAMS_MAX: u32 = 16_384;
/// The longest headers: four times those of an agent.
const HEADERS_BYTES_MAX: u32 = 2 << 10;
/// An agent sends its preface together with the first byte.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// How often the agent must show that it is still there, and still admitted.
const PING_INTERVAL: Duration = Duration::from_secs(30);

pub(crate) async fn serve(peer: &Arc<ConsulPeer>, stream: Box<dyn Stream>) -> io::Result<()> {
    tokio::select! {
        // After a handshake, the agent would not try the next server.
        biased;
        () = Internals::of(&peer.node).until_cut_off() => Ok(()),
        _ = Internals::of(&peer.node).until_standby() => Ok(()),
        () = peer.closing() => Ok(()),
        ended = run(peer, stream) => ended,
    }
}

async fn run(peer: &Arc<ConsulPeer>, stream: Box<dyn Stream>) -> io::Result<()> {
    // Without a handshake, the agent goes on to the next server. Its ordinary calls tell it the reason.
    peer.standing().await.map_err(io::Error::other)?;
    let handshake = Builder::new()
        .max_concurrent_streams(STREAMS_MAX)
        .max_header_list_size(HEADERS_BYTES_MAX)
        .max_send_buffer_size(PIECE_BYTES)
        .handshake(stream);
    let mut connection = timeout(HANDSHAKE_TIMEOUT, handshake).await?.map_err(io::Error::other)?;
    let pings = connection.ping_pong().ok_or(io::ErrorKind::Unsupported)?;
    tokio::select! {
        ended = accept(peer, connection) => ended.map_err(io::Error::other),
        ended = keep_alive(peer, pings) => ended,
    }
}

async fn accept(peer: &Arc<ConsulPeer>, mut connection: Connection<Box<dyn Stream>, Bytes>) -> Result<(), h2::Error> {
    let mut subscriptions = FuturesUnordered::new();
    loop {
        tokio::select! {
            // Streams that were reset are dropped before more are accepted.
            biased;
            Some(()) = subscriptions.next() => {}
            accepted = connection.accept() => {
                let Some((request, respond)) = accepted.transpose()? else { return Ok(()) };
                subscriptions.extend(Exchange::open(request, respond).map(|exchange| follow::serve(peer, exchange)));
            }
        }
    }
}

async fn keep_alive(peer: &ConsulPeer, mut pings: PingPong) -> io::Result<()> {
    loop {
        sleep(PING_INTERVAL).await;
        timeout(STALL_TIMEOUT, pings.ping(Ping::opaque())).await?.map_err(io::Error::other)?;
        peer.standing().await.map_err(io::Error::other)?;
    }
}
