//! One turn of work, and how many runs it admits.

use super::Part;
use super::replay::has_side_effects;
use crate::deployment::Layout;
use crate::engine::{Call, Outgoing, Piece, Row};
use crate::hosts::callee::Callee;
use crate::hosts::items::{self, Extent, LENGTH_BYTES, each_item, error_at};
#[cfg(feature = "sabotage")]
use crate::hosts::sabotage::Sabotage;
use crate::schema::UNHANDLED;
use crate::system::StaticSystem;

/// How many runs may be under way. At a million per second, that covers a round trip of four milliseconds.
const RUNS_MAX: usize = 4_096;

/// How many if most are in waves. A turn looks at each single run that waits, but only once at a wave.
const RUNS_IN_WAVES_MAX: usize = 8 * RUNS_MAX;

/// How many bytes the runs under way may make, if they are like the last ones. Their number starts at one and doubles.
const RUN_BYTES_MAX: usize = 4 << 20;

/// If links are slow, the runs under way must be done after so many turns. A move and a snapshot wait for them.
const TURNS_MAX: usize = 16;

/// How many runs may begin as one wave. With 64 key groups, each still gets a lane that is worth its cost.
const WAVE_LEN_MAX: usize = 4_096;

/// A wave would have side effects for the signals after a panic, and its calls can't be dealt out by their keys.
pub(super) fn suits_waves(system: &StaticSystem, layout: &Layout, subsystem: usize) -> bool {
    let mut inputs = layout.callees(subsystem).flat_map(|callee| layout.inputs(callee));
    !has_side_effects(system, layout, subsystem) && !inputs.any(|input| system.0.code.codecs.keys.contains_key(&input))
}

impl Part {
    /// Takes answers and calls, and runs them.
    pub(super) fn turn(&mut self, is_late: impl Fn() -> bool) {
        let mut bytes: usize = self.callees.iter_mut().map(|callee| callee.answer(&self.items, &mut self.stage)).sum();
        bytes += self.admit();
        if bytes == 0 && !self.is_cut_short {
            return;
        }
        #[cfg(feature = "sabotage")]
        let is_late = || is_late() || Sabotage::Hurries.is_on();
        let gone_on = self.stage.work(is_late);
        self.is_cut_short = gone_on.is_some();
        let before = self.stage.len();
        let bound = if self.stage.is_mostly_waves() { RUNS_IN_WAVES_MAX } else { RUNS_MAX };
        bytes += self.write_calls() + self.write_answers();
        self.take_samples();
        self.forget_finished(before - self.stage.len(), bytes);
        if let finished @ 1.. = before - self.stage.len() {
            // It grows only while it is used, or the first burst after a quiet time would be let in at once.
            let grown = (self.runs_max + finished).min(2 * before).max(self.runs_max);
            self.runs_max = (RUN_BYTES_MAX * finished / bytes).min(grown).clamp(1, bound);
            self.wave_len_max = WAVE_LEN_MAX.min(self.wave_len_max + finished);
        }
        if let Some(runs) = gone_on {
            // By half at most, because a turn is also late if the thread was kept waiting.
            self.runs_max = (TURNS_MAX * runs).clamp(self.runs_max / 2, self.runs_max);
            self.wave_len_max = self.wave_len_max.min(runs / 2);
        }
        self.saves.bytes += bytes;
    }

    /// Begins a run for each call that there is room for. Returns their size.
    fn admit(&mut self) -> usize {
        let has_waves = self.suits_waves && !self.sets_poison_aside() && !self.callees.iter().any(Callee::is_spread);
        let wave_len_max = if has_waves { self.wave_len_max } else { 0 };
        let mut room = self.room();
        let mut size = 0;
        while room > 0 && self.upstream.has_item() {
            let (items, calls) =
                match self.upstream.unpack(&self.items, &mut self.stage.machine, wave_len_max.min(room)) {
                    Some((inputs, packed)) => {
                        self.stage.admit_wave(inputs);
                        (packed.len(), items::Piece::Packed(packed))
                    }
                    None => self.admit_items(room, wave_len_max),
                };
            size += self.upstream.consume(Extent { items, bytes: calls.size() });
            self.poison.calls.push_back((items, calls));
            room -= items;
        }
        size
    }

    /// Begins a run for each of the next calls, which stay unread. Returns how many, and those calls.
    fn admit_items(&mut self, room: usize, wave_len_max: usize) -> (usize, items::Piece) {
        let calls = self.upstream.unread(room);
        let contacts = self.upstream.their_contacts();
        let mut count = 0;
        let mut rest = &*calls;
        let mut signals = Vec::new();
        while let Some(call) = each_item(rest).next().filter(|_| count < room) {
            let machine = &mut self.stage.machine;
            if let Some((inputs, row)) = self.items.read_row(machine, contacts, rest, wave_len_max.min(room - count)) {
                self.stage.admit_wave(inputs);
                (count, rest) = (count + row.items, &rest[row.bytes..]);
                continue;
            }
            self.items.read(machine, contacts, &call[LENGTH_BYTES..], &mut signals);
            let problem = "a signal has come for an input that this build does not have";
            let signal =
                signals.drain(..).next().unwrap_or_else(|| error_at(machine, UNHANDLED as u32, problem.into()));
            self.stage.admit(signal);
            (count, rest) = (count + 1, &rest[call.len()..]);
        }
        (count, items::Piece::Items(calls[..calls.len() - rest.len()].to_vec().into()))
    }

    /// Returns their size.
    fn write_calls(&mut self) -> usize {
        let mut bytes = 0;
        self.stage.take_outgoing(|machine, outgoing| {
            let (Outgoing::Call(Call { system, .. }) | Outgoing::Row(Row { system, .. })) = outgoing;
            let callee = self.callees.iter_mut().find(|it| it.subsystem == system).expect("only callees are detached");
            bytes += match outgoing {
                Outgoing::Call(call) => callee.call(&self.items, machine, call),
                Outgoing::Row(row) => callee.call_row(&self.items, machine, row),
            };
        });
        bytes
    }

    /// Returns their size.
    fn write_answers(&mut self) -> usize {
        let mut bytes = 0;
        loop {
            self.stage.take_finished(|machine, outputs| bytes += self.upstream.write(&self.items, machine, outputs));
            let Some(Piece { runs, outputs }) = self.stage.take_finished_wave() else { return bytes };
            bytes += self.upstream.write_list(&self.items, &mut self.stage.machine, runs, outputs);
        }
    }

    /// How many more runs it admits now.
    pub(super) fn room(&self) -> usize {
        let is_held = self.is_leaving || self.is_snapshot_due() || self.is_far_ahead() || self.poison.panic.is_some();
        let has_room = self.upstream.has_room() && self.callers().all(|caller| caller.channel.has_room());
        if has_room && !is_held { self.runs_max.saturating_sub(self.stage.len()).min(self.replay_room()) } else { 0 }
    }
}
