//! A connection that another node has opened, on which this one answers calls.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::task::AtomicWaker;
use quorate_base::account::Charge;
use quorate_base::panics::OrAbort as _;
use tokio::sync::{Notify, OwnedSemaphorePermit, oneshot};
use tokio::time::{Instant, timeout_at};

use crate::consul::ConsulHandler;
use crate::drive::End;
use crate::enrol::Registrar;
use crate::error::{CallError, Refusal};
use crate::identity::Identity;
use crate::local::Local;
use crate::machine::answerer::Event;
use crate::machine::{Answerer, Ended, Push, Read, Requested};
use crate::quota::Quota;
use crate::stream::{CallStream, StreamEnd};

/// The node that opened a connection.
#[derive(Clone, Debug)]
pub struct Peer {
    /// Who it says it is. If TLS verifies server names, a [server](crate::Role::Server) has proved that it is one.
    pub identity: Identity,
    /// Where it connected from.
    pub address: SocketAddr,
}

/// A request from another node.
#[derive(Debug)]
pub struct Request {
    /// Who sent it.
    pub from: Arc<Peer>,
    /// What it is for: [`Call::kind`](crate::Call).
    pub kind: u8,
    /// When the caller stops waiting.
    pub deadline: Instant,
    /// The content. For a stream, its initial payload.
    pub body: Bytes,
    /// Charges the memory of `body` until this is dropped.
    _charge: Option<Charge>,
}

/// Answers the calls of other nodes.
///
/// The future is dropped when the caller has given up, the connection has ended or the deadline has passed. Whatever
/// must be finished even then belongs in a task of its own.
pub trait Handler: Send + Sync + 'static {
    /// Answers a call. A kind that this release doesn't know must be [refused](Refusal::Refused).
    fn call(&self, request: Request) -> BoxFuture<'static, Result<Bytes, Refusal>>;

    /// Answers a call whose request or answer is a stream. The answer ends when the future does.
    fn stream(&self, request: Request, stream: CallStream) -> BoxFuture<'static, Result<(), Refusal>> {
        drop(stream);
        let text = format!("streams of kind {} are unknown here", request.kind);
        Box::pin(async { Err(Refusal::Refused(text)) })
    }

    /// Whether servers of other datacenters may call. If so, the handler must look at each caller's datacenter.
    fn serves_other_datacenters(&self) -> bool {
        false
    }

    /// What issues certificates to client agents, if this server does that. It is asked once, when listening begins.
    fn registrar(&self) -> Option<Arc<dyn Registrar>> {
        None
    }

    /// The handler for Consul's protocol, if that is allowed. Called once, when listening begins.
    fn consul_handler(&self) -> Option<Arc<dyn ConsulHandler>> {
        None
    }
}

/// The answering end of a connection.
pub(crate) struct Inbound {
    inner: Mutex<Inner>,
    waker: AtomicWaker,
    opened_at: Instant,
    peer: Arc<Peer>,
    quota: Arc<Quota>,
    local: Arc<Local>,
    handler: Arc<dyn Handler>,
}

struct Inner {
    answerer: Answerer,
    running: BTreeMap<u64, Running>,
}

/// A call that is being worked on. Dropping this ends the work.
struct Running {
    _stop: oneshot::Sender<Infallible>,
    /// Notified when its stream can continue.
    progress: Option<Arc<Notify>>,
}

/// A request to work on.
struct Work {
    requested: Requested,
    /// Closes when nobody is waiting for the answer any more.
    stopped: oneshot::Receiver<Infallible>,
    progress: Option<Arc<Notify>>,
    _permit: OwnedSemaphorePermit,
}

impl Inbound {
    pub(crate) fn new(local: Arc<Local>, handler: Arc<dyn Handler>, peer: Peer, quota: Arc<Quota>) -> Arc<Self> {
        let answerer = Answerer::new(Duration::ZERO, quota.calls_per_connection_max(), quota.budget(peer.address.ip()));
        Arc::new(Self {
            inner: Mutex::new(Inner { answerer, running: BTreeMap::new() }),
            waker: AtomicWaker::new(),
            opened_at: Instant::now(),
            peer: Arc::new(peer),
            quota,
            local,
            handler,
        })
    }

    /// Takes no new calls, for a reason. The caller closes the connection once the pending calls finish.
    pub(crate) fn close(&self, reason: &'static str) {
        self.lock().answerer.close(reason);
        self.waker.wake();
    }

