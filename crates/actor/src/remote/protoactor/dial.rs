//! The way out: into a link's queue, and from there in batches over the stream that this node has dialled.

use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytes::Bytes;
use h2::client::SendRequest;
use tokio::time::{sleep, timeout};

use super::batch::{self, Dialect, Letter, Who};
use super::grpc::{self, Reader, SMALL_BYTES_MAX, Status, Writer};
use super::link::{Link, Member, Share};
use super::messages::{ConnectRequest, Connection, Content, RemoteMessage, ServerConnection, names};
use super::outgoing::Outgoing;
use super::{ProtoActor, address_of};
use crate::exempt::exempt;
use crate::remote::packet::{POISON, Signal};
use crate::remote::{ANY_INCARNATION, Format, Name, Packet, Payload, PeerEvent, ReplyTo, endpoint};
use crate::{Delivery, SendError, Task};

/// What Proto.Actor calls its own node. The old dialect passes on a message for any address that it does not take for
/// its own, even to itself and for ever. This one is always right.
const LOCAL_ADDRESS: &str = "nonhost";

/// The target and the sender of the request that makes a peer call us. No actor has this name.
pub(super) const PROBE: &str = "$quorate-probe";

/// A failed dial keeps its link for this long, so that a busy sender does not dial without pause.
const REDIAL_PAUSE: Duration = Duration::from_millis(50);

/// Closes a link however its task ends.
struct Closer(ProtoActor, Arc<Link>);

impl Drop for Closer {
    fn drop(&mut self) {
        self.0.close(&self.1, "this node has shut down");
    }
}

/// A message that waits for room. If it is dropped, it is a dead letter.
struct Waiting {
    wire: ProtoActor,
    link: Arc<Link>,
    outgoing: Option<Outgoing>,
}

impl Waiting {
    async fn enter(mut self, room: u32) -> Result<(), SendError> {
        // If the link has closed, it refuses the message below.
        self.link.room.acquire_many(room).await.map(|permit| permit.forget()).ok();
        self.outgoing.take().map_or(Ok(()), |outgoing| self.wire.push(&self.link, outgoing, Share::Room(room)))
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        if let Some(outgoing) = self.outgoing.take() {
            outgoing.refuse(&self.wire.remote, &self.link.node, SendError::Full);
        }
    }
}

impl ProtoActor {
    pub(super) fn send(self, node: &Name, packet: Packet) -> Delivery {
        if packet.payload.type_name == POISON {
            return Delivery::done(self.post(node, Outgoing::Packet(packet)));
        }
        let outgoing = Outgoing::Packet(packet);
        let link = match self.link_for(node, &outgoing) {
            Ok(link) => link,
            Err(reason) => return Delivery::done(Err(outgoing.refuse(&self.remote, node, reason))),
        };
        let room = link.room_for(&outgoing);
        if link.room.try_acquire_many(room).map(|permit| permit.forget()).is_ok() {
            return Delivery::done(self.push(&link, outgoing, Share::Room(room)));
        }
        Delivery::pending(exempt(Box::pin(Waiting { wire: self, link, outgoing: Some(outgoing) }.enter(room))))
    }

    pub(super) fn answer(&self, to: ReplyTo, payload: Payload) {
        // An error has been reported as a dead letter.
        self.post(&to.asker.node.clone(), Outgoing::Answer(to, payload)).ok();
    }

    /// Queues what can't wait for room.
    pub(super) fn post(&self, node: &Name, outgoing: Outgoing) -> Result<(), SendError> {
        if matches!(outgoing, Outgoing::Signal(Signal::Unwatch { .. })) && self.current_link(node).is_none() {
            return Ok(());
        }
        match self.link_for(node, &outgoing) {
            Ok(link) => self.push(&link, outgoing, Share::Reserve),
            Err(reason) => Err(outgoing.refuse(&self.remote, node, reason)),
        }
    }

    fn link_for(&self, node: &Name, outgoing: &Outgoing) -> Result<Arc<Link>, SendError> {
        outgoing.check().inspect_err(|reason| {
            if *reason == SendError::Unencodable {
                self.remote.warn(format_args!("{node} can't read MessagePack; use #[protocol(protobuf)]"));
            }
        })?;
        self.link(node).ok_or(SendError::Unreachable)
    }

