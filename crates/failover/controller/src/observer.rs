//! Probes this server's share of the database servers, and reports to the leader.
//!
//! Each target has a task of its own, so none waits for a server that hangs. Without a leader, probing goes on with the
//! last orders: the next leader then knows everything a moment after its election.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use quorate_base::panics::OrAbort as _;
use quorate_topology::{Heartbeat, Instance, InstanceKey, ProbeError, Probed, Target};
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tracing::{info, warn};

use crate::Error;
use crate::controller::{Context, Controller};
use crate::messages::{Message, Orders, Report};

/// The pause between reports, and so the longest that new orders take to arrive.
const REPORT_INTERVAL: Duration = Duration::from_millis(100);
/// How long the leader may take to answer a report. By then there may be a different one.
const REPORT_TIMEOUT: Duration = Duration::from_secs(1);
/// At how many moments of an interval probes start. Waking up costs more than a probe does, so they start in batches.
const TICKS: u32 = 10;
/// The most results in a report. Each takes about a kilobyte.
const REPORT_PROBES_MAX: usize = 500;
/// For how long after the leader's last answer heartbeats are written. Without a leader, the primary may be an old one.
const ORDERS_VALID: Duration = Duration::from_millis(500);
/// After this long without an answer, the log says so.
const COMPLAIN_AFTER: Duration = Duration::from_secs(10);

pub(crate) struct Observer {
    context: Arc<Context>,
    started: Instant,
    shared: Mutex<Shared>,
    /// A server has begun or ceased to answer.
    news: Notify,
}

struct Shared {
    watched: BTreeMap<InstanceKey, Watched>,
    /// When the leader last answered.
    ordered_at: Instant,
}

struct Watched {
    /// Dropping it ends the task.
    target: watch::Sender<Target>,
    last: Option<Outcome>,
    /// The last one that succeeded, if `last` has not.
    last_success: Option<Outcome>,
    is_reported: bool,
}

struct Outcome {
    began: Instant,
    valid: Duration,
    result: Result<Arc<Instance>, ProbeError>,
}

impl Observer {
    pub(crate) fn new(context: Arc<Context>) -> Arc<Self> {
        let shared = Mutex::new(Shared { watched: BTreeMap::new(), ordered_at: Instant::now() });
        Arc::new(Self { context, started: Instant::now(), shared, news: Notify::new() })
    }

    /// Reports and takes orders, until dropped. `own` has this server's controller while it leads.
    pub(crate) async fn run(self: Arc<Self>, own: watch::Receiver<Option<Controller>>) {
        let mut term = 0;
        let mut ordered_ms = 0;
        let mut digest = 0;
        let mut has_complained = false;
        loop {
            let sent_ms = ordered_ms + self.shared().ordered_at.elapsed().as_millis() as u64;
            let observer = self.context.node.id().as_u128();
            let probes = self.take_results();
            let is_full = probes.len() >= REPORT_PROBES_MAX;
            let report = Report { observer, digest, term, sent_ms, probes };
            let controller = own.borrow().clone().filter(|_| self.context.node.leads());
            let answered = match controller {
                Some(controller) => Ok(controller.take_report(report)),
                None => self.report(report).await,
            };
            // What was sent in vain, or to the last leader, is sent again.
            if !answered.as_ref().is_ok_and(|orders| orders.term == term) {
                self.shared().watched.values_mut().for_each(|watched| watched.is_reported = false);
            }
            match answered {
                Ok(orders) => {
                    if std::mem::take(&mut has_complained) {
                        info!("reporting database health to the leader again");
                    }
                    (self.shared().ordered_at, ordered_ms) = (Instant::now(), orders.now_ms);
                    if let Some((new, targets)) = orders.targets {
                        digest = new;
                        self.follow(targets);
                    }
                    if std::mem::replace(&mut term, orders.term) != orders.term || is_full {
                        continue;
                    }
                }
                Err(reason) if !has_complained && self.shared().ordered_at.elapsed() > COMPLAIN_AFTER => {
                    has_complained = true;
                    warn!(%reason, "can't report database health to a leader; failover is unavailable");
                }
                Err(_) => {}
            }
            let _ = timeout(REPORT_INTERVAL, self.news.notified()).await;
        }
    }

