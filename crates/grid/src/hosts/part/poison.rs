//! What a subsystem does after a panic: it answers the calls before that signal, and takes no more.
//! After an [overflow](crate::engine::Machine::overflow) it sends and stores nothing, so a new start has all the signals.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};

use super::Part;
use crate::deployment::{OnPoison, TroubleKind};
use crate::flow::panic_text;
use crate::hosts::items::{LENGTH_BYTES, Piece, each_item};
use crate::hosts::troubles::Problem;

/// After so many bytes of calls and answers, the signals that are kept to undo a link are dropped.
const UNDO_BYTES_MAX: usize = 8 << 20;

/// For how many ticks a subsystem stays after a panic, so that its last answers arrive.
const LINGER_TICKS: u32 = 3;

#[derive(Default)]
pub(super) struct Poison {
    policy: OnPoison,
    /// The calls of the runs under way, to name the one that panics: how many were admitted together, and their items.
    pub(super) calls: VecDeque<(usize, Piece)>,
    /// How many of the first of those have finished.
    finished: usize,
    undo_bytes: usize,
    pub(super) panic: Option<Panic>,
}

pub(super) struct Panic {
    pub(super) problem: Problem,
    /// Otherwise it came from a key, a codec or an overflow, and no run can go on.
    is_from_link: bool,
    pub(super) ticks: u32,
}

impl Part {
    pub(super) fn set_poison_policy(&mut self, policy: OnPoison) {
        self.poison.policy = policy;
        if self.sets_poison_aside() { self.stage.guard(&self.states.values) } else { self.stage.unguard() }
    }

    pub(super) fn sets_poison_aside(&self) -> bool {
        self.poison.policy == OnPoison::SetAside
    }

    /// A [`turn`](Self::turn) that does not unwind.
    pub(super) fn careful_turn(&mut self, is_late: impl Fn() -> bool) {
        if self.sets_poison_aside() {
            self.stage.guard(&self.states.values);
        }
        let outcome = catch_unwind(AssertUnwindSafe(|| self.turn(is_late)));
        if let Some(overflow) = self.stage.machine.overflow.take() {
            self.poison.panic = Some(Panic { problem: self.poison_problem(&overflow), is_from_link: false, ticks: 0 });
            return;
        }
        let Err(panic) = outcome else { return };
        let is_from_link = self.stage.cut_at_panic();
        let source = if is_from_link { "a link" } else { "a key function or a codec" };
        let mut problem = self.poison_problem(&format!("{source} has panicked: {}", panic_text(&*panic)));
        problem.signal = is_from_link.then(|| self.show_call(self.stage.len())).flatten();
        self.poison.panic = Some(Panic { problem, is_from_link, ticks: 0 });
        self.is_cut_short = is_from_link;
    }

    fn poison_problem(&self, cause: &str) -> Problem {
        let loss = if self.can_start_again() { "" } else { " (without snapshots, a new start loses its states)" };
        Problem::new(TroubleKind::Poison, format!("{cause}{loss}"))
    }

    fn show_call(&mut self, position: usize) -> Option<String> {
        let calls = Vec::from_iter(self.poison.calls.iter().map(|(_, piece)| piece.items()));
        let call = calls.iter().flat_map(|items| each_item(items)).nth(self.poison.finished + position)?;
        let machine = &mut self.stage.machine;
        let mut made = Vec::new();
        self.items.read(machine, self.upstream.their_contacts(), &call[LENGTH_BYTES..], &mut made);
        let signal = made.pop()?;
        Some(format!("{} = {}", self.layout.schema().contacts[signal.contact as usize].path, machine.show(signal)))
    }

    /// Drops what was kept in case of a panic, after a turn in which so many runs have finished.
    pub(super) fn forget_finished(&mut self, runs: usize, bytes: usize) {
        let Poison { calls, finished, undo_bytes, .. } = &mut self.poison;
        *finished += runs;
        while let Some((count, _)) = calls.pop_front_if(|(count, _)| count <= finished) {
            *finished -= count;
        }
        *undo_bytes += bytes;
        if *undo_bytes > UNDO_BYTES_MAX {
            *undo_bytes = 0;
            self.stage.forget_undo();
        }
    }

    /// Whether it must neither run nor send anything.
    pub(super) fn is_halted(&self) -> bool {
        self.recovery.divergence.is_some() || self.poison.panic.as_ref().is_some_and(|it| !it.is_from_link)
    }

    /// Whether a new start would lose and double nothing.
    pub(in crate::hosts) fn can_start_again(&self) -> bool {
        self.is_plain_function || (self.saves.every_ticks.is_some() && !self.saves.is_required)
    }

    /// Whether it has panicked, and a new start would go on with initial states. That must not look like a cure.
    pub(in crate::hosts) fn is_beyond_repair(&self) -> bool {
        self.poison.panic.is_some() && !self.can_start_again()
    }

    /// The panic, once it is time to try that signal again in a new start.
    pub(in crate::hosts) fn reason_to_end(&self) -> Option<Problem> {
        let panic = self.poison.panic.as_ref().filter(|it| it.ticks >= LINGER_TICKS)?;
        (self.can_start_again() && (self.is_idle() || self.is_halted())).then(|| panic.problem.clone())
    }

    /// A notice, if signals were set aside since the last call.
    pub(in crate::hosts) fn take_set_aside(&self) -> Option<Problem> {
        let (count, last) = self.stage.take_set_aside()?;
        Some(Problem::new(TroubleKind::SetAside, format!("{count} set aside since it started; the last at {last}")))
    }
}
