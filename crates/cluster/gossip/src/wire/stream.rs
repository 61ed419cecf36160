//! Streams: each side sends one [`Frame`], with this wrapped around it, from the outside in:
//!
//! ```text
//! 244 · length · label              if the pool has a label; only from the side that opened the stream
//! 10 · length (4)                   if it is encrypted; authenticated with the rest, as is the label
//! 1 · nonce (12) · … · tag (16)
//! 9 · {Algo, Buf}                   if compressing made it shorter
//! ```
//!
//! An unencrypted frame has no length prefix: its end is found by reading it.

use std::io;

use quorate_base::account::{Charge, NoRoom};
use quorate_base::msgpack::Scan;
use tokio::io::{AsyncRead, AsyncReadExt as _};

use super::cipher::{self, Nonce};
use super::compression::{expand, shorten};
use super::fields::Malformed;
use super::frame::Announced;
use super::kind;
use super::options::{Dropped, Options, Unsendable};
use crate::keyring::Keyring;

pub use super::frame::Frame;

/// The maximum number of bytes that one side sends, both as they are sent and decompressed. Memberlist refuses more
/// when they are encrypted. That is enough for about 60,000 members with 200 bytes of tags.
///
/// While a frame is opened, it takes up to six times as much memory, so only a few may be opened at a time.
pub const BYTES_MAX: usize = 20 << 20;

/// Frames are this much shorter than [`BYTES_MAX`]: more than their wrapping takes.
const WRAPPING_BYTES_MAX: usize = 512;

/// The buffer for what arrives grows by at least this much, in bytes.
const STEP_BYTES: usize = 4 << 10;

/// Who sends a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Turn {
    /// The side that opened the stream.
    Request,
    /// The other side.
    Answer,
}

