//! The kinds of calls between nodes, and how messages are framed in a stream.

use bytes::{Buf, Bytes, BytesMut};
use quorate_peer::{CallError, Outcome};
use quorate_protocol::{Body, FederationRequest};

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

/// The kind of stream in which a request is answered, unless its answer is a single message.
pub(crate) fn stream_kind(body: &Body) -> Option<u8> {
    match body {
        Body::Save(_) => Some(ARCHIVE),
        Body::Federation(request) if matches!(**request, FederationRequest::Pull(_)) => Some(PAGES),
        _ => None,
    }
}

/// An encoded reply in a stream: its length, then the reply.
pub(crate) fn with_length(head: &Bytes) -> Bytes {
    [&(head.len() as u32).to_le_bytes()[..], head].concat().into()
}

/// Takes such a reply from the front, if all of it has arrived. `what` names it in the error.
pub(super) fn take_reply(arrived: &mut BytesMut, bytes_max: usize, what: &str) -> Result<Option<Bytes>, CallError> {
    let Some((length, rest)) = arrived[..].split_first_chunk::<4>() else { return Ok(None) };
    let length = u32::from_le_bytes(*length) as usize;
    if length > bytes_max {
        return Err(broken(&format!("{what} is too long")));
    }
    if rest.len() < length {
        return Ok(None);
    }
    arrived.advance(size_of::<u32>());
    Ok(Some(arrived.split_to(length).freeze()))
}

pub(super) fn broken(reason: &str) -> CallError {
    CallError::Lost { reason: reason.to_owned(), outcome: Outcome::Unknown }
}
