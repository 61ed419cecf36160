//! What must hold after each step, with one file per property.
//!
//! A property looks at what the servers report and at their internal state. It remembers whatever it needs. When it is
//! violated, its message says enough to know where to look.

mod acknowledged_writes;
mod applied_states;
mod committed_entries;
mod complaints;
mod feed;
mod formats;
mod lock_delays;
mod lock_holders;
mod log_matching;
mod one_leader;
mod only_forwards;
mod progress;
mod quiet_disks;
mod quiet_minority;
mod watches;

use quorate_consensus::{Entry, LogId};
use quorate_node::Inside;
use quorate_protocol::{NodeId, Status};
use tokio::time::Instant;

pub(crate) use self::lock_delays::note_new_leader;
use crate::clients::Accounts;
use crate::machine::EndedServer;

/// The observable state after a step.
pub struct View<'a> {
    /// The running servers.
    pub servers: &'a [ServerView],
    /// The servers that have crashed or stopped, once for each time.
    pub ended: &'a [EndedServer],
    /// When a fault last began or ended.
    pub disturbed: Instant,
    /// Whether a server's disk hangs.
    pub has_hung_disk: bool,
    /// Whether all disks are slow, and nothing else is wrong.
    pub are_only_disks_slow: bool,
    /// What the clients know.
    pub accounts: &'a Accounts,
    /// Whether the run is over: all faults are repaired, no client writes, and every server has applied everything.
    pub settled: bool,
}

/// A server after a step.
pub struct ServerView {
    /// How many times its machine was started.
    pub life: u64,
    /// How often its disk was replaced with an older copy.
    pub rewinds: u64,
    /// Whether it runs on such a copy, and has not caught up yet.
    pub lacks_its_past: bool,
    /// Whether the machine is cut off from all other running servers.
    pub is_cut_off: bool,
    /// What it reports about itself.
    pub status: Status,
    /// Its internals: its vote, its state, and its log from the last entry that was committed after the previous step.
    pub inside: Inside,
}

impl ServerView {
    pub fn id(&self) -> NodeId {
        self.status.id
    }

    /// Whether its log has an entry, or had it before that was replaced by a snapshot.
    pub fn has(&self, id: LogId) -> bool {
        self.status.progress.committed >= Some(id) || self.inside.entries.iter().any(|entry| entry.id == id)
    }

    /// The entries that it knows to be committed since the previous step.
    pub fn newly_committed(&self) -> impl Iterator<Item = &Entry> {
        // While it installs a snapshot, its log may still have entries that the snapshot replaces.
        let committed =
            self.status.progress.committed.filter(|id| self.inside.entries.iter().any(|entry| entry.id == *id));
        self.inside.entries.iter().filter(move |entry| Some(entry.id) <= committed)
    }
}

/// Something that must hold.
pub trait Property {
    /// Returns an error that says what is violated.
    fn check(&mut self, view: &View<'_>) -> Result<(), String>;
}

/// All properties by name.
pub fn all() -> Vec<(&'static str, Box<dyn Property>)> {
    vec![
        ("one-leader", Box::<one_leader::OneLeader>::default()),
        ("only-forwards", Box::<only_forwards::OnlyForwards>::default()),
        ("log-matching", Box::<log_matching::LogMatching>::default()),
        ("committed-entries", Box::<committed_entries::CommittedEntries>::default()),
        ("applied-states", Box::<applied_states::AppliedStates>::default()),
        ("progress", Box::<progress::Progress>::default()),
        ("quiet-minority", Box::<quiet_minority::QuietMinority>::default()),
        ("quiet-disks", Box::<quiet_disks::QuietDisks>::default()),
        ("formats", Box::<formats::Formats>::default()),
        ("acknowledged-writes", Box::<acknowledged_writes::AcknowledgedWrites>::default()),
        ("lock-delays", Box::<lock_delays::LockDelays>::default()),
        ("lock-holders", Box::<lock_holders::LockHolders>::default()),
        ("sessions", Box::new(complaints::Complaints("sessions"))),
        ("indexes", Box::new(complaints::Complaints("indexes"))),
        ("tokens", Box::new(complaints::Complaints("tokens"))),
        ("watches", Box::<watches::Watches>::default()),
        ("feed", Box::<feed::Feed>::default()),
    ]
}
