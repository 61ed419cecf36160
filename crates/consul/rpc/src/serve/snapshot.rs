//! Saves or restores one snapshot. The calling side's module of this name draws the bytes.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use quorate_archive::structs::field;
use quorate_base::msgpack::Value;
use quorate_base::network::Stream;
use quorate_node::{Asker, Restore};
use quorate_protocol::{Access, Archive, Consistency, Refusal, Resource, RestoreError, calls};
use tokio::io::AsyncReadExt as _;
use tokio::time::timeout;

use super::arguments::only_fields;
use super::context::{Context, query_meta};
use super::peer::ConsulPeer;
use super::{plain, refusal};
use crate::dial::{read_value, send};
use crate::fields::Fields;
use crate::snapshot::{RESTORE, SAVE};

/// The longest request, which has only a datacenter and a token.
const REQUEST_BYTES_MAX: u64 = 4 << 10;
/// An archive moves in pieces of at most this size, each within this time. A transfer holds a whole state in memory.
const PIECE_BYTES: usize = 256 << 10;
const PIECE_TIMEOUT: Duration = Duration::from_secs(15);

pub(super) async fn serve(peer: &Arc<ConsulPeer>, mut stream: Box<dyn Stream>) -> io::Result<()> {
    let mut start = Vec::new();
    let request = timeout(PIECE_TIMEOUT, read_value(&mut (&mut stream).take(REQUEST_BYTES_MAX), &mut start)).await?;
    let request =
        request.inspect_err(|error| peer.warn(&format!("its request for a snapshot can't be read: {error}")))?;
    let request = Value::read(&request).map_err(io::Error::other)?;
    peer.shared.calls_served.increment();
    match carry_out(peer, &request, &mut stream, start).await {
        Ok(Some(archive)) => {
            let index = archive.index;
            let client = peer.address;
            let failed = |error: &io::Error| tracing::warn!(index, %client, %error, "a snapshot was cut short");
            send_archive(&mut stream, archive).await.inspect_err(failed)?;
            tracing::info!(index, %client, "snapshot saved");
        }
        Ok(None) => send_in_time(&mut stream, &Fields::new().with("Error", "").to_bytes()).await?,
        // Consul never repeats these requests, whatever the words.
        Err(refusal) => {
            peer.shared.calls_failed.increment();
            send_in_time(&mut stream, &Fields::new().with("Error", refusal::text(&refusal)).to_bytes()).await?;
        }
    }
    plain::close(stream).await
}

/// Returns the archive to send, if there is one. `start` was read together with the request.
async fn carry_out(
    peer: &Arc<ConsulPeer>,
    request: &Value<'_>,
    stream: &mut Box<dyn Stream>,
    start: Vec<u8>,
) -> Result<Option<Archive>, Refusal> {
    let context = Context::admit(peer).await?.with_options(request)?;
    let Value::Map(_) = request else { return Err(Refusal::Rejected("the request must be a struct".to_owned())) };
    only_fields(request, &["Datacenter", "Token", "AllowStale", "Op"])?;
    let mut charge = peer.enter_call()?;
    charge.add(PIECE_BYTES)?;
    let operation = field(request, "Op").signed();
    match u8::try_from(operation) {
        Ok(SAVE) => context.send(calls::save(context.consistency())).await.map(Some),
        Ok(RESTORE) => restore(&context, stream, start).await.map(|()| None),
        _ => Err(Refusal::Rejected(format!("{operation} is not an operation on snapshots"))),
    }
}

async fn restore(context: &Context, stream: &mut Box<dyn Stream>, mut piece: Vec<u8>) -> Result<(), Refusal> {
    check_restore(context).await?;
    let client = context.address();
    let mut restore = Restore::begin(context.node(), context.datacenter(), context.caller().clone(), Some(client))?;
    loop {
        let read = read_piece(stream, &mut piece).await;
        read.map_err(|error| Refusal::Failed(format!("the snapshot did not arrive: {error}")))?;
        if piece.is_empty() {
            let restored = restore.finish().await.map_err(not_restored)?;
            tracing::info!(index = restored.meta.index, %client, "snapshot restored");
            restored.log_losses();
            return Ok(());
        }
        restore.feed(&piece).await.map_err(not_restored)?;
        piece.clear();
    }
}

/// The node checks each step too, but only a caller that may restore should make this server unpack anything.
async fn check_restore(context: &Context) -> Result<(), Refusal> {
    let node = context.node();
    let caller = context.caller();
    let permissions = match (context.asker(), context.is_remote()) {
        (Asker::Client(_) | Asker::Remote(_), false) => node.acl().cluster_permissions(caller).await?,
        (Asker::Client(_), true) => node.permissions_in(context.datacenter(), caller).await?,
        (Asker::Remote(_) | Asker::Removed | Asker::Server, _) => return Err(Refusal::NoPath),
    };
    permissions.require(Resource::Acl, Access::Write, "")?;
    if context.consistency() == Consistency::STALE {
        return Err(Refusal::Rejected("stale not allowed for restore".to_owned()));
    }
    Ok(())
}

fn not_restored(error: RestoreError) -> Refusal {
    match error {
        RestoreError::Propose(refusal) => refusal,
        other => Refusal::Failed(format!("failed to restore the snapshot: {other}")),
    }
}

async fn read_piece(stream: &mut Box<dyn Stream>, piece: &mut Vec<u8>) -> io::Result<usize> {
    timeout(PIECE_TIMEOUT, stream.take(PIECE_BYTES as u64).read_to_end(piece)).await?
}

async fn send_archive(stream: &mut Box<dyn Stream>, mut archive: Archive) -> io::Result<()> {
    send_in_time(stream, &query_meta(archive.index, archive.freshness, false).with("Error", "").to_bytes()).await?;
    while let Some(bytes) = archive.pieces.recv().await {
        send_in_time(stream, &bytes).await?;
    }
    Ok(())
}

async fn send_in_time(stream: &mut Box<dyn Stream>, bytes: &[u8]) -> io::Result<()> {
    for piece in bytes.chunks(PIECE_BYTES) {
        timeout(PIECE_TIMEOUT, send(stream, piece)).await??;
    }
    Ok(())
}
