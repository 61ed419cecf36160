//! What a member does besides routing: it follows the view and its lease, asks for reports, and sends notices.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{Instant, sleep, sleep_until};
use tracing::debug;

use super::lapse::Lapse;
use super::messages::{DIRECTORY, Directory, Handover, HandoverRequest};
use super::{Host, Spawn};
use crate::backoff::Backoff;
use crate::cluster::membership::{Member, Membership, Standing, View};
use crate::delivery::Delivery;
use crate::lock;
use crate::remote::{Name, Packet};
use crate::send_error::SendError;
use crate::stall::Period;
use crate::system::Task;

/// How long before the end of its lease a member begins to stop its actors, as a fraction of the lease. With many that
/// takes a while.
const HEAD_START_DIVISOR: u32 = 8;
/// How long a request for a report may take before it is repeated.
const REPORT_TIMEOUT: Duration = Duration::from_millis(500);
/// The pauses before a request is repeated. The other member mostly needs just one read of the view.
const BACKOFF: Backoff = Backoff::from_millis(5, 160);
/// How long notices are gathered before they are sent.
const NOTICE_PAUSE: Duration = Duration::from_millis(10);
/// How often busy actors are checked for hangs.
const SWEEP_PAUSE: Duration = Duration::from_millis(250);

impl Host {
    /// Starts to host these kinds. It goes on until the task is dropped.
    pub(in crate::cluster) fn open(self: &Arc<Self>, membership: Membership, kinds: BTreeMap<String, Spawn>) -> Task {
        lock(&self.state).kinds = kinds;
        // At once, so that the first message finds a view.
        let standing = early(&membership.standing().borrow(), &membership);
        self.take_in(&standing, membership.lease(), &mut Lapse::default());
        let host = self.clone();
        let duties = async move {
            tokio::join!(biased; host.follow_standing(&membership), host.catch_up(&membership), host.send_notices(), host.sweep(&membership));
        };
        self.remote.spawn_lasting_task(duties).into()
    }

    async fn follow_standing(self: &Arc<Self>, membership: &Membership) {
        let settle = || Task::from(self.remote.spawn_lasting_task(self.clone().settle()));
        let mut standings = membership.standing();
        let mut _settling = settle();
        let mut lapse = Lapse::default();
        let lease = membership.lease();
        loop {
            let standing = early(&standings.borrow_and_update(), membership);
            // Read first: if the lease ends in between, the loop comes round again.
            let has_lease = standing.has_lease();
            if self.take_in(&standing, lease, &mut lapse) {
                _settling = settle();
            }
            let half_head_start = lease / HEAD_START_DIVISOR / 2;
            let due = match has_lease {
                true => Some(standing.lease_until),
                false => {
                    let kill_at = membership.uncontested_until() - half_head_start;
                    lapse.advance(self, standing.lease_until + half_head_start, kill_at)
                }
            };
            tokio::select! {
                biased;
                Ok(()) = standings.changed() => {}
                () = sleep_until(due.unwrap_or(standing.lease_until)), if due.is_some() => {}
                else => return,
            }
        }
    }

    /// Returns whether the view is new.
    fn take_in(self: &Arc<Self>, standing: &Standing, lease: Duration, lapse: &mut Lapse) -> bool {
        let mut state = lock(&self.state);
        let now = Instant::now();
        let lapsed = state.table.has_lapsed(standing, now).then(|| state.table.dismiss_all());
        let was_evicted = !state.table.is_for(&standing.me);
        let is_new = !state.table.is_current(standing);
        let evicted = if is_new { evicted_nodes(&state.table.homes().view, &standing.view) } else { Vec::new() };
        let moving = if is_new { state.table.enter(standing, lease, now) } else { Vec::new() };
        let is_renewed = state.table.renew(standing.lease_until, now);
        drop(state);
        match lapsed {
            Some(actors) => lapse.begin(self, actors),
            None => lapse.end(self),
        }
        if was_evicted {
            lapse.kill(self);
        }
        self.move_out(moving);
        self.give_up_on(evicted, lease);
        if is_new || is_renewed {
            self.changed.send_replace(());
        }
        self.read_at.send_replace(standing.lease_until.checked_sub(lease - lease / HEAD_START_DIVISOR));
        is_new
    }

    /// Fails this member's asks that evicted members still have after a lease. One that has lost its provider never
    /// learns of its eviction, and would hold them for the whole hold time-out.
    ///
    /// The lease lets a member that does learn of it pass them on, and covers those that others forward to it late. It
    /// costs the asker nothing, since the actors can't start elsewhere any sooner.
    fn give_up_on(self: &Arc<Self>, evicted: Vec<String>, lease: Duration) {
        if evicted.is_empty() {
            return;
        }
        let host = self.clone();
        self.remote.system().spawn_task(async move {
            sleep(lease).await;
            let view = lock(&host.state).table.homes().view.clone();
            let is_out = |node: &&String| view.natives().all(|member| member.node != **node);
            evicted.iter().filter(is_out).for_each(|node| host.remote.fail_asks_routed_to(node));
        });
    }

    /// Collects the reports for the current view, and waits for the leases of the evicted.
    async fn settle(self: Arc<Self>) {
        let requests: Vec<_> = {
            let table = &lock(&self.state).table;
            table.awaited().into_iter().map(|member| (table.handover_request(&member), member.node)).collect()
        };
        join_all(requests.into_iter().map(|(request, node)| self.fetch_report(request, node))).await;
        let quiet_at = lock(&self.state).table.quiet_at();
        if Instant::now() < quiet_at {
            sleep_until(quiet_at).await;
        }
        lock(&self.state).table.tidy(Instant::now());
        self.changed.send_replace(());
    }

