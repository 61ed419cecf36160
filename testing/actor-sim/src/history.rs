//! All that happens in a run, in order. The properties see nothing else.

use std::fmt;
use std::sync::Mutex;
use std::time::Duration;

use quorate_actor::{AskError, Epoch, SendError};
use tokio::time::Instant;

use crate::lock;

/// One life of a machine, from a start to a crash or an exit.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ProcessId {
    pub(crate) machine: usize,
    pub(crate) life: u32,
}

impl fmt::Debug for ProcessId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "m{}.{}", self.machine, self.life)
    }
}

/// One virtual actor.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Identity {
    pub(crate) kind: &'static str,
    pub(crate) number: u8,
}

impl fmt::Debug for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.kind, self.number)
    }
}

/// One activation of a virtual actor.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Instance {
    pub(crate) identity: Identity,
    pub(crate) process: ProcessId,
    pub(crate) epoch: Epoch,
}

impl fmt::Debug for Instance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} on {:?} with epoch {}", self.identity, self.process, self.epoch)
    }
}

/// One message that adds to a counter. No client sends the same one twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Call {
    pub(crate) number: u64,
    pub(crate) from: ProcessId,
    pub(crate) to: Identity,
}

/// Something that has happened.
#[derive(Clone, Debug)]
pub(crate) enum Event {
    /// A process has started.
    Started { process: ProcessId, is_support: bool },
    /// A process has crashed or exited.
    Ended(ProcessId),
    /// A process no longer runs its tasks.
    Frozen(ProcessId),
    /// It runs them again.
    Thawed(ProcessId),
    /// A process could not join, or could not leave.
    GaveUp(ProcessId, String),
    /// A process, which is now the member `me`, has adopted a view with the members of these ids.
    Saw { process: ProcessId, me: String, number: u64, epoch: u64, members: Vec<String> },
    /// An activation has started.
    Activated(Instance),
    /// Its state was dropped.
    Deactivated(Instance),
    /// The journal has let it open its stream.
    Opened(Instance),
    /// The journal has stored the call with this number, at this position of the stream.
    Stored { by: Instance, call: u64, position: u64 },
    /// A handler has begun with the call that has this number.
    Began { by: Instance, call: u64 },
    /// A process has reported a dead letter for a handler that did not finish.
    Interrupted(ProcessId),
    /// A tell has returned.
    Told(Call, Result<(), SendError>),
    /// An ask has returned, with the position at which it was stored.
    Asked(Call, Result<u64, AskError>),
    /// All faults were mended long ago, and this is still wrong.
    Unrecovered(String),
}

/// An event, and when it happened, counted from the start of the run.
pub(crate) type Entry = (Duration, Event);

pub(crate) struct History {
    started: Instant,
    entries: Mutex<Vec<Entry>>,
}

impl History {
    pub(crate) fn new() -> Self {
        Self { started: Instant::now(), entries: Mutex::default() }
    }

    /// The time since the start of the run.
    pub(crate) fn now(&self) -> Duration {
        self.started.elapsed()
    }

    pub(crate) fn record(&self, event: Event) {
        tracing::debug!("{event:?}");
        lock(&self.entries).push((self.now(), event));
    }

    pub(crate) fn take(&self) -> Vec<Entry> {
        std::mem::take(&mut lock(&self.entries))
    }
}
