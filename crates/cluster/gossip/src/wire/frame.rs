//! What one side of a stream sends, without what is wrapped around it.
//!
//! ```text
//! 0 · {Node, SeqNo, …}                                   a ping
//! 2 · {Payload, SeqNo}                                   its answer
//! 6 · {Join, Nodes, UserStateLen} · members · user state
//! 8 · {UserMsgLen} · message
//! 13 · {Error}
//! ```

use bytes::Bytes;

use super::codec::{decode, node_state, put_ack, put_error, put_node_state, put_ping};
use super::fields::{Fields, Malformed, put_flag_field, put_head, put_number_field};
use super::kind;
use super::message::{Exchange, Message, NodeState, Ping};

/// What one side of a stream sends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Frame {
    /// A fallback ping, sent when datagrams go unanswered.
    Ping(Ping),
    /// Acknowledges a ping.
    Ack {
        /// The sequence number of the ping.
        sequence: u32,
    },
    /// This side's full state. The answer is the same from the other side.
    Exchange(Exchange),
    /// A message from the layer above. There is no answer.
    User(Bytes),
    /// Why there is no other answer.
    Error(String),
}

/// The longest [`Frame::User`], in bytes: as long as in a datagram. Serf sends none over streams.
const USER_BYTES_MAX: usize = 64 << 10;

impl Frame {
    /// Returns its bytes.
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        match self {
            Self::Ping(ping) => put_ping(&mut out, ping),
            Self::Ack { sequence } => put_ack(&mut out, *sequence, &[]),
            Self::Exchange(exchange) => put_exchange(&mut out, exchange),
            Self::User(content) => {
                put_head(&mut out, kind::USER, 1);
                put_number_field(&mut out, "UserMsgLen", content.len() as u64);
                out.extend_from_slice(content);
            }
            Self::Error(text) => put_error(&mut out, text),
        }
        out
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        let (&kind, mut content) = bytes.split_first().ok_or(Malformed::Short)?;
        match kind {
            kind::EXCHANGE => exchange(&mut content).map(Self::Exchange),
            kind::USER => user(&mut content).map(Self::User),
            _ => match decode(bytes)? {
                Message::Ping(ping) => Ok(Self::Ping(ping)),
                Message::Ack { sequence, .. } => Ok(Self::Ack { sequence }),
                Message::Error(text) => Ok(Self::Error(text)),
                _ => Err(Malformed::Kind(kind)),
            },
        }
    }
}

fn put_exchange(out: &mut Vec<u8>, exchange: &Exchange) {
    put_head(out, kind::EXCHANGE, 3);
    put_flag_field(out, "Join", exchange.is_join);
    put_number_field(out, "Nodes", exchange.nodes.len() as u64);
    put_number_field(out, "UserStateLen", exchange.user_state.len() as u64);
    for node in &exchange.nodes {
        put_node_state(out, node);
    }
    out.extend_from_slice(&exchange.user_state);
}

/// The fields at the start of an exchange or a message: how much follows them.
pub(super) struct Announced {
    is_join: bool,
    /// This many members.
    pub(super) nodes: usize,
    /// Then this many bytes.
    pub(super) bytes: usize,
}

impl Announced {
    pub(super) fn next(kind: u8, rest: &mut &[u8]) -> Result<Self, Malformed> {
        let fields = Fields::next(rest)?;
        if kind == kind::USER {
            return Ok(Self { is_join: false, nodes: 0, bytes: fields.number("UserMsgLen")? });
        }
        let is_join = fields.is_true("Join")?;
        let nodes = fields.number("Nodes")?;
        Ok(Self { is_join, nodes, bytes: fields.number("UserStateLen")? })
    }
}

fn exchange(rest: &mut &[u8]) -> Result<Exchange, Malformed> {
    let announced = Announced::next(kind::EXCHANGE, rest)?;
    // Grows only with the data actually received.
    let mut nodes: Vec<NodeState> = Vec::new();
    for _ in 0..announced.nodes {
        nodes.push(node_state(&Fields::next(rest)?)?);
    }
    let user_state = rest.get(..announced.bytes).ok_or(Malformed::Short)?;
    Ok(Exchange { is_join: announced.is_join, nodes, user_state: Bytes::copy_from_slice(user_state) })
}

fn user(rest: &mut &[u8]) -> Result<Bytes, Malformed> {
    let announced = Announced::next(kind::USER, rest)?;
    if announced.bytes > USER_BYTES_MAX {
        return Err(Malformed::TooLong(USER_BYTES_MAX));
    }
    rest.get(..announced.bytes).map(Bytes::copy_from_slice).ok_or(Malformed::Short)
}
