//! The way of a message: from an envelope to a packet, to a node, to a mailbox; or to the dead letters.

use std::sync::Arc;

use super::Remote;
use super::codec::CodecError;
use super::endpoint::{self, Lane};
use super::housekeeping::is_housekeeping;
use super::name::{ANY_INCARNATION, Name};
use super::packet::{POISON, Packet, REPLY, ReplyTo};
use super::protocol::{Awaited, Debt, Encoded, Incoming, Protocol};
#[cfg(feature = "cluster")]
use super::stored::{Reading, STORED};
use super::streak::Streak;
use super::wire::Frame;
use crate::causes::Step;
use crate::failure::caught;
use crate::{Address, AskError, DeadLetter, Delivery, Envelope, Failure, SendError};

/// The level of packets. A cluster is built on it; a program that only talks to actors does not need it.
impl Remote {
    /// Turns a message for the actor named `target` into a packet. If it is a request, its ask now waits: the packet
    /// must be [sent](Self::send) or [refused](Self::refuse). An error has been reported as a dead letter.
    pub fn encode<M: Protocol>(&self, target: impl Into<Name>, envelope: Envelope<M>) -> Result<Packet, SendError> {
        self.encode_for(None, target.into(), envelope)
    }

    #[inline(always)]
    pub(super) fn encode_for<M: Protocol>(
        &self,
        node: Option<&Name>,
        target: Name,
        mut envelope: Envelope<M>,
    ) -> Result<Packet, SendError> {
        self.system().start_trace(&mut envelope.label);
        self.pack(target, envelope, |awaited, target| self.await_answer(awaited, node.cloned(), target))
    }

    /// Like [`encode`](Self::encode), but a request that has come as a packet gets its asker back. So its answer does not
    /// depend on this node.
    #[cfg(feature = "cluster")]
    pub(crate) fn repack<M: Protocol>(
        &self,
        target: impl Into<Name>,
        envelope: Envelope<M>,
    ) -> Result<Packet, SendError> {
        self.pack(target.into(), envelope, |awaited, target| {
            awaited.take_asker(self).unwrap_or_else(|| self.await_answer(awaited, None, target))
        })
    }

    #[inline(always)]
    fn pack<M: Protocol>(
        &self,
        target: Name,
        envelope: Envelope<M>,
        reply_to: impl FnOnce(Box<dyn Awaited>, &Name) -> ReplyTo,
    ) -> Result<Packet, SendError> {
        let sender = envelope.sender().map(|pid| self.id_of(pid));
        let headers = match envelope.headers() {
            headers if headers.is_empty() => Vec::new(),
            headers => headers.iter().map(|(key, value)| (key.into(), value.into())).collect(),
        };
        let Some(Encoded { payload, awaited }) = self.attempt(Step::Encoding, &target, || envelope.message.encode())
        else {
            let letter = DeadLetter::new(target, std::any::type_name::<M>(), SendError::Unencodable);
            return Err(self.system().dead_letter(letter));
        };
        let reply_to = awaited.map(|awaited| reply_to(awaited, &target));
        Ok(Packet { target, incarnation: ANY_INCARNATION, payload, headers, sender, reply_to })
    }

    /// Turns a packet into a message, whose `Reply` leads to the asker. On an error, the packet has been refused.
    pub fn decode<M: Protocol>(&self, packet: Packet) -> Result<Envelope<M>, SendError> {
        self.open(&packet).map(|(envelope, _)| envelope)
    }

    #[inline]
    fn open<M: Protocol>(&self, packet: &Packet) -> Result<(Envelope<M>, Option<Arc<Debt>>), SendError> {
        let decoded = self.attempt(Step::Decoding, &packet.target, || self.read_message(packet));
        let Some((message, debt)) = decoded else { return Err(self.refuse(packet.clone(), SendError::Undecodable)) };
        let mut envelope = Envelope::new(message);
        if let Some(sender) = &packet.sender {
            envelope = envelope.with_sender(self.pid(sender));
        }
        for (key, value) in &packet.headers {
            envelope = envelope.with_header(key.as_str(), value.as_str());
        }
        Ok((envelope, debt))
    }

    #[inline(always)]
    fn read_message<M: Protocol>(&self, packet: &Packet) -> Result<(M, Option<Arc<Debt>>), CodecError> {
        #[cfg(feature = "cluster")]
        let _reading = packet.headers.iter().any(|(key, _)| *key == STORED).then(Reading::begin);
        let upgraded = self.upgraded(&packet.payload)?;
        let incoming = Incoming::new(self, packet, upgraded.as_ref().unwrap_or(&packet.payload));
        Ok((M::decode(&incoming)?, incoming.into_debt()))
    }

