//! Whether a journal holds a virtual actor up. Virtual actors that ask it then wait with it, and don't time out.
#![cfg_attr(not(feature = "cluster"), allow(dead_code, reason = "only virtual actors stall"))]

use std::sync::Mutex;
use std::time::Duration;

use tokio::time::Instant;

use crate::lock;
use crate::reply::ASK_TIMEOUT;

/// For how long a virtual actor waits for a journal by default. Its start is repeated for as long.
pub(crate) const OUTAGE_TIME_MAX: Duration = Duration::from_secs(60 * 60);

/// A healthy journal answers well within this time. Only the rest of a call is a stall.
const STALLED_AFTER: Duration = Duration::from_secs(1);

/// For how long a stall counts after its end. It spans two time-outs, since an asker only looks once in each.
const COUNTED_FOR: Duration = Duration::from_secs(10);

/// One activation's waits for journals.
#[derive(Default)]
pub(crate) struct Stall(Mutex<State>);

#[derive(Default)]
struct State {
    calls: usize,
    /// Since when there has been a call under way.
    since: Option<Instant>,
    last: Option<Period>,
}

impl State {
    fn update(&mut self) {
        let now = Instant::now();
        if let Some(start) = self.since.map(|since| since + STALLED_AFTER).filter(|start| *start <= now) {
            self.last = Some(Period { end: now, length: now - start });
        }
    }
}

impl Stall {
    pub(crate) fn begin_call(&self) {
        let mut state = lock(&self.0);
        state.calls += 1;
        state.since.get_or_insert_with(Instant::now);
    }

    pub(crate) fn end_call(&self) {
        let mut state = lock(&self.0);
        state.update();
        state.calls -= 1;
        if state.calls == 0 {
            state.since = None;
        }
    }

    pub(crate) fn is_in_call(&self) -> bool {
        lock(&self.0).calls > 0
    }

    /// Notes that an actor which this one waits for was stalled then.
    pub(crate) fn inherit(&self, period: Period) {
        let mut state = lock(&self.0);
        state.last = state.last.max(Some(period));
    }

    /// Its last stall, if that still counts.
    pub(crate) fn last(&self) -> Option<Period> {
        let mut state = lock(&self.0);
        state.update();
        state.last.filter(|period| period.end.elapsed() < COUNTED_FOR)
    }
}

/// A stall, as far as it has been seen. The one that ends later is the greater.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Period {
    pub(crate) end: Instant,
    pub(crate) length: Duration,
}

impl Period {
    /// That of an actor which can't start without its journal. It has had none of any asker's time.
    pub(crate) fn until_now() -> Self {
        Self { end: Instant::now(), length: OUTAGE_TIME_MAX }
    }
}

/// How much of one ask's time its target has spent in stalls.
pub(crate) struct Credit {
    began: Instant,
    counted_until: Instant,
    stalled: Duration,
}

impl Credit {
    pub(crate) fn new(began: Instant) -> Self {
        Self { began, counted_until: began, stalled: Duration::ZERO }
    }

    pub(crate) fn count(&mut self, period: Period) {
        self.stalled += period.length.min(period.end.saturating_duration_since(self.counted_until));
        self.counted_until = self.counted_until.max(period.end);
    }

    /// Whether the target, because of stalls, has not had its time by then.
    pub(crate) fn lasts_beyond(&self, time: Instant) -> bool {
        // An asker only sees the last stall of each round, and the target has a backlog to work off.
        let margin = self.stalled.min(ASK_TIMEOUT);
        !self.stalled.is_zero() && time < self.began + ASK_TIMEOUT + self.stalled + margin
    }
}
