//! The way in: a `Receive` stream from its greeting to its end, and what each letter on it becomes.
//!
//! After the answer to the greeting, nothing is written but the goodbye: Proto.Actor takes any message for one.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use prost::Message;
use tokio::time::timeout;

use super::batch::{Batch, Letter, Spoiled, Who};
use super::dial::PROBE;
use super::grpc::{BATCH_BYTES_MAX, Code, Reader, SMALL_BYTES_MAX, Status, Writer};
use super::link::Member;
use super::messages::{self, ConnectRequest, ConnectResponse, Connection, Content, RemoteMessage, names, why};
use super::parked::Parked;
use super::peers::Caller;
use super::{ProtoActor, address_of, node, outgoing};
use crate::remote::network::Credentials;
use crate::remote::packet::{POISON, Signal};
use crate::remote::wire::Ask;
use crate::remote::{ANY_INCARNATION, ActorId, Format, Name, Packet, ReplyTo};
use crate::{DeadLetter, Reason, SendError};

/// The longest member id and address. A host name has at most 253 bytes.
const GREETING_TEXT_BYTES_MAX: usize = 512;

/// Ends what belongs to a caller, however its stream ends.
struct Call<'a> {
    wire: &'a ProtoActor,
    caller: Arc<Caller>,
}

impl Drop for Call<'_> {
    fn drop(&mut self) {
        self.wire.forget_watchers(&self.caller);
        self.wire.remove_caller(&self.caller, "its stream to this node has ended");
    }
}

impl Caller {
    /// Where an answer to this PID goes. Only of the caller's own node do we know the incarnation.
    pub(super) fn reply_to(&self, who: Who) -> ReplyTo {
        let (node, incarnation) = match who.address == address_of(&self.node) {
            true => (self.node.clone(), self.member.incarnation),
            false => (node(&who.address), ANY_INCARNATION),
        };
        ReplyTo { asker: ActorId { node, incarnation, name: who.id }, request: who.request_id.into() }
    }
}

impl ProtoActor {
    pub(super) async fn receive(
        &self,
        mut reader: Reader,
        mut writer: Writer,
        credentials: &Credentials,
        is_silent: &AtomicBool,
    ) {
        let greeted =
            timeout(self.remote.settings().connect_timeout, self.greet(&mut reader, &mut writer, credentials)).await;
        let call = match greeted.unwrap_or_else(|elapsed| Err(Status::unavailable(elapsed))) {
            Ok(call) => call,
            Err(status) => {
                self.remote.0.counters.handshakes_failed.fetch_add(1, Relaxed);
                self.remote.warn(format_args!("refused a stream of Proto.Actor: {status}"));
                return writer.finish(&status);
            }
        };
        let mut parked = Parked::new(self.remote.clone(), call.caller.node.clone());
        let mut unread = Batch::default();
        let outcome = tokio::select! {
            biased;
            () = call.caller.hang_up.notified() => self.say_goodbye(&mut writer).await,
            outcome = self.read(&call.caller, &mut reader, &mut writer, &mut unread, &mut parked) => outcome,
        };
        unread.for_each(|letter| self.take(&call.caller, letter, &mut parked));
        let status = outcome.err().unwrap_or(Status::OK);
        if !matches!(status.code, Code::Ok | Code::Unavailable) {
            self.remote.warn(format_args!("ended the stream of {}: {status}", call.caller.node));
        }
        writer.finish(&status);
        if let Some(link) = self.link_of(&call.caller).filter(|_| is_silent.load(Relaxed)) {
            self.close(&link, "it does not answer pings");
        }
        drop((call, reader));
        // What is still parked after this becomes dead letters.
        timeout(self.remote.settings().peer_timeout, parked.flush()).await.ok();
    }

