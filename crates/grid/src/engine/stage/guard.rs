//! Links that survive a panic: the signal becomes an error, and the link's state is as it was.
//!
//! Copying a state for each signal would be too slow. So there is an older copy, and a log of the signals since then.
//! After a panic the state is set to the copy, and the log is run again. A clone of a `HashMap` keeps its order.
//!
//! A link that does many things for one signal can also set [one of them](parts) aside.

use std::panic::resume_unwind;
use std::sync::{Arc, Mutex};

use tokio::time::Instant;

use super::Stage;
use crate::engine::Machine;
use crate::flow::panic_text;
use crate::lane::{Lane, Quota};
use crate::link::{AnyState, Link, Turn, parts};
use crate::lock;
use crate::schema::UNHANDLED;
use crate::slots::{AnySlots, Owner, Signal, Slots};
use crate::system::StaticSystem;
use crate::value::Error;

/// How much time for copying a state each signal may cost. It sets the length of the log, within the two bounds.
const COPY_NANOS_PER_SIGNAL: u128 = 50;
const LOG_LEN_MIN: u128 = 16;
const LOG_LEN_MAX: u128 = 1 << 20;

/// How much of a signal its error quotes.
const QUOTE_BYTES_MAX: usize = 1 << 20;

/// What the guarded links of one machine share.
pub(super) struct Guard {
    system: StaticSystem,
    slots: Vec<Arc<dyn AnySlots>>,
    /// The plain ones.
    links: Vec<Box<dyn Link>>,
    /// By state.
    undos: Vec<Undo>,
    /// How many signals were set aside, and the error of the last until it is taken.
    count: u64,
    last: Option<Error>,
}

struct Undo {
    state: AnyState,
    /// The state before the log. It is stale while the log is empty.
    copy: Option<AnyState>,
    /// Each link that has fired, with a clone of its signal.
    log: Vec<(usize, Signal)>,
    log_len_max: usize,
}

struct Guarded(Arc<Mutex<Guard>>, usize);

impl Link for Guarded {
    fn fire(&self, owner: &mut Owner, slot: u32, turn: Turn, next: &mut Vec<Signal>) {
        lock(&self.0).fire(self.1, owner, slot, turn, next);
    }

    fn fire_lane(&self, _: &mut Lane, _: &mut [Lane], _: &Quota) {
        unreachable!("a guarded stage runs no batches");
    }
}

impl Guard {
    fn fire(&mut self, link: usize, owner: &mut Owner, slot: u32, turn: Turn, next: &mut Vec<Signal>) {
        let crate::schema::Link { from, state, .. } = self.system.schema().links[link];
        if let Some(state) = state {
            self.prepare(state, owner);
        }
        let kept = self.system.0.code.codecs.signal_cloners[from](&self.slots[from], owner, slot);
        let before = next.len();
        match parts::guarded(|| self.links[link].fire(owner, slot, turn, next)) {
            Ok(parts) => {
                next.extend(parts.iter().map(|it| self.set_aside(owner, from, &it.name, panic_text(&*it.panic))));
                if let Some(state) = state {
                    return self.undos[state].log.push((link, kept));
                }
            }
            Err(panic) => {
                discard(&self.slots, owner, next.drain(before..));
                if let Some(state) = state {
                    self.undo(state, owner);
                }
                let value = self.slots[from].show(owner, kept.slot);
                next.push(self.set_aside(owner, from, &value, panic_text(&*panic)));
            }
        }
        discard(&self.slots, owner, [kept]);
    }

    /// Makes sure that the copy and the log lead to the state as it is now.
    fn prepare(&mut self, state: usize, owner: &mut Owner) {
        let undo = &mut self.undos[state];
        let code = &self.system.0.code;
        if !(1..undo.log_len_max).contains(&undo.log.len()) {
            discard(&self.slots, owner, undo.log.drain(..).map(|(_, signal)| signal));
            let start = Instant::now();
            code.codecs.state_copiers[state](&undo.state, undo.copy.get_or_insert_with(&code.states[state]));
            let affordable = start.elapsed().as_nanos() / COPY_NANOS_PER_SIGNAL;
            undo.log_len_max = affordable.clamp(LOG_LEN_MIN, LOG_LEN_MAX) as usize;
        }
    }

