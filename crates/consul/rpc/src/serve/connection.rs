//! A connection with many calls at once: the socket and the calls around an [`Answerer`], all in one task.

use std::collections::BTreeMap;
use std::io::{self, Cursor};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{AbortHandle, Abortable, Aborted, abortable};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use quorate_base::network::Stream;
use quorate_protocol::BoxFuture;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, WriteHalf};
use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};

use super::calls::{self, Scope};
use super::peer::ConsulPeer;
use crate::yamux::{Answer, Answerer, Event, StreamId};

/// The most that is read at once. Thousands of idle connections each hold this much.
const READ_BYTES: usize = 8 << 10;
/// How many calls may end between two turns of the socket and of other tasks. One write can wake thousands.
const ANSWERS_PER_TURN: usize = 32;
/// How often deadlines are checked.
const SWEEP_INTERVAL: Duration = Duration::from_secs(5);
/// How long a server that stops goes on sending agents to the next one. They don't retry after a refused connection.
const LINGER: Duration = Duration::from_millis(250);

pub(super) async fn serve(
    peer: &Arc<ConsulPeer>,
    stream: Box<dyn Stream>,
    closing: watch::Receiver<bool>,
) -> io::Result<()> {
    let (mut reader, mut writer) = tokio::io::split(stream);
    let mut input = Vec::with_capacity(READ_BYTES);
    let mut output = Cursor::new(Vec::new());
    let mut connection = Connection::new(peer);
    let mut sweeps = interval(SWEEP_INTERVAL);
    sweeps.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut lingered = pin!(linger(closing));
    let mut is_ending = false;
    loop {
        if output.get_ref().is_empty() {
            connection.session.poll_output(output.get_mut());
        }
        let has_output = !output.get_ref().is_empty();
        if is_ending && !has_output && connection.session.is_idle() {
            return writer.shutdown().await;
        }
        tokio::select! {
            sent = send(&mut writer, &mut output), if has_output => sent?,
            read = reader.read_buf(&mut input), if connection.session.wants_input() => match read? {
                0 => return Ok(()),
                _ => connection.receive(&mut input)?,
            },
            Some(first) = connection.calls.next() => connection.answer_ready(first).await,
            _ = sweeps.tick() => connection.sweep()?,
            () = &mut lingered, if !is_ending => is_ending = true,
        }
    }
}

async fn linger(mut closing: watch::Receiver<bool>) {
    // An error means that the listener is gone.
    let _ = closing.wait_for(|is_closing| *is_closing).await;
    sleep(LINGER).await;
}

/// Sends a batch and frees it. If this is cancelled, the next call goes on where it stopped.
async fn send(writer: &mut WriteHalf<Box<dyn Stream>>, batch: &mut Cursor<Vec<u8>>) -> io::Result<()> {
    writer.write_all_buf(batch).await?;
    writer.flush().await?;
    *batch = Cursor::default();
    Ok(())
}

struct Connection<'a> {
    peer: &'a Arc<ConsulPeer>,
    session: Answerer,
    started_at: Instant,
    calls: FuturesUnordered<Abortable<BoxFuture<'a, (StreamId, Answer)>>>,
    aborts: BTreeMap<StreamId, AbortHandle>,
}

impl<'a> Connection<'a> {
    fn new(peer: &'a Arc<ConsulPeer>) -> Self {
        let session = Answerer::new(peer.budget());
        Self { peer, session, started_at: Instant::now(), calls: FuturesUnordered::new(), aborts: BTreeMap::new() }
    }

    fn receive(&mut self, input: &mut Vec<u8>) -> io::Result<()> {
        // A connection outlasts reloads, and changes of its standing.
        self.session.set_budget(self.peer.budget());
        let handled = self.session.handle_input(self.started_at.elapsed(), input);
        handled.inspect_err(|reason| self.peer.warn(reason)).map_err(io::Error::other)?;
        input.clear();
        while let Some((id, event)) = self.session.poll_event() {
            match event {
                Event::Called(request) => {
                    let call = calls::answer(self.peer, Scope::Member, request).map(move |answer| (id, answer));
                    let (call, abort) = abortable(call.boxed());
                    self.calls.push(call);
                    self.aborts.insert(id, abort);
                }
                Event::Abandoned => self.aborts.remove(&id).iter().for_each(AbortHandle::abort),
            }
        }
        Ok(())
    }

    /// Takes the calls that have ended, so that their answers share a packet. Abandoned ones are only dropped.
    async fn answer_ready(&mut self, first: Result<(StreamId, Answer), Aborted>) {
        let now = self.started_at.elapsed();
        let mut count = 0;
        let others = std::iter::from_fn(|| self.calls.next().now_or_never().flatten());
        for (id, answer) in std::iter::once(first).chain(others).flatten().take(ANSWERS_PER_TURN) {
            self.aborts.remove(&id);
            self.session.answer(now, id, answer);
            count += 1;
        }
        if count == ANSWERS_PER_TURN {
            tokio::task::yield_now().await;
        }
    }

    fn sweep(&mut self) -> io::Result<()> {
        self.session.handle_timeout(self.started_at.elapsed()).map_err(io::Error::other)
    }
}
