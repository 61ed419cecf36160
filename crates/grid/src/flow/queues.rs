//! All that waits at a boundary, and the rules for what may move. Nothing here waits or locks.
//!
//! - Results of async links are run even while links have a backlog. Otherwise a link that leads back into the system
//!   would wait for itself. Only signals from inlets are held back by it.
//! - Each signal has the *epoch* of the one from an inlet that has caused it, and each wait for quiescence begins a new
//!   epoch. So that wait ends even if others go on sending.

use std::collections::{BTreeMap, VecDeque};

use super::error::{ErrorKind, FlowError};
use super::weights::{BATCH_BYTES, Scale, WINDOW_BYTES};
use crate::signals::Signals;
use crate::system::StaticSystem;

/// How many signals are at the boundary of a flow.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Queued {
    /// Those that wait to be run, from inlets and from async links.
    pub inputs: usize,
    /// Those that are being run.
    pub running: usize,
    /// Those that wait for a call of an async link to begin.
    pub backlog: usize,
    /// Those that wait in the outlet or in a stream.
    pub outputs: usize,
}

/// How many signals travel together. A window has room for eight batches, so that as many systems can be busy at once.
pub(crate) fn batch_max(window: usize) -> usize {
    window.div_ceil(8)
}

/// How many runs may start before the size of any output is known: one batch of the default window.
const FIRST_RUNS_MAX: usize = 64;

/// The position of the outlet's lane.
pub(super) const OUTLET: usize = 0;

pub(super) struct Batch {
    pub(super) epoch: u64,
    pub(super) len: usize,
    pub(super) bytes: usize,
    pub(super) signals: Signals,
}

impl Batch {
    fn new(scale: &Scale, epoch: u64, signals: Signals) -> Self {
        Self { epoch, len: signals.len(), bytes: scale.weigh(&signals), signals }
    }
}

/// A batch that the runner has.
struct Running {
    epoch: u64,
    /// How many of its signals have not finished.
    left: usize,
    bytes: usize,
}

#[derive(Default)]
pub(super) struct Queue {
    pub(super) batches: VecDeque<Batch>,
    /// How many signals it has.
    pub(super) len: usize,
    pub(super) bytes: usize,
}

impl Queue {
    /// Adds signals: to the last batch, if that has their epoch and stays small enough.
    fn push(&mut self, batch: Batch, window: usize) {
        let Batch { epoch, len, bytes, .. } = batch;
        (self.len, self.bytes) = (self.len + len, self.bytes + bytes);
        let fits = |last: &Batch| last.len + len <= batch_max(window) && last.bytes + bytes <= BATCH_BYTES;
        match self.batches.back_mut() {
            _ if len == 0 => {}
            Some(last) if last.epoch == epoch && fits(last) => {
                (last.len, last.bytes) = (last.len + len, last.bytes + bytes);
                last.signals.append(batch.signals);
            }
            _ => self.batches.push_back(batch),
        }
    }

    pub(super) fn pop(&mut self) -> Option<Batch> {
        self.batches.pop_front().inspect(|it| (self.len, self.bytes) = (self.len - it.len, self.bytes - it.bytes))
    }

    fn is_full(&self, window: usize) -> bool {
        self.len >= window || self.bytes >= WINDOW_BYTES
    }
}

/// Outputs that wait for one taker.
pub(super) struct Lane {
    pub(super) queue: Queue,
    pub(super) taker: Taker,
    pub(super) tap: Option<Tap>,
    /// Whether its reader has had the error of the current stall.
    pub(super) knows_stall: bool,
}

pub(super) enum Taker {
    Reader,
    /// The reader has been dropped.
    Nobody,
    /// An async link, with the path of its output.
    Link {
        path: String,
        backlog_max: usize,
    },
}

/// Takes the signals on one output before they reach the outlet.
#[derive(Clone, Copy)]
pub(super) struct Tap {
    pub(super) contact: u32,
    pub(super) take: fn(&mut Signals, u32) -> Signals,
}

pub(super) struct Queues {
    scale: Scale,
    window: usize,
    /// How many runs would fill a queue with their outputs, judging by the last ones.
    pub(super) runs_to_fill: usize,
    /// From inlets.
    sent: Queue,
    /// From async links.
    returned: Queue,
    running: VecDeque<Running>,
    pub(super) lanes: Vec<Lane>,
    epoch: u64,
    /// For each epoch that has any, how many signals are still to be run or to be answered by an async link.
    unfinished: BTreeMap<u64, usize>,
    pub(super) inlets: usize,
    pub(super) has_ended: bool,
    pub(super) failed: Option<FlowError>,
    /// Why the runner is stuck at present.
    pub(super) stall: Option<FlowError>,
}

impl Queues {
    pub(super) fn new(system: &StaticSystem, window: usize) -> Self {
        let lanes = vec![Lane { queue: Queue::default(), taker: Taker::Reader, tap: None, knows_stall: false }];
        Self {
            scale: Scale::new(system),
            window,
            runs_to_fill: FIRST_RUNS_MAX,
            sent: Queue::default(),
            returned: Queue::default(),
            running: VecDeque::new(),
            lanes,
            epoch: 0,
            unfinished: BTreeMap::new(),
            inlets: 0,
            has_ended: false,
            failed: None,
            stall: None,
        }
    }

    /// Small inputs can have large outputs, so it is not enough to start no more.
    #[cfg(feature = "hosts")]
    pub(super) fn readers_have_room(&self) -> bool {
        self.lanes.iter().all(|lane| !matches!(lane.taker, Taker::Reader) || lane.queue.bytes < WINDOW_BYTES)
    }

    /// Whether an inlet may add a batch.
    pub(super) fn may_send(&self) -> bool {
        !self.sent.is_full(self.window)
    }

