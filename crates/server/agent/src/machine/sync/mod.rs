//! What the catalog doesn't know yet, in two queues that take turns: *dirty* checks, which are to be written, and the
//! *backlog* of services to write or remove and checks to remove.
//!
//! Every change of an entry adds it to one of them immediately. In addition, all entries are compared with the catalog, at
//! regular intervals and whenever this node changes there. After such a change the agent only writes what
//! is missing or different. Entries that it doesn't know are removed by the regular comparisons alone, so entries
//! written to the catalog directly stay there as long as with Consul.
//!
//! If the catalog can't be reached, everything stays there and is retried after a pause that doubles. A write of
//! several entries that is refused, or too large, is retried entry by entry, so one of them can't hold up the others.
//!
//! `steps` takes writes from the queues, and `outcomes` handles their results.

mod outcomes;
mod steps;

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_base::Backoff;
use quorate_state::{Check, Deregistration, Index, Node, Registration, Secret};

use super::backlog::Backlog;
use super::*;

const BACKOFF: Backoff = Backoff::from_millis(500, 30_000);

/// How many consecutive failures (about 15 s) trigger a warning.
const FAILURES_BEFORE_WARNING: u32 = 6;

/// Up to this many members in the pool, all entries are compared at the usual interval. Each doubling adds one
/// interval, as in Consul, to reduce the load per agent on a large cluster's servers.
const MEMBERS_AT_USUAL_INTERVAL: usize = 128;

/// The catalog's part of the machine.
#[derive(Default)]
pub(super) struct SyncState {
    /// Whether the node's own information is to be written: its id, addresses and metadata.
    pub(super) is_node_dirty: bool,
    /// Whether the catalog has had this node's own information since the start.
    is_node_known: bool,
    /// How many members the pool had at the last comparison.
    pub(super) members: usize,
    pub(super) backlog: Backlog<Entry>,
    pub(super) dirty_checks: BTreeSet<Id>,
    /// The order of the dirty checks. One that waits for its service drops out, and is written with that.
    statuses: Backlog<Id>,
    /// Whether the next write is from `statuses`.
    is_turn_of_statuses: bool,
    /// Checks that the catalog may have under a service that they have left.
    pub(super) moved_checks: BTreeSet<Id>,
    /// Services whose last write was denied.
    pub(super) denied_services: BTreeSet<Id>,
    /// Denied services that the catalog has in an earlier version. Their checks are written without them, so that a
    /// failure still gets through.
    pub(super) outdated_services: BTreeSet<Id>,
    /// Services that can't be written, and whose entry in the catalog misleads: it is that of a different service,
    /// address or tag, or lacks a check that fails. It is removed first, which the agent's own token may do.
    pub(super) displacing: BTreeSet<Id>,
    /// How many comparisons in a row have found something to repair.
    pub(super) repairs: u32,
    /// Entries that the catalog can't have, because they are new and were never sent. Removing one needs no write.
    unsent: BTreeSet<Entry>,
    /// Dirty checks where only the output has changed. Writing them is not worth a line in the log.
    output_only: BTreeSet<Id>,
    /// The checks that the catalog removes with a service, by service, until it has done so. If the service comes back
    /// before then, they must be removed one by one.
    removed_with: BTreeMap<Id, BTreeSet<Id>>,
    /// The tokens of entries that are gone, until the catalog has removed them.
    pub(super) former_tokens: BTreeMap<Entry, Secret>,
    /// What was in a write that was refused, and is sent alone now.
    isolated: BTreeMap<Entry, Isolation>,
    /// Why the last write of the node's own information was rejected, if it was.
    pub(super) node_rejection: Option<Rejection>,
    /// The entries whose last write was rejected.
    rejections: BTreeMap<Entry, Rejection>,
    /// The comparison that is due.
    due: Option<Extent>,
    /// How many writes or comparisons in a row have failed.
    pub(super) failures: u32,
    /// Whether a pause after a failure is under way.
    is_pausing: bool,
    /// Whether aliases are being evaluated.
    pub(super) is_evaluating: bool,
}

/// An entry of this node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Entry {
    Service(Id),
    Check(Id),
}

impl Entry {
    /// The entry that a write removes.
    pub(super) fn removed_by(what: &Deregistration) -> Self {
        match &*what.service_id {
            "" => Self::Check(what.check_id.as_str().into()),
            id => Self::Service(id.into()),
        }
    }
}

/// Why an entry is sent alone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Isolation {
    /// It was in a write that was refused, perhaps because of a different entry.
    Suspected,
    /// It was refused by itself.
    Refused,
}

