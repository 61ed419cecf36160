//! Splits bytes into server-sent events as an agent writes them: lines end with a line feed, and the data is one line.

use std::io::BufRead as _;

use bytes::{Bytes, BytesMut};

/// What ends an event.
pub(super) const EVENT_END: &[u8] = b"\n\n";

/// The bytes of the events that have not been taken yet.
#[derive(Debug, Default)]
pub(super) struct EventBuffer {
    bytes: BytesMut,
    /// No event ends before this. A large event arrives in many pieces, and is searched only once.
    searched: usize,
}

impl EventBuffer {
    pub(super) fn push(&mut self, piece: &[u8]) {
        self.bytes.extend_from_slice(piece);
    }

    pub(super) fn pending_bytes(&self) -> usize {
        self.bytes.len()
    }

    /// The next event, if all of it has arrived.
    pub(super) fn pop(&mut self) -> Option<Bytes> {
        let mut length = self.searched;
        let is_whole = lines(&self.bytes[self.searched..]).any(|line| {
            length += line.len();
            self.bytes[..length].ends_with(EVENT_END)
        });
        self.searched = if is_whole { 0 } else { length };
        is_whole.then(|| self.bytes.split_to(length).freeze())
    }
}

/// The lines, with their line feeds. `skip_until` searches a word at a time, and `split` only a byte.
fn lines(mut rest: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let text = rest;
        let length = rest.skip_until(b'\n').ok()?;
        (length > 0).then_some(&text[..length])
    })
}

/// The value of a field of an event; empty if it is absent.
pub(super) fn field<'a>(event: &'a [u8], name: &str) -> &'a [u8] {
    let value = lines(event).find_map(|line| line.strip_prefix(name.as_bytes())?.strip_prefix(b": "));
    value.and_then(|value| value.strip_suffix(b"\n")).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_are_found_wherever_the_pieces_end() {
        let text = b"event: a\ndata: 1\n\n: comment\n\ndata: 2\n\ndata: cut\n";
        for length in 1..=text.len() {
            let mut buffer = EventBuffer::default();
            let mut data = Vec::new();
            for piece in text.chunks(length) {
                buffer.push(piece);
                while let Some(event) = buffer.pop() {
                    data.push(field(&event, "data").escape_ascii().to_string());
                }
            }
            assert_eq!(data, ["1", "", "2"], "{length}");
        }
    }
}
