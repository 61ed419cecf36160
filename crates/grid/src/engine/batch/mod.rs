//! Many runs in step with each other, so that a link handles the signals of all of them in one call.
//!
//! A [`Batch`] gives the results of running its inputs one after the other. It begins as one [`Wave`], which takes all
//! its runs through tick 0, then all through tick 1, and so on. Five things keep that from being observable:
//!
//! - **Order.** Each signal has a tag, by which a [`List`] restores the order of the reference.
//! - **States.** A wave takes a tick only if the [`Plan`](crate::system::Plan) proves that each state in it is used by one
//!   link, and never again by these runs. So that link gets all uses of the state, in their order.
//! - **Effects.** A wave calls a `for_each` only if its runs have nothing else left to do.
//! - **Limits.** A wave takes no tick in which a run exceeds one.
//! - **Memory.** When a link has made enough, the wave splits, and its later runs wait for the earlier ones to finish.
//!
//! A wave that can't take its next tick becomes a [`Spill`], whose runs finish one by one from where they are. So nested
//! runs and the errors of limits have only one implementation.

mod job;
mod list;
mod spill;
mod wave;

use std::ops::Range;

pub(crate) use self::list::List;
use self::spill::Spill;
use self::wave::Wave;
#[cfg(feature = "hosts")]
pub(crate) use self::wave::rows::Row;
#[cfg(feature = "hosts")]
pub(super) use self::wave::{
    rows::Rows,
    staged::{Context, Fragment, StagedWave},
};
use super::Machine;
use super::lanes::Payload;
use crate::lane::Lane;

/// How many calls between hosts are decoded together.
#[cfg(feature = "hosts")]
pub(crate) const BATCH_LEN: usize = 256;

/// Fewer inputs are faster one by one.
pub(crate) const BATCH_LEN_MIN: usize = 12;

/// How many signals a link makes before the later runs have to wait.
const PIECE_LEN: usize = 1_024;

/// Runs that begin on one input of a system, numbered from 0. No system within that may be detached.
#[derive(Default)]
pub(crate) struct Batch {
    /// Each has a range of the runs. The earliest is the last.
    parts: Vec<Part>,
}

enum Part {
    Wave(Wave),
    Spill(Spill),
    Finished(Piece),
    Panicked(Panic),
}

/// Runs that have finished.
pub(crate) struct Piece {
    pub(crate) runs: Range<u32>,
    /// Sorted, and tagged with the numbers of their runs.
    pub(crate) outputs: List,
}

/// A run that a panic has ended.
pub(crate) struct Panic {
    pub(crate) run: u32,
    pub(crate) payload: Payload,
}

impl Batch {
    /// The tags of `inputs` must count from 0.
    pub(crate) fn new(machine: &mut Machine, system: usize, inputs: Lane) -> Self {
        Self { parts: vec![Part::Wave(Wave::new(machine, system, inputs))] }
    }

    /// Finishes some more runs, in their order. A panic ends the batch.
    pub(crate) fn advance(&mut self, machine: &mut Machine) -> Option<Result<Piece, Panic>> {
        loop {
            match self.parts.pop()? {
                Part::Wave(wave) => wave.advance(machine, self),
                Part::Spill(spill) => spill.advance(machine, self),
                Part::Finished(piece) => return Some(Ok(piece)),
                Part::Panicked(panic) => return Some(Err(panic)),
            }
        }
    }

    /// How many signals wait in it.
    fn width(&self) -> usize {
        let width = |part: &Part| match part {
            Part::Wave(wave) => wave.width(),
            Part::Spill(spill) => spill.width(),
            Part::Finished(piece) => piece.outputs.len(),
            Part::Panicked(_) => 0,
        };
        self.parts.iter().map(width).sum()
    }
}