/// Why there is no frame.
#[derive(Debug, thiserror::Error)]
pub enum ReceiveError {
    /// The stream failed, or ended too soon.
    #[error(transparent)]
    Stream(#[from] io::Error),
    /// The other side sent something else.
    #[error(transparent)]
    Dropped(#[from] Dropped),
    /// Too much has arrived from others and is not opened yet.
    #[error(transparent)]
    NoRoom(#[from] NoRoom),
}

impl From<Malformed> for ReceiveError {
    fn from(malformed: Malformed) -> Self {
        Self::Dropped(malformed.into())
    }
}

/// The bytes of a frame.
pub fn seal(
    frame: &Frame,
    turn: Turn,
    nonce: Nonce,
    keyring: &Keyring,
    options: &Options,
) -> Result<Vec<u8>, Unsendable> {
    let mut content = frame.encode();
    if content.len() > BYTES_MAX - WRAPPING_BYTES_MAX {
        return Err(Unsendable::TooLong(content.len()));
    }
    if options.compress && content.len() >= COMPRESSED_BYTES_MIN {
        content = shorten(content);
    }
    let mut out = if turn == Turn::Request { options.label.header() } else { Vec::new() };
    let Some(key) = options.key_for_sending(keyring) else {
        out.extend_from_slice(&content);
        return Ok(out);
    };
    // Far below 4 GiB.
    let length = (content.len() + cipher::OVERHEAD) as u32;
    let head = head(length);
    out.extend_from_slice(&head);
    let encrypted = cipher::encrypt(key, nonce, &content, &[&head, options.label.as_bytes()].concat(), &mut out);
    encrypted.map_err(|_| Unsendable::TooLong(content.len())).map(|()| out)
}

/// Compressing costs more than the rest of an exchange, so it is left to pools of more than about a thousand members.
const COMPRESSED_BYTES_MIN: usize = 256 << 10;

/// What precedes encrypted content: the kind and the length.
const HEAD_BYTES: usize = 5;

fn head(length: u32) -> [u8; HEAD_BYTES] {
    let [a, b, c, d] = length.to_be_bytes();
    [kind::ENCRYPTED, a, b, c, d]
}

/// Reads what the other side sends. It may read beyond the end of the frame, where nothing else is expected. `charge`
/// pays for what has arrived.
///
/// There is no time-out. When this is cancelled, part of the frame may have been read.
pub async fn receive<S: AsyncRead + Unpin + ?Sized>(
    stream: &mut S,
    turn: Turn,
    keyring: &Keyring,
    options: &Options,
    charge: &mut Charge,
) -> Result<Sealed, ReceiveError> {
    let mut incoming = Incoming { stream, charge, bytes: Vec::new(), at: 0 };
    if turn == Turn::Request {
        incoming.label(options).await?;
    }
    let start = incoming.at;
    let is_encrypted = incoming.peek().await? == kind::ENCRYPTED;
    if is_encrypted {
        incoming.encrypted(keyring).await?;
    } else if options.accepts_plain(keyring) {
        incoming.plain().await?;
    } else {
        return Err(Dropped::NotEncrypted.into());
    }
    let mut bytes = incoming.bytes;
    bytes.truncate(incoming.at);
    Ok(Sealed { bytes, start, is_encrypted })
}

/// A frame that has arrived. Opening a large one takes a while, so that should not hold up others.
pub struct Sealed {
    bytes: Vec<u8>,
    /// Where it begins, after the label.
    start: usize,
    is_encrypted: bool,
}

impl Sealed {
    /// How long it may be once it is decompressed. Each code of LZW can stand for one byte more than the one before.
    pub fn opened_bytes_max(&self) -> usize {
        let bytes = self.bytes.len();
        (bytes.saturating_mul(bytes) / 2).clamp(bytes.min(BYTES_MAX), BYTES_MAX)
    }

    /// Reads it.
    pub fn open(&self, keyring: &Keyring, options: &Options) -> Result<Frame, Dropped> {
        let content = &self.bytes[self.start..];
        if !self.is_encrypted {
            return Ok(decode(content)?);
        }
        let (head, encrypted) = content.split_at(HEAD_BYTES);
        let associated = [head, options.label.as_bytes()].concat();
        let content = cipher::decrypt(keyring, encrypted, &associated).ok_or(Dropped::UnknownKey)?;
        Ok(decode(&content)?)
    }
}

fn decode(content: &[u8]) -> Result<Frame, Malformed> {
    match content {
        [kind::COMPRESSED, rest @ ..] => Frame::decode(&expand(rest, BYTES_MAX)?),
        _ => Frame::decode(content),
    }
}

/// The bytes received on a stream. The buffer grows with them, never with what the other side announces.
struct Incoming<'s, S: ?Sized> {
    stream: &'s mut S,
    charge: &'s mut Charge,
    bytes: Vec<u8>,
    /// How much of it has been dealt with.
    at: usize,
}

impl<S: AsyncRead + Unpin + ?Sized> Incoming<'_, S> {
    /// Waits for more bytes.
    async fn more(&mut self) -> Result<(), ReceiveError> {
        let room = BYTES_MAX - self.bytes.len();
        if room == 0 {
            return Err(Malformed::TooLong(BYTES_MAX).into());
        }
        self.bytes.reserve(STEP_BYTES);
        match (&mut *self.stream).take(room as u64).read_buf(&mut self.bytes).await? {
            0 => Err(io::Error::from(io::ErrorKind::UnexpectedEof).into()),
            length => Ok(self.charge.add(length)?),
        }
    }

    /// The next byte, without consuming it.
    async fn peek(&mut self) -> Result<u8, ReceiveError> {
        loop {
            if let Some(byte) = self.bytes.get(self.at) {
                return Ok(*byte);
            }
            self.more().await?;
        }
    }

    async fn take(&mut self, length: usize) -> Result<&[u8], ReceiveError> {
        if length > BYTES_MAX - self.at {
            return Err(Malformed::TooLong(BYTES_MAX).into());
        }
        while self.bytes.len() - self.at < length {
            self.more().await?;
        }
        let start = self.at;
        self.at += length;
        Ok(&self.bytes[start..self.at])
    }

    /// Takes the next MessagePack value.
    async fn value(&mut self) -> Result<&[u8], ReceiveError> {
        let mut scan = Scan::default();
        loop {
            if let Some(length) = scan.end(&self.bytes[self.at..]).map_err(Malformed::from)? {
                return self.take(length).await;
            }
            self.more().await?;
        }
    }

    async fn label(&mut self, options: &Options) -> Result<(), ReceiveError> {
        let header = options.label.header();
        let has_label = self.peek().await? == kind::LABEL;
        // The length first: a shorter label may be followed by too little.
        let (length, label) = header.split_at(header.len().min(2));
        if has_label == header.is_empty()
            || self.take(length.len()).await? != length
            || self.take(label.len()).await? != label
        {
            return Err(Dropped::Label.into());
        }
        Ok(())
    }

    /// Takes what is encrypted, if there are keys that may fit.
    async fn encrypted(&mut self, keyring: &Keyring) -> Result<(), ReceiveError> {
        if keyring.is_empty() {
            return Err(Dropped::UnknownKey.into());
        }
        let head = self.take(HEAD_BYTES).await?;
        let length = head[1..].iter().fold(0, |length, byte| length << 8 | usize::from(*byte));
        self.take(length).await.map(drop)
    }

    /// Takes what is not encrypted, up to its end.
    async fn plain(&mut self) -> Result<(), ReceiveError> {
        let kind = self.take(1).await?[0];
        match kind {
            kind::EXCHANGE | kind::USER => {
                let announced = Announced::next(kind, &mut self.value().await?)?;
                for _ in 0..announced.nodes {
                    self.value().await?;
                }
                self.take(announced.bytes).await?;
            }
            kind::PING | kind::ACK | kind::COMPRESSED | kind::ERROR => {
                self.value().await?;
            }
            _ => return Err(Malformed::Kind(kind).into()),
        }
        Ok(())
    }
}
