//! What all requests of a server share: the node, its agent, the settings, measurements and limits.
//!
//! It does not know routes or connections, which are built on it.

use std::borrow::Cow;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use arc_swap::{ArcSwap, Guard};
use bytes::Bytes;
use hyper::header::DATE;
use quorate_base::clients::{ClientGuard, Clients};
use quorate_base::duration::GoDuration;
use quorate_base::metrics::{Counter, Gauge, Registry};
use quorate_node::{Handle, Permits};
use quorate_protocol::{Answer, Wait, translate};
use tokio::sync::watch;

use crate::answers::RenderedAnswers;
use crate::audit::Auditor;
use crate::catalog_log::CatalogLog;
use crate::date::Dates;
use crate::intention_cache::IntentionCache;
use crate::large::LargeAnswers;
use crate::local::Local;
use crate::measure::{Gauges, REQUESTS, RouteMetrics, Timers};
use crate::options::Options;
use crate::places::Places;
use crate::reply::{Refused, Reply};
use crate::rules::Rules;
use crate::settings::{Settings, Terms};
use crate::stream::Peer;

/// How many bytes of encoded answers are cached for the next client.
const ANSWER_CACHE_BYTES_MAX: usize = 16 * 1024 * 1024;

/// What all connections share.
pub(crate) struct Shared {
    pub(crate) node: Handle,
    /// The agent. Without one, its routes answer with an error.
    pub(crate) local: Option<Local>,
    pub(crate) settings: Settings,
    in_force: ArcSwap<InForce>,
    pub(crate) places: Arc<Places>,
    /// The concurrent HTTP/2 requests of each client.
    streams: Arc<Clients>,
    pub(crate) metrics: Registry,
    pub(crate) route_metrics: RouteMetrics,
    pub(crate) timers: Timers,
    /// Counts queries, whether they wait or not.
    pub(crate) queries: Counter,
    /// Counts everything that is asked of the state, including queries.
    pub(crate) requests: Counter,
    pub(crate) answers: RenderedAnswers,
    pub(crate) intentions: IntentionCache,
    pub(crate) large: LargeAnswers,
    pub(crate) catalog_log: CatalogLog,
    pub(crate) auditor: Option<Arc<Auditor>>,
    decoding: Permits,
    dates: Dates,
    /// Whether the server is stopping.
    pub(crate) draining: watch::Sender<bool>,
    /// Each listener holds this for reading until it has accepted its last connection.
    pub(crate) accepting: tokio::sync::RwLock<()>,
    gauges: Gauges,
    pub(crate) connections: AtomicUsize,
    connections_gauge: Gauge,
}

/// The current terms, and the rules derived from them.
pub(crate) struct InForce {
    pub(crate) terms: Terms,
    pub(crate) rules: Rules,
}

impl InForce {
    fn new(terms: Terms) -> Self {
        Self { rules: Rules::new(&terms), terms }
    }
}

/// What fraction of all parked queries one client may have over HTTP/2, where the limit on its connections does not
/// help.
const STREAMS_SHARE: usize = 4;

/// JSON bodies up to this size are decoded in place. That takes about 50 µs, and a few ms in the worst case, all empty
/// objects.
const SHORT_BODY_BYTES_MAX: usize = 16 << 10;

impl Shared {
    /// For a server that starts.
    pub(crate) fn new(
        node: Handle,
        local: Option<Local>,
        settings: Settings,
        terms: Terms,
        metrics: Registry,
        route_metrics: RouteMetrics,
    ) -> Self {
        Self {
            route_metrics,
            timers: Timers::new(&metrics),
            queries: metrics.counter("consul.rpc.query"),
            requests: metrics.counter(REQUESTS),
            answers: RenderedAnswers::new(ANSWER_CACHE_BYTES_MAX, &metrics),
            intentions: IntentionCache::default(),
            large: LargeAnswers::new(node.workers().account().clone()),
            catalog_log: CatalogLog::default(),
            auditor: local.as_ref().and_then(|local| local.hooks.audit.clone()).map(|sink| Auditor::new(&node, sink)),
            decoding: Permits::default(),
            dates: Dates::default(),
            draining: watch::Sender::new(false),
            accepting: tokio::sync::RwLock::default(),
            gauges: Gauges::new(&metrics, &node),
            connections: AtomicUsize::new(0),
            connections_gauge: metrics.gauge("quorate.http.connections"),
            places: Arc::new(Places::new(settings.connections_max, terms.limits.connections_per_client_max)),
            streams: Arc::new(Clients::new(settings.parked_queries_max / STREAMS_SHARE)),
            in_force: ArcSwap::from_pointee(InForce::new(terms)),
            node,
            local,
            settings,
            metrics,
        }
    }

