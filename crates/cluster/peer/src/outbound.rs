//! A connection that this node has opened, on which it makes calls.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use futures_util::task::AtomicWaker;
use quorate_base::panics::OrAbort as _;
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, timeout_at};

use crate::drive::End;
use crate::error::{CallError, Outcome};
use crate::machine::caller::Event;
use crate::machine::{Budget, Caller, Ended, Push, Read, Start};
use crate::stream::{CallStream, StreamEnd};

/// A call to a node.
#[derive(Clone, Debug)]
pub struct Call {
    /// What the call is for. The numbers are up to the callers and handlers.
    pub kind: u8,
    /// Whether it takes priority and has a limit of its own. For short messages that must arrive in time, such as
    /// heartbeats.
    pub is_urgent: bool,
    /// When to stop waiting. The other side stops working on the call then, too.
    pub deadline: Instant,
    pub request: Bytes,
}

/// The calling end of a connection.
pub(crate) struct Outbound {
    inner: Mutex<Inner>,
    waker: AtomicWaker,
    opened_at: Instant,
    /// Whether it takes no new calls.
    is_over: AtomicBool,
    over: Notify,
}

struct Inner {
    caller: Caller,
    waiting: BTreeMap<u64, Waiting>,
}

/// Who waits for an answer.
enum Waiting {
    Message(oneshot::Sender<Result<Bytes, CallError>>),
    Stream {
        progress: Arc<Notify>,
        /// Why the call failed.
        error: Option<CallError>,
    },
}

/// Why a call did not begin.
pub(crate) enum NotStarted {
    /// The connection takes no new calls. A new one may.
    Over,
    /// This call can't be made.
    Refused(CallError),
}

impl Outbound {
    pub(crate) fn new(calls_max: usize, budget: Budget) -> Arc<Self> {
        let caller = Caller::new(Duration::ZERO, calls_max, budget);
        Arc::new(Self {
            inner: Mutex::new(Inner { caller, waiting: BTreeMap::new() }),
            waker: AtomicWaker::new(),
            opened_at: Instant::now(),
            is_over: AtomicBool::new(false),
            over: Notify::new(),
        })
    }

    /// Sends a request whose answer the returned value waits for.
    pub(crate) fn call(self: &Arc<Self>, call: Call) -> Result<Answer, NotStarted> {
        let (sender, receiver) = oneshot::channel();
        let deadline = call.deadline;
        let number = self.start(call, false, Waiting::Message(sender))?;
        Ok(Answer { connection: self.clone(), number, deadline, receiver, is_over: false })
    }

    /// Opens a stream.
    pub(crate) fn stream(self: &Arc<Self>, call: Call) -> Result<CallStream, NotStarted> {
        let progress = Arc::new(Notify::new());
        let deadline = call.deadline;
        let number = self.start(call, true, Waiting::Stream { progress: progress.clone(), error: None })?;
        Ok(CallStream::new(self.clone(), number, deadline, progress))
    }

    fn start(&self, call: Call, is_stream: bool, waiting: Waiting) -> Result<u64, NotStarted> {
        let Call { kind, is_urgent, deadline, request } = call;
        let deadline = deadline.saturating_duration_since(self.opened_at);
        let mut inner = self.lock();
        if self.is_over() {
            return Err(NotStarted::Over);
        }
        let start = Start { kind, is_urgent, is_stream, deadline, request };
        let number = inner.caller.start(self.now(), start).map_err(NotStarted::Refused)?;
        inner.waiting.insert(number, waiting);
        drop(inner);
        self.waker.wake();
        Ok(number)
    }

    fn give_up(&self, call: u64) -> Outcome {
        let mut inner = self.lock();
        inner.waiting.remove(&call);
        let outcome = inner.caller.give_up(call);
        drop(inner);
        self.waker.wake();
        outcome
    }

    /// Keeps the connection open even without calls, and drops it after this much silence. `None` stops monitoring.
    pub(crate) fn monitor(&self, silence: Option<Duration>) {
        self.lock().caller.monitor(self.now(), silence);
        self.waker.wake();
    }

    /// Finds out now whether the other side still knows this connection.
    pub(crate) fn ping(&self) {
        self.lock().caller.ping();
        self.waker.wake();
    }

    /// Takes no new calls. The connection ends once the pending calls finish.
    pub(crate) fn close(&self) {
        let mut inner = self.lock();
        inner.caller.close();
        self.set_over();
        drop(inner);
        self.waker.wake();
    }

    /// Whether it takes no new calls.
    pub(crate) fn is_over(&self) -> bool {
        self.is_over.load(Ordering::Acquire)
    }

    /// Waits until it takes no new calls.
    pub(crate) async fn over(&self) {
        loop {
            let over = self.over.notified();
            if self.is_over() {
                return;
            }
            over.await;
        }
    }

