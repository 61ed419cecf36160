//! Bytes to frames. The bytes are not trusted.
//!
//! A frame is large, so the functions that build one are inlined. Otherwise each of them would copy it.

use std::time::Duration;

use super::primitives::Fields;
use super::{Ask, Frame, Goodbye, Hello, REASON_BYTES_MAX, WireError, has, kind, reasons};
use crate::remote::bodies::Bodies;
use crate::remote::codec::{Format, Payload};
use crate::remote::name::{ANY_INCARNATION, ActorId, Name};
use crate::remote::packet::{HEADER_COST, Packet, ReplyTo, Signal, TARGET_BYTES_MAX};

/// Reads the frames of one direction of one connection. It remembers the names that it has received.
pub struct Decoder {
    pub(super) names: Vec<Name>,
    pub(super) bodies: Bodies,
    pub(super) bytes_max: usize,
}

impl Decoder {
    /// Refuses frames that are longer than `bytes_max`, or cost more. No packet is longer than its cost.
    pub fn new(bytes_max: usize) -> Self {
        Self { names: Vec::new(), bodies: Bodies::default(), bytes_max }
    }

    /// The first frame and the bytes that it took, or `None` if it is not complete yet.
    #[inline(always)]
    pub fn read(&mut self, bytes: &[u8]) -> Result<Option<(Frame, usize)>, WireError> {
        let Some((length, rest)) = bytes.split_first_chunk() else { return Ok(None) };
        let length = u32::from_be_bytes(*length) as usize;
        if length > self.bytes_max {
            return Err(WireError::TooLarge(length, self.bytes_max));
        }
        let Some(rest) = rest.get(..length) else { return Ok(None) };
        let frame =
            Fields { rest, names: &mut self.names, bodies: &mut self.bodies }.frame(self.bytes_max / HEADER_COST)?;
        match frame.cost() {
            cost if cost > self.bytes_max => Err(WireError::TooLarge(cost, self.bytes_max)),
            _ => Ok(Some((frame, 4 + length))),
        }
    }
}

