//! How a member leaves, and how it knows whether anything was lost on the way.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::homes::{is_child, is_users, kind_in, shown};
use super::ways::{FLUSH, Lane};
use super::{ACTIVATE, FIRING, Host, LeaveGuard, State};
use crate::cluster::membership::{Membership, MembershipError};
use crate::remote::{POISON, PeerEvent};
use crate::{DeadLetter, SendError, Subscription, lock};

/// How often a member that is leaving looks whether its work is done.
const DRAIN_PAUSE: Duration = Duration::from_millis(10);
/// How long a message may take from an actor that has ended to its successor's member, as a fraction of the lease.
const PASSING_ON_DIVISOR: u32 = 8;
/// How many ways it flushes at a time.
const FLUSHES_MAX: usize = 1_024;
/// How often it waits for late messages. A member that goes on sending them for so long has lost its provider.
const ROUNDS_MAX: usize = 10;

#[derive(Default)]
pub(super) struct Losses {
    count: usize,
    first: Option<String>,
}

impl Host {
    /// The outcome is that of the membership. Ask for the [losses](Self::losses) too.
    pub(in crate::cluster) async fn leave(self: &Arc<Self>, membership: &Membership) -> Result<(), MembershipError> {
        let _counting = self.count_losses();
        let began = Instant::now();
        let begun = self.begin_leave(membership).await;
        if begun.is_ok() {
            self.until(|state| state.table.is_retired() && state.table.hosted().is_empty()).await;
            while_shrinking(self.limits.hold_timeout, || lock(&self.state).table.backlogs()).await;
            drop(timeout_at(began + self.leave_hang_timeout(), self.leave_guards.closed()).await);
        } else {
            self.work_off(|_| true).await;
        }
        // Nothing may run once the view lacks this member: the others don't wait for its lease.
        self.close().await;
        self.pass_on_late_messages(membership.lease() / 2).await;
        let left = membership.leave().await;
        self.stop_holding();
        drop(timeout(self.limits.hold_timeout, self.until(|state| state.held.is_empty())).await);
        begun.and(left)
    }

    /// The last host of a kind first takes over from those that leave with it, and works off all their messages. Until
    /// then the actors can still be activated, and reach each other.
    async fn begin_leave(&self, membership: &Membership) -> Result<(), MembershipError> {
        let mut drained = Vec::new();
        // While it works off one kind, it may become the last host of another.
        loop {
            membership.offer_to_leave(&drained).await?;
            let me = membership.me();
            if me.is_leaving {
                return Ok(());
            }
            let view = membership.view();
            drained = me.kinds.iter().filter(|kind| !view.has_heir(&me, kind)).cloned().collect();
            if view.natives().any(|member| member.is_leaving && !member.kinds.is_empty()) {
                self.take_over(membership).await;
            }
            self.work_off(|kind| drained.iter().any(|it| it == kind)).await;
        }
    }

    /// Waits until the members that are leaving run none of this one's actors, and have passed on their messages.
    async fn take_over(&self, membership: &Membership) {
        let missing = || {
            let table = &lock(&self.state).table;
            usize::from(table.homes().view.number < membership.view().number) + table.awaited_from_leavers()
        };
        while_shrinking(self.leave_hang_timeout(), missing).await;
        sleep(membership.lease() / PASSING_ON_DIVISOR).await;
    }

    pub(in crate::cluster) fn delay_leave(&self) -> LeaveGuard {
        self.leave_guards.subscribe()
    }

    /// For a member whose node has shut down. Its actors may use the rest of its lease.
    pub(in crate::cluster) async fn expire(&self) {
        lock(&self.losses).get_or_insert_default();
        self.until(|state| state.table.hosted().is_empty()).await;
        self.close().await;
        self.stop_holding();
    }

    async fn work_off(&self, is_wanted: impl Fn(&str) -> bool) {
        let work = || {
            // A shutdown has waited for the mailboxes already, but can't see these.
            if self.remote.system().is_shutting_down() {
                let state = lock(&self.state);
                return state.table.backlogs() + state.held.bytes();
            }
            let busy = lock(&self.busy).clone();
            let loads = busy.iter().filter(|it| is_wanted(kind_in(&it.pid().name()))).map(|it| it.load());
            let messages: usize = loads.map(|it| it.messages + usize::from(it.is_open && !it.is_idle)).sum();
            let backlogs = lock(&self.state).table.backlogs();
            messages + backlogs + usize::from(self.has_waiting_messages())
        };
        // For what is on the wire.
        sleep(DRAIN_PAUSE).await;
        // Actors that pass messages on make progress without a fall in the total. But so does endless traffic.
        let mut level_for = Duration::ZERO;
        while level_for < self.leave_hang_timeout() {
            let dispatched = lock(&self.state).dispatched;
            if while_shrinking(self.limits.handover_timeout, &work).await || lock(&self.state).dispatched == dispatched
            {
                return;
            }
            level_for += self.limits.handover_timeout.max(DRAIN_PAUSE);
        }
    }

