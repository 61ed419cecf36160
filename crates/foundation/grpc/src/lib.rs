//! What gRPC adds to HTTP/2: a prefix before each message, and a status in the trailers.
//!
//! ```text
//! | compressed: u8 | length: u32, big-endian | message |
//! ```
//!
//! The functions here do no I/O, so a client may use them with `hyper`. [`Connection`] and [`Call`] are the server that
//! xDS and Consul's subscriptions share. Compression is not supported.

mod call;
mod connection;

use http::{HeaderMap, HeaderValue};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

pub use self::call::{Arrivals, Call, Status};
pub use self::connection::{Connection, Limits};

/// The `content-type` of requests and responses.
pub const CONTENT_TYPE: &str = "application/grpc";
/// The length of a message's prefix.
pub const PREFIX_BYTES: usize = 5;

const STATUS: &str = "grpc-status";
const REASON: &str = "grpc-message";
/// Everything except the unreserved characters of a URL.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Appends a message with its prefix. The message must be shorter than 4 GiB.
pub fn put_message(out: &mut Vec<u8>, message: &[u8]) {
    out.push(0);
    out.extend((message.len() as u32).to_be_bytes());
    out.extend_from_slice(message);
}

/// Takes the first message, or nothing if it is incomplete or compressed.
pub fn take_message<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let (prefix, rest) = bytes.split_first_chunk::<PREFIX_BYTES>()?;
    let [0, length @ ..] = *prefix else { return None };
    let (message, rest) = rest.split_at_checked(u32::from_be_bytes(length) as usize)?;
    *bytes = rest;
    Some(message)
}

/// The message in a complete body. `None` unless there is exactly one, without compression.
pub fn only_message(mut body: &[u8]) -> Option<&[u8]> {
    let message = take_message(&mut body)?;
    body.is_empty().then_some(message)
}

/// The status codes that we send.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Code {
    /// The caller has given up.
    Cancelled = 1,
    /// No other code fits. Consul uses this for its ordinary errors.
    Unknown = 2,
    /// The request is malformed.
    InvalidArgument = 3,
    /// The caller lacks a permission.
    PermissionDenied = 7,
    /// The call is over a limit.
    ResourceExhausted = 8,
    /// The server is not set up for this call.
    FailedPrecondition = 9,
    /// The caller should start over. Consul's agent drops what it has, and subscribes again.
    Aborted = 10,
    /// The server does not have this method.
    Unimplemented = 12,
    /// The server can't answer now. The caller should try again.
    Unavailable = 14,
    /// The caller's token is unknown.
    Unauthenticated = 16,
}

/// The trailers that end a call.
pub fn trailers(code: Code, reason: &str) -> HeaderMap {
    let mut trailers = HeaderMap::new();
    trailers.insert(STATUS, HeaderValue::from(code as u16));
    if let Ok(reason) = HeaderValue::try_from(utf8_percent_encode(reason, ESCAPED).to_string()) {
        trailers.insert(REASON, reason);
    }
    trailers
}

/// Whether trailers have a status. A call that ends without one has failed.
pub fn has_status(trailers: &HeaderMap) -> bool {
    trailers.contains_key(STATUS)
}

/// The code and the reason in headers or trailers, unless the code is OK or absent.
pub fn failure(headers: &HeaderMap) -> Option<(&str, String)> {
    let text = |name: &str| headers.get(name).and_then(|value| value.to_str().ok());
    let code = text(STATUS).filter(|code| *code != "0")?;
    Some((code, percent_decode_str(text(REASON).unwrap_or_default()).decode_utf8_lossy().into_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_taken_once_it_is_complete() {
        let mut rest: &[u8] = &[0, 0, 0, 0, 1, 7, 0, 0, 0, 0, 2, 8];
        assert_eq!(only_message(rest), None);
        assert_eq!(take_message(&mut rest), Some(&[7_u8][..]));
        assert_eq!(take_message(&mut rest), None);
        assert_eq!(only_message(&[1, 0, 0, 0, 0]), None, "it is compressed");
    }

    #[test]
    fn reasons_are_percent_encoded() {
        let trailers = trailers(Code::Aborted, "a-b 5%\né");
        assert_eq!(trailers[REASON], "a-b%205%25%0A%C3%A9");
        assert_eq!(failure(&trailers), Some(("10", "a-b 5%\né".to_owned())));
    }
}
