//! What the tests of this crate have in common: nodes, a handler, and a network of pipes.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use quorate_base::Host;
use quorate_base::metrics::Registry;
use quorate_base::network::{Accepted, Datagrams, Listener, Network, Stream};
use quorate_fakes::MemoryNetwork;
use quorate_peer::*;
use tokio::io::duplex;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};
use uuid::Uuid;

/// Answers with the request.
pub(crate) const ECHO: u8 = 1;
/// Never answers.
pub(crate) const SILENT: u8 = 2;
/// Answers with as many bytes as the request says.
pub(crate) const FILL: u8 = 3;
/// A stream: answers with how many bytes the call began with, and how many followed.
pub(crate) const UPLOAD: u8 = 4;
/// A stream: sends as many bytes as the request says.
pub(crate) const DOWNLOAD: u8 = 5;
/// A stream: never reads.
pub(crate) const NEVER_READ: u8 = 6;
/// Answers after 100 ms.
pub(crate) const SLOW: u8 = 7;

/// Answers calls, and counts those that it works on.
#[derive(Clone, Default)]
pub(crate) struct Answers {
    pub(crate) running: Arc<AtomicUsize>,
    pub(crate) callers: Arc<Mutex<Vec<Identity>>>,
}

struct Running(Arc<AtomicUsize>);

impl Drop for Running {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Answers {
    pub(crate) fn running(&self) -> usize {
        self.running.load(Ordering::Relaxed)
    }

    fn enter(&self, request: &Request) -> Running {
        self.running.fetch_add(1, Ordering::Relaxed);
        self.callers.lock().unwrap().push(request.from.identity.clone());
        Running(self.running.clone())
    }
}

fn number(bytes: &[u8]) -> usize {
    std::str::from_utf8(bytes).unwrap().parse().unwrap()
}

impl Handler for Answers {
    fn call(&self, request: Request) -> BoxFuture<'static, Result<Bytes, Refusal>> {
        let running = self.enter(&request);
        Box::pin(async move {
            let _running = running;
            match request.kind {
                ECHO => Ok(request.body.clone()),
                FILL => Ok(vec![b'f'; number(&request.body)].into()),
                SILENT => std::future::pending().await,
                SLOW => {
                    sleep(Duration::from_millis(100)).await;
                    Ok(request.body.clone())
                }
                kind => Err(Refusal::Refused(format!("calls of kind {kind} are unknown here"))),
            }
        })
    }

    fn stream(&self, request: Request, mut stream: CallStream) -> BoxFuture<'static, Result<(), Refusal>> {
        let running = self.enter(&request);
        Box::pin(async move {
            let _running = running;
            let broken = |error: CallError| Refusal::Unanswered(error.to_string());
            match request.kind {
                UPLOAD => {
                    let mut bytes = 0;
                    while let Some(chunk) = stream.next().await.map_err(broken)? {
                        bytes += chunk.len();
                    }
                    stream.send(format!("{} + {bytes}", request.body.len()).into()).await.map_err(broken)
                }
                DOWNLOAD => {
                    let mut left = number(&request.body);
                    while left > 0 {
                        let chunk = left.min(100_000);
                        stream.send(vec![b'd'; chunk].into()).await.map_err(broken)?;
                        left -= chunk;
                    }
                    Ok(())
                }
                NEVER_READ => std::future::pending().await,
                kind => Err(Refusal::Refused(format!("streams of kind {kind} are unknown here"))),
            }
        })
    }
}

/// A server of this number.
pub(crate) fn identity(number: u8) -> Identity {
    Identity {
        id: Uuid::from_u128(number.into()),
        name: format!("server-{number}"),
        datacenter: "dc1".to_owned(),
        role: Role::Server,
        cluster: None,
    }
}

/// The server of this number, at an address.
pub(crate) fn target(number: u8, address: impl ToString) -> Target {
    Target { id: Uuid::from_u128(number.into()), name: None, address: address.to_string() }
}

pub(crate) fn plain(host: &Host) -> Arc<Tls> {
    Arc::new(Tls::new(host, TlsSettings::default()).unwrap())
}

pub(crate) fn call(kind: u8, request: impl Into<Bytes>) -> Call {
    let deadline = Instant::now() + Duration::from_secs(60);
    Call { kind, is_urgent: false, deadline, request: request.into() }
}

/// The machine of this number on a network in memory, in a new life.
pub(crate) fn machine(network: &MemoryNetwork, number: u8) -> Host {
    Host { network: network.switch_on(ip(number), Arc::new(AtomicBool::new(true))), ..Host::seeded(number.into()) }
}

pub(crate) fn ip(number: u8) -> IpAddr {
    [10, 0, 0, number].into()
}

/// Where the server of this number listens.
pub(crate) fn port(number: u8) -> SocketAddr {
    (ip(number), 8300).into()
}

/// The endpoint of the server of this number.
pub(crate) fn endpoint(host: &Host, number: u8) -> Endpoint {
    with_identity(host, identity(number))
}

pub(crate) fn with_identity(host: &Host, identity: Identity) -> Endpoint {
    Endpoint::new(host.clone(), identity, plain(host), &Registry::default())
}

/// A server of this number, which calls nobody.
pub(crate) fn serve(host: &Host, number: u8, limits: Limits) -> (Server, Answers) {
    listen(&endpoint(host, number), number, limits)
}

pub(crate) fn listen(endpoint: &Endpoint, number: u8, limits: Limits) -> (Server, Answers) {
    let answers = Answers::default();
    (endpoint.listen(port(number), limits, Arc::new(answers.clone())).unwrap(), answers)
}

/// A network without time: each connection is a pipe to the one listener. Both sides see the bytes in pieces of at most
/// `buffer`.
pub(crate) struct Pipes {
    buffer: usize,
    opened: mpsc::UnboundedSender<Accepted>,
    listener: Mutex<Option<PipeListener>>,
}

pub(crate) struct PipeListener(mpsc::UnboundedReceiver<Accepted>);

impl Pipes {
    pub(crate) fn new(buffer: usize) -> Arc<Self> {
        let (opened, accepted) = mpsc::unbounded_channel();
        Arc::new(Self { buffer, opened, listener: Mutex::new(Some(PipeListener(accepted))) })
    }

    pub(crate) fn host(self: &Arc<Self>) -> Host {
        Host { network: self.clone(), ..Host::real() }
    }

    /// The listener, for a test that takes the server's part itself.
    pub(crate) fn listener(&self) -> PipeListener {
        self.listener.lock().unwrap().take().unwrap()
    }
}

impl Network for Pipes {
    fn connect(&self, _: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Stream>>> {
        let (near, far) = duplex(self.buffer);
        let opened = self.opened.send((Box::new(far), port(9)));
        Box::pin(async move {
            opened.map_err(|_| io::Error::from(io::ErrorKind::ConnectionRefused))?;
            Ok(Box::new(near) as Box<dyn Stream>)
        })
    }

    fn listen(&self, _: SocketAddr) -> io::Result<Box<dyn Listener>> {
        Ok(Box::new(self.listener()))
    }

    fn bind(&self, _: SocketAddr) -> io::Result<Box<dyn Datagrams>> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

impl Listener for PipeListener {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<Accepted>> {
        Box::pin(async { self.0.recv().await.ok_or_else(|| io::Error::other("the network is gone")) })
    }

    fn local_address(&self) -> io::Result<SocketAddr> {
        Ok(port(1))
    }
}
