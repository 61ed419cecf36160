//! What a member does besides routing: it follows the view and its lease, asks for reports, and sends notices.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tracing::{debug, warn};

use super::messages::{DIRECTORY, Directory, Handover, HandoverRequest};
use super::{Host, Inlet, Spawn};
use crate::cluster::membership::{Member, Membership, Standing, View};
use crate::delivery::{Delivery, SendError};
use crate::lock;
use crate::pid::Pid;
use crate::remote::Packet;
use crate::system::Task;

/// How long before the end of its lease a member begins to kill its actors, as a fraction of the lease. With many that
/// takes a while.
const HEAD_START_DIVISOR: u32 = 8;
/// How long a request for a report may take before it is repeated.
const REPORT_TIMEOUT: Duration = Duration::from_millis(500);
/// The first pause before a request is repeated. The other member mostly needs just one read of the view.
const RETRY_PAUSE_MIN: Duration = Duration::from_millis(5);
const RETRY_PAUSE_MAX: Duration = Duration::from_millis(160);
/// How long notices are gathered before they are sent.
const NOTICE_PAUSE: Duration = Duration::from_millis(10);
/// How often a member that is leaving looks whether its work is done.
const DRAIN_PAUSE: Duration = Duration::from_millis(10);

impl Host {
    /// Starts to host these kinds. It goes on until the task is dropped.
    pub(in crate::cluster) fn open(self: &Arc<Self>, membership: Membership, kinds: BTreeMap<String, Spawn>) -> Task {
        lock(&self.state).kinds = kinds;
        // At once, so that the first message finds a view.
        let standing = early(&membership.standing().borrow(), &membership);
        self.take_in(&standing, membership.lease());
        let host = self.clone();
        let duties = async move {
            tokio::join!(biased; host.follow_standing(&membership), host.catch_up(&membership), host.send_notices());
        };
        self.remote.spawn_lasting_task(duties).into()
    }

    async fn follow_standing(self: &Arc<Self>, membership: &Membership) {
        let settle = || Task::from(self.remote.spawn_lasting_task(self.clone().settle()));
        let (mut standings, mut _settling) = (membership.standing(), settle());
        loop {
            let standing = early(&standings.borrow_and_update(), membership);
            // Read first: if the lease ends in between, the loop comes round again.
            let has_lease = standing.has_lease();
            if self.take_in(&standing, membership.lease()) {
                _settling = settle();
            }
            tokio::select! {
                biased;
                Ok(()) = standings.changed() => {}
                () = sleep_until(standing.lease_until), if has_lease => {}
                else => return,
            }
        }
    }

    /// Returns whether the view is new.
    fn take_in(self: &Arc<Self>, standing: &Standing, lease: Duration) -> bool {
        let (mut state, now) = (lock(&self.state), Instant::now());
        let lapsed = if state.table.has_lapsed(standing, now) { state.table.dismiss_all() } else { Vec::new() };
        let is_new = !state.table.is_current(standing);
        let evicted = if is_new { evicted_nodes(&state.table.homes().view, &standing.view) } else { Vec::new() };
        let moving = if is_new { state.table.enter(standing, lease, now) } else { Vec::new() };
        let is_renewed = state.table.renew(standing.lease_until, now);
        drop(state);
        if !lapsed.is_empty() {
            warn!(activations = lapsed.len(), "this member has lost its lease, and kills its virtual actors");
            lapsed.iter().for_each(|actor| actor.pid().kill());
        }
        self.move_out(&moving);
        self.give_up_on(evicted, lease);
        if is_new || is_renewed {
            self.changed.send_replace(());
        }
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

    /// Poisons actors that have to move, and kills those that take too long.
    fn move_out(&self, actors: &[Arc<dyn Inlet>]) {
        if actors.is_empty() {
            return;
        }
        let (pids, patience) = (Vec::from_iter(actors.iter().map(|it| it.pid())), self.limits.handover_timeout);
        pids.iter().for_each(Pid::poison);
        self.remote.system().spawn_task(async move {
            let ended = async {
                for pid in &pids {
                    pid.terminated().await;
                }
            };
            if timeout(patience, ended).await.is_err() {
                warn!("virtual actors that have to move did not stop within {patience:?}, and are killed");
                pids.iter().for_each(Pid::kill);
            }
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
        let (directory, mut pause) = (self.remote.urgent_address(&node, DIRECTORY), RETRY_PAUSE_MIN);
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
            sleep(pause).await;
            pause = RETRY_PAUSE_MAX.min(pause * 2);
        }
    }

    async fn catch_up(&self, membership: &Membership) {
        loop {
            self.is_behind.notified().await;
            membership.refresh();
            sleep(RETRY_PAUSE_MIN).await;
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

    /// Handles a message from another member's directory.
    pub(super) fn hear(&self, packet: Packet) -> Delivery {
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
                self.move_out(&superseded);
            }
            Err(_) => return Delivery::done(Err(SendError::Undecodable)),
        }
        Delivery::done(Ok(()))
    }

    /// Waits until this member is no home any more, and its activations have ended.
    pub(in crate::cluster) async fn emptied(&self) {
        self.until(|state| state.table.is_retired() && state.table.hosted().is_empty()).await;
    }

    /// Waits until no message is held, here or in the queues of the connections.
    pub(in crate::cluster) async fn flushed(&self) {
        let is_queued = || self.remote.peers().iter().any(|peer| peer.queued_bytes + peer.parked_bytes > 0);
        while is_queued() || !lock(&self.state).held.is_empty() {
            sleep(DRAIN_PAUSE).await;
        }
    }

    async fn until(&self, holds: fn(&super::State) -> bool) {
        while !holds(&lock(&self.state)) {
            sleep(DRAIN_PAUSE).await;
        }
    }

    /// Kills what still runs, waits for its end, and hosts nothing from now on.
    pub(in crate::cluster) async fn close(&self) {
        let (_kinds, rest) = {
            let mut state = lock(&self.state);
            (std::mem::take(&mut state.kinds), state.table.dismiss_all())
        };
        rest.iter().for_each(|actor| actor.pid().kill());
        self.until(|state| state.table.hosted().is_empty()).await;
    }

    /// Refuses from now on all messages that it would have to hold.
    pub(in crate::cluster) fn stop_holding(&self) {
        lock(&self.state).is_closed = true;
        self.changed.send_replace(());
    }
}

/// The nodes of the members of `old` that `new` has evicted.
fn evicted_nodes(old: &View, new: &View) -> Vec<String> {
    let is_evicted = |member: &&Member| new.eviction(&member.id).is_some();
    old.natives().filter(is_evicted).map(|member| member.node.clone()).collect()
}

/// The standing, with a lease that ends early enough to kill the actors in time.
fn early(standing: &Standing, membership: &Membership) -> Standing {
    let lease_until = standing.lease_until.checked_sub(membership.lease() / HEAD_START_DIVISOR);
    Standing { lease_until: lease_until.unwrap_or(standing.lease_until), ..standing.clone() }
}
