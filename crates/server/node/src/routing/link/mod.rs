//! The link to one datacenter: which of its servers to ask, and whether any answers.
//!
//! All servers are probed at once, and the first that has a leader is chosen. Only that one gets heartbeats. When it
//! fails, the search starts again; requests wait for its outcome, and fail immediately if it finds nobody.

mod adapter;
mod call;
mod remote;

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use quorate_base::metrics::{Counter, Gauge, MetricName, Registry};
use quorate_base::panics::OrAbort as _;
use quorate_base::{Backoff, Host};
use quorate_peer::{Call, CallError, Endpoint, Target};
use quorate_protocol::{Heartbeat, LinkState, LinkStatus, Refusal, calls, message};
use quorate_state::{Federation, Format};
use tokio::sync::{Notify, Semaphore, watch};
use tokio::time::{Instant, MissedTickBehavior, sleep_until, timeout_at};

pub(crate) use self::adapter::Adapters;
pub use self::adapter::{Adapter, Resolution, Source};
pub(crate) use self::remote::Remote;
use crate::routing::calls::REQUEST;
use crate::routing::members::Member;
use crate::routing::{SendError, Timeouts, decode};

const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(500);

/// After this long without a byte, a connection is dropped. A heartbeat survives being lost twice.
const SILENCE: Duration = Duration::from_millis(1_500);

/// How long a heartbeat may take while other bytes arrive, as they do during a large answer on a slow line.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(15);

/// After a server without a leader has answered, the others have this long to do better.
const GRACE: Duration = Duration::from_millis(100);

/// The time from one search for a server to the next.
const BACKOFF: Backoff = Backoff::from_millis(50, 1_000);

/// The round trip is the shortest of this many. Longer ones measure load, not distance.
const SAMPLES: usize = 16;

/// The most requests of clients in flight on a link.
pub(crate) const REQUESTS_MAX: usize = 1_024;

/// The most blocking queries in flight on a link. With [`REQUESTS_MAX`], this leaves room for replication.
pub(crate) const WAITS_MAX: usize = 4_096;

const NO_ADAPTER: &str = "it runs Consul, and allow_consul_datacenters is not set";

const UP: &str = "quorate.federation.link.up";
const ROUND_TRIP: &str = "quorate.federation.link.round_trip_ms";

/// Why no server of the other datacenter answers.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub(crate) struct Unreachable(pub(crate) String);

impl From<String> for Unreachable {
    fn from(message: String) -> Self {
        Self(message)
    }
}

impl From<&str> for Unreachable {
    fn from(message: &str) -> Self {
        Self(message.to_owned())
    }
}

/// Finds the link to a datacenter.
pub(crate) trait LinkTable: Send + Sync {
    /// Fails unless the datacenter is part of this federation.
    fn link(&self, datacenter: &str) -> Result<Arc<Link>, Refusal>;
}

/// What all links share.
pub(crate) struct Context {
    pub(crate) host: Host,
    pub(crate) datacenter: String,
    pub(crate) format_newest: Format,
    pub(crate) timeouts: Timeouts,
    pub(crate) endpoint: Endpoint,
    /// `None` unless datacenters of a different kind are allowed.
    pub(crate) adapters: Option<Box<Adapters>>,
    pub(crate) source: Option<fn() -> Box<dyn Source>>,
    pub(crate) metrics: Registry,
    /// Counts the requests of clients.
    pub(crate) forwarded: Counter,
    /// Signals that a datacenter has come or gone, or has said something new.
    pub(crate) news: watch::Sender<()>,
    /// All links send their heartbeats at the same moments, counted from here, so that an idle server wakes up less
    /// often.
    pub(crate) started: Instant,
}

/// The link to one datacenter.
pub struct Link {
    pub datacenter: String,
    pub(crate) context: Arc<Context>,
    pub(crate) endpoint: Endpoint,
    adapter: Option<Arc<dyn Adapter>>,
    pub(crate) requests: Semaphore,
    pub(crate) waits: Semaphore,
    /// Failed ones included. The link ends when there are none.
    servers: watch::Sender<Vec<Remote>>,
    choice: watch::Sender<Choice>,
    heard: Mutex<Heard>,
    /// Starts a new search.
    doubts: Notify,
    up: Gauge,
    round_trip_ms: Gauge,
}