    /// Reads a stored request as its actor would, and drops it.
    #[cfg(feature = "cluster")]
    pub(crate) fn check_stored<M: Protocol>(&self, payload: super::Payload) -> Result<(), Failure> {
        let reply_to = Some(ReplyTo { asker: super::ActorId::new(self.node(), REPLY), request: 0 });
        let packet = Packet { headers: vec![(STORED.into(), "".into())], reply_to, ..Packet::new("", payload) };
        let (_message, debt) = caught(|| self.coding(|| self.read_message::<M>(&packet)))??;
        // Nobody waits for the answer.
        debt.ok_or_else(|| Failure::new("the message has no Reply, so it would come again for ever"))?.close();
        Ok(())
    }

    /// Runs a codec, which is a user's code. An error or a panic is logged, and harms only this message.
    #[inline(always)]
    pub(super) fn attempt<T>(
        &self,
        step: Step,
        name: &Name,
        code: impl FnOnce() -> Result<T, CodecError>,
    ) -> Option<T> {
        match caught(|| self.coding(code)) {
            Ok(Ok(value)) => return Some(value),
            Ok(Err(error)) => self.note_cause(step, name, format_args!("{error}")),
            Err(failure) => self.note_cause(step, name, format_args!("a codec failed: {failure}")),
        }
        None
    }

    /// Sends a packet to a node, which may be this one. The delivery ends when the packet is queued.
    pub fn send(&self, node: impl Into<Name>, packet: Packet) -> Delivery {
        let node = node.into();
        self.track(&node, &packet);
        self.send_in(Lane::Ordinary, &node, packet)
    }

    #[inline(always)]
    pub(super) fn send_in(&self, lane: Lane, node: &Name, packet: Packet) -> Delivery {
        if node.is(self.node()) {
            return self.deliver(node, packet);
        }
        let cost = packet.cost();
        if cost > self.settings().message_bytes_max {
            return Delivery::done(Err(self.refuse_for(node, packet, SendError::TooLarge)));
        }
        match self.second_wire(node) {
            Some(wire) => wire.send(node, packet),
            None => endpoint::send(self, node, lane, packet, cost),
        }
    }

    /// Hands a packet that has come from a node to its service or its actor.
    pub(crate) fn deliver(&self, from: &Name, packet: Packet) -> Delivery {
        let target = packet.target.clone();
        let type_name = packet.payload.type_name.clone();
        caught(|| self.hand_over(from, packet))
            .unwrap_or_else(|failure| Delivery::done(Err(self.report_panic(&target, &type_name, &failure))))
    }

    /// Like [`deliver`](Self::deliver), if the packet continues a streak for a plain actor.
    #[inline]
    pub(super) fn deliver_in(&self, streak: &Streak, packet: &Packet) -> Option<Delivery> {
        let Packet { target, incarnation, payload, .. } = packet;
        if !streak.target.is(target) || !self.is_meant(*incarnation) || payload.type_name == POISON {
            return None;
        }
        let actor = streak.actor.get_or_init(|| {
            let pid = self.service(&streak.target).is_none().then(|| self.system().lookup(&streak.target))??;
            let deliver = self.tables().registry.deliverer(pid.message_type()?)?;
            Some((pid, deliver))
        });
        let (pid, deliver) = actor.as_ref()?;
        let report = |failure| Delivery::done(Err(self.report_panic(target, &payload.type_name, &failure)));
        Some(caught(|| deliver(self, pid, packet)).unwrap_or_else(report))
    }

    /// A user's code has panicked while a packet was being delivered. That harms only this packet.
    pub(super) fn report_panic(&self, target: &Name, type_name: &Name, failure: &Failure) -> SendError {
        self.warn(format_args!("a delivery to {target} failed: {failure}"));
        self.system().dead_letter(DeadLetter::new(target, type_name.to_string(), SendError::Refused))
    }

    fn hand_over(&self, from: &Name, packet: Packet) -> Delivery {
        if !self.is_meant(packet.incarnation) {
            return Delivery::done(Err(self.refuse(packet, SendError::Stopped)));
        }
        if let Some(service) = self.service(&packet.target) {
            return service(from, packet);
        }
        self.deliver_by_name(packet)
    }

