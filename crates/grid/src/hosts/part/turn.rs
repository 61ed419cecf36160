//! One turn of work, and how many runs it admits.

use super::Part;
use crate::hosts::items::{LENGTH_BYTES, error_at};
#[cfg(feature = "sabotage")]
use crate::hosts::sabotage::Sabotage;
use crate::schema::UNHANDLED;

/// How many runs may be under way. At a million per second, that covers a round trip of four milliseconds.
const RUNS_MAX: usize = 4_096;

/// How many bytes the runs under way may make, if they are like the last ones. Their number starts at one and doubles.
const RUN_BYTES_MAX: usize = 4 << 20;

/// If links are slow, the runs under way must be done after so many turns. A move and a snapshot wait for them.
const TURNS_MAX: usize = 16;

impl Part {
    /// Takes answers and calls, and runs them.
    pub(super) fn turn(&mut self, is_late: impl Fn() -> bool) {
        let mut bytes: usize = self.callees.iter_mut().map(|callee| callee.answer(&self.items, &mut self.stage)).sum();
        let mut signals = Vec::new();
        for _ in 0..self.room() {
            if !self.upstream.has_item() {
                break;
            }
            bytes += self.upstream.read_with(|call, contacts| {
                self.poison.calls.extend_from_slice(call);
                self.items.read(&mut self.stage.machine, contacts, &call[LENGTH_BYTES..], &mut signals);
            });
            let problem = "a signal has come for an input that this build does not have";
            let unknown = || error_at(&mut self.stage.machine, UNHANDLED as u32, problem.into());
            let signal = signals.drain(..).next().unwrap_or_else(unknown);
            self.stage.admit(signal);
        }
        if bytes == 0 && !self.is_cut_short {
            return;
        }
        #[cfg(feature = "sabotage")]
        let is_late = || is_late() || Sabotage::Hurries.is_on();
        let gone_on = self.stage.work(is_late);
        self.is_cut_short = gone_on.is_some();
        for call in self.stage.take_calls() {
            let callee = self.callees.iter_mut().find(|it| it.subsystem == call.system);
            bytes += callee.expect("only callees are detached").call(&self.items, &mut self.stage.machine, call);
        }
        let before = self.stage.len();
        self.stage.take_finished(|machine, outputs| bytes += self.upstream.write(&self.items, machine, outputs));
        self.forget_finished(before - self.stage.len(), bytes);
        if let finished @ 1.. = before - self.stage.len() {
            // It grows only while it is used, or the first burst after a quiet time would be let in at once.
            let grown = (self.runs_max + finished).min(2 * before).max(self.runs_max);
            self.runs_max = (RUN_BYTES_MAX * finished / bytes).min(grown).clamp(1, RUNS_MAX);
        }
        if let Some(runs) = gone_on {
            // By half at most, because a turn is also late if the thread was kept waiting.
            self.runs_max = (TURNS_MAX * runs).clamp(self.runs_max / 2, self.runs_max);
        }
        self.saves.bytes += bytes;
    }

    /// How many more runs it admits now.
    pub(super) fn room(&self) -> usize {
        let is_held = self.is_leaving || self.is_snapshot_due() || self.is_far_ahead() || self.poison.panic.is_some();
        let has_room = self.upstream.has_room() && self.callers().all(|caller| caller.channel.has_room());
        if has_room && !is_held { self.runs_max.saturating_sub(self.stage.len()).min(self.replay_room()) } else { 0 }
    }
}
