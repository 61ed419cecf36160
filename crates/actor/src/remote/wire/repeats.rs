//! Reads a frame over the one before it, if the two differ only in their bodies and the numbers of their requests.
//!
//! Under load most do, and building each anew costs more than delivering it. Whatever is different or wrong is left
//! unread, for [`Decoder::read`].

use super::primitives::Fields;
use super::write::parts_of;
use super::{Ask, Decoder, kind};
use crate::remote::codec::Payload;
use crate::remote::name::{ANY_INCARNATION, ActorId};
use crate::remote::packet::Packet;

impl Decoder {
    /// Turns a packet that has this cost into the next message. Returns the bytes that it took.
    #[inline(always)]
    pub(crate) fn read_message_over(&mut self, bytes: &[u8], packet: &mut Packet, cost: usize) -> Option<usize> {
        let body_max = self.bytes_max.checked_sub(cost - packet.payload.body.len())?;
        let (mut fields, length) = self.open(bytes, kind::MESSAGE)?;
        (fields.byte().ok()? == parts_of(packet) && packet.headers.is_empty()).then_some(())?;
        fields.expect_name(&packet.target)?;
        let body = fields.body_like(&packet.payload, body_max)?;
        if packet.incarnation != ANY_INCARNATION {
            fields.expect_number(packet.incarnation)?;
        }
        if let Some(sender) = &packet.sender {
            fields.expect_actor(sender)?;
        }
        if let Some(to) = &mut packet.reply_to {
            fields.expect_actor(&to.asker)?;
            to.request = fields.number().ok()?;
        }
        packet.payload.body = fields.bodies.copy(body);
        Some(length)
    }

    /// Turns a payload into that of the next answer. Returns its ask, and the bytes that it took.
    #[inline(always)]
    pub(crate) fn read_answer_over(&mut self, bytes: &[u8], payload: &mut Payload) -> Option<(Ask, usize)> {
        let body_max = self.bytes_max.checked_sub(payload.cost() - payload.body.len())?;
        let (mut fields, length) = self.open(bytes, kind::ANSWER)?;
        let ask = fields.ask().ok()?;
        let body = fields.body_like(payload, body_max)?;
        payload.body = fields.bodies.copy(body);
        Some((ask, length))
    }

    /// The fields and the size of the first frame, if it is complete and of this kind.
    #[inline(always)]
    fn open<'a>(&'a mut self, bytes: &'a [u8], kind: u8) -> Option<(Fields<'a>, usize)> {
        let (length, rest) = bytes.split_first_chunk()?;
        let length = Some(u32::from_be_bytes(*length) as usize).filter(|length| *length <= self.bytes_max)?;
        let rest = rest.get(..length)?.strip_prefix(&[kind])?;
        Some((Fields { rest, names: &mut self.names, bodies: &mut self.bodies }, 4 + length))
    }
}

impl<'a> Fields<'a> {
    #[inline(always)]
    fn body_like(&mut self, payload: &Payload, bytes_max: usize) -> Option<&'a [u8]> {
        self.expect_name(&payload.type_name)?;
        (self.format().ok()? == payload.format).then_some(())?;
        self.bytes().ok().filter(|body| body.len() <= bytes_max)
    }

    #[inline(always)]
    fn expect_number(&mut self, number: u64) -> Option<()> {
        (self.number().ok()? == number).then_some(())
    }

    #[inline(always)]
    fn expect_actor(&mut self, actor: &ActorId) -> Option<()> {
        self.expect_name(&actor.node)?;
        self.expect_number(actor.incarnation)?;
        self.expect_name(&actor.name)
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Encoder, Frame};
    use super::*;
    use crate::remote::codec::Format;
    use crate::remote::packet::ReplyTo;

    const BYTES_MAX: usize = 500;

    /// Each part is rarely different, so that many frames repeat the one before.
    fn frame(random: &mut fastrand::Rng) -> Frame {
        let request = random.u64(..);
        let body = vec![random.u8(..); random.usize(..100)];
        let mut is_rare = || random.u8(..24) == 0;
        let mut name = || if is_rare() { "rare" } else { "usual" };
        let target = name();
        let type_name = name();
        let nodes = [name(), name()];
        let names = [name(), name()];
        let [sender, asker] = [0, 1].map(|it| {
            let actor = ActorId { incarnation: 1 + u64::from(is_rare()), ..ActorId::new(nodes[it], names[it]) };
            (!is_rare()).then_some(actor)
        });
        let format = if is_rare() { Format::Json } else { Format::MessagePack };
        let body = if is_rare() { vec![0; BYTES_MAX - 100] } else { body };
        let payload = Payload { type_name: type_name.into(), format, body: body.into() };
        let packet = Packet {
            incarnation: 2 - u64::from(is_rare()) - u64::from(is_rare()),
            headers: if is_rare() { vec![("key".into(), "value".into())] } else { Vec::new() },
            sender,
            reply_to: asker.map(|asker| ReplyTo { asker, request }),
            ..Packet::new(target, payload)
        };
        match random.u8(..3) {
            0 => Frame::Answer(Ask { incarnation: !request, request }, Ok(packet.payload)),
            _ if random.u8(..24) == 0 => Frame::Urgent(packet),
            _ => Frame::Message(packet),
        }
    }

    #[test]
    fn reading_over_a_frame_gives_what_reading_anew_does_or_changes_nothing() {
        let mut random = fastrand::Rng::with_seed(1);
        let mut encoder = Encoder::default();
        let mut decoder = Decoder::new(BYTES_MAX);
        let mut last = None;
        let mut repeats = [0, 0];
        for _ in 0..5_000 {
            let mut bytes = Vec::new();
            encoder.put(&mut bytes, &frame(&mut random));
            let mut over = last.clone();
            let length = match &mut over {
                Some(Frame::Message(packet)) => {
                    let cost = packet.cost();
                    decoder.read_message_over(&bytes, packet, cost).inspect(|_| repeats[0] += 1)
                }
                Some(Frame::Answer(ask, Ok(payload))) => {
                    decoder.read_answer_over(&bytes, payload).map(|(next, length)| {
                        (*ask, repeats[1]) = (next, repeats[1] + 1);
                        length
                    })
                }
                _ => None,
            };
            let anew = decoder.read(&bytes).ok().flatten();
            match length {
                Some(length) => assert_eq!(over.map(|frame| (frame, length)), anew),
                None => assert_eq!(over, last),
            }
            last = anew.map(|(frame, _)| frame);
        }
        assert!(repeats.iter().all(|count| *count > 200), "{repeats:?}");
    }
}
