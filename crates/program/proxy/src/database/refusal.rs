//! Why a connection gets no server. The application gets that as a MySQL error, in place of the greeting.

use std::io;

use socket2::SockRef;

use crate::config::Endpoint;
use crate::socket::Stream;

/// MySQL's `ER_CON_COUNT_ERROR`.
const TOO_MANY_CONNECTIONS: u16 = 1040;
/// MySQL's `ER_UNKNOWN_ERROR`. Some drivers don't accept a client's code, such as 2003, from a server.
const UNKNOWN_ERROR: u16 = 1105;
/// The longest message that MySQL's own client keeps.
const MESSAGE_BYTES_MAX: usize = 511;

#[derive(Debug, thiserror::Error)]
pub(super) enum Refusal {
    #[error("the agent's routes have too many connections; raise its limit on open files")]
    TooManyConnections,
    #[error("{0}")]
    NoServer(String),
    #[error("a failover is under way")]
    Switching,
    #[error("{0} does not answer")]
    Silent(Endpoint),
    #[error("{0}: {1}")]
    Failed(Endpoint, io::Error),
}

impl Refusal {
    /// Tells a client to which nothing has been written yet.
    pub(super) fn send(&self, client: &Stream, route: &str) {
        let code = if matches!(self, Self::TooManyConnections) { TOO_MANY_CONNECTIONS } else { UNKNOWN_ERROR };
        let message = format!("Quorate can't connect you to the {route}: {self}");
        let message = &message[..message.floor_char_boundary(MESSAGE_BYTES_MAX)];
        let payload = [&[0xff][..], &code.to_le_bytes(), message.as_bytes()].concat();
        // Three bytes of length, and the sequence number 0.
        let header = (payload.len() as u32).to_le_bytes();
        // The socket's buffer is empty, so this fails only if the client is gone.
        let _ = SockRef::from(client).send(&[&header[..], &payload].concat());
    }
}
