//! A connection without yamux, which carries one call at a time. Tools use it, and agents that ask for a certificate.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use quorate_base::network::Stream;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::timeout;

use super::calls::{self, Scope};
use super::peer::ConsulPeer;
use crate::request::{Budget, Request, Unread};
use crate::yamux::{SILENCE_MAX, TRANSFER_MAX};

/// The most that is read at once.
const READ_BYTES: usize = 8 << 10;
/// The longest request for a certificate. Anybody can make a server read that much. It has room for a long JWT.
const ENROLMENT_BYTES_MAX: usize = 64 << 10;
/// How long a caller may go on sending what was refused. That may be a whole snapshot.
const DISCARD_TIMEOUT: Duration = Duration::from_secs(60);

/// Answers the calls of a member.
pub(super) async fn serve(peer: &Arc<ConsulPeer>, mut stream: Box<dyn Stream>) -> io::Result<()> {
    loop {
        let request = read(peer, &mut stream, peer.budget()).await?;
        let is_spoiled = request.is_err();
        answer(peer, &mut stream, Scope::Member, request).await?;
        if is_spoiled {
            return close(stream).await;
        }
    }
}

/// Answers one request for a certificate. Consul never closes such a connection itself.
pub(super) async fn enrol(peer: &Arc<ConsulPeer>, mut stream: Box<dyn Stream>) -> io::Result<()> {
    let request = read(peer, &mut stream, Budget { request_bytes_max: ENROLMENT_BYTES_MAX, ..peer.budget() }).await?;
    let is_spoiled = request.is_err();
    answer(peer, &mut stream, Scope::Enrolment, request).await?;
    if is_spoiled { close(stream).await } else { stream.shutdown().await }
}

/// Ends a connection without leaving bytes unread. Those would reset it, and the caller would lose its answer.
pub(super) async fn close(mut stream: Box<dyn Stream>) -> io::Result<()> {
    let closed = async {
        stream.shutdown().await?;
        tokio::io::copy(&mut stream, &mut tokio::io::sink()).await.map(drop)
    };
    timeout(DISCARD_TIMEOUT, closed).await?
}

async fn read(peer: &ConsulPeer, stream: &mut Box<dyn Stream>, budget: Budget) -> io::Result<Result<Request, Unread>> {
    let read = async {
        let mut request = Request::new(&budget);
        let mut buffer = Vec::with_capacity(READ_BYTES);
        while stream.read_buf(&mut buffer).await? > 0 {
            match request.feed(&buffer) {
                Ok(false) => buffer.clear(),
                ended => return Ok(ended.map(|_| request)),
            }
        }
        Err(io::ErrorKind::UnexpectedEof.into())
    };
    tokio::select! {
        biased;
        () = peer.closing() => Err(io::Error::other("this server is stopping")),
        request = timeout(SILENCE_MAX, read) => request?,
    }
}

async fn answer(
    peer: &Arc<ConsulPeer>,
    stream: &mut Box<dyn Stream>,
    scope: Scope,
    request: Result<Request, Unread>,
) -> io::Result<()> {
    let mut answer = tokio::select! {
        biased;
        answer = calls::answer(peer, scope, request) => answer,
        _ = stream.read_u8() => return Err(io::Error::other("it did not wait for its answer")),
    };
    let sent = async {
        stream.write_all_buf(&mut answer.bytes).await?;
        stream.flush().await
    };
    timeout(TRANSFER_MAX, sent).await?
}
