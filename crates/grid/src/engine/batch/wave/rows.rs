//! The calls of [staged waves](super::staged), and their answers so far. A *row* is a lane of calls to one input.

use std::mem;

use super::Origins;
use crate::engine::Machine;
use crate::engine::batch::List;
use crate::lane::Lane;

/// Calls that a detached system must run in their order.
pub(crate) struct Row {
    pub(crate) number: u32,
    pub(crate) system: usize,
    /// Tagged with their positions.
    pub(crate) calls: Lane,
}

/// The rows that have been made and not yet ended, by number.
#[derive(Default)]
pub(in crate::engine) struct Rows {
    open: Vec<Answers>,
    free: Vec<u32>,
    /// Those that the stage has not taken yet.
    pub(in crate::engine) new: Vec<Row>,
}

#[derive(Default)]
struct Answers {
    input: u32,
    /// The wave's tag for each call.
    tags: Vec<u32>,
    origins: Origins,
    /// How many calls have been answered.
    count: usize,
    outputs: List,
    /// Whether an answer may have had several signals.
    has_ties: bool,
}

impl Rows {
    /// Returns the number of the new row.
    pub(super) fn call(&mut self, system: usize, mut calls: Lane, origins: &Origins) -> u32 {
        let number = self.free.pop().unwrap_or_else(|| {
            self.open.push(Answers::default());
            self.open.len() as u32 - 1
        });
        let positions = (0..calls.len() as u32).collect();
        let input = calls.contact;
        let tags = mem::replace(&mut calls.tags, positions);
        self.open[number as usize] = Answers { input, tags, origins: origins.clone(), ..Answers::default() };
        self.new.push(Row { number, system, calls });
        number
    }

    /// Takes the next `count` answers of a row. Their signals are sorted, and their tags count the answers from 0.
    pub(in crate::engine) fn answer(&mut self, machine: &mut Machine, row: u32, count: usize, mut outputs: List) {
        let answers = &mut self.open[row as usize];
        let tags = &answers.tags[answers.count..];
        let repeats = |lane: &Lane| lane.tags.windows(2).fold(false, |any, pair| any | (pair[0] == pair[1]));
        answers.has_ties |= outputs.lanes().len() > 1 || outputs.lanes().iter().any(repeats);
        outputs.retag(|position| tags[position as usize]);
        // Such a run ends after this tick, and its error depends only on its first signals.
        let run = answers.origins.run(tags[0]);
        if answers.signals_since(run) > machine.system.0.limits.signals_max {
            outputs = outputs.split_off(machine, answers.origins.first_tag(run + 1));
        }
        answers.outputs.append(machine, outputs);
        answers.count += count;
    }

    pub(super) fn input(&self, row: u32) -> u32 {
        self.open[row as usize].input
    }

    pub(super) fn has_ties(&self, row: u32) -> bool {
        self.open[row as usize].has_ties
    }

    /// The tag of the first call without an answer.
    pub(super) fn first_unanswered(&self, row: u32) -> Option<u32> {
        let Answers { tags, count, .. } = &self.open[row as usize];
        tags.get(*count).copied()
    }

    /// Takes the answers with lower tags.
    pub(super) fn take_before(&mut self, machine: &mut Machine, row: u32, tag: u32) -> List {
        let outputs = &mut self.open[row as usize].outputs;
        let later = outputs.split_off(machine, tag);
        mem::replace(outputs, later)
    }

    /// Takes the last answers of a row that has them all.
    pub(super) fn end(&mut self, row: u32) -> List {
        self.free.push(row);
        mem::take(&mut self.open[row as usize]).outputs
    }
}

impl Answers {
    fn signals_since(&self, run: u32) -> usize {
        let first = self.origins.first_tag(run);
        self.outputs.lanes().iter().map(|lane| lane.len() - lane.tags.partition_point(|tag| *tag < first)).sum()
    }
}
