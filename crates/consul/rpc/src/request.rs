//! Collects a request while it arrives, and charges its sender for the memory. Pure.

use std::net::IpAddr;
use std::sync::Arc;

use quorate_base::Account;
use quorate_base::account::{Charge, NoRoom};
use quorate_base::msgpack::{Malformed, Scan, Value};
use quorate_protocol::Refusal;

/// What any call is charged: about the memory of a waiting query with its decoded arguments.
pub(crate) const CALL_BYTES: usize = 4 << 10;
/// The most values in a request. It is decoded on the thread of consensus, where this many take milliseconds.
const VALUES_MAX: usize = 1 << 18;

/// What one caller may make a server hold.
#[derive(Clone)]
pub struct Budget {
    /// Where open streams are charged.
    pub streams: Arc<Account>,
    /// Where calls are charged.
    pub calls: Arc<Account>,
    /// Who is charged.
    pub client: Option<IpAddr>,
    /// The longest request.
    pub request_bytes_max: usize,
}

/// Why a request was not read. Its stream can carry no other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unread {
    /// It has more bytes than this.
    #[error("the request is longer than this server's limit of {0} bytes")]
    TooLong(usize),
    /// It has too many values.
    #[error("the request has more than {VALUES_MAX} values")]
    TooMany,
    /// More bytes follow it.
    #[error("a stream carries one call at a time")]
    Pipelined,
    /// It is not MessagePack.
    #[error("the request can't be read: {0}")]
    Malformed(#[from] Malformed),
    /// Its sender holds too much already.
    #[error(transparent)]
    NoRoom(#[from] NoRoom),
}

/// A request, or its beginning. It may hold secrets, so it can't be printed.
pub struct Request {
    bytes: Vec<u8>,
    bytes_max: usize,
    header: Scan,
    header_bytes: usize,
    arguments: Scan,
    charge: Charge,
    charged_bytes: usize,
}

impl Request {
    pub(crate) fn new(budget: &Budget) -> Self {
        Self {
            bytes: Vec::new(),
            bytes_max: budget.request_bytes_max,
            header: Scan::default(),
            header_bytes: 0,
            arguments: Scan::default(),
            charge: budget.calls.open(budget.client),
            charged_bytes: 0,
        }
    }

    /// Takes its next bytes, and returns whether it is complete.
    pub(crate) fn feed(&mut self, bytes: &[u8]) -> Result<bool, Unread> {
        if self.bytes.len() + bytes.len() > self.bytes_max {
            return Err(Unread::TooLong(self.bytes_max));
        }
        self.bytes.extend_from_slice(bytes);
        let end = self.end()?;
        let values = self.header.values() + self.arguments.values();
        if values > VALUES_MAX {
            return Err(Unread::TooMany);
        }
        let decoded_bytes = if end.is_some() { values * size_of::<Value<'_>>() } else { 0 };
        let held_bytes = CALL_BYTES.max(self.bytes.capacity() + decoded_bytes);
        if held_bytes > self.charged_bytes {
            self.charge.add(held_bytes - self.charged_bytes)?;
            self.charged_bytes = held_bytes;
        }
        if end.is_some_and(|end| end < self.bytes.len()) { Err(Unread::Pipelined) } else { Ok(end.is_some()) }
    }

    /// The header and the arguments of a complete request.
    pub fn decode(&self) -> Result<(Value<'_>, Value<'_>), Unread> {
        let (header, arguments) = self.bytes.split_at(self.header_bytes);
        Ok((Value::read(header)?, Value::read(arguments)?))
    }

    /// Frees it. What it was charged then pays for a short answer.
    pub fn into_charge(self) -> Charge {
        self.charge
    }

    fn end(&mut self) -> Result<Option<usize>, Malformed> {
        let Some(header_bytes) = self.header.end(&self.bytes)? else { return Ok(None) };
        self.header_bytes = header_bytes;
        Ok(self.arguments.end(&self.bytes[header_bytes..])?.map(|length| header_bytes + length))
    }
}

/// Some arguments are MessagePack inside a string of bytes. This applies the limit on values before those are decoded.
pub(crate) fn check_nested(bytes: &[u8]) -> Result<(), Refusal> {
    let mut scan = Scan::default();
    // Decoding reports any other fault, and gets no further than this does.
    let _ = scan.end(bytes);
    if scan.values() > VALUES_MAX { Err(Refusal::rejected(Unread::TooMany)) } else { Ok(()) }
}
