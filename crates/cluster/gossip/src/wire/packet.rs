//! Datagrams: one or more messages with what is wrapped around them. From the outside in:
//!
//! ```text
//! 244 · length · label            if the pool has a label
//! 1 · nonce (12) · … · tag (16)   if it is encrypted; the label is authenticated with it
//! 12 · checksum (4) · …           otherwise: CRC-32, because UDP's own checksum is weak
//! 9 · {Algo, Buf}                 if it is compressed
//! 7 · count · lengths (2 each) · messages, or a single message
//! ```
//!
//! Members of memberlist have the checksum inside the encryption, too, where it adds nothing. They leave it out of
//! packets to members that do not know version 5 of the protocol, and of most pings.
//!
//! Each layer occurs at most once and in this order, which is all that memberlist ever sends. So nothing is nested, and
//! a datagram has at most [`MESSAGES_MAX`] messages.

use std::borrow::Cow;

use bytes::Bytes;

use super::cipher::{self, Nonce};
use super::codec;
use super::compression::expand;
use super::fields::Malformed;
use super::kind;
use super::message::Message;
use super::options::{Dropped, Label, Options, Unsendable};
use crate::keyring::Keyring;

/// The maximum number of messages in a datagram.
pub const MESSAGES_MAX: usize = u8::MAX as usize;

/// How many bytes of a datagram each message takes in addition to its own.
pub const MESSAGE_OVERHEAD: usize = 2;

/// The maximum number of bytes of decompressed content: what fits into a datagram without compression.
const CONTENT_BYTES_MAX: usize = u16::MAX as usize;

/// The kind and the checksum.
const CHECKSUM_BYTES: usize = 5;

/// What a datagram contained.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Opened {
    /// In the order of the sender.
    pub messages: Vec<Message>,
    /// How many more there were that can't be read. Newer releases may have messages that this one does not know, so
    /// the others still count.
    pub malformed: usize,
}

impl Opened {
    fn add(&mut self, message: Result<Message, Malformed>) {
        match message {
            Ok(message) => self.messages.push(message),
            Err(_) => self.malformed += 1,
        }
    }
}

/// How many bytes of a datagram are not for messages. Messages fit if their lengths, with [`MESSAGE_OVERHEAD`] for
/// each, add up to no more than the rest.
pub fn overhead(keyring: &Keyring, options: &Options) -> usize {
    let protection = options.key_for_sending(keyring).map_or(CHECKSUM_BYTES, |_| cipher::OVERHEAD);
    let count = 2;
    options.label.header().len() + protection + count
}

/// Makes a datagram of encoded messages. It is not compressed: that saves no packets, and would take a third of a
/// member's processor time while there is news.
pub fn seal(messages: &[Bytes], nonce: Nonce, keyring: &Keyring, options: &Options) -> Result<Vec<u8>, Unsendable> {
    let content = join(messages)?;
    let mut out = options.label.header();
    if let Some(key) = options.key_for_sending(keyring) {
        let encrypted = cipher::encrypt(key, nonce, &content, options.label.as_bytes(), &mut out);
        encrypted.map_err(|_| Unsendable::TooLong(content.len()))?;
        return Ok(out);
    }
    out.push(kind::CHECKSUM);
    out.extend_from_slice(&crc32fast::hash(&content).to_be_bytes());
    out.extend_from_slice(&content);
    Ok(out)
}

fn join(messages: &[Bytes]) -> Result<Vec<u8>, Unsendable> {
    if let [message] = messages {
        return Ok(message.to_vec());
    }
    let count = u8::try_from(messages.len()).map_err(|_| Unsendable::TooMany(messages.len()))?;
    let mut out = vec![kind::COMPOUND, count];
    for message in messages {
        let length = u16::try_from(message.len()).map_err(|_| Unsendable::TooLong(message.len()))?;
        out.extend_from_slice(&length.to_be_bytes());
    }
    for message in messages {
        out.extend_from_slice(message);
    }
    Ok(out)
}

/// Reads a datagram.
pub fn open(bytes: &[u8], keyring: &Keyring, options: &Options) -> Result<Opened, Dropped> {
    let bytes = without_label(bytes, &options.label)?;
    let content = decrypted(bytes, keyring, options)?;
    let content = checked(&content)?;
    let mut opened = Opened::default();
    if let [kind::COMPRESSED, rest @ ..] = content {
        split(&expand(rest, CONTENT_BYTES_MAX)?, &mut opened);
    } else {
        split(content, &mut opened);
    }
    Ok(opened)
}

fn without_label<'a>(bytes: &'a [u8], label: &Label) -> Result<&'a [u8], Dropped> {
    let header = label.header();
    match bytes.strip_prefix(header.as_slice()) {
        Some([kind::LABEL, ..]) | None => Err(Dropped::Label),
        Some(rest) => Ok(rest),
    }
}

fn decrypted<'a>(bytes: &'a [u8], keyring: &Keyring, options: &Options) -> Result<Cow<'a, [u8]>, Dropped> {
    if let Some(content) = cipher::decrypt(keyring, bytes, options.label.as_bytes()) {
        Ok(Cow::Owned(content))
    } else if seems_encrypted(bytes) {
        Err(Dropped::UnknownKey)
    } else if options.accepts_plain(keyring) {
        Ok(Cow::Borrowed(bytes))
    } else {
        Err(Dropped::NotEncrypted)
    }
}

/// The versions of the encryption are also kinds of messages: pings. But in those a map of up to 15 fields follows, and
/// hardly ever in what is encrypted.
fn seems_encrypted(bytes: &[u8]) -> bool {
    matches!(bytes, [kind::PING | kind::INDIRECT_PING, next, ..] if !(0x80..=0x8f).contains(next))
}

fn checked(bytes: &[u8]) -> Result<&[u8], Dropped> {
    let [kind::CHECKSUM, rest @ ..] = bytes else { return Ok(bytes) };
    let (checksum, content) = rest.split_first_chunk().ok_or(Malformed::Short)?;
    if crc32fast::hash(content) == u32::from_be_bytes(*checksum) { Ok(content) } else { Err(Dropped::Checksum) }
}

fn split(content: &[u8], opened: &mut Opened) {
    let [kind::COMPOUND, rest @ ..] = content else { return opened.add(codec::decode(content)) };
    let Some((count, rest)) = rest.split_first() else { return opened.add(Err(Malformed::Short)) };
    let Some((lengths, mut rest)) = rest.split_at_checked(2 * usize::from(*count)) else {
        return opened.add(Err(Malformed::Short));
    };
    for length in lengths.as_chunks().0 {
        let Some((message, others)) = rest.split_at_checked(u16::from_be_bytes(*length).into()) else {
            // The rest was cut off on the way.
            return opened.add(Err(Malformed::Short));
        };
        opened.add(codec::decode(message));
        rest = others;
    }
}
