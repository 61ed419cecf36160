//! Reads the answers to one request.
//!
//! A statement is answered by one packet that reports success or an error, or by the number of columns, a packet for
//! each column, an end, a packet for each row, and an end. The last packet says whether a further answer follows.

use quorate_mysql_wire::{Fields, OK, Status};

use super::{check, unreadable};
use crate::failure::Failure;
use crate::rows::Rows;

/// The most that the answers to one request may take. The process list of 30,000 sessions fits. Packets that are this
/// long would be continued in the next, so that need not be understood.
pub(crate) const ANSWER_BYTES_MAX: usize = (16 << 20) - 1;
/// What a packet or a value counts as beyond its bytes, so that empty ones are bounded too.
const OVERHEAD_BYTES: usize = 48;

/// The answers so far.
#[derive(Default)]
pub(crate) struct Reader {
    answers: Vec<Rows>,
    next: Next,
    bytes: usize,
}

#[derive(Default)]
enum Next {
    #[default]
    Answer,
    Column(Rows),
    Row(Rows),
}

impl Reader {
    /// Takes a packet. After the last, returns the answers that have columns.
    pub(crate) fn feed(&mut self, packet: &[u8]) -> Result<Option<Vec<Rows>>, Failure> {
        check(packet)?;
        self.bytes += packet.len() + OVERHEAD_BYTES;
        let is_last = self.read(packet);
        if self.bytes >= ANSWER_BYTES_MAX {
            return Err(format!("the server's answer has more than {ANSWER_BYTES_MAX} bytes").into());
        }
        Ok(is_last.ok_or_else(unreadable)?.then(|| std::mem::take(&mut self.answers)))
    }

    /// Returns whether this was the last packet.
    fn read(&mut self, packet: &[u8]) -> Option<bool> {
        let end = Status::of_end(packet);
        let mut fields = Fields(packet);
        self.next = match std::mem::take(&mut self.next) {
            Next::Answer if packet.first() == Some(&OK) => return Status::of_ok(packet).map(Status::is_last),
            // No columns would be a request for a file of ours.
            Next::Answer => fields.length().filter(|count| *count > 0).map(|_| Next::Column(Rows::default()))?,
            Next::Column(rows) if end.is_some() => Next::Row(rows),
            Next::Column(mut rows) => {
                // The catalog, the database and two names of the table come first.
                let name = (0..5).try_fold(&[][..], |_, _| fields.counted())?;
                rows.push_column(&String::from_utf8_lossy(name));
                Next::Column(rows)
            }
            Next::Row(rows) if end.is_some() => {
                self.answers.push(rows);
                return end.map(Status::is_last);
            }
            Next::Row(mut rows) => {
                for _ in 0..rows.width() {
                    rows.push_value(&String::from_utf8_lossy(fields.counted()?));
                    self.bytes += OVERHEAD_BYTES;
                }
                fields.0.is_empty().then_some(())?;
                Next::Row(rows)
            }
        };
        Some(false)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(packets: &[&[u8]]) -> Result<Option<Vec<Rows>>, Failure> {
        let mut reader = Reader::default();
        packets.iter().try_fold(None, |_, packet| reader.feed(packet))
    }

    #[test]
    fn several_answers_are_read_up_to_an_error() {
        let done = b"\0\0\0\x0a\0\0\0";
        let column = b"\x03def\0\0\0\x02Id\0";
        let end = b"\xfe\0\0\x02\0";
        let answers = read(&[done, b"\x01", column, end, b"\x017", b"\xfb", end]).unwrap().unwrap();
        assert_eq!(answers[0].iter().map(|row| row.get("id")).collect::<Vec<_>>(), ["7", ""]);
        assert_eq!(read(&[done, b"\xff\x46\x04#HY000No such"]).unwrap_err().message, "error 1094: No such");
    }

    #[test]
    fn a_row_has_a_value_for_each_column() {
        assert!(read(&[b"\x01", b"\x03def\0\0\0\x02Id\0", b"\xfe\0\0\x02\0", b""]).is_err());
    }

    #[test]
    fn a_hostile_server_gets_neither_memory_nor_files() {
        assert!(read(&[b"\xfe\x7f\x7f\x7f\x7f\x7f\x7f\x7f\x7f", b""]).is_err());
        assert!(read(&[b"\xfb/etc/passwd"]).is_err());
        let start: [&[u8]; 3] = [b"\x01", b"\x03def\0\0\0\x02Id\0", b"\xfe\0\0\x02\0"];
        let flood: Vec<_> = start.into_iter().chain(std::iter::repeat_n(&b"\xfb"[..], 1 << 20)).collect();
        assert!(read(&flood).unwrap_err().message.contains("more than"));
    }
}