#[derive(Clone, PartialEq, Eq)]
enum Choice {
    Searching,
    Server(Arc<Remote>),
    Nobody(Unreachable),
}

/// What heartbeats have shown.
#[derive(Default)]
struct Heard {
    last: Option<Heartbeat>,
    round_trips: VecDeque<Duration>,
    leaderless_since: Option<Instant>,
    /// When the datacenter last had a leader and answered, or else when the link began.
    up_at_ms: u64,
}

impl Link {
    pub(crate) fn start(datacenter: &str, servers: Vec<Remote>, context: Arc<Context>) -> Arc<Self> {
        let names = [UP, ROUND_TRIP].map(|name| MetricName::with_labels(name, &[("datacenter", datacenter)]));
        let [up, round_trip_ms] = names.clone().map(|name| context.metrics.gauge(name));
        let link = Arc::new(Self {
            datacenter: datacenter.to_owned(),
            endpoint: context.endpoint.for_datacenter(datacenter),
            adapter: context.adapters.as_ref().map(|open| open(datacenter)),
            requests: Semaphore::new(REQUESTS_MAX),
            waits: Semaphore::new(WAITS_MAX),
            servers: watch::Sender::new(servers),
            choice: watch::Sender::new(Choice::Searching),
            heard: Mutex::new(Heard { up_at_ms: context.host.wall.now_ms(), ..Heard::default() }),
            doubts: Notify::new(),
            up,
            round_trip_ms,
            context,
        });
        let own = link.clone();
        link.context.host.spawn(async move {
            tokio::select! {
                biased;
                () = own.ended() => {}
                () = own.run() => {}
            }
            own.choice.send_replace(Choice::Nobody("it has left the WAN pool".into()));
            names.iter().for_each(|name| own.context.metrics.remove(name));
        });
        link
    }

    /// The name of this server's own datacenter.
    pub fn origin(&self) -> &str {
        &self.context.datacenter
    }

    pub(crate) fn set_servers(&self, servers: Vec<Remote>) {
        let was_adapted = self.is_adapted();
        self.servers.send_replace(servers);
        if self.is_adapted() != was_adapted {
            self.choice.send_replace(Choice::Searching);
            self.doubt();
        }
    }

    /// Resolves when the datacenter has left or was removed.
    pub(crate) async fn ended(&self) {
        // The sender is in `self`.
        let _ = self.servers.subscribe().wait_for(Vec::is_empty).await;
    }

    /// The server to ask, or why there is none.
    pub(crate) async fn server(&self) -> Result<Arc<Remote>, Unreachable> {
        let mut choices = self.choice.subscribe();
        loop {
            match &*choices.borrow_and_update() {
                Choice::Server(server) => return Ok(server.clone()),
                Choice::Nobody(reason) => return Err(reason.clone()),
                Choice::Searching => {}
            }
            // The sender is in `self`.
            let _ = choices.changed().await;
        }
    }

    /// A server has failed. If it is still the chosen one, requests wait for a new choice.
    pub(crate) fn lose(&self, server: &Arc<Remote>) {
        self.choice.send_if_modified(|choice| {
            let is_chosen = matches!(choice, Choice::Server(chosen) if Arc::ptr_eq(chosen, server));
            if is_chosen {
                *choice = Choice::Searching;
                self.doubt();
            }
            is_chosen
        });
    }

    /// A different server may do better. Until one is found, the chosen one is asked.
    pub(crate) fn doubt(&self) {
        self.doubts.notify_one();
    }

