//! Receives the answers that may be longer than a message: an archive, or the [`pages`] of a pull.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use quorate_base::Host;
use quorate_peer::{Call, CallError, CallStream, Endpoint, Target};
use quorate_protocol::{Refusal, Reply};
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::calls::{ARCHIVE, PAGES, broken, take_reply};
use super::{decode, pages};

/// How long an archive may take to arrive. A slow reader may need hours.
const ARCHIVE_TIMEOUT: Duration = Duration::from_hours(24);
/// How many pieces of an archive are buffered for a slow reader.
const PIECES_WAITING: usize = 4;
/// The longest encoded reply before an archive.
const HEAD_BYTES_MAX: usize = 64 << 10;

/// Sends a request whose answer is a stream of this kind. An archive's pieces follow its reply. Before a page, the
/// server may be silent for `silence_max`.
pub(crate) async fn fetch(
    host: &Host,
    endpoint: &Endpoint,
    target: &Target,
    kind: u8,
    request: Bytes,
    silence_max: Duration,
) -> Result<Result<Reply, Refusal>, CallError> {
    if kind == PAGES {
        return pages::fetch(host, endpoint, target, request, silence_max).await;
    }
    let call = Call { kind: ARCHIVE, is_urgent: false, deadline: Instant::now() + ARCHIVE_TIMEOUT, request };
    let mut stream = endpoint.stream(target, call).await?;
    let (head, first) = read_head(&mut stream).await?;
    let (sender, receiver) = mpsc::channel(PIECES_WAITING);
    host.spawn(async move {
        let mut piece = Some(first);
        // The archive has checksums, so its reader notices if it ends early.
        while let Some(bytes) = piece {
            if sender.send(bytes).await.is_err() {
                return;
            }
            piece = stream.next().await.ok().flatten();
        }
    });
    Ok(decode(host, head).await.and_then(|reply| reply.with_pieces(receiver)))
}

/// Reads the encoded reply. Also returns any archive bytes that arrived with it.
async fn read_head(stream: &mut CallStream) -> Result<(Bytes, Bytes), CallError> {
    let mut read = BytesMut::new();
    loop {
        if let Some(head) = take_reply(&mut read, HEAD_BYTES_MAX, "the reply before an archive")? {
            return Ok((head, read.freeze()));
        }
        match stream.next().await? {
            Some(piece) => read.extend_from_slice(&piece),
            None => return Err(broken("the reply before an archive ended early")),
        }
    }
}