    fn set_over(&self) {
        self.is_over.store(true, Ordering::Release);
        self.over.notify_waiters();
    }

    /// Ends all calls, because the connection did.
    pub(crate) fn end(&self, ended: &Ended) {
        let mut inner = self.lock();
        self.set_over();
        for (call, outcome) in inner.caller.end() {
            inner.deliver(call, Err(CallError::Lost { reason: ended.to_string(), outcome }));
        }
    }

    /// A read rarely frees enough of the window to be worth a credit frame.
    fn wake_if_ready(&self, inner: MutexGuard<'_, Inner>) {
        let is_ready = inner.caller.is_ready();
        drop(inner);
        if is_ready {
            self.waker.wake();
        }
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().or_abort()
    }

    fn now(&self) -> Duration {
        self.opened_at.elapsed()
    }

    /// Delivers events to the waiting callers.
    fn dispatch(&self, inner: &mut Inner) {
        for event in inner.caller.events() {
            match event {
                Event::Answered { call, answer } => {
                    // The answer's charge ends here: the caller now owns the memory.
                    inner.deliver(call, answer.map(|answer| answer.bytes).map_err(CallError::from));
                }
                Event::Progress { call } => {
                    if let Some(Waiting::Stream { progress, .. }) = inner.waiting.get(&call) {
                        progress.notify_one();
                    }
                }
                Event::Closing => self.set_over(),
            }
        }
    }
}

impl Inner {
    /// Tells whoever waits for a call how it has ended.
    fn deliver(&mut self, call: u64, answer: Result<Bytes, CallError>) {
        match self.waiting.remove(&call) {
            Some(Waiting::Message(sender)) => drop(sender.send(answer)),
            Some(Waiting::Stream { progress, .. }) => {
                progress.notify_one();
                self.waiting.insert(call, Waiting::Stream { progress, error: answer.err() });
            }
            None => {}
        }
    }
}

impl End for Outbound {
    fn receive(&self, bytes: &[u8]) -> Result<usize, Ended> {
        let mut inner = self.lock();
        let received = inner.caller.receive(self.now(), bytes);
        self.dispatch(&mut inner);
        received
    }

    fn transmit(&self, out: &mut Vec<u8>) -> Result<(), Ended> {
        let mut inner = self.lock();
        let transmitted = inner.caller.transmit(self.now(), out);
        self.dispatch(&mut inner);
        transmitted
    }

    fn next_check(&self) -> Instant {
        self.opened_at + self.lock().caller.next_check()
    }

    fn check(&self) -> Result<(), Ended> {
        let mut inner = self.lock();
        let checked = inner.caller.check(self.now());
        if checked.is_err() {
            // Under the same lock, so that no call begins on a connection that was just found idle.
            self.set_over();
        }
        checked
    }

    fn waker(&self) -> &AtomicWaker {
        &self.waker
    }
}

impl StreamEnd for Outbound {
    fn push(&self, call: u64, chunk: &Bytes) -> Result<Push, CallError> {
        let mut inner = self.lock();
        check_stream(&inner, call)?;
        let pushed = inner.caller.push(call, chunk);
        self.wake_if_ready(inner);
        Ok(pushed)
    }

    fn finish(&self, call: u64) {
        self.lock().caller.finish(call);
        self.waker.wake();
    }

    fn read(&self, call: u64) -> Result<Read, CallError> {
        let mut inner = self.lock();
        check_stream(&inner, call)?;
        let read = inner.caller.read(call);
        self.wake_if_ready(inner);
        Ok(read)
    }

    fn abandon(&self, call: u64) {
        self.give_up(call);
    }
}

/// The error of a stream that has failed.
fn check_stream(inner: &Inner, call: u64) -> Result<(), CallError> {
    match inner.waiting.get(&call) {
        Some(Waiting::Stream { error: Some(error), .. }) => Err(error.clone()),
        _ => Ok(()),
    }
}

/// An answer to wait for. Dropping it cancels the call.
pub(crate) struct Answer {
    connection: Arc<Outbound>,
    number: u64,
    deadline: Instant,
    receiver: oneshot::Receiver<Result<Bytes, CallError>>,
    is_over: bool,
}

impl Answer {
    /// Waits for it until the deadline.
    pub(crate) async fn wait(mut self) -> Result<Bytes, CallError> {
        let answer = timeout_at(self.deadline, &mut self.receiver).await;
        self.is_over = true;
        match answer {
            Ok(Ok(answer)) => answer,
            // The sender is dropped only after it was used.
            Ok(Err(_)) => Err(CallError::Lost { reason: "no answer".to_owned(), outcome: Outcome::Unknown }),
            Err(_) => Err(CallError::TimedOut { outcome: self.connection.give_up(self.number) }),
        }
    }
}

impl Drop for Answer {
    fn drop(&mut self) {
        if !self.is_over {
            self.connection.give_up(self.number);
        }
    }
}