    fn push(&self, link: &Link, outgoing: Outgoing, share: Share) -> Result<(), SendError> {
        let Some(outgoing) = link.push(outgoing, share) else { return Ok(()) };
        self.close(link, "it does not read its answers");
        Err(outgoing.refuse(&self.remote, &link.node, SendError::Unreachable))
    }

    pub(super) fn start_link(&self, link: Arc<Link>) {
        let closer = Closer(self.clone(), link);
        self.remote.spawn_task(async move {
            let Closer(wire, link) = &closer;
            tokio::select! {
                biased;
                () = link.closed() => {}
                Err(why) = wire.run(link) => wire.close(link, &why.text),
            }
        });
    }

    /// Opens HTTP/2 to a node. The connection lasts as long as the task.
    pub(super) async fn connect(&self, node: &str) -> io::Result<(SendRequest<Bytes>, Task)> {
        let stream = endpoint::dial(&self.remote, &address_of(node).into()).await?;
        let mut builder = h2::client::Builder::new();
        builder.max_header_list_size(grpc::HEADERS_BYTES_MAX).enable_push(false);
        let (client, connection) = builder.handshake(stream).await.map_err(io::Error::other)?;
        // Its error reaches the streams.
        Ok((client, self.remote.spawn_lasting_task(async move { drop(connection.await) }).into()))
    }

    /// The scheme and the authority of a call.
    pub(super) fn origin(&self, node: &str) -> String {
        #[cfg(feature = "tls")]
        if self.remote.0.tls.is_some() {
            return format!("https://{}", address_of(node));
        }
        format!("http://{}", address_of(node))
    }

    /// The life of a link. It returns why that has ended.
    async fn run(&self, link: &Link) -> Result<std::convert::Infallible, Status> {
        let opened = timeout(self.remote.settings().connect_timeout, self.open(link)).await;
        let (mut writer, mut reader, _connection) = match opened.unwrap_or_else(|elapsed| Err(elapsed.into())) {
            Ok(opened) => opened,
            Err(error) => {
                let reason = error.to_string();
                self.remote.report(PeerEvent::Unreachable { node: link.node.clone(), kind: error.kind(), reason });
                sleep(REDIAL_PAUSE).await;
                return Err(Status::unavailable(error));
            }
        };
        // A server writes again only to say goodbye.
        let goodbye = tokio::select! {
            biased;
            goodbye = reader.next::<RemoteMessage>(SMALL_BYTES_MAX) => goodbye,
            written = self.write(link, &mut writer) => {
                written.and_then(|()| writer.close())?;
                // A server ends the stream in good order when it has read all of ours.
                let end = reader.next(SMALL_BYTES_MAX).await;
                if matches!(end, Ok(None)) {
                    link.take_written();
                }
                end
            }
        };
        goodbye.and(Err(Status::unavailable("the stream was closed")))
    }

    async fn open(&self, link: &Link) -> io::Result<(Writer, Reader, Task)> {
        let denied = |why: &str| io::Error::new(ErrorKind::PermissionDenied, why);
        if self.remote.block_of(&link.node, ANY_INCARNATION).is_some() {
            return Err(denied("it is blocked"));
        }
        let (client, connection) = self.connect(&link.node).await?;
        let member_id = self.member_id();
        let address = self.remote.node().to_string();
        let us = Connection::Server(ServerConnection { member_id, address, block_list: self.block_list() });
        let greeting = RemoteMessage { content: Some(Content::Connect(ConnectRequest { connection: Some(us) })) };
        let called = grpc::call(client, &self.origin(&link.node), grpc::RECEIVE, &greeting).await;
        let (writer, mut reader) = called.map_err(io::Error::other)?;
        let answer: RemoteMessage = reader.expect(SMALL_BYTES_MAX).await.map_err(io::Error::other)?;
        let Some(Content::Connected(answer)) = answer.content else {
            return Err(io::Error::other("it does not answer our greeting"));
        };
        if answer.blocked {
            self.report_blocked_by(&link.node);
            return Err(denied("it has blocked this node"));
        }
        let member = link.member.get_or_init(|| Member::new(&answer.member_id));
        self.meet(&link.node, member).map_err(|_| denied("it is blocked"))?;
        self.remote.0.counters.connections.fetch_add(1, Relaxed);
        self.remote.report(PeerEvent::Connected { node: link.node.clone(), incarnation: member.incarnation });
        Ok((writer, reader, connection))
    }

