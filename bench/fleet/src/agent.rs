//! One agent's connections. It chooses servers and retries like `membership::choice` and `routing::forward` in `node`.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use quorate_base::metrics::Registry;
use quorate_base::network::{RealNetwork, WithSource};
use quorate_base::{Host, SplitMix64};
use quorate_peer::{CallError, Endpoint, Identity, Outcome, Role, Target, Tls, TlsSettings};
use quorate_protocol::{Ask, Body, Call, Refusal, Request, Retry, message};
use quorate_state::FORMAT_BASELINE;
use tokio::time::{Instant, sleep};

use crate::servers::SERVERS;
use crate::shape;

/// The kind of call that carries a request.
const REQUEST: u8 = 2;
/// How long an answer may take, on top of its wait.
const REQUEST_TIMEOUT: Duration = Duration::from_mins(1);
/// How long a server that has failed is asked last.
const AVOIDED_FOR: Duration = Duration::from_secs(5);
/// When the agents learn of a server's death. Real gossip takes 3 to 10 s.
const GOSSIP_DELAY: Duration = Duration::from_secs(5);
/// The shortest pause between two attempts.
const PAUSE: Duration = Duration::from_millis(20);
/// After failing for this long, a request backs off by up to as much.
const BACKOFF: Duration = Duration::from_secs(1);
/// Further kinds of failures are counted together.
const REASONS_MAX: usize = 32;

/// What all agents share.
pub(crate) struct Cluster {
    targets: Vec<Target>,
    tls: Arc<Tls>,
    metrics: Registry,
    random: RefCell<SplitMix64>,
    /// The server that was killed, and when.
    pub(crate) killed: Cell<Option<(usize, Instant)>>,
    /// How many attempts have failed, by reason.
    pub(crate) failures: RefCell<BTreeMap<String, u64>>,
}

impl Cluster {
    pub(crate) fn new(targets: Vec<Target>) -> Result<Self> {
        Ok(Self {
            targets,
            tls: Arc::new(Tls::new(&Host::real(), TlsSettings::default())?),
            metrics: Registry::default(),
            random: RefCell::new(SplitMix64::new(0)),
            killed: Cell::default(),
            failures: RefCell::default(),
        })
    }

    /// The servers that were not killed.
    pub(crate) fn alive(&self) -> Vec<usize> {
        (0..SERVERS).filter(|&server| self.killed.get().is_none_or(|(killed, _)| killed != server)).collect()
    }

    fn count(&self, error: &anyhow::Error) {
        // Numbers would make each failure a kind of its own.
        let reason = error.to_string().replace(char::is_numeric, "#");
        let mut failures = self.failures.borrow_mut();
        let has_room = failures.len() < REASONS_MAX || failures.contains_key(&reason);
        *failures.entry(if has_room { reason } else { "other".to_owned() }).or_default() += 1;
    }
}

/// How a server has failed. Those with an earlier variant are asked first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fault {
    Refused,
    Silent,
    Unreachable,
}

impl Fault {
    /// `None` if the error is no reason to ask a different server.
    fn of(error: &anyhow::Error) -> Option<Self> {
        match error.downcast_ref::<CallError>().map(CallError::outcome) {
            Some(Outcome::NotTaken) => Some(Self::Unreachable),
            Some(Outcome::Unknown) => Some(Self::Silent),
            None => (Retry::after(error.downcast_ref::<Refusal>()?) != Retry::Never).then_some(Self::Refused),
        }
    }
}

/// What an agent knows about a server.
struct Standing {
    preference: u64,
    last_fault: Cell<Option<(Fault, Instant)>>,
}

pub(crate) struct Agent {
    cluster: Rc<Cluster>,
    endpoint: Endpoint,
    servers: [Standing; SERVERS],
}

impl Agent {
    pub(crate) fn new(cluster: Rc<Cluster>, number: usize) -> Self {
        let network = WithSource { network: Arc::new(RealNetwork), source: shape::address(number).into() };
        let host = Host { network: Arc::new(network), ..Host::real() };
        let identity = Identity {
            id: shape::node_id(number),
            name: shape::node_name(number),
            datacenter: "dc1".to_owned(),
            role: Role::Client,
            cluster: None,
        };
        let endpoint = Endpoint::new(host, identity, cluster.tls.clone(), &cluster.metrics);
        let servers = [(); SERVERS]
            .map(|()| Standing { preference: cluster.random.borrow_mut().number(), last_fault: Cell::default() });
        Self { cluster, endpoint, servers }
    }

    /// A random duration in this range.
    pub(crate) fn between(&self, least: Duration, most: Duration) -> Duration {
        least + Duration::from_micros(self.cluster.random.borrow_mut().below((most - least).as_micros() as u64))
    }

    /// Asks until a server answers. All writes of this benchmark can be repeated safely.
    pub(crate) async fn ask<R>(&self, call: Call<R>) -> R {
        let started = Instant::now();
        loop {
            if let Some(reply) = self.attempt(call.clone()).await {
                return reply;
            }
            let backoff = (started.elapsed().saturating_sub(BACKOFF) / 4).min(BACKOFF);
            sleep(self.between(backoff / 2, backoff)).await;
        }
    }

    /// Asks the best server once. A failure is counted, and followed by a pause.
    pub(crate) async fn attempt<R>(&self, call: Call<R>) -> Option<R> {
        let server = self.best();
        let error = match self.send(server, call).await {
            Ok(reply) => return Some(reply),
            Err(error) => error,
        };
        self.cluster.count(&error);
        let fault = Fault::of(&error);
        if let Some(fault) = fault {
            self.servers[server].last_fault.set(Some((fault, Instant::now())));
        }
        sleep(if fault.is_some() { PAUSE } else { BACKOFF }).await;
        None
    }

    /// Asks one server until it answers.
    pub(crate) async fn ask_at<R>(&self, server: usize, call: Call<R>) -> R {
        loop {
            match self.send(server, call.clone()).await {
                Ok(reply) => return reply,
                Err(error) => self.cluster.count(&error),
            }
            sleep(BACKOFF).await;
        }
    }

    async fn send<R>(&self, server: usize, call: Call<R>) -> Result<R> {
        let (body, reader) = call.split();
        let wait = match &body {
            Body::Ask(Ask { wait: Some(wait), .. }) => wait.at_most,
            _ => Duration::ZERO,
        };
        let request = message::encode_request(&Request::local(body), FORMAT_BASELINE)?;
        let deadline = Instant::now() + wait + REQUEST_TIMEOUT;
        let call = quorate_peer::Call { kind: REQUEST, is_urgent: false, deadline, request };
        let reply = self.endpoint.call(&self.cluster.targets[server], call).await?;
        Ok(reader.read(message::decode_reply(&reply)??)?)
    }

    fn best(&self) -> usize {
        let dead = self.cluster.killed.get().filter(|(_, at)| at.elapsed() >= GOSSIP_DELAY).map(|(server, _)| server);
        let best = (0..SERVERS).filter(|&server| Some(server) != dead).min_by_key(|&server| {
            let Standing { preference, last_fault } = &self.servers[server];
            (last_fault.get().filter(|(_, at)| at.elapsed() < AVOIDED_FOR), *preference)
        });
        best.expect("only one server dies")
    }
}