    /// Applies new terms from now on.
    pub(crate) fn set_terms(&self, terms: Terms) {
        self.places.set_per_client_max(terms.limits.connections_per_client_max);
        self.in_force.store(Arc::new(InForce::new(terms)));
    }

    /// A place for an HTTP/2 request, if its client may have one more.
    pub(crate) fn enter_stream(&self, peer: Peer) -> Option<ClientGuard> {
        self.streams.enter(peer)
    }

    /// The current terms and rules. Don't hold the guard across an await.
    pub(crate) fn in_force(&self) -> Guard<Arc<InForce>> {
        self.in_force.load()
    }

    /// Sets the date of a reply, last of all. Hyper would use a clock that never goes back.
    pub(crate) fn date(&self, reply: &mut Reply) {
        reply.headers_mut().entry(DATE).or_insert_with(|| self.dates.of(self.node.host().wall.now_ms()));
    }

    /// A datacenter's answer, with the addresses that this agent gives out.
    pub(crate) fn translated<'a>(&self, answer: &'a Answer, datacenter: &str) -> Cow<'a, Answer> {
        let is_wanted = self.settings.translates_addresses && self.node.is_remote(datacenter);
        is_wanted.then(|| translate::answer(answer)).flatten().map_or(Cow::Borrowed(answer), Cow::Owned)
    }

    /// Whether the server is stopping.
    pub(crate) fn is_draining(&self) -> bool {
        *self.draining.borrow()
    }

    /// Decodes a body. Long ones are decoded in turns and on a different thread, since the result takes much more
    /// memory than the body. These turns are separate from those of long answers, so that writes don't wait for clients
    /// that read a lot.
    pub(crate) async fn decode<T: Send + 'static>(
        &self,
        body: Bytes,
        decode: impl FnOnce(&[u8]) -> Result<T, Refused> + Send + 'static,
    ) -> Result<T, Refused> {
        if body.len() <= SHORT_BODY_BYTES_MAX {
            return decode(&body);
        }
        let turn = self.decoding.take().await.map_err(|busy| Refused::overloaded(busy.to_string()))?;
        let decoded = self.node.host().offload(turn.during(move || decode(&body))).await;
        decoded.unwrap_or_else(|| Err(Refused::internal("the server is stopping")))
    }

    /// What a read waits for. `None` if it names no index, or the server is stopping.
    pub(crate) fn wait(&self, options: &Options) -> Option<Wait> {
        let is_waiting = options.index > 0 && !self.is_draining();
        is_waiting.then(|| Wait { seen: options.index, at_most: self.longest_wait(options.wait) })
    }

    /// The wait that was asked for or the default, up to the limit.
    pub(crate) fn allowed_wait(&self, asked_for: Option<GoDuration>) -> Duration {
        let in_force = self.in_force();
        let asked_for = asked_for.map(GoDuration::to_std).filter(|wait| !wait.is_zero());
        asked_for.unwrap_or(in_force.terms.limits.wait_default).min(in_force.terms.limits.wait_max)
    }

    /// How long to let a client wait for a change: what it asked for, within the limits, and up to a sixteenth more, so
    /// that clients that came together don't come back together.
    pub(crate) fn longest_wait(&self, asked_for: Option<GoDuration>) -> Duration {
        const JITTER_SHARE: u32 = 16;
        // Producing and sending the answer takes a moment, and the answer must not come later than the full sixteenth.
        const ANSWERING: Duration = Duration::from_millis(20);
        let wait = self.allowed_wait(asked_for);
        let jitter_max = (wait / JITTER_SHARE).saturating_sub(ANSWERING);
        let jitter = match u64::try_from(jitter_max.as_micros()) {
            Ok(limit @ 1..) => self.node.host().random.below(limit),
            _ => 0,
        };
        wait + Duration::from_micros(jitter)
    }

    /// Updates the gauges that nothing else sets.
    pub(crate) async fn refresh_gauges(&self) {
        self.node.refresh_metrics();
        self.gauges.refresh(&self.node).await;
        self.connections_gauge.set(self.connections.load(Ordering::Relaxed) as f64);
    }
}

/// Resolves when the server is stopping.
pub(crate) async fn stopping(draining: &mut watch::Receiver<bool>) {
    // An error means that the server is gone.
    drop(draining.wait_for(|draining| *draining).await);
}
