//! The little of the client protocol that we need: logging in, statements with answers in text, and a copy of
//! the binary logs. Pure.
//!
//! Whoever can attach a replica decides which hosts the observers connect to. So nothing that a server sends may panic
//! or take unbounded memory, which the drivers on crates.io don't promise.

mod answer;
mod dump;
mod login;

pub(crate) use answer::{ANSWER_BYTES_MAX, Reader};
pub(crate) use dump::{BINLOG_DUMP, Dump, dump_request};
pub(crate) use login::{Greeting, Login, Step};

use crate::failure::Failure;
use crate::rows::shortened;

/// The first byte of a packet that reports success.
const OK: u8 = 0x00;
/// That of one that ends a list or, while logging in, asks for a different method.
const END: u8 = 0xfe;
const ERROR: u8 = 0xff;

/// The unread part of a packet. Each method returns `None` if too little is left.
struct Fields<'a>(&'a [u8]);

impl<'a> Fields<'a> {
    fn bytes(&mut self, count: usize) -> Option<&'a [u8]> {
        self.0.split_off(..count)
    }

    fn number(&mut self, bytes: usize) -> Option<u64> {
        Some(self.bytes(bytes)?.iter().rfold(0, |number, byte| number << 8 | u64::from(*byte)))
    }

    /// A number whose first byte says how long it is. `NULL` counts as 0.
    fn length(&mut self) -> Option<u64> {
        match self.number(1)? {
            0xfb => Some(0),
            0xfc => self.number(2),
            0xfd => self.number(3),
            0xfe => self.number(8),
            small => Some(small),
        }
    }

    /// Bytes after their length.
    fn counted(&mut self) -> Option<&'a [u8]> {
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

/// Fails if a packet is an error of the server.
fn check(packet: &[u8]) -> Result<(), Failure> {
    let [ERROR, low, high, rest @ ..] = packet else { return Ok(()) };
    // After the greeting, `#` and five characters of SQLSTATE come first.
    let message = rest.strip_prefix(b"#").and_then(|rest| rest.get(5..)).unwrap_or(rest);
    Err(Failure::of_server(u16::from_le_bytes([*low, *high]), &shortened(&String::from_utf8_lossy(message))))
}

fn unreadable() -> Failure {
    "the server's answer is not in the protocol of MySQL".to_owned().into()
}

/// Takes packets for a greeting, for the rest of a login, for an answer and for a dump. Only for the fuzzer.
#[doc(hidden)]
pub fn read_packets(packets: &[&[u8]]) {
    let account = crate::Account { user: "user".to_owned(), password: "password".to_owned() };
    if let Some((first, rest)) = packets.split_first()
        && let Ok(greeting) = Greeting::read(first)
    {
        let mut login = Login::new(&greeting, &account, [0; 20]);
        login.request();
        rest.iter().for_each(|packet| drop(login.step(packet)));
    }
    let mut reader = Reader::default();
    packets.iter().for_each(|packet| drop(reader.feed(packet)));
    let mut dump = Dump::default();
    packets.iter().for_each(|packet| drop(dump.feed(packet)));
}
