//! Ends a system without losing what its actors have accepted: drain, stop, kill, flush.
//!
//! Nobody knows who sends to whom, so no actor stops until all are idle. That may need an end to new work, and so
//! after a while only the system's [own tasks](super::inside) may send. Until then all may, because a task that a handler
//! has spawned with tokio looks like any other.

use std::collections::BTreeMap;
use std::fmt;
use std::pin::pin;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::Duration;

use futures_util::future::{BoxFuture, Either, join_all, select};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::inside::{OwnTask, is_inside};
use super::{NEVER, System};
use crate::lock;
use crate::pid::{Pid, Signal};

/// How long [`System::shutdown`] may take. Orchestrators usually give a process 30 seconds.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(10);

/// How often a shutdown looks at the queues of a node. Waking it instead would cost every message something.
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// How many rounds of the drain take messages from everybody. A pipeline needs one for each of its stages.
const OPEN_ROUNDS_MAX: usize = 32;

/// How many targets and actors a report names.
const NAMES_MAX: usize = 16;

/// What carries a system's messages to and from other nodes.
pub(crate) trait Transport: Send + Sync {
    /// Whether messages have arrived that are not in their mailboxes yet.
    fn has_parked(&self) -> bool;
    /// The nodes for which something is queued, or which owe a receipt.
    fn unflushed(&self) -> Vec<String>;
    /// Asks each node to confirm what has been written to it.
    fn request_receipts(self: Arc<Self>);
}

/// What runs between the drain and the stop of the actors.
pub(crate) type Hook = dyn Fn() -> HookFuture + Send + Sync;
type HookFuture = BoxFuture<'static, Result<(), String>>;

/// What repeating timers do during a shutdown.
#[derive(Clone, Copy, Default)]
pub(crate) enum Timers {
    #[default]
    Paused,
    Running,
    Ended,
}

#[derive(Default)]
pub(super) struct Shutdown {
    timers: Mutex<Timers>,
    /// When it began, and for how long earlier ticks are still handled.
    grace: OnceLock<(Instant, Duration)>,
    has_begun: AtomicBool,
    is_closed: AtomicBool,
    transports: Mutex<Vec<Weak<dyn Transport>>>,
    hooks: Mutex<Vec<Weak<Hook>>>,
    report: Mutex<ShutdownError>,
}

/// What a [shutdown](System::try_shutdown) could not finish. The system has ended all the same.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ShutdownError {
    /// How many messages became [dead letters](crate::DeadLetter), except those that it refused from outside.
    pub undelivered: u64,
    /// How many messages became dead letters, for each of the first 16 targets.
    pub targets: BTreeMap<String, u64>,
    /// The names of the first 16 actors that had to be killed.
    pub killed: Vec<String>,
    /// The nodes that have not taken all that was sent to them.
    pub unflushed: Vec<String>,
    /// How many messages from outside it refused, if the actors were still busy when it began to.
    pub refused: u64,
    /// What went wrong while its members left their clusters.
    pub leave_errors: Vec<String>,
}

impl fmt::Display for ShutdownError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the shutdown left work undone")?;
        if self.undelivered > 0 {
            write!(f, "; messages not delivered: {} {:?}", self.undelivered, self.targets)?;
        }
        if self.refused > 0 {
            write!(f, "; messages refused: {}", self.refused)?;
        }
        let lists = [
            ("actors killed", &self.killed),
            ("nodes with messages still queued", &self.unflushed),
            ("leaving the cluster", &self.leave_errors),
        ];
        lists
            .iter()
            .filter(|(_, names)| !names.is_empty())
            .try_for_each(|(what, names)| write!(f, "; {what}: {names:?}"))
    }
}

impl std::error::Error for ShutdownError {}

impl System {
    /// Lets the actors finish their work and stops them, within 10 seconds. It is
    /// [`try_shutdown`](Self::try_shutdown), and logs what was left undone.
    pub async fn shutdown(&self) {
        self.shutdown_within(SHUTDOWN_TIMEOUT).await;
    }

    /// Like [`shutdown`](Self::shutdown), within this time.
    pub async fn shutdown_within(&self, patience: Duration) {
        if let Err(error) = self.try_shutdown(patience).await {
            tracing::warn!("{error}");
        }
    }

