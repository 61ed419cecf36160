//! How many bytes messages take at most, without encoding them.
//!
//! Packets are filled with news up to the size of a datagram. The exact bytes are known only after encoding,
//! which happens later.

use crate::wire::message::{Claim, Message, Source};

/// The maximum number of bytes around the messages of a datagram: their number, and encryption.
const AROUND_BYTES: usize = 31;

/// The bytes for messages in a datagram. One of 1,400 bytes fits into every Ethernet.
pub(super) const ROOM_BYTES: usize = 1_400 - AROUND_BYTES;

/// How far a datagram is filled with news. One of 1,232 bytes also passes tunnels without being fragmented.
pub(super) const FILLED_BYTES: usize = 1_232 - AROUND_BYTES;

/// The fields of each message: a byte for the kind, one for the number of fields, and each name with a byte before it.
const CLAIM_FIELDS: usize = 2 + 12 + 5 + 5;
const ALIVE_FIELDS: usize = 2 + 12 + 5 + 5 + 5 + 5 + 4;
const PING_FIELDS: usize = 2 + 6 + 5;
const INDIRECT_PING_FIELDS: usize = PING_FIELDS + 7 + 5 + 5 + 1;
const SOURCE_FIELDS: usize = 11 + 11 + 11;
const ACK_FIELDS: usize = 2 + 6 + 8;
const NUMBER: usize = 5;
const PORT: usize = 3;
const ADDRESS: usize = 16 + 2;
const VERSIONS: usize = 6 + 2;
/// The length before a text or bytes.
const LENGTH: usize = 3;
/// A compound has the length of each of its messages.
const IN_COMPOUND: usize = 2;

/// The maximum number of bytes that a message takes in a datagram.
pub fn bytes_max(message: &Message) -> usize {
    let bytes = match message {
        Message::Ping(ping) => PING_FIELDS + NUMBER + text(&ping.node) + source(ping.source.as_ref()),
        Message::IndirectPing(ping) => {
            INDIRECT_PING_FIELDS + NUMBER + text(&ping.node) + ADDRESS + PORT + 1 + source(ping.source.as_ref())
        }
        Message::Ack { payload, .. } => ACK_FIELDS + NUMBER + LENGTH + payload.len(),
        Message::Nack { .. } => ACK_FIELDS + NUMBER,
        Message::Suspect(claim) | Message::Dead(claim) => self::claim(claim),
        Message::Alive(alive) => {
            ALIVE_FIELDS + NUMBER + text(&alive.node) + ADDRESS + PORT + LENGTH + alive.meta.len() + VERSIONS
        }
        Message::User(bytes) => 1 + bytes.len(),
        Message::Error(error) => ACK_FIELDS + text(error),
    };
    bytes + IN_COMPOUND
}

fn claim(claim: &Claim) -> usize {
    CLAIM_FIELDS + NUMBER + text(&claim.node) + text(&claim.from)
}

fn source(source: Option<&Source>) -> usize {
    source.map_or(0, |source| SOURCE_FIELDS + ADDRESS + PORT + text(&source.node))
}

fn text(text: &str) -> usize {
    LENGTH + text.len()
}

#[cfg(test)]
mod tests {
    use super::AROUND_BYTES;
    use crate::keyring::{Key, Keyring};
    use crate::wire::{Options, packet};

    #[test]
    fn encryption_has_room() {
        let keyring = Keyring::new(Key::new(&[0; 32]).unwrap());
        assert_eq!(packet::overhead(&keyring, &Options::default()), AROUND_BYTES);
    }
}
