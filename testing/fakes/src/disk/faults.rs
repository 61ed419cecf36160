//! Faults injected on purpose, and operations held up.

use std::io;
use std::path::Path;
use std::sync::{Arc, Condvar, Mutex};

use quorate_base::panics::OrAbort as _;

/// An operation on a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Operation {
    /// Opens an existing file.
    Open,
    /// Creates a file, or empties one.
    Create,
    Rename,
    Remove,
    List,
    CreateDirectory,
    SyncDirectory,
    Lock,
    Read,
    Write,
    SetLength,
    Reserve,
    Length,
    Sync,
}

impl Operation {
    /// Whether the operation changes what is on the disk, or how much of it is durable.
    pub(super) fn is_change(self) -> bool {
        use Operation::*;
        matches!(self, Create | Rename | Remove | SyncDirectory | Write | SetLength | Reserve | Sync)
    }
}

/// Called before each operation with the path by which the file was opened. No lock is held, so the hook may count,
/// wait, or make the operation fail.
pub type Hook = Arc<dyn Fn(Operation, &Path) -> io::Result<()> + Send + Sync>;

/// Blocks threads for as long as it is closed.
#[derive(Default)]
pub struct Gate {
    state: Mutex<GateState>,
    changed: Condvar,
}

#[derive(Default)]
struct GateState {
    closed: bool,
    /// How many threads are blocked.
    held: usize,
    /// How many may pass although the gate is closed.
    passes: usize,
}

impl Gate {
    /// Operations block from now on.
    pub fn close(&self) {
        self.state.lock().or_abort().closed = true;
    }

    /// Lets all blocked operations continue.
    pub fn open(&self) {
        self.state.lock().or_abort().closed = false;
        self.changed.notify_all();
    }

    /// Lets one operation pass: one that is blocked, or else the next to come.
    pub fn let_one_pass(&self) {
        self.state.lock().or_abort().passes += 1;
        self.changed.notify_all();
    }

    /// Waits until an operation is blocked.
    pub fn await_held(&self) {
        let mut state = self.state.lock().or_abort();
        while state.held == 0 {
            state = self.changed.wait(state).or_abort();
        }
    }

    /// Waits while the gate is closed.
    pub fn pass(&self) {
        let mut state = self.state.lock().or_abort();
        state.held += 1;
        self.changed.notify_all();
        while state.closed && state.passes == 0 {
            state = self.changed.wait(state).or_abort();
        }
        state.held -= 1;
        state.passes = state.passes.saturating_sub(1);
    }
}