    /// Lets the actors finish their work and stops them, within `timeout`.
    ///
    /// 1. It waits until all actors are idle, with nothing in a mailbox or a stash, and no future to re-enter from. This
    ///    may take 70% of the time. So stop your producers first. Repeating timers pause, unless no actor takes a
    ///    message for 5% of the time: the remaining work may be waiting for a tick.
    /// 2. Once they are idle, and at the latest after 30% of the time, only actors, their futures,
    ///    [tasks](Self::spawn_task) and other nodes can send. Others get
    ///    [`SendError::Stopped`](crate::SendError::Stopped). A member leaves its cluster, from 50% on even if it is busy.
    /// 3. It [poisons](Pid::poison) the actors that have no parent, one by one and the youngest first. So an actor's
    ///    [`stopping`](crate::Actor::stopping) can still send to older actors, and to its children. When that has taken
    ///    10% of the time, it poisons the rest together. Children are stopped at 90%, and all are killed at the end.
    /// 4. It waits until other nodes have received what was sent to them.
    ///
    /// Ticks that an actor's repeating timers have piled up are dropped after 5% of the time. An actor that sends itself
    /// messages without end looks like one with a long job, and uses up the time of step 1. Stop it first.
    ///
    /// # Errors
    /// If a message was not delivered, an actor had to be killed, or a member could not hand its actors over.
    pub async fn try_shutdown(&self, timeout: Duration) -> Result<(), ShutdownError> {
        let began = Instant::now();
        let tenth = timeout.min(NEVER) / 10;
        let [drained_by, children_by, deadline] = [7, 9, 10].map(|tenths| began + tenth * tenths);
        self.0.shutdown.grace.get_or_init(|| (began, tenth / 2));
        self.0.shutdown.has_begun.store(true, SeqCst);
        let drain = |tenths: u32, rounds_max| timeout_at(began + tenth * tenths, self.drain(tenth / 2, rounds_max));
        let was_idle = drain(3, OPEN_ROUNDS_MAX).await == Ok(true);
        self.0.shutdown.is_closed.store(true, SeqCst);
        drain(5, usize::MAX).await.ok();
        let leave_errors = self.run_hooks(began + tenth * 8).await;
        if drain(7, usize::MAX).await.is_err() {
            tracing::warn!("some actors are still busy after {:?}, and the shutdown goes on", began.elapsed());
        }
        self.set_timers(Timers::Ended);
        self.0.directory.close();
        let roots: Vec<_> = self.actors().into_iter().filter(is_root).collect();
        poison_youngest_first(roots.clone(), drained_by, tenth).await;
        if timeout_at(children_by, ended(&roots)).await.is_err() {
            // So that their parents get to run their last hooks.
            self.actors().iter().filter(|pid| !is_root(pid)).for_each(Pid::stop);
            timeout_at(deadline, ended(&roots)).await.ok();
        }
        let killed = self.kill_all().await;
        let unflushed = timeout_at(deadline, self.flush()).await.map_or_else(|_| self.unflushed(), |()| Vec::new());
        let report = lock(&self.0.shutdown.report).clone();
        let refused = if was_idle { 0 } else { report.refused };
        let report = ShutdownError { killed, unflushed, refused, leave_errors, ..report };
        if report == ShutdownError::default() { Ok(()) } else { Err(report) }
    }

    async fn run_hooks(&self, deadline: Instant) -> Vec<String> {
        let hooks: Vec<_> = lock(&self.0.shutdown.hooks).iter().filter_map(Weak::upgrade).collect();
        let task = join_all(hooks.into_iter().map(|hook| timeout_at(deadline, hook())));
        let outcomes = OwnTask { task }.await.into_iter();
        outcomes.filter_map(|outcome| outcome.map_or_else(|_| Some("the time ran out".into()), Result::err)).collect()
    }

    /// Actors are idle at different moments. So it takes a round in which each was idle once, and none got a message.
    /// Returns whether there was one.
    async fn drain(&self, stall_time: Duration, rounds_max: usize) -> bool {
        for _ in 0..rounds_max {
            self.set_timers(Timers::Paused);
            let before = self.progress();
            let round = pin!(async {
                until(|| !self.transports().any(|it| it.has_parked())).await;
                idle(&self.actors()).await;
            });
            if let Either::Right(((), round)) = select(round, pin!(self.stalled(stall_time))).await {
                self.set_timers(Timers::Running);
                round.await;
                continue;
            }
            if before.is_some() && self.progress() == before {
                return true;
            }
        }
        false
    }

    /// Waits until no actor has taken a message for this long.
    async fn stalled(&self, time: Duration) {
        let mut before = None;
        loop {
            let received = self.actors().iter().filter_map(Pid::status).map(|it| it.received).sum::<u64>();
            if before.replace(received) == Some(received) {
                return;
            }
            sleep(time.max(POLL_INTERVAL)).await;
        }
    }

    /// When the shutdown began, and for how long earlier ticks are still handled.
    pub(crate) fn shutdown_grace(&self) -> Option<(Instant, Duration)> {
        self.0.shutdown.grace.get().copied()
    }