    fn undo(&mut self, state: usize, owner: &mut Owner) {
        let undo = &mut self.undos[state];
        let built = &self.system.0;
        let mut made = Vec::new();
        built.code.codecs.state_copiers[state](undo.copy.as_ref().expect("it was prepared"), &undo.state);
        for (link, signal) in undo.log.drain(..) {
            // What it makes can't borrow the state, so that need not be taken.
            let turn = Turn { is_last: true, signals_max: 0 };
            // Parts that panicked before panic again here, and have already been reported.
            parts::guarded(|| self.links[link].fire(owner, signal.slot, turn, &mut made))
                .unwrap_or_else(|panic| resume_unwind(panic));
            discard(&self.slots, owner, made.drain(..));
        }
    }

    fn set_aside(&mut self, owner: &mut Owner, contact: usize, value: &str, panic: &str) -> Signal {
        let value = &value[..value.floor_char_boundary(QUOTE_BYTES_MAX)];
        let path = self.system.schema().contacts[contact].path.clone();
        let error = Error { path, message: format!("set aside after a panic: {panic}; the signal is {value}") };
        (self.count, self.last) = (self.count + 1, Some(error.clone()));
        Slots::of(&self.slots[UNHANDLED]).put(owner, error)
    }
}

fn discard(slots: &[Arc<dyn AnySlots>], owner: &mut Owner, signals: impl IntoIterator<Item = Signal>) {
    signals.into_iter().for_each(|signal| slots[signal.contact as usize].discard(owner, signal.slot));
}

impl Stage {
    /// From now on, a signal that panics is set aside. `states` are those of its machine.
    ///
    /// A guarded link takes no lanes, so this does nothing while a wave is in the middle of a tick.
    pub(crate) fn guard(&mut self, states: &[AnyState]) {
        if self.guard.is_none() && self.is_between_ticks() {
            let Machine { system, slots, links, .. } = &mut self.machine;
            let undo = |state| Undo { state, copy: None, log: Vec::new(), log_len_max: 0 };
            let undos = states.iter().cloned().map(undo).collect();
            let len = links.len();
            let system = system.clone();
            let slots = slots.clone();
            let plain = std::mem::take(links);
            let guard = Arc::new(Mutex::new(Guard { system, slots, links: plain, undos, count: 0, last: None }));
            links.extend((0..len).map(|link| Box::new(Guarded(guard.clone(), link)) as Box<dyn Link>));
            self.guard = Some(guard);
        }
    }

    /// From now on, a panic unwinds out of [`work`](Self::work).
    pub(crate) fn unguard(&mut self) {
        self.forget_undo();
        if let Some(guard) = self.guard.take() {
            self.machine.links = std::mem::take(&mut lock(&guard).links);
        }
    }

    /// Frees the logs. Each state is copied anew before its next signal.
    pub(crate) fn forget_undo(&mut self) {
        if let Some(Guard { slots, undos, .. }) = self.guard.as_deref().map(lock).as_deref_mut() {
            let logged = undos.iter_mut().flat_map(|undo| undo.log.drain(..));
            discard(slots, &mut self.machine.owner, logged.map(|(_, signal)| signal));
        }
    }

    /// How many signals were set aside, and the error of the last. `None` if none was since the last call.
    pub(crate) fn take_set_aside(&self) -> Option<(u64, Error)> {
        let mut guard = lock(self.guard.as_ref()?);
        Some((guard.count, guard.last.take()?))
    }

    /// After a panic in [`work`](Self::work), drops the run that has panicked and all after it. Those before it can
    /// still finish: it has touched nothing that they need. Returns false if no run has panicked.
    pub(crate) fn cut_at_panic(&mut self) -> bool {
        let Some(position) = self.advancing.take() else { return false };
        self.runs.truncate(position);
        self.len = self.runs.iter().map(|admitted| admitted.runs.len()).sum();
        true
    }
}
