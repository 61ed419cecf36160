//! A client agent's route: to any server. While none answers, it keeps looking for one.

use std::sync::{Arc, Weak};
use std::time::Duration;

use quorate_base::metrics::{Counter, Registry};
use quorate_consensus::{BoxFuture, NodeId};
use quorate_protocol::{Body, Consistency, RateLimited, ReadError, Refusal, Reply, Request, StatusFreshness};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};

use super::contact::Contact;
use crate::routing::throttle::{RequestRate, Source, Throttle, TokenStanding};
use crate::routing::{Marks, Peers, Route, Router, Target, backoff};

/// The first pause before retrying servers that did not answer.
const RETRY: Duration = Duration::from_millis(250);

pub(super) struct ToServers {
    peers: Option<Arc<dyn Peers>>,
    pub(super) contact: Contact,
    pub(super) marks: Marks,
    throttle: Option<Throttle>,
    /// Requests refused by the throttle.
    throttled: Counter,
    /// Wakes [`reconnect`].
    outages: mpsc::Sender<()>,
}

impl ToServers {
    /// The route, and the receiver for [`reconnect`].
    pub(super) fn new(
        peers: Option<Arc<dyn Peers>>,
        rate: Option<RequestRate>,
        registry: &Registry,
    ) -> (Arc<Self>, mpsc::Receiver<()>) {
        let (outages, receiver) = mpsc::channel(1);
        let throttle = rate.map(Throttle::new);
        let throttled = registry.counter("consul.client.rpc.exceeded");
        let (contact, marks) = Default::default();
        (Arc::new(Self { peers, contact, marks, throttle, throttled, outages }), receiver)
    }

    pub(super) fn no_state(&self) -> ReadError {
        match self.target() {
            Some(leader) => ReadError::NotLeader { leader },
            None => {
                self.failed();
                ReadError::NoLeader
            }
        }
    }
}

impl Route for ToServers {
    fn target(&self) -> Option<Target> {
        self.peers.as_ref()?.server()
    }

    fn ends_here(&self) -> bool {
        false
    }

    fn next_target(&self, _: NodeId) -> Option<BoxFuture<'static, Target>> {
        None
    }

    fn lost_since(&self) -> Option<Instant> {
        self.contact.lost_since()
    }

    fn regained(&self) -> Option<BoxFuture<'_, ()>> {
        Some(Box::pin(self.contact.regained()))
    }

    fn prepare(&self, request: &mut Request) -> Result<(), Refusal> {
        // Only servers know which tokens exist.
        let token = request.caller.token().map_or(TokenStanding::Missing, |_| TokenStanding::Accepted);
        if self.throttle.as_ref().is_none_or(|throttle| throttle.admit(Source::of(request, token))) {
            return Ok(());
        }
        self.throttled.increment();
        Err(Refusal::RateLimited(RateLimited::AtAgent))
    }

    fn marks(&self) -> Option<&Marks> {
        Some(&self.marks)
    }

    fn answered(&self, reply: &Reply) {
        // A server without a leader still answers stale reads and accepts coordinates.
        let is_proof = match reply {
            Reply::Answered(answered) => answered.freshness.known_leader && answered.freshness.last_contact_ms == 0,
            Reply::Written(_) | Reply::Session(_) => true,
            _ => false,
        };
        if is_proof {
            self.contact.regain();
        }
    }

    fn failed(&self) {
        if self.contact.lose() {
            // If the channel is full, the task will wake anyway.
            let _ = self.outages.try_send(());
        }
    }
}

/// After each loss of contact, asks until a server answers. Blocking queries wait for that. Ends with the route.
pub(super) async fn reconnect(route: Weak<ToServers>, router: Weak<Router>, mut outages: mpsc::Receiver<()>) {
    while outages.recv().await.is_some() {
        let mut is_reported = false;
        while let (Some(route), Some(router)) = (route.upgrade(), router.upgrade())
            && let Some(since) = route.lost_since()
        {
            let status = Request::local(Body::Status(StatusFreshness::After(Consistency::Default)));
            if route.target().is_some() && router.ask(status).await.is_ok() {
                route.contact.regain();
                if is_reported {
                    tracing::info!(seconds = since.elapsed().as_secs(), "contact with the servers restored");
                }
                break;
            }
            // An agent that has just started is still joining its pool.
            if since.elapsed() >= RETRY && !std::mem::replace(&mut is_reported, true) {
                tracing::warn!(
                    "no server is reachable or there is no leader; serving DNS and stale queries from this agent's cache"
                );
            }
            // Without a server to ask, an attempt costs nothing.
            let pause = route.target().map_or(RETRY, |_| router.jittered(RETRY + backoff(since.elapsed())));
            // A different request may get through first.
            let _ = timeout(pause, route.contact.regained()).await;
        }
    }
}