    fn set_timers(&self, timers: Timers) {
        *lock(&self.0.shutdown.timers) = timers;
    }

    pub(crate) fn timers(&self) -> Timers {
        if self.is_shutting_down() { *lock(&self.0.shutdown.timers) } else { Timers::Running }
    }

    /// Changes whenever an actor starts, takes a message or ends. `None` while a message is waiting.
    fn progress(&self) -> Option<(usize, u64, u64)> {
        let actors = self.actors();
        let received = actors.iter().filter_map(Pid::status).map(|it| (it.mailbox_len == 0).then_some(it.received));
        Some((actors.len(), received.sum::<Option<u64>>()?, self.0.counters.stopped.load(Relaxed)))
    }

    async fn kill_all(&self) -> Vec<String> {
        let names = self.actors().iter().take(NAMES_MAX).map(Pid::to_string).collect();
        while let rest @ [_, ..] = &self.actors()[..] {
            rest.iter().for_each(Pid::kill);
            ended(rest).await;
        }
        names
    }

    async fn flush(&self) {
        until(|| self.unflushed().is_empty()).await;
        self.transports().for_each(Transport::request_receipts);
        until(|| self.unflushed().is_empty()).await;
    }

    fn unflushed(&self) -> Vec<String> {
        self.transports().flat_map(|it| it.unflushed()).collect()
    }

    fn transports(&self) -> impl Iterator<Item = Arc<dyn Transport>> {
        lock(&self.0.shutdown.transports).clone().into_iter().filter_map(|it| it.upgrade())
    }

    /// Has a shutdown await `hook` when the actors are idle, or after half of its time. Dropping the result cancels that.
    #[cfg(feature = "cluster")]
    pub(crate) fn on_shutdown(&self, hook: impl Fn() -> HookFuture + Send + Sync + 'static) -> Arc<Hook> {
        let hook = Arc::new(hook) as Arc<Hook>;
        let mut hooks = lock(&self.0.shutdown.hooks);
        hooks.retain(|it| it.strong_count() > 0);
        hooks.push(Arc::downgrade(&hook));
        hook
    }

    #[cfg(feature = "remote")]
    pub(crate) fn attach(&self, transport: Weak<dyn Transport>) {
        let mut transports = lock(&self.0.shutdown.transports);
        transports.retain(|it| it.strong_count() > 0);
        transports.push(transport);
    }

    #[inline]
    pub(crate) fn is_shutting_down(&self) -> bool {
        self.0.shutdown.has_begun.load(Relaxed)
    }

    /// Whether it is too late for the calling task to send or spawn.
    #[inline]
    pub(crate) fn refuses_caller(&self) -> bool {
        self.0.shutdown.is_closed.load(Relaxed) && !is_inside()
    }

    /// Adds dead letters to the report of a shutdown, if there is one.
    pub(crate) fn note_undelivered(&self, target: &str, count: u64) {
        if self.refuses_caller() {
            lock(&self.0.shutdown.report).refused += count;
        } else if count > 0 && self.is_shutting_down() {
            let mut report = lock(&self.0.shutdown.report);
            report.undelivered += count;
            if report.targets.len() < NAMES_MAX || report.targets.contains_key(target) {
                *report.targets.entry(target.to_owned()).or_default() += count;
            }
        }
    }
}

fn is_root(pid: &Pid) -> bool {
    pid.0.as_local().is_some_and(|actor| actor.parent().is_none())
}

/// An actor is usually given the addresses of older ones. `hook_time` limits the waits for their ends, in all.
async fn poison_youngest_first(mut roots: Vec<Pid>, drained_by: Instant, mut hook_time: Duration) {
    roots.sort_unstable();
    while let Some(root) = roots.pop_if(|_| !hook_time.is_zero()) {
        timeout_at(drained_by, idle(std::slice::from_ref(&root))).await.ok();
        let began = Instant::now();
        root.poison();
        timeout(hook_time, root.terminated()).await.ok();
        hook_time = hook_time.saturating_sub(began.elapsed());
    }
    roots.iter().for_each(Pid::poison);
}

/// Waits until each actor has been idle once, or has ended.
async fn idle(actors: &[Pid]) {
    let (token, mut tokens) = mpsc::channel(1);
    actors.iter().for_each(|actor| actor.signal(Signal::ReportIdle(token.clone())));
    drop(token);
    tokens.recv().await;
}

async fn ended(actors: &[Pid]) {
    for actor in actors {
        actor.terminated().await;
    }
}

pub(crate) async fn until(is_done: impl Fn() -> bool) {
    while !is_done() {
        sleep(POLL_INTERVAL).await;
    }
}
