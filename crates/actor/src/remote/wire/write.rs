//! Frames to bytes.

use super::primitives::{SentNames, put_bytes, put_number};
use super::{Ask, Frame, Goodbye, Hello, REASON_BYTES_MAX, has, kind, reasons};
use crate::remote::codec::{Format, Payload};
use crate::remote::name::{ANY_INCARNATION, ActorId};
use crate::remote::packet::{Packet, Signal};

/// Writes the frames of one direction of one connection. It remembers the names that it has sent.
#[derive(Default)]
pub struct Encoder {
    names: SentNames,
}

impl Encoder {
    /// Appends a frame.
    pub fn put(&mut self, out: &mut Vec<u8>, frame: &Frame) {
        self.put_with_length(out, |this, out| this.put_fields(out, frame));
    }

    /// Appends a [`Frame::Message`], without moving the packet into one.
    pub(crate) fn put_message(&mut self, out: &mut Vec<u8>, packet: &Packet) {
        self.put_with_length(out, |this, out| this.put_packet(out, kind::MESSAGE, packet));
    }

    /// Appends a [`Frame::Answer`] that has a payload, without moving the payload into one.
    pub(crate) fn put_answer(&mut self, out: &mut Vec<u8>, ask: Ask, payload: &Payload) {
        self.put_with_length(out, |this, out| this.put_answer_fields(out, ask, payload));
    }

    #[inline]
    fn put_with_length(&mut self, out: &mut Vec<u8>, put_fields: impl FnOnce(&mut Self, &mut Vec<u8>)) {
        let start = out.len();
        out.extend([0; 4]);
        self.names.begin_frame();
        put_fields(self, out);
        // The settings keep every frame under 4 GiB.
        let length = (out.len() - start - 4) as u32;
        out[start..start + 4].copy_from_slice(&length.to_be_bytes());
    }

    fn put_fields(&mut self, out: &mut Vec<u8>, frame: &Frame) {
        match frame {
            Frame::Hello(hello) => put_hello(out, hello),
            Frame::Goodbye(goodbye) => put_goodbye(out, goodbye),
            Frame::Status { credit, signals, messages, tells } => {
                put_head(out, kind::STATUS, [*credit, *signals, *messages]);
                if let Some(tells) = tells {
                    out.push(has::TELLS);
                    put_number(out, *tells);
                }
            }
            Frame::Message(packet) => self.put_packet(out, kind::MESSAGE, packet),
            Frame::Urgent(packet) => self.put_packet(out, kind::URGENT, packet),
            Frame::Answer(ask, Ok(payload)) => self.put_answer_fields(out, *ask, payload),
            Frame::Answer(Ask { incarnation, request }, Err(error)) => {
                let (code, detail) = reasons::of_ask_error(error);
                put_head(out, kind::FAILURE, [*incarnation, *request, code]);
                if let Some(detail) = detail {
                    put_reason(out, detail.as_str());
                }
            }
            Frame::Moved(Ask { incarnation, request }, node) => {
                put_head(out, kind::MOVED, [*incarnation, *request]);
                self.names.put(out, node);
            }
            Frame::Signal { number, signal } => self.put_signal(out, *number, signal),
            Frame::Pause(target) => {
                out.push(kind::PAUSE);
                self.names.put(out, target);
            }
            Frame::Resume(target) => {
                out.push(kind::RESUME);
                self.names.put(out, target);
            }
        }
    }

    fn put_packet(&mut self, out: &mut Vec<u8>, kind: u8, packet: &Packet) {
        out.extend([kind, parts_of(packet)]);
        self.names.put(out, &packet.target);
        self.put_payload(out, &packet.payload);
        if packet.incarnation != ANY_INCARNATION {
            put_number(out, packet.incarnation);
        }
        if let Some(sender) = &packet.sender {
            self.put_actor(out, sender);
        }
        if let Some(reply_to) = &packet.reply_to {
            self.put_actor(out, &reply_to.asker);
            put_number(out, reply_to.request);
        }
        if !packet.headers.is_empty() {
            put_number(out, packet.headers.len() as u64);
            for (key, value) in &packet.headers {
                self.names.put(out, key);
                put_bytes(out, value.as_str());
            }
        }
    }