impl Fields<'_> {
    #[inline(always)]
    fn frame(&mut self, headers_max: usize) -> Result<Frame, WireError> {
        Ok(match self.byte()? {
            kind::HELLO => Frame::Hello(self.hello()?),
            kind::GOODBYE => Frame::Goodbye(self.goodbye()?),
            kind::STATUS => self.status()?,
            kind::MESSAGE => Frame::Message(self.packet(headers_max)?),
            kind::URGENT => Frame::Urgent(self.packet(headers_max)?),
            kind::ANSWER => Frame::Answer(self.ask()?, Ok(self.payload()?)),
            kind::FAILURE => Frame::Answer(self.ask()?, Err(reasons::ask_error(self.number()?, || self.reason())?)),
            kind::MOVED => Frame::Moved(self.ask()?, self.name()?),
            kind::SIGNAL => Frame::Signal { number: self.number()?, signal: self.signal()? },
            kind::PAUSE => Frame::Pause(self.name()?),
            kind::RESUME => Frame::Resume(self.name()?),
            _ => return Err(WireError::Malformed("a frame is of an unknown kind")),
        })
    }

    fn hello(&mut self) -> Result<Hello, WireError> {
        Ok(Hello {
            versions: self.number()?..=self.number()?,
            incarnation: self.number()?,
            serial: self.number()?,
            session: self.number()?,
            message_bytes_max: self.number()?,
            from: self.text()?.into(),
            to: self.text()?.into(),
        })
    }

    fn status(&mut self) -> Result<Frame, WireError> {
        let credit = self.number()?;
        let signals = self.number()?;
        let messages = self.number()?;
        let tells = if self.rest.split_off_first() == Some(&has::TELLS) { Some(self.number()?) } else { None };
        Ok(Frame::Status { credit, signals, messages, tells })
    }

    fn goodbye(&mut self) -> Result<Goodbye, WireError> {
        let code = self.number()?;
        let remaining = Duration::from_millis(self.number()?);
        let reason = self.reason()?;
        Ok(match code {
            1 => Goodbye::Crossed,
            2 => Goodbye::Blocked { reason, remaining },
            _ => Goodbye::Other(reason),
        })
    }

    fn reason(&mut self) -> Result<String, WireError> {
        let text = self.text()?;
        Ok(text[..text.floor_char_boundary(REASON_BYTES_MAX)].to_owned())
    }

    #[inline(always)]
    fn packet(&mut self, headers_max: usize) -> Result<Packet, WireError> {
        let parts = self.byte()?;
        let has = |part| parts & part != 0;
        Ok(Packet {
            target: self.name()?,
            payload: self.payload()?,
            incarnation: if has(has::INCARNATION) { self.number()? } else { ANY_INCARNATION },
            sender: if has(has::SENDER) { Some(self.actor()?) } else { None },
            reply_to: if has(has::REPLY_TO) { Some(self.reply_to()?) } else { None },
            headers: if has(has::HEADERS) { self.headers(headers_max)? } else { Vec::new() },
        })
    }

    /// The body is copied. A slice would keep the whole read buffer alive for as long as the message waits.
    #[inline(always)]
    fn payload(&mut self) -> Result<Payload, WireError> {
        let type_name = self.name()?;
        let format = self.format()?;
        let body = self.bytes()?;
        Ok(Payload { type_name, format, body: self.bodies.copy(body) })
    }

    #[inline(always)]
    pub(super) fn format(&mut self) -> Result<Format, WireError> {
        match self.byte()? {
            0 => Ok(Format::Protobuf),
            1 => Ok(Format::Json),
            2 => Ok(Format::MessagePack),
            _ => Err(WireError::Malformed("a format is not part of this version")),
        }
    }

    #[inline(always)]
    fn actor(&mut self) -> Result<ActorId, WireError> {
        Ok(ActorId { node: self.name()?, incarnation: self.number()?, name: self.name()? })
    }

    #[inline(always)]
    fn reply_to(&mut self) -> Result<ReplyTo, WireError> {
        Ok(ReplyTo { asker: self.actor()?, request: self.number()? })
    }

    fn headers(&mut self, headers_max: usize) -> Result<Vec<(Name, Name)>, WireError> {
        let count = self.number()?;
        if count > headers_max as u64 {
            return Err(WireError::Malformed("a packet has too many headers"));
        }
        (0..count).map(|_| Ok((self.name()?, self.text()?.into()))).collect()
    }

    #[inline(always)]
    pub(super) fn ask(&mut self) -> Result<Ask, WireError> {
        Ok(Ask { incarnation: self.number()?, request: self.number()? })
    }

    fn watcher(&mut self) -> Result<Option<Name>, WireError> {
        match self.rest.split_off_first() {
            Some(&has::WATCHER) => match self.text()? {
                name if name.len() > TARGET_BYTES_MAX => Err(WireError::Malformed("a watcher's name is too long")),
                name => Ok(Some(name.into())),
            },
            _ => Ok(None),
        }
    }

    fn signal(&mut self) -> Result<Signal, WireError> {
        Ok(match self.number()? {
            1 => Signal::Watch {
                watch: self.number()?,
                incarnation: self.number()?,
                target: self.name()?,
                watcher: self.watcher()?,
            },
            2 => Signal::Unwatch { watch: self.number()?, target: self.name()? },
            3 => {
                let watch = self.number()?;
                Signal::Terminated { watch, reason: reasons::termination(self.number()?, self.reason()?) }
            }
            4 => Signal::Stop { incarnation: self.number()?, target: self.name()? },
            5 => Signal::Kill { incarnation: self.number()?, target: self.name()? },
            _ => return Err(WireError::Malformed("a signal is of an unknown kind")),
        })
    }
}
