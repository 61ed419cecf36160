//! Turns a source's batches into signals, with the progress of its partitions.
//!
//! Only here does the wall clock affect event time. What it decides is a signal, so a replay decides the same.

use std::collections::BTreeSet;
use std::time::{Duration, UNIX_EPOCH};

use tokio::time::{Instant, sleep};

use super::pauses::{Notice, Pauses};
use super::{Batch, Blocking, ConnectError, Source};
use crate::lags::LagEntry;
use crate::time::{Progress, Time};
use crate::{Port, Signals, StaticSystem};

/// The pause after an empty batch. It adds to the latency of a source that has little to read.
const PAUSE: Duration = Duration::from_millis(20);

/// What is reported of a partition that has had nothing to read for a while.
#[derive(Clone, Copy)]
pub(super) enum Quiet {
    Idle,
    Heartbeat,
}

pub(super) struct Reader<S: Source> {
    source: Blocking<S>,
    pub(super) input: Port<S::Item>,
    pub(super) progress: Option<Port<Progress>>,
    pub(super) when_quiet: Option<(Duration, Quiet)>,
    /// After how long a partition is idle although it has items, if they give the clock no time.
    pub(super) silence_max: Option<Duration>,
    pub(super) should_stop: Box<dyn Fn() -> bool + Send + Sync>,
    pub(super) pauses: Pauses,
    /// The inputs of the clocks of other sources.
    others: Vec<Port<Progress>>,
    /// Whether clocks may run on a release that can't read notices.
    pub(super) withholds_notices: bool,
    partitions: Vec<Activity>,
    /// Whether the clock may have partitions of an earlier source, and has yet to hear how many there are now.
    pub(super) owes_count: bool,
    /// When the current period of [`Self::review`] has begun.
    reviewed: Option<Instant>,
    /// The partitions that have had items in that period.
    busy: BTreeSet<u16>,
    /// Those that the clock may have taken for idle at a review.
    perhaps_idle: BTreeSet<u16>,
    was_empty: bool,
    has_ended: bool,
}

#[derive(Clone, Copy)]
enum Activity {
    New,
    Busy,
    QuietSince(Instant),
    Idle,
}

impl<S: Source> Reader<S> {
    pub(super) fn new(source: S, input: Port<S::Item>) -> Self {
        Self {
            source: Blocking::new(source),
            input,
            progress: None,
            when_quiet: None,
            silence_max: None,
            should_stop: Box::new(|| false),
            pauses: Pauses::new(),
            others: Vec::new(),
            withholds_notices: false,
            partitions: Vec::new(),
            owes_count: false,
            reviewed: None,
            busy: BTreeSet::new(),
            perhaps_idle: BTreeSet::new(),
            was_empty: false,
            has_ended: false,
        }
    }

    pub(super) fn find_others(&mut self, system: &StaticSystem) {
        self.others = system.inputs().filter(|it| self.progress.is_some_and(|own| own.contact != it.contact)).collect();
    }

    pub(super) async fn open(&mut self, position: Option<S::Position>) -> Result<S::Position, ConnectError> {
        if self.when_quiet.is_some() && self.progress.is_none() {
            return Err(ConnectError::Mismatch("`idle_after` and `heartbeat_after` need `progress`".into()));
        }
        if self.silence_max.is_some() && self.progress.is_none() {
            return Err(ConnectError::Mismatch("`idle_without_events_after` needs `progress`".into()));
        }
        self.pauses.has_restarted = position.is_some();
        self.source.call(|source| source.open(position)).await
    }

    /// The next signals, perhaps none, and the position after them. `None` is the end.
    pub(super) async fn next(&mut self, lag: &LagEntry) -> Result<Option<(Signals, S::Position)>, ConnectError> {
        if self.has_ended || (self.should_stop)() {
            lag.stop_reading();
            return Ok(None);
        }
        if self.was_empty {
            sleep(PAUSE).await;
        }
        // Before reading: if the process is frozen after it, what has arrived meanwhile must not become late.
        let now = (Instant::now(), UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as Time);
        let ((batch, position), unread) = self.source.call(|source| Ok((source.read()?, source.lag()))).await?;
        lag.set(unread);
        (self.was_empty, self.has_ended) = (batch.items.is_empty(), batch.is_last);
        let signals = match self.progress {
            Some(progress) => self.with_progress(batch, progress, now),
            None => Signals::of(self.input, batch.items.into_iter().map(|(_, item)| item)),
        };
        Ok(Some((signals, position)))
    }

