//! What a host knows of how an activation is doing. It has no task or clock.
//!
//! A busy actor is pinged through its system lane, and answers between two messages. So finding a hang costs a message
//! nothing. Time is counted in checks, so that a process that was frozen does not take all its actors for hung.

use std::convert::Infallible;
use std::task::Waker;
use std::time::Duration;

use tokio::sync::mpsc::WeakSender;

use crate::epoch::Epoch;
use crate::failure::Failure;
use crate::observer::Progress;
use crate::pid::Pid;

/// In how many checks of one time-out a task must have run to count as running. One can be due to its passivation timer.
const RUNS_MIN: u32 = 2;

/// How long a handler or a hook may take.
#[derive(Clone, Copy, Default)]
pub(in crate::cluster) struct HangLimit {
    pub(in crate::cluster) timeout: Duration,
    /// How often the time starts anew because the task keeps running.
    pub(in crate::cluster) extensions: u32,
}

#[derive(Default)]
pub(in crate::cluster) struct Vitals {
    pub(super) phase: Phase,
    hang_limit: HangLimit,
    /// [`Load::polls`] at the last check.
    polls: u32,
    /// In how many checks its task had run, since the silence began or was last extended.
    runs: u32,
    extensions: u32,
    is_pinged: bool,
    /// Set if a different actor has held it up since the last check.
    waiting: Option<Waker>,
    /// For how long it has made no progress. `None` if it has since the last check.
    pub(super) silence: Option<Duration>,
    /// For how long it has been trying to start.
    pub(super) starting_for: Duration,
    /// Why it could not start, unless it has since.
    pub(super) failure: Option<Failure>,
    /// Whether its journal has failed during its last try to start, unless it has started since.
    pub(super) lacks_journal: bool,
    /// The fence above its epoch that a journal has refused it with.
    pub(super) fence: Option<Epoch>,
    /// How many futures, and messages of its children, its end has cancelled.
    pub(super) cancelled: usize,
    /// Those that it waits for before it moves.
    children: Option<(Vec<Pid>, WeakSender<Infallible>)>,
    pub(super) has_handed_over: bool,
    /// That of the backlog which it has started with.
    pub(super) paused: Duration,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Phase {
    #[default]
    Starting,
    Running,
    BackingOff,
    Stopping,
    Ended,
}

/// The state of a mailbox.
#[derive(Clone, Copy)]
pub(in crate::cluster) struct Load {
    pub(super) messages: usize,
    pub(super) is_open: bool,
    /// The actor waits for a message, or for a future to re-enter from.
    pub(super) is_idle: bool,
    /// The actor has spawned a child.
    pub(super) is_parent: bool,
    /// Changes whenever its task runs.
    pub(super) polls: u32,
}

pub(super) enum Finding {
    /// It needs no check before its next message.
    Idle,
    Busy,
    NeedsPing,
    /// Wake it, to learn whether it still waits.
    Waiting(Waker),
    /// It has made no progress for this long, which is too long.
    Silent(Duration),
}

impl Vitals {
    pub(super) fn new(hang_limit: HangLimit) -> Self {
        Self { hang_limit, ..Self::default() }
    }

    /// The children that it waits for, unless all have been idle since.
    pub(super) fn busy_children(&self) -> Option<Vec<Pid>> {
        self.children.as_ref().filter(|(_, token)| token.strong_count() > 0).map(|(children, _)| children.clone())
    }

    pub(super) fn note(&mut self, progress: Progress<'_>, epoch: Epoch) {
        if !matches!(progress, Progress::Waiting(_) | Progress::Unrouted { .. } | Progress::JournalFailed) {
            self.silence = None;
        }
        match progress {
            Progress::Waiting(waker) => self.waiting = Some(waker.clone()),
            Progress::Starting => {
                self.phase = Phase::Starting;
                self.lacks_journal = false;
            }
            Progress::Started => {
                self.phase = Phase::Running;
                self.failure = None;
                self.lacks_journal = false;
                self.fence = None;
                self.starting_for = Duration::ZERO;
            }
            Progress::JournalFailed => self.lacks_journal |= self.phase == Phase::Starting,
            Progress::Replayed | Progress::Unrouted { .. } => {}
            Progress::Fenced(fence) => self.fence = Some(fence).filter(|fence| *fence > epoch),
            Progress::FailedToStart(failure) => self.failure = Some(failure.clone()),
            Progress::BackingOff => self.phase = Phase::BackingOff,
            Progress::AwaitsChildren(children, token) => self.children = Some((children, token)),
            Progress::HandedOver => self.has_handed_over = true,
            Progress::StopsChildren(messages) => self.cancelled += messages,
            Progress::Pong => self.is_pinged = false,
            Progress::Stopping(cancelled) => (self.phase, self.cancelled) = (Phase::Stopping, cancelled),
        }
    }

    /// `pause` is the time since the last check. A member that leaves has a `limit` of its own, which includes waits.
    pub(super) fn check(&mut self, load: Load, pause: Duration, limit: Option<Duration>) -> Finding {
        if self.phase == Phase::Ended || (load.is_idle && load.is_open) {
            (self.silence, self.waiting) = (None, None);
            return Finding::Idle;
        }
        if self.phase == Phase::Starting {
            self.starting_for += pause;
        }
        if let Some(waker) = self.waiting.take().filter(|_| limit.is_none()) {
            self.silence = None;
            return Finding::Waiting(waker);
        }
        let silence =
            self.count_silence(load.polls, pause, if limit.is_some() { 0 } else { self.hang_limit.extensions });
        let limit = self.hang_limit.timeout.min(limit.unwrap_or(Duration::MAX));
        match self.phase {
            Phase::BackingOff => Finding::Busy,
            Phase::Running if !load.is_idle && !std::mem::replace(&mut self.is_pinged, true) => Finding::NeedsPing,
            _ if silence >= limit => Finding::Silent(limit),
            _ => Finding::Busy,
        }
    }

    fn count_silence(&mut self, polls: u32, pause: Duration, extensions_max: u32) -> Duration {
        self.runs += u32::from(std::mem::replace(&mut self.polls, polls) != polls);
        let extensions = match self.silence.map(|it| it + pause) {
            None => 0,
            Some(silence)
                if silence < self.hang_limit.timeout || self.runs < RUNS_MIN || self.extensions >= extensions_max =>
            {
                return *self.silence.insert(silence);
            }
            Some(_) => self.extensions + 1,
        };
        (self.runs, self.extensions) = (0, extensions);
        *self.silence.insert(Duration::ZERO)
    }
}
