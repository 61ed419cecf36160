//! The kinds of calls between nodes, and how an archive travels in one.

use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use quorate_base::Host;
use quorate_peer::{Call, CallError, CallStream, Endpoint, Outcome, Target};
use quorate_protocol::{Body, FederationRequest};
use tokio::sync::mpsc;
use tokio::time::Instant;

/// A consensus message.
pub(crate) const CONSENSUS: u8 = 1;
/// A client's request, forwarded.
pub(crate) const REQUEST: u8 = 2;
/// A request whose answer is an archive, as a stream.
pub(crate) const ARCHIVE: u8 = 3;
/// New servers agree to form a cluster.
pub(crate) const BOOTSTRAP: u8 = 4;
/// A call that an [extension](crate::extension) answers.
pub(crate) const EXTENSION: u8 = 5;
/// A pull, whose answer is a stream of [pages](crate::routing::pages).
pub(crate) const PAGES: u8 = 6;

/// Whether a request is sent as [`PAGES`].
pub(crate) fn is_paged(body: &Body) -> bool {
    matches!(body, Body::Federation(request) if matches!(**request, FederationRequest::Pull(_)))
}

/// How long an archive may take to arrive. A slow reader may need hours.
const ARCHIVE_TIMEOUT: Duration = Duration::from_hours(24);
/// How many pieces of an archive are buffered for a slow reader.
const PIECES_WAITING: usize = 4;
/// Sends a request whose answer is an archive. Returns the encoded reply, and the pieces as they arrive.
pub(crate) async fn fetch_archive(
    host: &Host,
    endpoint: &Endpoint,
    target: &Target,
    request: Bytes,
) -> Result<(Bytes, mpsc::Receiver<Bytes>), CallError> {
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
    Ok((head, receiver))
}

/// The longest encoded reply before an archive.
const HEAD_BYTES_MAX: usize = 64 << 10;

/// An encoded reply in a stream: its length, then the reply.
pub(crate) fn with_length(head: &Bytes) -> Bytes {
    [&(head.len() as u32).to_le_bytes()[..], head].concat().into()
}

/// Reads the encoded reply. Also returns any archive bytes that arrived with it.
async fn read_head(stream: &mut CallStream) -> Result<(Bytes, Bytes), CallError> {
    let broken = |reason: &str| CallError::Lost { reason: reason.to_owned(), outcome: Outcome::Unknown };
    let mut read = BytesMut::new();
    loop {
        if let Some((length, rest)) = read[..].split_first_chunk::<4>() {
            let length = u32::from_le_bytes(*length) as usize;
            if length > HEAD_BYTES_MAX {
                return Err(broken("the reply before an archive is too long"));
            }
            if rest.len() >= length {
                read.advance(4);
                let head = read.split_to(length);
                return Ok((head.freeze(), read.freeze()));
            }
        }
        match stream.next().await? {
            Some(piece) => read.extend_from_slice(&piece),
            None => return Err(broken("the reply before an archive ended early")),
        }
    }
}
