//! The bytes of a connection, in version 1.
//!
//! The first byte on the server port names the protocol. [`PROTOCOL`] begins a connection between nodes. [`SECURED`]
//! asks for TLS; the server agrees with [`Greeting::Secured`], and after the TLS handshake the stream starts over with
//! [`PROTOCOL`]. So one port serves plain and TLS connections, and a side that disagrees about TLS can send a readable
//! error.
//!
//! The caller then says [`Greeting::Hello`] and the server [`Greeting::Welcome`] or [`Greeting::Denial`], perhaps
//! after a [`Greeting::Challenge`]. Later versions may add fields to the end of each; these are ignored. After that there are only [`Frame`]s, as the agreed
//! version defines them. Numbers are little-endian.

mod frame;
mod greeting;

pub use frame::{Frame, Opening};
pub use greeting::{Challenge, GREETING_BYTES_MAX, GREETING_HEAD_BYTES, Greeting, GreetingHead, Proof};

/// The first byte of a connection between nodes.
pub const PROTOCOL: u8 = b'Q';
/// The first byte of a connection on which TLS begins next.
pub const SECURED: u8 = b'T';
/// The first byte of a connection on which a client agent asks for a certificate: see [`enrol`](crate::enrol()).
pub const ENROLMENT: u8 = b'E';

/// The oldest version of the protocol that this release speaks.
pub const VERSION_OLDEST: u8 = 1;
/// The newest version of the protocol that this release speaks.
pub const VERSION_NEWEST: u8 = 1;

/// The longest part of a message that is sent in one go. Anything urgent waits for at most a few of these.
pub const PIECE_BYTES_MAX: usize = 16 << 10;
/// How many bytes of a message may be in flight before the receiver has made room for more. It bounds what a stream
/// with a slow reader holds, and what may sit in the system's buffers ahead of an urgent message. At a round trip of 1
/// ms it allows 256 MB/s.
pub const WINDOW_BYTES: usize = 256 << 10;
/// The longest request or answer. It leaves room for a wrapping around the node's longest message, 64 MiB. Anything
/// longer must be a stream.
pub const MESSAGE_BYTES_MAX: usize = (64 << 20) + (64 << 10);
/// How many urgent calls may be in progress on one connection. They have a limit of their own so that other calls can't
/// keep them out.
pub const URGENT_CALLS_MAX: usize = 256;

/// Bytes that make no sense, and what is wrong with them. The connection can't continue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("it sent {0}")]
pub struct Malformed(pub &'static str);
