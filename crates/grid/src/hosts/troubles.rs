//! What is wrong with the subsystems of one host. Workers note it here, and registrations take it to all hosts.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use quorate_actor::Epoch;
use tokio::sync::watch;
use tokio::time::Instant;
use tracing::error;

use crate::deployment::{Trouble, TroubleKind};
use crate::flow::FlowError;
use crate::lock;

/// What a [`Trouble`] promises.
const TEXT_CHARS_MAX: usize = 1_000;

/// How long a trouble outlasts the last start of its subsystem here. It bridges the gap to the next try.
const LINGER: Duration = Duration::from_secs(1);

/// A [`Trouble`] as its subsystem sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Problem {
    pub(super) kind: TroubleKind,
    pub(super) message: String,
    pub(super) signal: Option<String>,
}

impl Problem {
    pub(super) fn new(kind: TroubleKind, message: impl Into<String>) -> Self {
        Self { kind, message: message.into(), signal: None }
    }

    pub(super) fn of(&self, subsystem: &str) -> Trouble {
        let cut = |text: &String| text.chars().take(TEXT_CHARS_MAX).collect();
        let mut trouble = Trouble::default();
        trouble.subsystem = subsystem.to_owned();
        trouble.kind = self.kind;
        trouble.message = cut(&self.message);
        trouble.signal = self.signal.as_ref().map(cut);
        trouble
    }
}

/// Images and codecs give their errors as text.
impl From<String> for Problem {
    fn from(message: String) -> Self {
        Self::new(TroubleKind::State, message)
    }
}

#[derive(Default)]
pub(super) struct Troubles {
    /// By the name of the instance.
    own: Mutex<BTreeMap<(String, TroubleKind), Entry>>,
    /// The last fence with which the journal has refused a call, until the host has looked at it.
    pub(super) fence: Mutex<Option<Epoch>>,
    /// Those of all hosts.
    pub(super) all: watch::Sender<Vec<Trouble>>,
}

struct Entry {
    trouble: Trouble,
    /// How many starts it has ended.
    failures: u32,
    stuck_from: Option<Instant>,
    last_held: Instant,
}

impl Troubles {
    /// Notes a problem in place of the last of its kind, and logs it if it is new.
    pub(super) fn note(&self, name: &str, problem: &Problem) {
        let new = || Entry { trouble: Trouble::default(), failures: 0, stuck_from: None, last_held: Instant::now() };
        let mut own = lock(&self.own);
        let trouble = problem.of(name);
        let entry = own.entry((name.to_owned(), problem.kind)).or_insert_with(new);
        if entry.trouble != trouble {
            error!(subsystem = name, problem = ?trouble.message, signal = ?trouble.signal, "a subsystem has trouble");
            entry.trouble = trouble;
        }
    }

    /// Notes a problem that has ended a start. Returns how many one of its kind has ended in a row.
    pub(super) fn note_failure(&self, name: &str, problem: &Problem) -> u32 {
        self.note(name, problem);
        lock(&self.own).get_mut(&(name.to_owned(), problem.kind)).map_or(0, |entry| {
            entry.failures += 1;
            entry.failures
        })
    }

    /// Says that signals wait for this trouble, if there is one. If it lasts so much longer, the subsystem is stuck.
    pub(super) fn escalate(&self, name: &str, kind: TroubleKind, after: Duration) {
        if let Some(entry) = lock(&self.own).get_mut(&(name.to_owned(), kind)) {
            entry.stuck_from.get_or_insert_with(|| Instant::now() + after);
        }
    }

    pub(super) fn clear(&self, name: &str, kind: TroubleKind) {
        lock(&self.own).retain(|key, _| key.0 != name || key.1 != kind);
    }

    /// Clears them, because a new descriptor may have fixed them. Those that persist are noted again.
    pub(super) fn reset(&self) {
        lock(&self.own).retain(|(_, kind), _| *kind == TroubleKind::SetAside);
    }

    /// Those of this host. It forgets those of subsystems that have left.
    pub(super) fn own(&self, is_held: impl Fn(&str) -> bool) -> Vec<Trouble> {
        let mut own = lock(&self.own);
        let now = Instant::now();
        own.iter_mut().filter(|((name, _), _)| is_held(name)).for_each(|(_, entry)| entry.last_held = now);
        own.retain(|_, entry| now - entry.last_held < LINGER);
        let report = |entry: &Entry| {
            let mut trouble = entry.trouble.clone();
            trouble.is_stuck = entry.stuck_from.is_some_and(|from| from <= now);
            trouble
        };
        own.values().map(report).collect()
    }
}

/// The error for outlets and feeders, if a subsystem is stuck.
pub(super) fn stall(troubles: &[Trouble]) -> Option<FlowError> {
    troubles.iter().find(|it| it.is_stuck).map(FlowError::stuck)
}
