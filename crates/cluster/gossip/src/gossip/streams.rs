//! Streams between members: full state exchanges, and pings for those whose datagrams get lost. Each stream carries one
//! request and its answer.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_base::account::NoRoom;
use quorate_base::network::{ACCEPT_RETRY, Accepted, Listener, Stream};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{sleep, timeout};

use super::owner::Previewed;
use super::pings::PingError;
use super::shared::{Shared, Warning};
use crate::wire::message::{Exchange, Message, Name, Ping};
use crate::wire::stream::{self, Frame, ReceiveError, Sealed, Turn};
use crate::wire::{Dropped, Unsendable};

/// How long a request and its answer may take, including connecting. Memberlist uses the same limit.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Longer messages are encoded and decoded on a separate thread, because that takes milliseconds.
const LARGE_BYTES: usize = 32 << 10;

/// The size of a member in an exchange, in bytes, to guess the length of a message before it is encoded.
const MEMBER_BYTES: usize = 256;

/// How long, and up to how many bytes, to read on after refusing a request. If a stream is closed while the other side
/// still sends, it may never see the answer.
const DRAIN: (Duration, u64) = (Duration::from_secs(1), 1 << 20);

/// Why a request over a stream is not answered, or not read.
#[derive(Debug, thiserror::Error)]
pub(super) enum RequestError {
    #[error("can't connect: {0}")]
    Connect(io::Error),
    #[error("the connection broke: {0}")]
    Broken(io::Error),
    #[error("no answer within {} s", TIMEOUT.as_secs())]
    Timeout,
    #[error("the answer can't be read: {0}")]
    Dropped(#[from] Dropped),
    #[error(transparent)]
    NoRoom(#[from] NoRoom),
    #[error(transparent)]
    Unsendable(#[from] Unsendable),
    #[error("this member is stopping")]
    Stopping,
}

impl From<ReceiveError> for RequestError {
    fn from(error: ReceiveError) -> Self {
        match error {
            ReceiveError::Stream(error) => Self::Broken(error),
            ReceiveError::Dropped(reason) => Self::Dropped(reason),
            ReceiveError::NoRoom(reason) => Self::NoRoom(reason),
        }
    }
}

impl Shared {
    /// Pings over a new stream. Only a member of this name acknowledges it.
    pub(super) async fn ping_at(&self, address: SocketAddr, member: &str) -> Result<(), PingError> {
        let ping = Frame::Ping(Ping { sequence: 0, node: member.into(), source: None });
        match self.request(address, ping).await {
            Ok(Frame::Ack { .. }) => Ok(()),
            Ok(_) => Err(PingError::Refused),
            Err(error) => Err(PingError::Unanswered(error.to_string())),
        }
    }

    /// Accepts incoming streams.
    pub(super) async fn accept(self: Arc<Self>, mut listener: Box<dyn Listener>) {
        loop {
            match listener.accept().await {
                Ok(accepted) => self.take(accepted),
                Err(error) => {
                    let write =
                        |suppressed| tracing::warn!("a gossip stream could not be accepted: {error}{suppressed}");
                    self.warnings.write(self.now(), Warning::Network, write);
                    sleep(ACCEPT_RETRY).await;
                }
            }
        }
    }

    fn take(self: &Arc<Self>, (mut stream, from): Accepted) {
        let place = (self.capacity.streams.clone().try_acquire_owned(), self.capacity.clients.enter(Some(from.ip())));
        let (Ok(total), Some(own)) = place else { return self.metrics.streams_refused.increment() };
        self.metrics.streams_accepted.increment();
        let shared = self.clone();
        self.spawn(async move {
            let _place = (total, own);
            if let Ok(Err(error)) = timeout(TIMEOUT, shared.serve(&mut *stream, from)).await {
                tracing::debug!("a gossip stream of {from} ended: {error}");
            }
        });
    }

    async fn serve(&self, stream: &mut dyn Stream, from: SocketAddr) -> Result<(), RequestError> {
        let mut charge = self.capacity.account.open(Some(from.ip()));
        let keyring = self.keys.current();
        let request = match stream::receive(stream, Turn::Request, &keyring, &self.options, &mut charge).await {
            Ok(sealed) => self.open(sealed).await,
            Err(error) => Err(error.into()),
        };
        match request {
            Ok(request) => self.answer_request(stream, from, request).await,
            Err(RequestError::Dropped(reason)) => self.refuse(stream, from, &reason).await,
            Err(error) => Err(error),
        }
    }

    async fn answer_request(
        &self,
        stream: &mut dyn Stream,
        from: SocketAddr,
        request: Frame,
    ) -> Result<(), RequestError> {
        match request {
            Frame::Ping(ping) => match self.with_pool(|pool, _| pool.answer_by_stream(&ping)) {
                Some(Message::Ack { sequence, .. }) => self.send(stream, Frame::Ack { sequence }, Turn::Answer).await,
                _ => Ok(()),
            },
            Frame::Exchange(remote) => {
                let answer = self.answer_exchange(from, remote).await?;
                self.write(stream, &answer).await
            }
            Frame::User(message) => {
                self.with_pool(|pool, now| pool.receive(now, from, &[Message::User(message)]));
                Ok(())
            }
            Frame::Ack { .. } | Frame::Error(_) => Ok(()),
        }
    }

    /// Returns the sealed answer. The merge comes first, so that the other side learns if it is considered dead.
    async fn answer_exchange(&self, from: SocketAddr, remote: Exchange) -> Result<Vec<u8>, RequestError> {
        let is_join = remote.is_join;
        // This reads the tags of all members, so the pool is not locked yet.
        let sample = Previewed::sample(&remote);
        let merged = self.with_pool(|pool, now| {
            self.owner.admit_pool(&sample, &mut pool.members())?;
            pool.merge(now, &remote)
        });
        // Decoded requests are charged to no account, so they must not wait.
        drop((remote, sample));
        if let Err(refused) = merged {
            let write = |suppressed| tracing::warn!("refused to exchange members with {from}: {refused}{suppressed}");
            self.warnings.write(self.now(), Warning::Refused, write);
            return self.seal(Frame::Error(refused.to_string()), Turn::Answer).await;
        }
        let _permit = self.capacity.exchanges.acquire().await;
        let answer = self.with_pool(|pool, _| pool.exchange(is_join));
        self.seal(Frame::Exchange(answer), Turn::Answer).await
    }

    /// Tells the other side why its request can't be read. If the keys don't match, it can't read this either, but that
    /// reveals the problem.
    async fn refuse(&self, stream: &mut dyn Stream, from: SocketAddr, reason: &Dropped) -> Result<(), RequestError> {
        self.metrics.packets_dropped.increment();
        let write = |suppressed| tracing::warn!("dropped a gossip request from {from}: {reason}{suppressed}");
        self.warnings.write(self.now(), Warning::Dropped, write);
        self.send(stream, Frame::Error(format!("the request was dropped: {reason}")), Turn::Answer).await?;
        stream.shutdown().await.map_err(RequestError::Broken)?;
        let mut rest = stream.take(DRAIN.1);
        let mut nowhere = tokio::io::sink();
        // It does not matter how that ends.
        let _ = timeout(DRAIN.0, tokio::io::copy(&mut rest, &mut nowhere)).await;
        Ok(())
    }

    /// Sends a request and waits for its answer.
    pub(super) async fn request(&self, to: SocketAddr, request: Frame) -> Result<Frame, RequestError> {
        let answer = async {
            let connected = self.host.network.connect_from(self.bound.ip(), to).await;
            let mut stream = connected.map_err(RequestError::Connect)?;
            self.send(&mut *stream, request, Turn::Request).await?;
            // This member made the request, so the peer is not charged.
            let mut charge = self.capacity.account.open(None);
            let keyring = self.keys.current();
            let sealed = stream::receive(&mut *stream, Turn::Answer, &keyring, &self.options, &mut charge).await?;
            self.open(sealed).await
        };
        timeout(TIMEOUT, answer).await.map_err(|_| RequestError::Timeout)?
    }

    async fn send(&self, stream: &mut dyn Stream, frame: Frame, turn: Turn) -> Result<(), RequestError> {
        let bytes = self.seal(frame, turn).await?;
        self.write(stream, &bytes).await
    }

    async fn write(&self, stream: &mut dyn Stream, bytes: &[u8]) -> Result<(), RequestError> {
        self.metrics.stream_bytes_sent.add(bytes.len() as f64);
        stream.write_all(bytes).await.map_err(RequestError::Broken)?;
        stream.flush().await.map_err(RequestError::Broken)
    }

    async fn seal(&self, frame: Frame, turn: Turn) -> Result<Vec<u8>, RequestError> {
        let nonce = self.nonce();
        let keyring = self.keys.current();
        let options = self.options.clone();
        let bytes = if let Frame::Exchange(exchange) = &frame {
            exchange.nodes.len() * MEMBER_BYTES + exchange.user_state.len()
        } else {
            0
        };
        Ok(self.work(bytes, move || stream::seal(&frame, turn, nonce, &keyring, &options)).await??)
    }

    async fn open(&self, sealed: Sealed) -> Result<Frame, RequestError> {
        let keyring = self.keys.current();
        let options = self.options.clone();
        let opened = self.work(sealed.opened_bytes_max(), move || sealed.open(&keyring, &options)).await?;
        Ok(opened?)
    }

    /// Encodes or decodes a message of about this length, on a separate thread if it is large.
    async fn work<T: Send + 'static>(
        &self,
        bytes: usize,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, RequestError> {
        if bytes < LARGE_BYTES {
            return Ok(work());
        }
        let place = self.capacity.large.clone().acquire_owned().await;
        let work = move || {
            // Until the work is done, even if nobody is waiting for it any more.
            let _place = place;
            work()
        };
        self.host.offload(work).await.ok_or(RequestError::Stopping)
    }

    /// Pings a member over a stream.
    pub(super) async fn ping(self: Arc<Self>, to: SocketAddr, node: Name, sequence: u32, limit: Duration) {
        let ping = Frame::Ping(Ping { sequence, node, source: None });
        if let Ok(Ok(Frame::Ack { sequence: answered })) = timeout(limit, self.request(to, ping)).await
            && answered == sequence
        {
            self.with_pool(|pool, now| pool.stream_answered(now, sequence));
        }
    }
}