/// Why the catalog did not take a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rejection {
    /// The token lacks a permission.
    Denied,
    /// The catalog refused what it contains.
    Refused,
}

/// The scope of a comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Extent {
    /// Writes what is missing or different in the catalog.
    Repair,
    /// Also removes what the agent does not know.
    All,
}

/// What the catalog has about this node.
#[derive(Clone, Debug, Default)]
pub struct NodeView {
    /// The index of the last change to any of it.
    pub index: Index,
    /// How many members the pool has, this one included.
    pub members: usize,
    /// Whether the servers ignore a write that changes only the type, interval or time-out of a check, as Consul's do.
    pub ignores_methods: bool,
    /// Whether the entries don't fit into a message. The view then has none of them.
    pub is_too_large: bool,
    /// The node, if it is registered.
    pub node: Option<Arc<Node>>,
    pub services: Vec<Arc<Service>>,
    pub checks: Vec<Arc<Check>>,
}

/// One write to the catalog.
#[derive(Clone, Debug, PartialEq)]
pub enum Step {
    /// Writes the node's own information; or a service, or checks, or both.
    Register(Box<Registration>),
    /// Removes a service with its checks, or a check.
    Deregister(Deregistration),
}

/// The outcome of a write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The catalog has it.
    Applied,
    /// The catalog refused it, or it is too large, and a retry would end the same way. A single entry is left alone
    /// until it changes or until the next full comparison.
    Refused(String),
    /// The token lacks a right. The entry is left alone until it changes or until the next comparison of any kind.
    Denied(String),
    /// The catalog could not be reached, or may not have applied it.
    Failed(String),
}

impl Machine {
    pub(super) fn service_is_dirty(&mut self, id: &Id) {
        self.sync.backlog.push(Entry::Service(id.clone()));
        self.emit(Effect::Sync);
    }

    pub(super) fn check_is_dirty(&mut self, id: &Id) {
        self.sync.output_only.remove(id);
        self.sync.add_dirty_check(id.clone());
        self.emit(Effect::Sync);
    }

    /// The output of a check has changed, but not its status.
    pub(super) fn output_is_dirty(&mut self, id: &Id) {
        if self.sync.add_dirty_check(id.clone()) {
            self.sync.output_only.insert(id.clone());
        }
        self.emit(Effect::Sync);
    }

    pub(super) fn full_sync_is_due(&mut self, now: u64) {
        let interval = ms(self.settings.full_sync_interval) * intervals(self.sync.members);
        let next = now.saturating_add(interval).saturating_add(self.random.below(interval));
        self.timers.set(Timer::FullSync, next);
        self.compare_soon(Extent::All);
    }

    /// Why the catalog lacks the last write of this node or of one of its entries, if it has rejected one.
    pub fn rejection(&self) -> Option<Rejection> {
        self.sync.node_rejection.or(self.sync.rejections.values().next().copied())
    }

    /// Whether the last write or comparison failed, and will be retried.
    pub fn is_retrying(&self) -> bool {
        self.sync.failures > 0
    }

    /// Asks for a comparison.
    pub fn compare_soon(&mut self, extent: Extent) {
        self.sync.due = self.sync.due.max(Some(extent));
        self.emit(Effect::Sync);
    }

    pub(super) fn retry_is_due(&mut self) {
        self.sync.is_pausing = false;
        self.emit(Effect::Sync);
    }

    /// The comparison to make now, if one is due and no pause is under way.
    pub fn take_comparison(&mut self) -> Option<Extent> {
        if self.sync.is_pausing { None } else { self.sync.due.take() }
    }

    /// The catalog could not be read.
    pub fn comparison_failed(&mut self, now: u64, extent: Extent, reason: &str) {
        self.sync.due = self.sync.due.max(Some(extent));
        self.pause(now, reason);
    }

    fn pause(&mut self, now: u64, reason: &str) {
        if !self.sync.is_pausing {
            let pause = BACKOFF.after(self.sync.failures).as_millis() as u64;
            self.sync.failures = self.sync.failures.saturating_add(1);
            if self.sync.failures == FAILURES_BEFORE_WARNING {
                tracing::warn!(
                    reason,
                    "the catalog can't be reached; changes of services and checks are kept and retried until it can"
                );
            }
            self.sync.is_pausing = true;
            let at = now + pause / 2 + self.random.below(pause / 2);
            self.timers.set(Timer::SyncRetry, at);
        }
    }