    fn put_answer_fields(&mut self, out: &mut Vec<u8>, ask: Ask, payload: &Payload) {
        put_head(out, kind::ANSWER, [ask.incarnation, ask.request]);
        self.put_payload(out, payload);
    }

    #[inline(always)]
    fn put_payload(&mut self, out: &mut Vec<u8>, payload: &Payload) {
        self.names.put(out, &payload.type_name);
        out.push(match payload.format {
            Format::Protobuf => 0,
            Format::Json => 1,
            Format::MessagePack => 2,
        });
        put_bytes(out, &payload.body);
    }

    #[inline(always)]
    fn put_actor(&mut self, out: &mut Vec<u8>, actor: &ActorId) {
        self.names.put(out, &actor.node);
        put_number(out, actor.incarnation);
        self.names.put(out, &actor.name);
    }

    fn put_signal(&mut self, out: &mut Vec<u8>, number: u64, signal: &Signal) {
        match signal {
            Signal::Watch { watch, incarnation, .. } => put_head(out, kind::SIGNAL, [number, 1, *watch, *incarnation]),
            Signal::Unwatch { watch, .. } => put_head(out, kind::SIGNAL, [number, 2, *watch]),
            Signal::Terminated { watch, reason } => {
                let (code, detail) = reasons::of_termination(reason);
                put_head(out, kind::SIGNAL, [number, 3, *watch, code]);
                put_reason(out, &detail);
            }
            Signal::Stop { incarnation, .. } => put_head(out, kind::SIGNAL, [number, 4, *incarnation]),
            Signal::Kill { incarnation, .. } => put_head(out, kind::SIGNAL, [number, 5, *incarnation]),
        }
        if let Some(target) = signal.target() {
            self.names.put(out, target);
        }
        // It is a text, since a node that skips this field would miss a new entry in the table of names.
        if let Signal::Watch { watcher: Some(watcher), .. } = signal {
            out.push(has::WATCHER);
            put_bytes(out, watcher.as_str());
        }
    }
}

/// The byte that says which optional parts a packet has.
#[inline]
pub(super) fn parts_of(packet: &Packet) -> u8 {
    (u8::from(packet.incarnation != ANY_INCARNATION) * has::INCARNATION)
        | (u8::from(packet.sender.is_some()) * has::SENDER)
        | (u8::from(packet.reply_to.is_some()) * has::REPLY_TO)
        | (u8::from(!packet.headers.is_empty()) * has::HEADERS)
}

#[inline]
fn put_head<const N: usize>(out: &mut Vec<u8>, kind: u8, numbers: [u64; N]) {
    out.push(kind);
    numbers.into_iter().for_each(|number| put_number(out, number));
}

fn put_reason(out: &mut Vec<u8>, reason: &str) {
    put_bytes(out, &reason[..reason.floor_char_boundary(REASON_BYTES_MAX)]);
}

fn put_hello(out: &mut Vec<u8>, hello: &Hello) {
    let Hello { versions, from, to, incarnation, serial, session, message_bytes_max } = hello;
    put_head(out, kind::HELLO, [*versions.start(), *versions.end(), *incarnation, *serial, *session]);
    put_number(out, *message_bytes_max);
    put_bytes(out, from.as_str());
    put_bytes(out, to.as_str());
}

fn put_goodbye(out: &mut Vec<u8>, goodbye: &Goodbye) {
    let (code, remaining_ms, reason) = match goodbye {
        Goodbye::Other(reason) => (0, 0, reason.as_str()),
        Goodbye::Crossed => (1, 0, ""),
        Goodbye::Blocked { reason, remaining } => (2, remaining.as_millis() as u64, reason.as_str()),
    };
    put_head(out, kind::GOODBYE, [code, remaining_ms]);
    put_reason(out, reason);
}