    /// Writes batches until the link is finished.
    async fn write(&self, link: &Link, writer: &mut Writer) -> Result<(), Status> {
        let dialect = self.probe(link, writer).await?;
        while let Some(batch) = link.next_batch().await {
            let mut messages = 0;
            let letters = batch.into_iter().filter_map(|outgoing| match self.admit(link, dialect, &outgoing) {
                Ok(()) => {
                    messages += u64::from(!matches!(outgoing, Outgoing::Signal(_)));
                    outgoing.into_letter(self.remote.node())
                }
                Err(reason) => {
                    outgoing.refuse(&self.remote, &link.node, reason);
                    None
                }
            });
            let batch = batch::write(dialect, LOCAL_ADDRESS, letters);
            link.count_written(messages);
            self.remote.0.counters.sent.fetch_add(messages, Relaxed);
            writer.send_unless(&RemoteMessage { content: Some(Content::Batch(batch)) }, || self.stalled(link)).await?;
        }
        Ok(())
    }

    /// Ends when a write has waited too long for a peer that can't be pinged. A caller may pause us without end.
    async fn stalled(&self, link: &Link) -> Status {
        loop {
            sleep(self.remote.settings().peer_timeout).await;
            if !self.has_called(&link.node) {
                return Status::unavailable("it reads nothing, and has not called back");
            }
        }
    }

    /// Makes the peer call us, and returns its dialect.
    ///
    /// A touch of nobody gets a dead letter in answer. If it is written in the old dialect, it does so from both: the
    /// new one reads the PID as a strange name. We need the call even if the dialect is set, because only a caller can
    /// be pinged: gRPC's servers hang up on clients that ping.
    async fn probe(&self, link: &Link, writer: &mut Writer) -> Result<Dialect, Status> {
        let known = self.dialect_of(&link.node);
        if known.is_none() || !self.has_called(&link.node) {
            let sender = Who { address: self.remote.node().clone(), id: PROBE.into(), request_id: 0 };
            let touch = Letter { sender: Some(sender), ..Letter::new(PROBE.into(), names::TOUCH, &()) };
            let batch = batch::write(known.unwrap_or(Dialect::Old), LOCAL_ADDRESS, [touch]);
            writer.send(&RemoteMessage { content: Some(Content::Batch(batch)) }).await?;
        }
        let learned = timeout(self.remote.settings().peer_timeout, self.wait_for(|| self.dialect_of(&link.node)));
        learned.await.map_err(|_| {
            let me = self.remote.node();
            let address = address_of(&link.node);
            let why = format!("it has not called back. Can it reach {me}, and does it advertise itself as {address}?");
            self.remote.warn(format_args!("the dialect of {} is unknown: {why}", link.node));
            Status::unavailable(why)
        })
    }

    /// Whether the member that has answered the dial may get this.
    fn admit(&self, link: &Link, dialect: Dialect, outgoing: &Outgoing) -> Result<(), SendError> {
        if !link.member.get().is_some_and(|member| outgoing.is_for(member.incarnation)) {
            return Err(SendError::Stopped);
        }
        // The old dialect takes JSON of an unknown type as text.
        let Some(Payload { type_name, format: Format::Protobuf, .. }) = outgoing.payload() else { return Ok(()) };
        let is_safe = dialect == Dialect::New
            || self.shared.options.shared_types.contains(type_name)
            || names::is_built_in(type_name)
            || (type_name == names::GOSSIPED && self.has_sent(&link.node, names::GOSSIP))
            || self.has_sent(&link.node, type_name);
        if !is_safe {
            let node = &link.node;
            self.remote.warn(format_args!("{type_name} could crash {node}; if it has the type, declare it as shared"));
            return Err(SendError::Undecodable);
        }
        Ok(())
    }
}
