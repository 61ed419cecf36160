//! The framing options that a pool's members agree on, and the reasons for dropping incoming data.

use super::fields::Malformed;
use super::kind;
use crate::keyring::{Key, Keyring, Plaintext};

/// How messages are wrapped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Options {
    /// Keeps pools apart that can reach each other. All members have the same one.
    pub label: Label,
    /// Whether to compress large frames of streams. Everybody can read both forms.
    pub compress: bool,
    /// Whether to drop what is not encrypted, once there are keys. Off while members are still getting their keys, so
    /// that those without are heard.
    pub verify_incoming: bool,
    /// Whether to encrypt, once there are keys. Off until all members have them.
    pub verify_outgoing: bool,
}

impl Default for Options {
    fn default() -> Self {
        Self { label: Label::default(), compress: true, verify_incoming: true, verify_outgoing: true }
    }
}

impl Options {
    /// The key for what is sent, or `None` if it is not encrypted.
    pub(super) fn key_for_sending<'k>(&self, keyring: &'k Keyring) -> Option<&'k Key> {
        keyring.primary().filter(|_| self.verify_outgoing && keyring.plaintext() < Plaintext::Sent)
    }

    pub(crate) fn accepts_plain(&self, keyring: &Keyring) -> bool {
        keyring.is_empty() || !self.verify_incoming || keyring.plaintext() > Plaintext::Refused
    }
}

/// The name of a pool, which precedes all that its members send. Most pools have none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Label(Box<[u8]>);

/// The longest label, in bytes: one byte has its length.
pub const LABEL_BYTES_MAX: usize = 255;

/// A label has more than [`LABEL_BYTES_MAX`] bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a gossip label has at most {LABEL_BYTES_MAX} bytes, but this one has {0}")]
pub struct LabelTooLong(usize);

impl Label {
    /// Checks a label. An empty one means that the pool has none.
    pub fn new(label: &str) -> Result<Self, LabelTooLong> {
        if label.len() > LABEL_BYTES_MAX { Err(LabelTooLong(label.len())) } else { Ok(Self(label.as_bytes().into())) }
    }

    pub(super) fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// What precedes a packet or a stream.
    pub(super) fn header(&self) -> Vec<u8> {
        // `new` has checked that the length fits.
        let length = self.0.len() as u8;
        if length == 0 { Vec::new() } else { [&[kind::LABEL, length], self.as_bytes()].concat() }
    }
}

/// Why a packet, or what came over a stream, was dropped. The words complete "dropped a packet from …:".
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Dropped {
    /// It belongs to a different pool.
    #[error("it has the label of a different pool")]
    Label,
    /// Encryption is on here. The sender may have none.
    #[error("it is not encrypted, but this member has a gossip key")]
    NotEncrypted,
    /// Or it was changed on the way.
    #[error("it is encrypted with a key that this member does not have")]
    UnknownKey,
    /// It was damaged on the way.
    #[error("its checksum is wrong")]
    Checksum,
    /// It can't be read.
    #[error(transparent)]
    Malformed(#[from] Malformed),
}

/// Why something can't be sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unsendable {
    /// A packet has one byte for their number.
    #[error("a packet has at most {max} messages, not {0}", max = u8::MAX)]
    TooMany(usize),
    /// Nobody would accept it.
    #[error("{0} bytes are too long to be sent")]
    TooLong(usize),
}