    async fn greet(
        &self,
        reader: &mut Reader,
        writer: &mut Writer,
        credentials: &Credentials,
    ) -> Result<Call<'_>, Status> {
        let greeting = match reader.expect::<RemoteMessage>(SMALL_BYTES_MAX).await?.content {
            Some(Content::Connect(ConnectRequest { connection: Some(Connection::Server(greeting)) })) => greeting,
            Some(Content::Connect(ConnectRequest { connection: Some(Connection::Client(_)) })) => {
                return Err(Status::new(Code::Unimplemented, "client connections are not supported; listen on a port"));
            }
            _ => return Err(Status::invalid("the first message is no greeting")),
        };
        if greeting.address.len().max(greeting.member_id.len()) > GREETING_TEXT_BYTES_MAX {
            return Err(Status::invalid(format!("an address or a member id is over {GREETING_TEXT_BYTES_MAX} bytes")));
        }
        credentials.check(&greeting.address).map_err(|why| Status::new(Code::PermissionDenied, why))?;
        // It is added first, so that a block that comes at this moment finds it.
        let caller = self.add_caller(node(&greeting.address), Member::new(&greeting.member_id));
        let call = Call { wire: self, caller: caller.ok_or(Status::unavailable("this node is shutting down"))? };
        let Caller { node, member, .. } = &*call.caller;
        let answer = |blocked| RemoteMessage {
            content: Some(Content::Connected(ConnectResponse { member_id: self.member_id(), blocked })),
        };
        if let Err(block) = self.meet(node, member) {
            // The old dialect overlooks the flag, but not the end of the stream.
            writer.send(&answer(true)).await?;
            return Err(Status::new(Code::PermissionDenied, format!("{node} is blocked: {}", block.reason)));
        }
        self.remote.0.counters.connections.fetch_add(1, Relaxed);
        self.adopt(node, &greeting.block_list);
        writer.send(&answer(false)).await?;
        Ok(call)
    }

    async fn say_goodbye(&self, writer: &mut Writer) -> Result<(), Status> {
        let goodbye = RemoteMessage { content: Some(Content::Disconnect(())) };
        timeout(self.remote.settings().shutdown_timeout, writer.send(&goodbye)).await.map_err(Status::unavailable)?
    }

    /// Takes letters while there is room to park them. `unread` is the rest of the batch in which that has run out.
    ///
    /// A broken stream is not paused, because its end has to be reached. Its window bounds what has arrived.
    async fn read(
        &self,
        caller: &Arc<Caller>,
        reader: &mut Reader,
        writer: &mut Writer,
        unread: &mut Batch,
        parked: &mut Parked,
    ) -> Result<(), Status> {
        let mut is_broken = false;
        let mut is_new_batch = false;
        loop {
            while (is_broken || parked.has_room())
                && let Some(letter) = unread.next()
            {
                self.take(caller, letter, parked);
            }
            if std::mem::take(&mut is_new_batch)
                && let Some(link) = self.current_link(&caller.node).filter(|link| link.is_congested())
            {
                // Not for ever: the peer may be waiting for us in the same way.
                timeout(self.remote.settings().silence_timeout, link.relief()).await.ok();
            }
            let is_paused = !is_broken && !parked.has_room();
            tokio::select! {
                biased;
                () = parked.advance() => {}
                () = writer.broken(), if is_paused => is_broken = true,
                message = reader.next::<RemoteMessage>(BATCH_BYTES_MAX), if !is_paused => {
                    *unread = match message?.map(|message| message.content) {
                        Some(Some(Content::Batch(batch))) => Batch::read(batch).map_err(Status::invalid)?,
                        Some(Some(Content::Disconnect(()))) | None => return Ok(()),
                        Some(_) => return Err(Status::invalid("a message after the greeting is no batch")),
                    };
                    self.learn(caller, unread);
                    is_new_batch = true;
                }
            }
        }
    }

    fn take(&self, caller: &Arc<Caller>, letter: Result<Letter, Box<Spoiled>>, parked: &mut Parked) {
        self.remote.0.counters.received.fetch_add(1, Relaxed);
        match letter.map(|letter| self.take_letter(caller, letter)) {
            Ok(Some(packet)) if packet.cost() > self.remote.settings().message_bytes_max => {
                self.remote.refuse(packet, SendError::TooLarge);
            }
            Ok(Some(packet)) if parked.has_room() => parked.deliver(packet),
            // Only at the end of a stream.
            Ok(Some(packet)) => {
                self.remote.refuse(packet, SendError::Full);
            }
            Ok(None) => {}
            Err(spoiled) => self.refuse_spoiled(caller, *spoiled),
        }
    }

    /// Returns the packet for an actor, unless the letter is for the wire itself.
    fn take_letter(&self, caller: &Arc<Caller>, letter: Letter) -> Option<Packet> {
        let Letter { target, sender, payload, headers, .. } = letter;
        if let Some((incarnation, request)) = outgoing::ask_of(&target) {
            let answer =
                if payload.type_name == names::DEAD_LETTER { Err(SendError::Stopped.into()) } else { Ok(payload) };
            self.remote.answered_by_peer(Ask { incarnation, request }, answer.as_ref().map_err(Clone::clone));
            return None;
        }
        let reply_to = sender.map(|sender| caller.reply_to(sender));
        let sender = reply_to.as_ref().map(|to| to.asker.clone());
        let mut packet = Packet { headers, sender, reply_to, ..Packet::new(target, payload) };
        if packet.payload.format != Format::Protobuf {
            return Some(packet);
        }
        match (&*packet.payload.type_name, &*packet.target) {
            (names::POISON, _) => {
                packet.payload.type_name = Name::from_static(POISON);
                return Some(packet);
            }
            (names::STOP, _) => {
                self.remote
                    .signalled(&caller.node, Signal::Stop { target: packet.target, incarnation: ANY_INCARNATION });
            }
            (names::WATCH, _) => self.add_watcher(caller, packet),
            (names::UNWATCH, _) => self.remove_watcher(caller, packet),
            (names::TERMINATED, target) if let Some(watch) = outgoing::watch_of(target) => {
                self.remote.signalled(&caller.node, Signal::Terminated { watch, reason: reason(&packet.payload.body) });
            }
            // The answer to our probe has done its work by arriving.
            (names::DEAD_LETTER | names::TOUCHED, PROBE) => {}
            _ => return self.serve_built_in(packet),
        }
        None
    }

    fn refuse_spoiled(&self, caller: &Caller, Spoiled { target, type_name, sender, why }: Spoiled) {
        self.remote.warn(format_args!("can't read a message from {}: {why}", caller.node));
        let text = |name: Option<Name>| name.map_or("?".to_owned(), |name| name.to_string());
        self.remote.system().dead_letter(DeadLetter::new(text(target), text(type_name), SendError::Undecodable));
        if let Some(sender) = sender {
            self.remote.answer(caller.reply_to(sender), Err(SendError::Undecodable.into()));
        }
    }
}

fn reason(terminated: &[u8]) -> Reason {
    match messages::Terminated::decode(terminated).map(|terminated| terminated.why) {
        Ok(why::STOPPED) => Reason::Stopped,
        Ok(why::NOT_FOUND) => Reason::NotFound,
        _ => Reason::Unreachable,
    }
}
