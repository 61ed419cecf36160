//! What failover's probes and the actors' journal share of MySQL's client protocol: the login, and the packets that end
//! an answer. Pure.
//!
//! **Invariant:** nothing that a server sends causes a panic, or takes unbounded time or memory.

mod login;

use std::borrow::Cow;

pub use self::login::{Greeting, Login, LoginError, LoginOptions, Step};

/// The first byte of a packet that reports success.
pub const OK: u8 = 0x00;
/// That of one that ends a list or, while logging in, asks for a different method.
pub const END: u8 = 0xfe;
const ERROR: u8 = 0xff;

/// A row may start like an end, but is then longer than this.
const END_BYTES_MAX: usize = 8;

/// The unread part of a packet. Each method returns `None` if too little is left.
pub struct Fields<'a>(pub &'a [u8]);

impl<'a> Fields<'a> {
    fn bytes(&mut self, count: usize) -> Option<&'a [u8]> {
        self.0.split_off(..count)
    }

    fn number(&mut self, bytes: usize) -> Option<u64> {
        Some(self.bytes(bytes)?.iter().rfold(0, |number, byte| number << 8 | u64::from(*byte)))
    }

    /// A number whose first byte says how long it is. `NULL` counts as 0.
    pub fn length(&mut self) -> Option<u64> {
        match self.number(1)? {
            0xfb => Some(0),
            0xfc => self.number(2),
            0xfd => self.number(3),
            0xfe => self.number(8),
            small => Some(small),
        }
    }

    /// Bytes after their length.
    pub fn counted(&mut self) -> Option<&'a [u8]> {
        let length = self.length()?;
        self.bytes(length.try_into().ok()?)
    }

    /// Bytes before a zero, or before the end.
    fn terminated(&mut self) -> &'a [u8] {
        let mut parts = self.0.splitn(2, |byte| *byte == 0);
        let text = parts.next().unwrap_or_default();
        self.0 = parts.next().unwrap_or_default();
        text
    }
}

/// The server's status at the end of an answer.
#[derive(Clone, Copy)]
pub struct Status(u64);

impl Status {
    /// `None` unless the packet reports success.
    pub fn of_ok(packet: &[u8]) -> Option<Self> {
        let mut fields = Fields(packet.strip_prefix(&[OK])?);
        let _changed_rows = fields.length()?;
        let _last_id = fields.length()?;
        fields.number(2).map(Self)
    }

    /// `None` unless the packet ends a list of columns or rows.
    pub fn of_end(packet: &[u8]) -> Option<Self> {
        let mut fields = Fields(packet.strip_prefix(&[END]).filter(|_| packet.len() <= END_BYTES_MAX)?);
        let _warnings = fields.number(2)?;
        fields.number(2).map(Self)
    }

    /// Whether no further answer follows.
    pub fn is_last(self) -> bool {
        const MORE_RESULTS: u64 = 0x8;
        self.0 & MORE_RESULTS == 0
    }
}

/// An error that the server reports. It may come in the place of any packet.
pub struct ServerError<'a> {
    pub code: u16,
    /// The SQLSTATE. An error in the place of the greeting has none.
    pub state: Cow<'a, str>,
    pub message: Cow<'a, str>,
}

impl<'a> ServerError<'a> {
    pub fn of(packet: &'a [u8]) -> Option<Self> {
        let [ERROR, low, high, rest @ ..] = packet else { return None };
        let (state, message) = rest.strip_prefix(b"#").and_then(|rest| rest.split_at_checked(5)).unwrap_or((b"", rest));
        let [state, message] = [state, message].map(String::from_utf8_lossy);
        Some(Self { code: u16::from_le_bytes([*low, *high]), state, message })
    }
}