    /// Hands a packet to the local actor that is its target.
    pub(crate) fn deliver_by_name(&self, packet: Packet) -> Delivery {
        let refuse = |packet, reason| Delivery::done(Err(self.refuse(packet, reason)));
        let Some(pid) = self.system().lookup(&packet.target) else { return refuse(packet, SendError::Stopped) };
        if packet.payload.type_name == POISON {
            pid.poison();
            return Delivery::done(Ok(()));
        }
        let deliver = pid.message_type().and_then(|id| self.tables().registry.deliverer(id));
        let Some(deliver) = deliver else {
            let protocol = pid.status().map_or("its protocol", |status| status.message_type);
            let cause = format_args!("{pid} can't be reached from other nodes: {protocol} is not registered");
            self.note_cause(Step::Decoding, &packet.target, cause);
            return refuse(packet, SendError::Undecodable);
        };
        deliver(self, &pid, &packet)
    }

    /// Whether something for this incarnation is meant for the running one.
    pub(super) fn is_meant(&self, incarnation: u64) -> bool {
        incarnation == ANY_INCARNATION || incarnation == self.incarnation()
    }

    /// Decodes a packet and sends it to an address. If that refuses it, the asker learns why.
    pub fn deliver_to<M: Protocol>(&self, address: &Address<M>, packet: Packet) -> Delivery {
        self.decode_and_send(address, &packet)
    }

    pub(super) fn decode_and_send<M: Protocol>(&self, address: &Address<M>, packet: &Packet) -> Delivery {
        let (delivery, debt) = match self.open(packet) {
            Ok((envelope, debt)) => (address.send(envelope), debt),
            Err(error) => return Delivery::done(Err(error)),
        };
        explained(delivery, debt)
    }

    /// Like [`deliver_to`](Self::deliver_to), but gives a packet back if the actor is stopping.
    #[cfg(feature = "cluster")]
    pub(crate) fn offer_to<M: Protocol>(&self, address: &Address<M>, packet: Packet) -> Result<Delivery, Box<Packet>> {
        if address.cell().is_some_and(|cell| !cell.inbox.is_open()) {
            return Err(Box::new(packet));
        }
        let target = packet.target.clone();
        let failed = |error| Ok(Delivery::done(Err(error)));
        let offered = self.open(&packet).map(|(envelope, debt)| (address.send_unless_closed(envelope), debt));
        match offered {
            Ok((Ok(delivery), debt)) => Ok(explained(delivery, debt)),
            // It has closed at this very moment.
            Ok((Err(envelope), _)) => self.repack(target, envelope).map_or_else(failed, |it| Err(Box::new(it))),
            Err(error) => failed(error),
        }
    }

    /// Gives a packet up: it is a dead letter, and its ask fails. Returns `reason`.
    pub fn refuse(&self, packet: Packet, reason: SendError) -> SendError {
        self.refuse_for(self.node(), packet, reason)
    }

    /// Gives up a packet that was on its way to `node`.
    pub(crate) fn refuse_for(&self, node: &str, packet: Packet, reason: SendError) -> SendError {
        let target = if self.node() == node { packet.target.to_string() } else { format!("{node}/{}", packet.target) };
        let mut letter = DeadLetter::new(target, packet.payload.type_name.to_string(), reason);
        letter.sender = packet.sender.map(|sender| self.pid(&sender));
        if !is_housekeeping(&packet.target, &packet.payload.type_name) {
            self.system().dead_letter(letter);
        }
        if let Some(to) = packet.reply_to {
            self.answer(to, Err(reason.into()));
        }
        reason
    }

    /// Gives up a frame that was on its way to `node`.
    pub(super) fn refuse_frame(&self, node: &str, frame: Frame, reason: SendError) {
        match frame {
            Frame::Message(packet) | Frame::Urgent(packet) => drop(self.refuse_for(node, packet, reason)),
            Frame::Answer(ask, Ok(payload)) => {
                let letter = DeadLetter::new(format_args!("{node}/{REPLY}"), payload.type_name.to_string(), reason);
                self.system().dead_letter(letter);
                if reason == SendError::TooLarge {
                    self.send_failure(node, ask, AskError::Unanswered);
                }
            }
            // The rest carries no user's message. An asker that misses it loses the connection or times out.
            _ => {}
        }
    }
}

/// Tells the asker why, if the delivery of its request fails.
#[inline]
fn explained(delivery: Delivery, debt: Option<Arc<Debt>>) -> Delivery {
    let Some(debt) = debt.filter(|_| !delivery.is_accepted()) else { return delivery };
    let explain = move |outcome: Result<(), SendError>| outcome.inspect_err(|error| debt.explain((*error).into()));
    match delivery.outcome() {
        Some(outcome) => Delivery::done(explain(outcome)),
        None => Delivery::pending(async move { explain(delivery.await) }),
    }
}
