//! Reads the events that a server sends for `COM_BINLOG_DUMP`.
//!
//! Each comes in a packet that starts with a zero. One that fills its packet goes on in the next.

use quorate_mysql_wire::{END, OK};

use super::{ANSWER_BYTES_MAX, check, unreadable};
use crate::failure::Failure;

pub(crate) const BINLOG_DUMP: u8 = 0x12;

/// Its arguments, for all events from the start of this file to the end of the last.
pub(crate) fn dump_request(file: &str) -> Vec<u8> {
    const FIRST_EVENT: u32 = 4;
    const DO_NOT_WAIT: u16 = 1;
    /// With a replica's id, the server would disconnect that replica.
    const SERVER_ID: u32 = 0;
    [&FIRST_EVENT.to_le_bytes()[..], &DO_NOT_WAIT.to_le_bytes(), &SERVER_ID.to_le_bytes(), file.as_bytes()].concat()
}

/// A dump under way.
#[derive(Default)]
pub(crate) struct Dump {
    is_within_event: bool,
}

impl Dump {
    /// Takes a packet. Returns the bytes that belong into a file, or `None` at the end.
    pub(crate) fn feed<'p>(&mut self, packet: &'p [u8]) -> Result<Option<&'p [u8]>, Failure> {
        const ROTATE: u8 = 4;
        if std::mem::replace(&mut self.is_within_event, packet.len() == ANSWER_BYTES_MAX) {
            return Ok(Some(packet));
        }
        match check(packet)? {
            [END, ..] => Ok(None),
            // An event starts with its time and its kind. The server makes one up, without a time, to name each file.
            [OK, 0, 0, 0, 0, ROTATE, ..] => Ok(Some(&[])),
            [OK, event @ ..] => Ok(Some(event)),
            _ => Err(unreadable()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rest_of_a_long_event_is_not_taken_for_an_end() {
        let mut dump = Dump::default();
        let mut long = vec![7; ANSWER_BYTES_MAX];
        long[0] = OK;
        assert_eq!(dump.feed(&long).unwrap().unwrap().len(), ANSWER_BYTES_MAX - 1);
        assert_eq!(dump.feed(&[END, 1]).unwrap(), Some(&[END, 1][..]));
        assert_eq!(dump.feed(&[END, 1]).unwrap(), None);
    }
}