    fn with_progress(&mut self, batch: Batch<S::Item>, progress: Port<Progress>, now: (Instant, Time)) -> Signals {
        // The clock must wait for new partitions, and for idle ones that have a backlog, before it sees any item.
        let mut signals = Signals::new();
        let mut current = None;
        self.partitions.resize(batch.caught_up.len(), Activity::New);
        let mut is_quiet = batch.caught_up;
        for (partition, _) in &batch.items {
            if let Some(is_quiet) = is_quiet.get_mut(usize::from(*partition)) {
                *is_quiet = false;
            }
        }
        let returning = self.perhaps_idle.extract_if(.., |it| is_quiet.get(usize::from(*it)) == Some(&false));
        let mut before = Vec::from_iter(returning.map(Progress::Partition));
        let mut after = self.review(now.0);
        for ((partition, activity), is_quiet) in (0..=u16::MAX).zip(&mut self.partitions).zip(is_quiet) {
            match activity.observe(partition, is_quiet, self.when_quiet, now) {
                Some(awaited @ Progress::Partition(_)) => before.push(awaited),
                other => after.extend(other),
            }
        }
        let is_idle = !self.partitions.is_empty() && self.partitions.iter().all(|it| matches!(it, Activity::Idle));
        let idle_after = self.when_quiet.filter(|_| is_idle).map(|(period, _)| period);
        match self
            .pauses
            .observe(Instant::now(), idle_after)
            .filter(|_| !self.others.is_empty() && !self.withholds_notices)
        {
            Some(Notice::Others(notice)) => self.others.iter().for_each(|other| signals.push(*other, notice)),
            Some(Notice::StillIdle) => after.push(Progress::Idle(0)),
            None => {}
        }
        before.into_iter().for_each(|it| signals.push(progress, it));
        for (partition, item) in batch.items {
            if current.replace(partition) != Some(partition) {
                self.busy.extend(self.silence_max.map(|_| partition));
                signals.push(progress, Progress::Partition(partition));
            }
            signals.push(self.input, item);
        }
        after.into_iter().chain(batch.is_last.then_some(Progress::End)).for_each(|it| signals.push(progress, it));
        signals
    }

    /// Once in each period, names the partitions that might hold the watermark back without ever being quiet.
    fn review(&mut self, now: Instant) -> Vec<Progress> {
        let period =
            self.silence_max.or(self.when_quiet.map(|(period, _)| period)).unwrap_or(self.pauses.resume_timeout);
        if self.partitions.is_empty() || self.withholds_notices || now - *self.reviewed.get_or_insert(now) < period {
            return Vec::new();
        }
        self.reviewed = Some(now);
        let count = u16::try_from(self.partitions.len()).ok().filter(|_| std::mem::take(&mut self.owes_count));
        let busy = std::mem::take(&mut self.busy);
        self.perhaps_idle.extend(&busy);
        busy.into_iter().map(Progress::IdleIfSilent).chain(count.map(Progress::Partitions)).collect()
    }
}

impl Activity {
    /// Takes note of one batch, and returns what the clock must know.
    fn observe(
        &mut self,
        partition: u16,
        is_quiet: bool,
        when_quiet: Option<(Duration, Quiet)>,
        (now, wall): (Instant, Time),
    ) -> Option<Progress> {
        let (next, report) = match (*self, is_quiet) {
            (Self::New, _) | (Self::Idle, false) => (Self::Busy, Some(Progress::Partition(partition))),
            (Self::Busy | Self::QuietSince(_), false) => (Self::Busy, None),
            (Self::Busy, true) => (Self::QuietSince(now), None),
            (Self::Idle, true) => (Self::Idle, None),
            (Self::QuietSince(since), true) => match when_quiet.filter(|(period, _)| now - since >= *period)?.1 {
                Quiet::Idle => (Self::Idle, Some(Progress::Idle(partition))),
                Quiet::Heartbeat => (Self::QuietSince(now), Some(Progress::Heartbeat(partition, wall))),
            },
        };
        *self = next;
        report
    }
}
