//! Accepts connections from other nodes and answers their calls.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use quorate_base::clients::Clients;
use quorate_base::network::{self, ACCEPT_RETRY, Listener};
use quorate_base::throttle::LogThrottle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::{Instant, sleep, timeout};

use crate::accept::{Accepted, ConsulSession, Greeted, Greeter, NotAccepted};
use crate::drive::drive;
use crate::identity::{Identity, Role};
use crate::inbound::{Handler, Inbound};
use crate::links::Links;
use crate::local::{Local, changed};
use crate::machine::Ended;
use crate::quota::Limits;

/// The minimum interval between warnings about one address.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);
/// How many handshakes may be in progress. Further callers wait in the listen backlog.
const GREETINGS_MAX: usize = 1_024;

/// Accepts connections until it is stopped or dropped.
pub struct Server {
    address: SocketAddr,
    /// The listener and each connection hold a receiver, so the channel closes when all of them have ended.
    stage: watch::Sender<Stage>,
}

/// The server's shutdown stage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    Running,
    /// Takes no more connections or calls.
    Closing,
    /// Ends the calls, too.
    Over,
}

/// What all connections share.
struct Inner {
    local: Arc<Local>,
    links: Arc<Links>,
    greeter: Greeter,
    greeting_timeout: Duration,
    /// A permit for each handshake in progress, and how many of them each address has.
    greetings: Arc<Semaphore>,
    greeting_addresses: Arc<Clients>,
    handler: Arc<dyn Handler>,
    warnings: LogThrottle<IpAddr>,
    started_at: Instant,
}

impl Server {
    pub(crate) fn start(
        local: Arc<Local>,
        links: Arc<Links>,
        at: SocketAddr,
        limits: Limits,
        handler: Arc<dyn Handler>,
    ) -> io::Result<Self> {
        let listener = local.host.network.listen(at)?;
        let address = listener.local_address()?;
        let inner = Arc::new(Inner {
            links,
            greeter: Greeter::new(local.clone(), limits, &*handler),
            greeting_timeout: limits.greeting_timeout,
            greetings: Arc::new(Semaphore::new(GREETINGS_MAX)),
            greeting_addresses: Arc::new(Clients::new(limits.connections_per_address_max)),
            handler,
            warnings: LogThrottle::new(WARNING_INTERVAL),
            started_at: Instant::now(),
            local: local.clone(),
        });
        let stage = watch::Sender::new(Stage::Running);
        local.host.spawn(inner.accept(listener, stage.subscribe()));
        Ok(Self { address, stage })
    }

    /// Where it listens.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Stops: refuses new connections, tells the callers to make no more calls here, and gives those in progress some
    /// time. Callers learn whether each call was accepted.
    pub async fn stop(self, grace: Duration) {
        self.stage.send_replace(Stage::Closing);
        if timeout(grace, self.stage.closed()).await.is_err() {
            self.stage.send_replace(Stage::Over);
            // Now they end immediately, and the port is free.
            self.stage.closed().await;
        }
    }
}

/// Waits until the server has reached this stage, or was dropped.
async fn reached(stages: &mut watch::Receiver<Stage>, stage: Stage) {
    // An error means that it was dropped.
    let _ = stages.wait_for(|now| *now >= stage).await;
}

impl Inner {
    async fn accept(self: Arc<Self>, mut listener: Box<dyn Listener>, mut stages: watch::Receiver<Stage>) {
        loop {
            let next = async {
                let greeting = self.greetings.clone().acquire_owned().await.map_err(io::Error::other)?;
                Ok((greeting, listener.accept().await?))
            };
            let next: io::Result<_> = tokio::select! {
                biased;
                () = reached(&mut stages, Stage::Closing) => return,
                next = next => next,
            };
            match next {
                Ok((greeting, accepted)) => {
                    self.local.metrics.accepted.increment();
                    self.local.host.spawn(self.clone().serve(accepted, greeting, stages.clone()));
                }
                Err(error) => {
                    // This is about no address in particular.
                    self.warn(Ipv4Addr::UNSPECIFIED.into(), || {
                        tracing::warn!(%error, "connections from other nodes can't be accepted");
                    });
                    sleep(ACCEPT_RETRY).await;
                }
            }
        }
    }