    /// Whether messages have arrived that are not in a mailbox yet.
    pub(super) fn has_waiting_messages(&self) -> bool {
        self.remote.peers().iter().any(|peer| peer.parked_bytes > 0) || !lock(&self.state).held.is_empty()
    }

    /// Kills what still runs, gives up the backlogs, and hosts nothing from now on.
    async fn close(&self) {
        let (_kinds, rest) = {
            let mut state = lock(&self.state);
            (std::mem::take(&mut state.kinds), state.table.dismiss_all())
        };
        rest.iter().for_each(|actor| self.interrupt(&**actor, "it could not be handed over"));
        self.changed.send_replace(());
        self.until(|state| state.table.hosted().is_empty() && state.table.backlogs() == 0).await;
    }

    /// Ends when all that was passed on is in a mailbox, and no more has come for the time `quiet`.
    async fn pass_on_late_messages(&self, quiet: Duration) {
        let is_relayed = |lane: &Lane| lane.hops > 0;
        for _ in 0..ROUNDS_MAX {
            self.flush_all(is_relayed).await;
            sleep(quiet).await;
            if !while_shrinking(self.limits.hold_timeout, || self.queued_bytes()).await {
                self.flush_all(|_| true).await;
            }
            let state = lock(&self.state);
            if state.held.is_empty() && state.ways.lanes(is_relayed).is_empty() {
                return;
            }
        }
        self.note_loss(1, format_args!("messages were still passing through"));
    }

    async fn flush_all(&self, is_wanted: impl Fn(&Lane) -> bool) {
        let lanes = lock(&self.state).ways.lanes(is_wanted);
        stream::iter(lanes).for_each_concurrent(FLUSHES_MAX, |lane| async move { self.flush(&lane).await }).await;
    }

    fn queued_bytes(&self) -> usize {
        let in_connections: usize = self.remote.peers().iter().map(|peer| peer.queued_bytes + peer.parked_bytes).sum();
        in_connections + lock(&self.state).held.bytes()
    }

    /// Refuses from now on all messages that would have to wait for a view.
    fn stop_holding(&self) {
        lock(&self.state).is_closed = true;
        self.changed.send_replace(());
        // They hold the cluster.
        let _ended = std::mem::take(&mut *lock(&self.busy));
    }

    async fn until(&self, holds: fn(&State) -> bool) {
        while !holds(&lock(&self.state)) {
            sleep(DRAIN_PAUSE).await;
        }
    }

    /// Starts the count. The subscriptions add what is lost outside the host: by mailboxes and connections.
    fn count_losses(self: &Arc<Self>) -> [Subscription; 2] {
        lock(&self.losses).get_or_insert_default();
        let events = self.remote.system().events();
        let since = lock(&self.state).ways.clock;
        let host = self.clone();
        let mailboxes = events.subscribe(move |letter: &DeadLetter| {
            let is_ours = is_child(&letter.target) || (letter.is_decoded && is_users(&letter.target));
            if is_ours && letter.reason == SendError::Stopped {
                host.note_dead_letter(&letter.target, &letter.message_type, letter.reason);
            }
        });
        let host = self.clone();
        let connections = events.subscribe(move |event: &PeerEvent| {
            let (PeerEvent::Lost { node, .. } | PeerEvent::Unreachable { node, .. }) = event else { return };
            let state = lock(&host.state);
            // One that is leaving too answers for what it has taken.
            if let Some(name) = state.ways.unconfirmed(node, since).filter(|_| state.table.homes().stays(node)) {
                host.note_loss(1, format_args!("the connection to {node} broke with messages for {}", shown(&name)));
            }
        });
        [mailboxes, connections]
    }

    pub(super) fn note_dead_letter(&self, name: &str, type_name: &str, reason: SendError) {
        if ![ACTIVATE, FIRING, FLUSH, POISON].contains(&type_name) {
            self.note_loss(1, format_args!("{} for {}: {reason}", type_name.escape_debug(), shown(name)));
        }
    }

    /// It counts only once the member has begun to leave.
    pub(super) fn note_loss(&self, count: usize, what: fmt::Arguments<'_>) {
        if count > 0
            && let Some(losses) = &mut *lock(&self.losses)
        {
            losses.count += count;
            losses.first.get_or_insert_with(|| what.to_string());
        }
    }

    pub(in crate::cluster) fn losses(&self) -> Result<(), MembershipError> {
        let Some(Losses { count, first: Some(first) }) = &*lock(&self.losses) else { return Ok(()) };
        Err(MembershipError::Lost { node: self.remote.node().to_string(), count: *count, first: first.clone() })
    }
}

/// Waits until `amount` is 0. False if it has not gone down within `period`.
async fn while_shrinking(period: Duration, amount: impl Fn() -> usize) -> bool {
    loop {
        let before = amount();
        let gone = async {
            while amount() > 0 {
                sleep(DRAIN_PAUSE).await;
            }
        };
        if timeout(period, gone).await.is_ok() {
            return true;
        }
        if amount() >= before {
            return false;
        }
    }
}