    fn heard(&self) -> MutexGuard<'_, Heard> {
        self.heard.lock().or_abort()
    }

    /// Whether the datacenter's servers are of a different kind.
    pub fn is_adapted(&self) -> bool {
        self.servers.borrow().iter().any(Remote::is_adapted)
    }

    /// The way to its servers in that case.
    pub(crate) fn adapter(&self) -> Result<&dyn Adapter, Refusal> {
        self.adapter.as_deref().ok_or_else(|| self.unreachable(NO_ADAPTER))
    }

    /// The way to one of them, unless it must not be called.
    fn adapter_for(&self, server: &Member) -> Result<&dyn Adapter, SendError> {
        let adapter = self.adapter.as_deref().ok_or_else(|| SendError::NotSent(NO_ADAPTER.to_owned()))?;
        adapter.check(server).map(|()| adapter).map_err(|reason| SendError::NotSent(reason.0))
    }

    fn has(&self, server: &Remote) -> bool {
        self.servers.borrow().iter().any(|it| it.is_same_as(server))
    }

    /// Resolves when Quorate's servers have taken over from the others.
    pub(crate) async fn taken_over(&self) {
        // The sender is in `self`.
        let _ = self.servers.subscribe().wait_for(|all| !all.iter().any(Remote::is_adapted)).await;
    }

    /// What the datacenter said last.
    pub(crate) fn heartbeat(&self) -> Option<Heartbeat> {
        self.heard().last.clone()
    }

    /// Whether the datacenter has config entries, if that is known. A server without a leader may not have read its log.
    pub(crate) fn has_config(&self) -> Option<bool> {
        self.heard().last.as_ref().filter(|it| it.has_config || it.has_leader).map(|it| it.has_config)
    }

    pub(crate) fn federation(&self) -> Option<Arc<Federation>> {
        self.heard().last.as_ref()?.federation.clone()
    }

    pub(crate) fn round_trip(&self) -> Option<Duration> {
        self.heard().round_trips.iter().min().copied()
    }

    pub(crate) fn leaderless_since(&self) -> Option<Instant> {
        self.heard().leaderless_since
    }

    /// Whether a server answers.
    pub fn state(&self) -> LinkState {
        let has_leader = self.leaderless_since().is_none();
        match &*self.choice.borrow() {
            Choice::Searching => LinkState::Connecting,
            Choice::Server(_) if has_leader => LinkState::Up,
            Choice::Server(_) => LinkState::NoLeader,
            Choice::Nobody(reason) => LinkState::Down(reason.to_string()),
        }
    }

    pub(crate) fn status(&self) -> LinkStatus {
        let state = self.state();
        let servers = self.servers.borrow().len();
        let round_trip = self.round_trip();
        let down_since_ms = (state != LinkState::Up).then(|| self.heard().up_at_ms);
        LinkStatus { datacenter: self.datacenter.clone(), state, servers, round_trip, down_since_ms }
    }

    async fn run(&self) {
        let mut backoff = BACKOFF;
        let mut was_up = None;
        loop {
            let searched = Instant::now();
            let was_adapted = self.is_adapted();
            let found = self.search().await;
            if self.is_adapted() != was_adapted {
                continue;
            }
            self.choice.send_replace(found.clone().map_or_else(Choice::Nobody, Choice::Server));
            if was_up.replace(found.is_ok()) != Some(found.is_ok()) {
                self.report(found.as_ref().err());
            }
            if let Ok(server) = found {
                backoff.reset();
                tokio::select! {
                    biased;
                    () = self.doubts.notified() => {}
                    () = self.stay_with(&server) => {}
                }
            }
            sleep_until(searched + backoff.fail()).await;
        }
    }

    fn report(&self, failure: Option<&Unreachable>) {
        match failure {
            None => tracing::info!(datacenter = self.datacenter, "link to datacenter is up"),
            Some(reason) => tracing::warn!(datacenter = self.datacenter, %reason, "link to datacenter is down"),
        }
        self.up.set(f64::from(u8::from(failure.is_none())));
        self.context.news.send_replace(());
    }

    /// Drops the connection to one of Quorate's servers when it falls silent. Those of an adapter watch themselves.
    fn monitor(&self, server: &Remote) -> Option<impl Sized> {
        if let Remote::Own(target, _) = server { Some(self.endpoint.monitor(target, SILENCE)) } else { None }
    }

    async fn search(&self) -> Result<Arc<Remote>, Unreachable> {
        let probe = |server: Arc<Remote>| async move {
            let _monitor = self.monitor(&server);
            (self.beat(&server).await, server.clone())
        };
        let mut probes: FuturesUnordered<_> = self.servers.borrow().iter().cloned().map(Arc::new).map(probe).collect();
        let mut best = Err("no answer in time".into());
        let mut deadline = Instant::now() + HEARTBEAT_TIMEOUT;
        while let Ok(Some((answer, server))) = timeout_at(deadline, probes.next()).await {
            match answer {
                Ok(beat) if beat.0.has_leader => {
                    best = Ok((beat, server));
                    break;
                }
                _ if best.is_ok() => {}
                Ok(beat) => (best, deadline) = (Ok((beat, server)), Instant::now() + GRACE),
                Err(reason) => best = Err(reason),
            }
        }
        let (beat, server) = best?;
        self.note(beat);
        Ok(server)
    }

    /// Sends heartbeats until it is time for a new search.
    async fn stay_with(&self, server: &Arc<Remote>) {
        let _monitor = self.monitor(server);
        let mut ticks = tokio::time::interval_at(self.context.started, HEARTBEAT_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        // The first tick is in the past.
        ticks.tick().await;
        loop {
            ticks.tick().await;
            if self.leaderless_since().is_some() || !self.has(server) {
                return;
            }
            match self.beat(server).await {
                Ok(beat) if beat.0.has_leader => self.note(beat),
                Ok(_) => return,
                Err(_) => return self.lose(server),
            }
        }
    }

    /// One heartbeat: the answer, and how long it took.
    async fn beat(&self, server: &Remote) -> Result<(Heartbeat, Duration), Unreachable> {
        match server {
            Remote::Own(target, format) => self.beat_own(target, *format).await,
            Remote::Adapted(server) => {
                let adapter = self.adapter_for(server).map_err(|error| error.to_string())?;
                let address = server.consul_server().map_or(server.address, |it| it.address);
                Self::beat_adapted(adapter, server).await.map_err(|error| format!("{address}: {error}").into())
            }
        }
    }

    async fn beat_adapted(adapter: &dyn Adapter, server: &Member) -> Result<(Heartbeat, Duration), SendError> {
        let sent = Instant::now();
        let reply = timeout_at(sent + HEARTBEAT_TIMEOUT, calls::heartbeat(0).via(|it| adapter.ask(server, it))).await;
        let heartbeat = reply.map_err(|_| SendError::Lost("no answer in time".to_owned()))??;
        Ok((heartbeat.ok_or_else(Refusal::wrong_reply)?, sent.elapsed()))
    }

    async fn beat_own(&self, target: &Target, format: Format) -> Result<(Heartbeat, Duration), Unreachable> {
        let last = self.heartbeat().unwrap_or_default();
        let (request, reader) = calls::heartbeat(last.fingerprint()).to(&self.datacenter).split();
        let request = message::encode_request(&request, format).map_err(|error| error.to_string())?;
        let failed = |error| match error {
            CallError::TimedOut { .. } => format!("{}: no answer in time", target.address),
            CallError::Lost { reason, .. } => format!("{}: {reason}", target.address),
            error => error.to_string(),
        };
        self.endpoint.reach(target).await.map_err(failed)?;
        let sent = Instant::now();
        let call = Call { kind: REQUEST, is_urgent: true, deadline: sent + HEARTBEAT_TIMEOUT, request };
        let answer = self.endpoint.call(target, call).await.map_err(failed)?;
        let changed = decode(&self.context.host, answer).await.and_then(|reply| reader.read(reply));
        Ok((changed.map_err(|refusal| refusal.to_string())?.unwrap_or(last), sent.elapsed()))
    }

    fn note(&self, (heartbeat, round_trip): (Heartbeat, Duration)) {
        let mut heard = self.heard();
        heard.round_trips.push_front(round_trip);
        heard.round_trips.truncate(SAMPLES);
        self.round_trip_ms.set(round_trip.as_secs_f64() * 1e3);
        heard.leaderless_since = (!heartbeat.has_leader).then(|| heard.leaderless_since.unwrap_or_else(Instant::now));
        if heartbeat.has_leader {
            heard.up_at_ms = self.context.host.wall.now_ms();
        }
        if heard.last.as_ref() != Some(&heartbeat) {
            heard.last = Some(heartbeat);
            self.context.news.send_replace(());
        }
    }
}