    /// Serves one connection to its end.
    async fn serve(
        self: Arc<Self>,
        (stream, address): network::Accepted,
        greeting: OwnedSemaphorePermit,
        mut stages: watch::Receiver<Stage>,
    ) {
        // Subscribe before the greeting, which carries the current identity.
        let identities = self.local.identities();
        // Boxed, because otherwise an open connection would keep the memory of the TLS handshake.
        let accepted = Box::pin(async {
            tokio::select! {
                biased;
                () = reached(&mut stages, Stage::Closing) => None,
                accepted = self.greet(stream, address, greeting) => accepted,
            }
        });
        let accepted = match accepted.await {
            Some(Greeted::Node(accepted)) => accepted,
            Some(Greeted::Consul(session, _permit)) => return self.serve_consul(session, stages).await,
            None => return,
        };
        if accepted.peer.identity.role == Role::Server {
            self.links.returned(accepted.peer.identity.id);
        }
        let _open = self.local.metrics.incoming.enter();
        let node = accepted.peer.identity.to_string();
        match self.answer(accepted, stages, identities).await {
            Ended::Malformed(error) => self.warn(address.ip(), || {
                tracing::warn!(node, %address, "closed the connection of a node: {error}");
            }),
            ended => tracing::debug!(node, %address, reason = %ended, "a node's connection ended"),
        }
    }

    /// Finds out who is calling; `None` if the connection was refused or failed.
    async fn greet(
        &self,
        stream: Box<dyn network::Stream>,
        address: SocketAddr,
        _greeting: OwnedSemaphorePermit,
    ) -> Option<Greeted> {
        let greeting = async {
            let Some(_permit) = self.greeting_addresses.enter(Some(address.ip())) else {
                return Err(NotAccepted::Denied("too many connections from there have said nothing yet".to_owned()));
            };
            self.greeter.greet(stream, address).await
        };
        match timeout(self.greeting_timeout, greeting).await {
            Ok(Ok(accepted)) => return Some(accepted),
            Ok(Err(NotAccepted::Enrolled)) => {}
            Ok(Err(NotAccepted::Failed(error))) => {
                tracing::debug!(%address, %error, "a connection failed before it was ready");
            }
            Ok(Err(reason)) => {
                self.local.metrics.refused.increment();
                self.warn(address.ip(), || {
                    tracing::warn!(%address, "refused a connection to the server port: {}", one_line(&reason));
                });
            }
            Err(_) => tracing::debug!(%address, "a caller took too long to say who it is"),
        }
        None
    }

    /// Answers a node's calls until its connection ends.
    async fn answer(
        &self,
        Accepted { stream, peer, certificate, tls, quota, permit: _permit }: Accepted,
        mut stages: watch::Receiver<Stage>,
        mut identities: watch::Receiver<Identity>,
    ) -> Ended {
        let remote = Some(peer.identity.datacenter.clone()).filter(|there| *there != identities.borrow().datacenter);
        let inbound = Inbound::new(self.local.clone(), self.handler.clone(), peer, quota);
        let mut driven = pin!(drive(stream, &inbound, &self.local.metrics));
        let reason = tokio::select! {
            biased;
            () = self.local.tls.revocation(certificate.as_ref()) => Err(Ended::Revoked),
            ended = &mut driven => Err(ended),
            () = reached(&mut stages, Stage::Closing) => Ok("the node is stopping"),
            () = self.local.tls.outdated(&tls, remote.as_deref()) => Ok("the node has new certificates; try again"),
            // The caller reconnects, and both sides learn the current identities.
            () = changed(&mut identities) => Ok("the node has joined a cluster; try again"),
        };
        let ended = match reason {
            Err(ended) => ended,
            Ok(reason) => {
                inbound.close(reason);
                tokio::select! {
                    ended = driven => ended,
                    () = reached(&mut stages, Stage::Over) => Ended::Finished,
                }
            }
        };
        inbound.end();
        ended
    }

    /// Serves a Consul connection until it ends.
    async fn serve_consul(
        &self,
        ConsulSession { serving, closing }: ConsulSession,
        mut stages: watch::Receiver<Stage>,
    ) {
        let _open = self.local.metrics.incoming.enter();
        let stopped = async {
            reached(&mut stages, Stage::Closing).await;
            closing.send_replace(true);
            reached(&mut stages, Stage::Over).await;
        };
        tokio::select! {
            biased;
            () = stopped => {}
            () = serving => {}
        }
    }

    /// Writes a line about an address to the log, but not too often.
    fn warn(&self, address: IpAddr, write: impl FnOnce()) {
        self.warnings.write(self.started_at.elapsed(), address, |_| write());
    }
}

/// A text that may quote a stranger, made safe for the log.
fn one_line(text: &impl ToString) -> String {
    const CHARACTERS_MAX: usize = 500;
    text.to_string().chars().take(CHARACTERS_MAX).map(|it| if it.is_control() { '?' } else { it }).collect()
}
