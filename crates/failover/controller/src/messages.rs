//! What servers send to the leader's controller, and what it answers.
//!
//! ```text
//! | version: 1 | kind: 1 | content
//! ```
//!
//! Reports, orders and tickets are JSON, in which a reader skips the fields that it doesn't know.

use bytes::Bytes;
pub(crate) use quorate_topology::Report;
use quorate_topology::Target;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

const VERSION: u8 = 1;

const REPORT: u8 = 1;
const ORDERS: u8 = 2;
const CALL: u8 = 3;
const ANSWER: u8 = 4;
const PENDING: u8 = 5;
const FAILED: u8 = 6;

/// A message in either direction.
#[derive(Debug)]
pub(crate) enum Message {
    /// Answered by orders.
    Report(Report),
    Orders(Orders),
    /// A call for the leader's call handler. The reply is the handler's answer, or a ticket.
    Call(Bytes),
    Answer(Bytes),
    /// From the leader: the call takes longer. To the leader: is it done?
    Pending(Ticket),
    Failed(String),
}

/// What an observer is to probe.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Orders {
    /// The leader's term. A new leader needs all results again.
    pub(crate) term: u64,
    /// The time by its clock.
    pub(crate) now_ms: u64,
    /// The targets with their digest; `None` if the observer has them.
    pub(crate) targets: Option<(u64, Vec<Target>)>,
}

/// Names a call that is still running.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Ticket(pub(crate) u64);

impl Message {
    pub(crate) fn encode(&self) -> Bytes {
        let (kind, content) = match self {
            Self::Report(report) => (REPORT, report.to_json()),
            Self::Orders(orders) => (ORDERS, json(orders)),
            Self::Call(call) => (CALL, call.to_vec()),
            Self::Answer(answer) => (ANSWER, answer.to_vec()),
            Self::Pending(ticket) => (PENDING, json(ticket)),
            Self::Failed(reason) => (FAILED, json(reason)),
        };
        [&[VERSION, kind][..], &content].concat().into()
    }

    /// Reads a message. One that can't be read becomes a failure that says so.
    pub(crate) fn decode(bytes: &Bytes) -> Self {
        let message = match &bytes[..] {
            [VERSION, REPORT, content @ ..] => Report::from_json(content).map(Self::Report),
            [VERSION, ORDERS, content @ ..] => read(content).map(Self::Orders),
            [VERSION, CALL, ..] => Some(Self::Call(bytes.slice(2..))),
            [VERSION, ANSWER, ..] => Some(Self::Answer(bytes.slice(2..))),
            [VERSION, PENDING, content @ ..] => read(content).map(Self::Pending),
            [VERSION, FAILED, content @ ..] => read(content).map(Self::Failed),
            _ => None,
        };
        message.unwrap_or_else(|| Self::Failed(UNEXPECTED.to_owned()))
    }

    /// What is wrong, if this is not the expected message.
    pub(crate) fn into_failure(self) -> String {
        if let Self::Failed(reason) = self { reason } else { UNEXPECTED.to_owned() }
    }
}

const UNEXPECTED: &str = "a message about failover was not understood; run one release on all servers";

fn json(content: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(content).expect("messages have no maps")
}

fn read<T: DeserializeOwned>(content: &[u8]) -> Option<T> {
    quorate_json::from_slice(content).ok()
}