    /// Ends the work on all calls, because the connection did.
    pub(crate) fn end(&self) {
        let running = std::mem::take(&mut self.lock().running);
        drop(running);
    }

    /// Does what the state machine asks for. Returns the requests to start, which must happen without the lock.
    fn dispatch(&self, inner: &mut Inner) -> Vec<Work> {
        let mut begins = Vec::new();
        for event in inner.answerer.events() {
            match event {
                Event::Requested(requested) => match self.quota.call() {
                    Ok(permit) => begins.push(inner.prepare(requested, permit)),
                    Err(refusal) => inner.answerer.answer(requested.call, Err(refusal)),
                },
                Event::Cancelled { call } => drop(inner.running.remove(&call)),
                Event::Progress { call } => {
                    if let Some(Running { progress: Some(progress), .. }) = inner.running.get(&call) {
                        progress.notify_one();
                    }
                }
            }
        }
        begins
    }

    /// Works on a request until it is answered or nobody is waiting for the answer any more.
    async fn work(self: Arc<Self>, Work { requested, stopped, progress, _permit }: Work) {
        let Requested { call, opening, deadline, message } = requested;
        let deadline = self.opened_at + deadline;
        let from = self.peer.clone();
        let request = Request { from, kind: opening.kind, deadline, body: message.bytes, _charge: message.charge };
        let timing = self.local.metrics.requests.begin(opening.is_urgent);
        let answer = async {
            match progress {
                None => self.handler.call(request).await.map(Some),
                Some(progress) => {
                    let stream = CallStream::new(self.clone(), call, deadline, progress);
                    self.handler.stream(request, stream).await.map(|()| None)
                }
            }
        };
        let answer = tokio::select! {
            biased;
            _ = stopped => return,
            answer = timeout_at(deadline, answer) => answer,
        };
        let late = |_| Err(Refusal::Unanswered("there was no answer in time".to_owned()));
        let answer = answer.unwrap_or_else(late);
        timing.end(&answer);
        let mut inner = self.lock();
        inner.running.remove(&call);
        match answer {
            Ok(Some(answer)) => inner.answerer.answer(call, Ok(answer)),
            Ok(None) => inner.answerer.finish(call),
            Err(refusal) => inner.answerer.answer(call, Err(refusal)),
        }
        drop(inner);
        self.waker.wake();
    }

    fn wake_if_ready(&self, inner: MutexGuard<'_, Inner>) {
        let is_ready = inner.answerer.is_ready();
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
}

impl Inner {
    fn prepare(&mut self, requested: Requested, permit: OwnedSemaphorePermit) -> Work {
        let (stop, stopped) = oneshot::channel();
        let progress = requested.opening.is_stream.then(|| Arc::new(Notify::new()));
        self.running.insert(requested.call, Running { _stop: stop, progress: progress.clone() });
        Work { requested, stopped, progress, _permit: permit }
    }
}

impl End for Arc<Inbound> {
    fn receive(&self, bytes: &[u8]) -> Result<usize, Ended> {
        let mut inner = self.lock();
        let received = inner.answerer.receive(self.now(), bytes);
        let begins = self.dispatch(&mut inner);
        drop(inner);
        for work in begins {
            self.local.host.spawn(self.clone().work(work));
        }
        received
    }

    fn transmit(&self, out: &mut Vec<u8>) -> Result<(), Ended> {
        let mut inner = self.lock();
        inner.answerer.transmit(out);
        // Sending never brings a request.
        self.dispatch(&mut inner);
        Ok(())
    }

    fn next_check(&self) -> Instant {
        self.opened_at + self.lock().answerer.next_check()
    }

    fn check(&self) -> Result<(), Ended> {
        self.lock().answerer.check(self.now())
    }

    fn waker(&self) -> &AtomicWaker {
        &self.waker
    }
}

impl StreamEnd for Inbound {
    fn push(&self, call: u64, chunk: &Bytes) -> Result<Push, CallError> {
        let mut inner = self.lock();
        let pushed = inner.answerer.push(call, chunk);
        self.wake_if_ready(inner);
        Ok(pushed)
    }

    fn finish(&self, call: u64) {
        self.lock().answerer.finish(call);
        self.waker.wake();
    }

    fn read(&self, call: u64) -> Result<Read, CallError> {
        let mut inner = self.lock();
        let read = inner.answerer.read(call);
        self.wake_if_ready(inner);
        Ok(read)
    }

    /// The handler's result ends the call.
    fn abandon(&self, _: u64) {}
}