    pub(super) fn send(&mut self, signals: Signals, bytes: usize) {
        self.owe(self.epoch, signals.len());
        self.sent.push(Batch { epoch: self.epoch, len: signals.len(), bytes, signals }, self.window);
    }

    /// Takes a batch for the runner, if one may be run now. Only a batch that runs alone may exceed `runs_max`.
    pub(super) fn start(&mut self, runs_max: usize) -> Option<Signals> {
        let mut full = self.lanes.iter().filter(|lane| lane.queue.is_full(self.window));
        let queue = match self.returned.len {
            0 if full.clone().next().is_none() => &mut self.sent,
            1.. if full.all(|lane| matches!(lane.taker, Taker::Link { .. })) => &mut self.returned,
            _ => return None,
        };
        let (running, bytes) = self.running.iter().fold((0, 0), |(len, bytes), it| (len + it.left, bytes + it.bytes));
        if (running > 0 && running + queue.batches.front()?.len > runs_max.min(self.window)) || bytes >= WINDOW_BYTES {
            return None;
        }
        let Batch { epoch, len, bytes, signals } = queue.pop()?;
        self.running.push_back(Running { epoch, left: len, bytes });
        Some(signals)
    }

    /// Takes the outputs of the first `runs` signals of the oldest batch that the runner has.
    pub(super) fn finish(&mut self, runs: usize, outputs: Signals) {
        let Running { epoch, left, .. } = self.running.front_mut().expect("only what was started can finish");
        let epoch = *epoch;
        *left -= runs;
        self.running.pop_front_if(|it| it.left == 0);
        let before = self.output_bytes();
        self.route(epoch, outputs);
        self.runs_to_fill = WINDOW_BYTES.saturating_mul(runs) / (self.output_bytes() - before).max(1);
        self.settle(epoch, runs);
    }

    fn output_bytes(&self) -> usize {
        self.lanes.iter().map(|lane| lane.queue.bytes).sum()
    }

    /// Adds a lane. Its tap also gets what already waits in the outlet.
    pub(super) fn add_lane(&mut self, taker: Taker, tap: Option<Tap>) -> usize {
        self.lanes.push(Lane { queue: Queue::default(), taker, tap, knows_stall: false });
        for batch in std::mem::take(&mut self.lanes[OUTLET].queue).batches {
            self.route(batch.epoch, batch.signals);
        }
        self.lanes.len() - 1
    }

    fn route(&mut self, epoch: u64, mut outputs: Signals) {
        for lane in 0..self.lanes.len() {
            if let Some(Tap { contact, take }) = self.lanes[lane].tap {
                self.put(lane, epoch, take(&mut outputs, contact));
            }
        }
        self.put(OUTLET, epoch, outputs);
    }

    fn put(&mut self, lane: usize, epoch: u64, signals: Signals) {
        let Lane { queue, taker, .. } = &mut self.lanes[lane];
        let len = signals.len();
        match taker {
            Taker::Nobody => {}
            Taker::Reader => queue.push(Batch::new(&self.scale, epoch, signals), self.window),
            Taker::Link { path, backlog_max } if queue.len + len > *backlog_max => {
                let message = format!("more than {backlog_max} signals wait for its async link");
                let path = path.clone();
                self.fail(FlowError::new(ErrorKind::Failed, path, message));
            }
            Taker::Link { .. } => {
                queue.push(Batch::new(&self.scale, epoch, signals), self.window);
                self.owe(epoch, len);
            }
        }
    }

    /// Whether there is room for results of an async link: in a lane, or with `None` in the system.
    pub(super) fn may_answer(&self, lane: Option<usize>) -> bool {
        !lane.map_or(&self.returned, |lane| &self.lanes[lane].queue).is_full(self.window)
    }

    /// Takes one result of an async link.
    pub(super) fn answer(&mut self, lane: Option<usize>, epoch: u64, result: Signals) {
        match lane {
            Some(lane) => {
                self.put(lane, epoch, result);
                self.settle(epoch, 1);
            }
            // It stays unfinished until it has been run.
            None => self.returned.push(Batch::new(&self.scale, epoch, result), self.window),
        }
    }

    fn owe(&mut self, epoch: u64, count: usize) {
        if count > 0 {
            *self.unfinished.entry(epoch).or_default() += count;
        }
    }

    fn settle(&mut self, epoch: u64, count: usize) {
        let left = self.unfinished.get_mut(&epoch).expect("a signal finishes once");
        *left -= count;
        if *left == 0 {
            self.unfinished.remove(&epoch);
        }
    }

    /// Begins a new epoch, and returns the one before.
    pub(super) fn close_epoch(&mut self) -> u64 {
        self.epoch += 1;
        self.epoch - 1
    }

    /// Whether this epoch and all before it have finished.
    pub(super) fn has_finished(&self, epoch: u64) -> bool {
        self.unfinished.range(..=epoch).next().is_none()
    }

    /// Whether nothing is under way, and nothing can be sent any more.
    pub(super) fn is_drained(&self) -> bool {
        self.inlets == 0 && self.unfinished.is_empty()
    }

    pub(super) fn fail(&mut self, failed: FlowError) {
        self.failed.get_or_insert(failed);
    }

    pub(super) fn queued(&self) -> Queued {
        let running = self.running.iter().map(|it| it.left).sum();
        let mut queued = Queued { inputs: self.sent.len + self.returned.len, running, ..Queued::default() };
        for lane in &self.lanes {
            match lane.taker {
                Taker::Link { .. } => queued.backlog += lane.queue.len,
                Taker::Reader | Taker::Nobody => queued.outputs += lane.queue.len,
            }
        }
        queued
    }
}
