//! The task of one endpoint. It feeds the [`Machine`] with what happens, and carries out its effects.

use std::future::poll_fn;
use std::io;
use std::mem::{replace, take};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Context, Poll, ready};

use futures_util::FutureExt;
use tokio::time::{Instant, Sleep, sleep_until, timeout};

use super::connection::{Balance, Connection};
use super::handshake::{self, Offer};
use super::machine::{Effect, Event, Machine};
use super::outbox::Outbox;
use super::tells::Tells;
use super::{Peer, Stage};
use crate::failure::guarded;
use crate::remote::Remote;
use crate::remote::housekeeping::is_users_tell;
use crate::remote::name::ANY_INCARNATION;
use crate::remote::network::{Pending, Stream};
use crate::remote::packet::Signal;
use crate::remote::status::PeerEvent;
use crate::remote::wire::{Frame, Goodbye, Hello};
use crate::{SendError, lock};

/// The stream to the peer, as far as it has got.
enum Link {
    None,
    Dialling(Pending<'static, Box<dyn Stream>>),
    Greeting(Pending<'static, (Box<dyn Stream>, Result<Hello, Goodbye>)>),
    Open(Box<Connection>),
}

pub(super) struct Driver {
    remote: Remote,
    peer: Arc<Peer>,
    machine: Machine,
    link: Link,
    /// The stream of the event that the machine is handling, until an effect takes it.
    stream: Option<Box<dyn Stream>>,
    /// The hello that came with it, if the peer has dialled.
    offered: Option<Hello>,
    /// Our answer to that hello.
    welcome: Option<Hello>,
    /// The peer's incarnation, while there is a session.
    incarnation: Option<u64>,
    /// Those of the session, while no connection has them.
    tells: Tells,
    is_leaving: bool,
    is_retired: bool,
}

impl Driver {
    /// The task. If it is dropped, even before it has run, it cleans up.
    pub(super) fn start(remote: Remote, peer: Arc<Peer>) -> impl Future<Output = ()> {
        let settings = remote.settings().clone();
        let seed = remote.system().random();
        let machine = Machine::new(Instant::now(), remote.node(), &peer.node, settings, seed);
        let (stream, offered, welcome, incarnation, tells) = Default::default();
        let link = Link::None;
        let is_leaving = false;
        let is_retired = false;
        Self { remote, peer, machine, link, stream, offered, welcome, incarnation, tells, is_leaving, is_retired }.run()
    }

    /// A panic ends this endpoint only. The next message or connection starts a new one.
    async fn run(mut self) {
        let serving = self.serve().map(Ok);
        if let Err(failure) = guarded(|| serving).await {
            tracing::error!(node = %self.remote.node(), peer = %self.peer.node, %failure, "an endpoint failed");
            self.abandon("its endpoint on this node has failed");
        }
    }

    async fn serve(&mut self) {
        let mut timer = Box::pin(sleep_until(self.machine.poll_timeout()));
        while !self.is_leaving && !self.is_retired {
            timer.as_mut().reset(self.machine.poll_timeout());
            match poll_fn(|cx| self.poll_event(cx, timer.as_mut())).await {
                Some(event) => self.machine.handle_event(Instant::now(), event),
                None => self.machine.handle_timeout(Instant::now()),
            }
            while let Some(effect) = self.machine.poll_effect() {
                self.apply(effect).await;
            }
        }
    }

    /// The next event, or `None` for the machine's time-out.
    fn poll_event(&mut self, cx: &mut Context<'_>, timer: Pin<&mut Sleep>) -> Poll<Option<Event>> {
        if timer.poll(cx).is_ready() {
            let has_heard = if let Link::Open(connection) = &mut self.link { connection.take_heard() } else { false };
            return Poll::Ready(has_heard.then_some(Event::Heard));
        }
        if let Poll::Ready(event) = self.poll_shared(cx) {
            return Poll::Ready(Some(event));
        }
        let outcome = match &mut self.link {
            Link::None => return Poll::Pending,
            Link::Open(connection) => return connection.poll(cx).map(Some),
            Link::Dialling(dial) => ready!(dial.as_mut().poll(cx)).map(|stream| {
                self.stream = Some(stream);
                Event::Dialled
            }),
            Link::Greeting(greeting) => {
                ready!(greeting.as_mut().poll(cx)).map(|(stream, answer)| self.greeted(stream, answer))
            }
        };
        self.link = Link::None;
        Poll::Ready(Some(outcome.unwrap_or_else(|error: io::Error| Event::Failed(error.kind(), error.to_string()))))
    }

    fn greeted(&mut self, stream: Box<dyn Stream>, answer: Result<Hello, Goodbye>) -> Event {
        match answer.map(|hello| (self.block(hello.incarnation), hello)) {
            Err(goodbye) => Event::Dismissed(goodbye),
            Ok((Some(goodbye), _)) => {
                self.reject(stream, goodbye.clone());
                Event::Dismiss(goodbye)
            }
            Ok((None, hello)) => {
                self.stream = Some(stream);
                Event::Welcomed(hello)
            }
        }
    }

    /// What other tasks want of this one.
    fn poll_shared(&mut self, cx: &mut Context<'_>) -> Poll<Event> {
        let dismiss = |reason: &str| Poll::Ready(Event::Dismiss(Goodbye::Other(reason.into())));
        loop {
            let mut shared = lock(&self.peer.shared);
            if shared.stage == Stage::Retired {
                self.is_retired = true;
                return dismiss("too many peers; this one was down, and has made room");
            }
            let is_drained = shared.stage == Stage::Draining && shared.outbox.is_empty();
            if is_drained && matches!(&self.link, Link::Open(connection) if connection.awaits_confirmation()) {
                // The outbox is empty, so there is room.
                shared.outbox.signals.push(Signal::receipt()).ok();
            } else if is_drained || shared.stage == Stage::Leaving {
                self.is_leaving = true;
                return dismiss("shutting down");
            }
            if shared.outbox.signals.has_overflowed() {
                return dismiss("too many signals are unacknowledged");
            }
            let is_wanted = self.machine.is_idle() && (take(&mut shared.is_wanted) || !shared.outbox.is_empty());
            if is_wanted || take(&mut shared.have_blocks_changed) {
                drop(shared);
                match self.block(self.incarnation.unwrap_or(ANY_INCARNATION)) {
                    Some(goodbye) => return Poll::Ready(Event::Dismiss(goodbye)),
                    None if is_wanted => return Poll::Ready(Event::Wanted),
                    None => continue,
                }
            }
            let Some(Offer { hello, stream }) = shared.offers.pop_front() else {
                shared.waker.get_or_insert_with(|| cx.waker().clone());
                return Poll::Pending;
            };
            drop(shared);
            if let Some(goodbye) = self.block(hello.incarnation) {
                self.reject(stream, goodbye);
                continue;
            }
            (self.stream, self.offered) = (Some(stream), Some(hello.clone()));
            return Poll::Ready(Event::Offered { hello, fresh_session: self.remote.system().random() });
        }
    }

    /// What to tell this incarnation of the peer, if it is blocked.
    fn block(&self, incarnation: u64) -> Option<Goodbye> {
        let block = self.remote.block_of(&self.peer.node, incarnation)?;
        Some(Goodbye::Blocked { remaining: block.remaining(), reason: block.reason })
    }

    async fn apply(&mut self, effect: Effect) {
        let remote = self.remote.clone();
        let node = self.peer.node.clone();
        match effect {
            Effect::Dial => self.link = Link::Dialling(Box::pin(async move { handshake::dial(&remote, &node).await })),
            Effect::Greet { session } => {
                let Some(mut stream) = self.stream.take() else { return };
                let hello = handshake::hello(&remote, &node, session);
                self.link = Link::Greeting(Box::pin(async move {
                    handshake::greet(&remote, &mut stream, hello).await.map(|answer| (stream, answer))
                }));
            }
            Effect::HangUp => self.link = Link::None,
            Effect::Welcome { session } => {
                self.welcome = self.offered.take().map(|theirs| handshake::welcome(&remote, &theirs, session));
            }
            Effect::Reject(goodbye) => {
                if let Some(stream) = self.stream.take() {
                    self.reject(stream, goodbye);
                }
            }
            Effect::Open(hello) => self.open(&hello),
            Effect::Heartbeat => {
                if let Link::Open(connection) = &mut self.link {
                    connection.heartbeat();
                }
            }
            Effect::Close { reason, goodbye } => self.close(reason, goodbye).await,
            Effect::Unreachable(kind, reason) => remote.report(PeerEvent::Unreachable { node, kind, reason }),
            Effect::BlockedBy { reason, remaining } => remote.report(PeerEvent::BlockedBy { node, reason, remaining }),
            Effect::Flush => self.flush(),
            // A peer that has probably crashed holds up neither a shutdown nor senders.
            Effect::FlushExceptTells { was_refused: true } if self.is_shutting_down() => self.flush(),
            Effect::FlushExceptTells { was_refused } => {
                self.refuse(|outbox| outbox.flush_except(is_users_tell, !was_refused));
            }
            Effect::Renew(reason) => {
                let dropped = lock(&self.peer.shared).outbox.signals.renew();
                self.end_session(dropped, reason);
            }
            Effect::GiveUp(reason) => self.give_up(reason),
            Effect::Retire => self.try_to_retire(),
        }
    }

    fn is_shutting_down(&self) -> bool {
        self.remote.system().is_shutting_down() || lock(&self.peer.shared).stage != Stage::Serving
    }

    fn reject(&self, stream: Box<dyn Stream>, goodbye: Goodbye) {
        let limit = self.remote.settings().connect_timeout;
        self.remote.spawn_task(async move { timeout(limit, handshake::reject(stream, goodbye)).await.unwrap_or(()) });
    }

    fn open(&mut self, hello: &Hello) {
        let Some(stream) = self.stream.take() else { return };
        let welcome = self.welcome.take();
        let tells = take(&mut self.tells);
        let connection = Connection::new(self.remote.clone(), self.peer.clone(), stream, hello, welcome, tells);
        self.link = Link::Open(Box::new(connection));
        self.incarnation = Some(hello.incarnation);
        let mut shared = lock(&self.peer.shared);
        (shared.incarnation, shared.is_down, shared.is_wanted) = (self.incarnation, false, false);
        drop(shared);
        lock(&self.remote.0.endpoints.table).strangers.remove(&self.peer.node);
        self.remote.0.counters.connections.fetch_add(1, Relaxed);
        self.remote.report(PeerEvent::Connected { node: self.peer.node.clone(), incarnation: hello.incarnation });
    }

    async fn close(&mut self, reason: String, goodbye: Option<Goodbye>) {
        let Link::Open(mut connection) = replace(&mut self.link, Link::None) else { return };
        let is_orderly = goodbye.is_some() || connection.has_read_goodbye();
        connection.put_farewell(goodbye);
        if self.is_leaving {
            connection.linger().await;
        }
        let balance = connection.settle();
        if is_orderly && !self.is_leaving {
            self.remote.spawn_task(async move { connection.linger().await });
        }
        self.disconnect(reason, balance);
    }

    fn disconnect(&mut self, reason: String, Balance { unconfirmed, mut given_up, tells }: Balance) {
        self.tells = tells;
        if !self.tells.has_users() {
            given_up += self.tells.shrink_to(0);
        }
        let mut shared = lock(&self.peer.shared);
        (shared.incarnation, shared.is_down) = (None, true);
        shared.outbox.disconnect();
        shared.outbox.is_resend_due = self.tells.kept().bytes > 0;
        let unsent = shared.outbox.packets().filter_map(|packet| self.remote.own_request(packet)).collect();
        drop(shared);
        self.count_in_doubt(given_up);
        self.remote.report(PeerEvent::Lost { node: self.peer.node.clone(), reason, in_doubt: unconfirmed });
        self.remote.fail_asks_except(&self.peer.node, &unsent);
    }

    fn count_in_doubt(&self, count: u64) {
        self.remote.0.counters.in_doubt.fetch_add(count, Relaxed);
        self.remote.system().count_dead_letters(SendError::ConnectionLost, count);
        self.remote.system().note_undelivered(&self.peer.node, count);
    }

    fn give_up_tells(&mut self) {
        if let in_doubt @ 1.. = self.tells.shrink_to(0) {
            let me = self.remote.node();
            let node = &self.peer.node;
            tracing::warn!(%me, %node, in_doubt, "the peer is gone; messages that it has not confirmed may be lost");
            self.count_in_doubt(in_doubt);
        }
        lock(&self.peer.shared).outbox.is_resend_due = false;
    }

    fn flush(&mut self) {
        self.give_up_tells();
        self.refuse(Outbox::flush);
    }

    /// Turns what `flush` takes into dead letters.
    fn refuse(&mut self, flush: impl FnOnce(&mut Outbox) -> Vec<Frame>) {
        let mut shared = lock(&self.peer.shared);
        (shared.is_wanted, shared.is_down) = (false, true);
        let frames = flush(&mut shared.outbox);
        // The asks in the queue are known not to have left. The others may have been handled.
        let queued = frames.iter().filter_map(Frame::packet).chain(shared.outbox.packets());
        let unsent = queued.filter_map(|packet| self.remote.own_request(packet)).collect();
        drop(shared);
        self.remote.fail_asks_except(&self.peer.node, &unsent);
        frames.into_iter().for_each(|frame| self.remote.refuse_frame(&self.peer.node, frame, SendError::Unreachable));
    }

    fn give_up(&mut self, reason: String) {
        let dropped = lock(&self.peer.shared).outbox.signals.clear();
        self.end_session(dropped, reason);
    }

    fn end_session(&mut self, dropped: Vec<Signal>, reason: String) {
        self.give_up_tells();
        self.tells = Tells::default();
        let remote = &self.remote;
        let node = &self.peer.node;
        let unsent = lock(&self.peer.shared).outbox.signals.watches().collect();
        remote.end_watches_except(node, &unsent);
        dropped.into_iter().for_each(|signal| remote.refuse_signal(node, signal));
        if self.incarnation.take().is_some() {
            remote.report(PeerEvent::Gone { node: node.clone(), reason });
        }
    }

    /// Retires at once, and gives up everything that waits.
    fn abandon(&mut self, reason: &str) {
        self.is_retired = true;
        lock(&self.peer.shared).stage = Stage::Retired;
        if let Link::Open(mut connection) = replace(&mut self.link, Link::None) {
            self.disconnect(reason.into(), connection.settle());
        }
        self.flush();
        self.give_up(reason.into());
        let parked = lock(&self.peer.inbox).flush();
        for packet in parked {
            self.remote.refuse(packet, SendError::Stopped);
        }
    }

    /// Parked packets keep an endpoint, so that they stay in order and within its bounds if the peer comes back.
    fn try_to_retire(&mut self) {
        let has_parked = lock(&self.peer.inbox).bytes() > 0;
        let mut shared = lock(&self.peer.shared);
        if !has_parked && shared.outbox.is_empty() && shared.offers.is_empty() && !shared.is_wanted {
            (shared.stage, self.is_retired) = (Stage::Retired, true);
        }
    }
}

impl Drop for Driver {
    fn drop(&mut self) {
        if !self.is_retired {
            // Unless the node is shutting down, the runtime is, and no new endpoint could run.
            lock(&self.remote.0.endpoints.table).is_closed = true;
            self.abandon("this node has shut down");
        }
        self.remote.0.endpoints.remove(&self.peer);
        // A thread may hold on to the endpoint, which must then hold neither this task nor a socket.
        let mut shared = lock(&self.peer.shared);
        let _unused = (shared.waker.take(), take(&mut shared.offers));
        drop(shared);
    }
}