    async fn report(&self, report: Report) -> Result<Orders, Error> {
        let asked = timeout(REPORT_TIMEOUT, self.context.node.ask_controller(Message::Report(report).encode())).await;
        let answer = asked.map_err(|_| Error::cluster("no answer in time"))?.map_err(Error::cluster)?;
        match Message::decode(&answer) {
            Message::Orders(orders) => Ok(orders),
            other => Err(Error::Cluster(other.into_failure())),
        }
    }

    fn take_results(&self) -> Vec<Probed> {
        let mut probes = Vec::new();
        for (key, watched) in self.shared().watched.iter_mut().filter(|(_, watched)| !watched.is_reported) {
            if probes.len() >= REPORT_PROBES_MAX {
                break;
            }
            watched.is_reported = true;
            probes.extend(watched.last_success.iter().chain(&watched.last).map(|outcome| Probed {
                key: key.clone(),
                age_ms: outcome.began.elapsed().as_millis() as u64,
                valid_ms: outcome.valid.as_millis() as u64,
                result: outcome.result.clone(),
            }));
        }
        probes
    }

    fn follow(self: &Arc<Self>, targets: Vec<Target>) {
        let mut shared = self.shared();
        let mut old = std::mem::take(&mut shared.watched);
        for target in targets {
            let watched = old.remove(&target.key).unwrap_or_else(|| {
                let (sender, receiver) = watch::channel(target.clone());
                self.context.host.spawn(self.clone().watch(receiver));
                Watched { target: sender, last: None, last_success: None, is_reported: true }
            });
            let key = target.key.clone();
            watched.target.send_if_modified(|current| std::mem::replace(current, target) != *current);
            shared.watched.insert(key, watched);
        }
    }

    /// Probes one server again and again, until it is no longer a target.
    async fn watch(self: Arc<Self>, mut orders: watch::Receiver<Target>) {
        // Observers that probe at different moments notice a failure sooner, and spread the load.
        let interval_ms = orders.borrow().interval_ms;
        let mut head_start = Duration::from_millis(self.context.host.random.below(interval_ms.max(1)));
        loop {
            let target = orders.borrow_and_update().clone();
            let began = Instant::now();
            self.probe(&target, began).await;
            loop {
                let interval = Duration::from_millis(orders.borrow_and_update().interval_ms);
                tokio::select! {
                    biased;
                    changed = orders.changed() => if changed.is_err() {
                        return self.context.databases.forget(&target.key);
                    },
                    () = sleep_until(self.tick_before(began + interval.saturating_sub(head_start), interval)) => break,
                }
            }
            head_start = Duration::ZERO;
            // A probe that fails at once, with an interval of next to nothing, must not spin.
            sleep(Duration::from_millis(1)).await;
        }
    }

    /// The last moment up to `due` at which probes with this interval start.
    fn tick_before(&self, due: Instant, interval: Duration) -> Instant {
        let tick_us = (interval / TICKS).as_micros().max(1);
        due - Duration::from_micros(((due - self.started).as_micros() % tick_us) as u64)
    }

    async fn probe(&self, target: &Target, began: Instant) {
        let has_orders = self.shared().ordered_at.elapsed() < ORDERS_VALID;
        let heartbeat = if has_orders { target.heartbeat } else { Heartbeat::Skip };
        if let Some(address) = &target.address {
            self.context.databases.remember(&target.key, address);
        }
        self.context.databases.set_untrusted(&target.key, target.is_untrusted);
        let result = self.context.databases.probe(&target.key, heartbeat).await.map(Arc::new);
        self.context.metrics.probes.increment();
        self.context.metrics.probe_time.record_duration(began.elapsed());
        if result.is_err() {
            self.context.metrics.failed_probes.increment();
        }
        let probe_timeout = Duration::from_millis(self.context.settings.policy.probe_timeout_ms);
        // Until the next one has been reported, even if the interval is about to grow and that probe times out.
        let valid = began.elapsed() + Duration::from_millis(target.interval_ms) * 2 + probe_timeout + REPORT_TIMEOUT;
        let mut shared = self.shared();
        let Some(watched) = shared.watched.get_mut(&target.key) else { return };
        let is_success = result.is_ok();
        let before = watched.last.replace(Outcome { began, valid, result });
        if before.as_ref().is_some_and(|before| before.result.is_ok() != is_success) {
            self.news.notify_one();
        }
        watched.last_success =
            before.filter(|it| it.result.is_ok()).or(watched.last_success.take()).filter(|_| !is_success);
        watched.is_reported = false;
    }

    fn shared(&self) -> MutexGuard<'_, Shared> {
        self.shared.lock().or_abort()
    }
}