    /// An entry is new. If its removal is still waiting, the catalog has the old one.
    pub(super) fn entry_is_new(&mut self, entry: Entry) {
        if self.sync.backlog.remove(&entry).is_some() {
            match entry {
                Entry::Service(id) => self.release_checks(&id),
                Entry::Check(id) => drop(self.sync.moved_checks.insert(id)),
            }
        } else if self.has_compared {
            self.sync.unsent.insert(entry);
        }
    }

    /// An entry is gone. Returns whether the catalog may have it, and so has to remove it.
    pub(super) fn entry_is_gone(&mut self, entry: Entry, token: &Secret) -> bool {
        self.sync.isolated.remove(&entry);
        self.sync.rejections.remove(&entry);
        if let Entry::Service(id) = &entry {
            self.sync.denied_services.remove(id);
            self.sync.outdated_services.remove(id);
            self.sync.displacing.remove(id);
        }
        let has_moved = matches!(&entry, Entry::Check(id) if self.sync.moved_checks.contains(id));
        if self.sync.unsent.remove(&entry) && !has_moved {
            self.sync.backlog.remove(&entry);
            return false;
        }
        self.keep_former_token(entry.clone(), token);
        self.sync.backlog.push(entry);
        self.emit(Effect::Sync);
        true
    }

    /// The catalog removes this check with its service.
    pub(super) fn check_goes_with(&mut self, service: &Id, check: Id) {
        self.sync.backlog.remove(&Entry::Check(check.clone()));
        self.sync.former_tokens.remove(&Entry::Check(check.clone()));
        self.sync.removed_with.entry(service.clone()).or_default().insert(check);
    }

    /// A service is back before the catalog has removed it, so its old checks must be removed one by one.
    fn release_checks(&mut self, service: &Id) {
        for check in self.sync.removed_with.remove(service).unwrap_or_default() {
            if self.checks.contains_key(&check) {
                self.sync.moved_checks.insert(check);
            } else {
                self.sync.backlog.push(Entry::Check(check));
            }
        }
    }

    /// A check was removed or replaced.
    pub(super) fn forget_check(&mut self, id: &Id) {
        self.sync.dirty_checks.remove(id);
        self.sync.statuses.remove(id);
        self.sync.output_only.remove(id);
        self.sync.isolated.remove(&Entry::Check(id.clone()));
        self.sync.rejections.remove(&Entry::Check(id.clone()));
    }
}

impl SyncState {
    /// Returns false if the check is dirty already.
    pub(super) fn add_dirty_check(&mut self, id: Id) -> bool {
        self.statuses.push(id.clone());
        self.dirty_checks.insert(id)
    }

    /// A full comparison has queued all that differs, so the other entries are current.
    pub(super) fn forget_settled_rejections(&mut self) {
        self.rejections.retain(|entry, _| {
            self.backlog.contains(entry) || matches!(entry, Entry::Check(id) if self.dirty_checks.contains(id))
        });
    }

    fn is_sent_alone(&self, entry: Entry) -> bool {
        self.isolated.contains_key(&entry)
    }

    /// Whether the catalog refused this entry by itself.
    pub(super) fn is_refused(&self, entry: Entry) -> bool {
        self.isolated.get(&entry) == Some(&Isolation::Refused)
    }

    pub(super) fn has_rejections(&self) -> bool {
        !self.rejections.is_empty()
    }

    /// Whether the last write of this check was denied, and no other is waiting.
    pub(super) fn is_denied(&self, check: &Id) -> bool {
        self.rejections.get(&Entry::Check(check.clone())) == Some(&Rejection::Denied)
            && !self.dirty_checks.contains(check)
    }

    /// The catalog has this node's own information. Programs wait for this line of Consul's, even if a server has
    /// written it.
    pub(super) fn node_is_known(&mut self) {
        if !std::mem::replace(&mut self.is_node_known, true) {
            tracing::info!("Synced node info");
        }
    }
}

/// Whether a registration writes the node's own information. The others leave that alone.
fn is_of_node(registration: &Registration) -> bool {
    !registration.skip_node_update
}

/// How many of the usual intervals there are between comparisons of all entries.
fn intervals(members: usize) -> u64 {
    1 + u64::from(members.div_ceil(MEMBERS_AT_USUAL_INTERVAL).max(1).next_power_of_two().ilog2())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_entries_are_compared_less_often_in_a_larger_cluster() {
        let cases = [(0, 1), (1, 1), (128, 1), (129, 2), (256, 2), (257, 3), (1_000, 4), (10_000, 8)];
        assert_eq!(cases.map(|(members, _)| (members, intervals(members))), cases);
    }
}