    async fn fetch_report(&self, mut request: HandoverRequest, node: String) {
        let directory = self.remote.urgent_address(&node, DIRECTORY);
        let mut backoff = BACKOFF;
        loop {
            match directory.ask(|reply| Directory::Handover(request.clone(), reply)).timeout(REPORT_TIMEOUT).await {
                Ok(Handover::Page(page)) => {
                    let next = page.next;
                    lock(&self.state).table.learn(&request, page, Instant::now());
                    self.has_notices.notify_one();
                    let Some(next) = next else { return };
                    request.offset = next;
                    continue;
                }
                Ok(Handover::OtherView(number)) if number > request.view.0 => self.is_behind.notify_one(),
                Ok(Handover::OtherView(_)) => {}
                Err(error) => debug!(node, %error, "a member has not reported its virtual actors yet"),
            }
            sleep(backoff.fail()).await;
        }
    }

    async fn sweep(&self, membership: &Membership) {
        loop {
            sleep(SWEEP_PAUSE).await;
            self.kill_what_hangs(SWEEP_PAUSE);
            self.transfers.expire();
            if self.is_waiting_out_outage(membership) {
                // Until well after the next sweep.
                lock(&self.state).held.outage_until = Some(Instant::now() + 2 * SWEEP_PAUSE);
            }
        }
    }

    /// Whether this member has no lease, but nobody can have replaced it, and it has not begun to leave.
    fn is_waiting_out_outage(&self, membership: &Membership) -> bool {
        let has_lease = early(&membership.standing().borrow(), membership).has_lease();
        !has_lease && Instant::now() < membership.uncontested_until() && lock(&self.losses).is_none()
    }

    async fn catch_up(&self, membership: &Membership) {
        loop {
            self.is_behind.notified().await;
            membership.refresh();
            sleep(BACKOFF.min).await;
        }
    }

    async fn send_notices(&self) {
        loop {
            self.has_notices.notified().await;
            sleep(NOTICE_PAUSE).await;
            let all = lock(&self.state).table.take_notices();
            for (node, notices) in all.into_iter().filter(|(node, _)| !self.remote.is_down(node)) {
                let _ = self.remote.urgent_address(node, DIRECTORY).try_tell(Directory::Notices(notices));
            }
        }
    }

    /// Whether a request of this member for the actor is still waiting, or may be what the actor works on.
    pub(in crate::cluster) async fn is_busy(&self, name: &Name) -> bool {
        if self.is_busy_here(name) {
            return true;
        }
        let Some(node) = self.remote.holder_of_request_for(name) else { return false };
        let directory = self.remote.urgent_address(node, DIRECTORY);
        directory.ask(|reply| Directory::IsBusy(name.clone(), reply)).await.unwrap_or(false)
    }

    /// The node that has this member's requests for the actor, or else is most likely to.
    pub(in crate::cluster) fn holder(&self, name: &Name) -> Option<Name> {
        if self.remote.system().lookup(name).is_some() {
            return Some(self.remote.node().clone());
        }
        let known = self.remote.holder_of_request_for(name).or_else(|| self.last_way(name));
        known.or_else(|| self.home(name).map(|member| member.node.into()))
    }

    pub(in crate::cluster) fn last_stall(&self, name: &Name) -> Option<Period> {
        let state = lock(&self.state);
        let actor = state.table.hosted().get(name).map(|it| &it.actor);
        if state.lacking_journal.contains(name) || actor.is_some_and(|it| it.starts_with_journal()) {
            return Some(Period::until_now());
        }
        actor?.stall().last()
    }

    fn is_busy_here(&self, name: &Name) -> bool {
        let state = lock(&self.state);
        let is_working = state.table.hosted().get(name).is_some_and(|it| it.actor.is_working());
        is_working || state.table.has_backlog(name) || state.held.has_any_for(name)
    }

    /// Handles a message from another member's directory.
    pub(super) fn hear(self: &Arc<Self>, packet: Packet) -> Delivery {
        match self.remote.decode(packet).map(|envelope| envelope.message) {
            Ok(Directory::Handover(request, reply)) => {
                let report = lock(&self.state).table.report(&request, Instant::now());
                if matches!(report, Handover::OtherView(number) if number < request.view.0) {
                    self.is_behind.notify_one();
                }
                reply.send(report);
            }
            Ok(Directory::Notices(notices)) => {
                let superseded = lock(&self.state).table.take_in(notices);
                self.move_out(superseded);
            }
            Ok(Directory::Stage { transfer, offset, bytes, reply }) => {
                reply.send(self.transfers.stage(transfer, offset, &bytes))
            }
            Ok(Directory::Commit { transfer, offer, reply }) => {
                reply.send(
                    self.transfers.commit(transfer, &offer.entry.0, |packets| self.take_backlog(&offer, packets)),
                );
            }
            Ok(Directory::Kill(name, reply)) => reply.send(self.kill_here(&name)),
            Ok(Directory::IsBusy(name, reply)) => reply.send(self.is_busy_here(&name)),
            Err(_) => return Delivery::done(Err(SendError::Undecodable)),
        }
        Delivery::done(Ok(()))
    }
}

/// The nodes of the members of `old` that `new` has evicted.
fn evicted_nodes(old: &View, new: &View) -> Vec<String> {
    let is_evicted = |member: &&Member| new.eviction(&member.id).is_some();
    old.natives().filter(is_evicted).map(|member| member.node.clone()).collect()
}

/// The standing, with a lease that ends early enough to stop the actors in time.
fn early(standing: &Standing, membership: &Membership) -> Standing {
    let lease_until = standing.lease_until.checked_sub(membership.lease() / HEAD_START_DIVISOR);
    Standing { lease_until: lease_until.unwrap_or(standing.lease_until), ..standing.clone() }
}
