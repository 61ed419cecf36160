//! A connection with subscriptions. An agent stays with its server for as long as this lasts, whatever its streams say.

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use quorate_base::network::Stream;
use quorate_grpc::{Arrivals, Connection, Limits};
use quorate_node::extension::Internals;
use tokio::time::{sleep, timeout};

use super::follow;
use crate::request::CALL_BYTES;
use crate::serve::peer::ConsulPeer;

const LIMITS: Limits = Limits {
    // An agent has a subscription for each service, token and filter in use.
    streams_max: 16_384,
    // Four times those of an agent.
    headers_bytes_max: 2 << 10,
    // The charge for a call covers that much.
    send_buffer_bytes: CALL_BYTES,
};
/// An agent sends its preface together with the first byte.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// How often to check that the agent is still admitted.
const ADMISSION_INTERVAL: Duration = Duration::from_secs(30);

pub(crate) async fn serve(peer: &Arc<ConsulPeer>, stream: Box<dyn Stream>) -> io::Result<()> {
    tokio::select! {
        // After a handshake, the agent would not try the next server.
        biased;
        () = Internals::of(&peer.node).until_cut_off() => Ok(()),
        _ = Internals::of(&peer.node).store().until_standby() => Ok(()),
        () = peer.closing() => Ok(()),
        ended = run(peer, stream) => ended,
    }
}

async fn run(peer: &Arc<ConsulPeer>, stream: Box<dyn Stream>) -> io::Result<()> {
    // Without a handshake, the agent goes on to the next server. Its ordinary calls tell it the reason.
    peer.standing().await.map_err(io::Error::other)?;
    // Requests are too small to need a share of the memory for arrivals.
    let handshake = Connection::handshake(stream, &LIMITS, Arrivals::default());
    let mut connection = timeout(HANDSHAKE_TIMEOUT, handshake).await??;
    let mut dismissed = pin!(until_dismissed(peer));
    let mut subscriptions = FuturesUnordered::new();
    loop {
        tokio::select! {
            // Streams that were reset are dropped before more are accepted.
            biased;
            ended = &mut dismissed => return ended,
            Some(()) = subscriptions.next() => {}
            accepted = connection.accept() => {
                let Some(call) = accepted? else { return Ok(()) };
                subscriptions.push(follow::serve(peer, call));
            }
        }
    }
}

async fn until_dismissed(peer: &ConsulPeer) -> io::Result<()> {
    loop {
        sleep(ADMISSION_INTERVAL).await;
        peer.standing().await.map_err(io::Error::other)?;
    }
}
