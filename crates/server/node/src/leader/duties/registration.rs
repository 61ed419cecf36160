//! Keeps the leader's own entry in the catalog.

use std::time::Duration;

use quorate_state::{Check, Node, Operation, Registration, Service, Stamp, State, Topic};
use tracing::{info, warn};

use super::{Leader, interval, touched};
use crate::store::watch::Watch;

/// How often the leader checks its own entry in the catalog even if nothing changed there; the same interval as in
/// Consul.
const RECONCILE_INTERVAL: Duration = Duration::from_secs(60);
/// How long to collect changes to its own node before checking. A check costs little, but health checks may change all
/// the time.
const REPAIR_DELAY: Duration = Duration::from_millis(200);

/// Registers the leader, and does it again whenever part of its entry is lost.
pub(super) async fn run(leader: Leader) {
    let mut registrations = leader.state.registration.subscribe();
    let mut own_entries = watch_own_entries(&leader);
    // Whether such a change has already scheduled the next check. Further ones don't delay it.
    let mut is_touched = false;
    let mut reconcile = interval(RECONCILE_INTERVAL);
    loop {
        tokio::select! {
            () = touched(&mut own_entries), if !is_touched => {
                is_touched = true;
                reconcile.reset_after(REPAIR_DELAY);
                continue;
            }
            _ = reconcile.tick() => is_touched = false,
            // The sender lives as long as the handle, so this is never an error.
            Ok(()) = registrations.changed() => {}
        }
        register(&leader).await;
    }
}

/// A watch on everything that [`register`] checks. If the watch limit is reached, the periodic checks are the fallback.
fn watch_own_entries(leader: &Leader) -> Option<Watch> {
    let name = &leader.state.registration().node.name;
    leader.store.watch(&[Topic::node(name), Topic::node_checks(name)]).ok()
}

/// Writes the leader's own entry unless it is already up to date.
async fn register(leader: &Leader) {
    let wanted = leader.state.registration();
    if is_registered(&leader.store.snapshot(), &wanted) {
        return;
    }
    take_over_name(leader, &wanted.node).await;
    match leader.propose(&Operation::Register(Box::new((*wanted).clone()))).await {
        Ok(quorate_state::Response::Refused(refusal)) => warn!(%refusal, "the registration of this server was refused"),
        Ok(_) => info!(node = wanted.node.name, "registered this server"),
        Err(error) => warn!(%error, "registering this server failed; it will be retried in a minute"),
    }
}

/// A restored snapshot may contain an entry with this server's name but the id of the server that it came from, and the
/// catalog reserves the name of a healthy node for its id. The name now belongs to this server, so the entry loses its
/// old id. Its services and sessions stay.
async fn take_over_name(leader: &Leader, own: &Node) {
    let old = leader.store.snapshot().node(&own.name).cloned();
    let Some(old) = old.filter(|old| !old.id.is_empty() && old.id != own.id) else { return };
    info!(node = own.name, old_id = old.id, "taking over the entry of an earlier server of this name");
    let node = Node { id: String::new(), ..(*old).clone() };
    let registration = Registration { node, skip_node_update: false, service: None, checks: Vec::new() };
    if let Err(error) = leader.propose(&Operation::Register(Box::new(registration))).await {
        warn!(%error, "the entry could not be taken over; the next attempt is in a minute");
    }
}

/// Whether the catalog already contains everything in a registration.
fn is_registered(state: &State, wanted: &Registration) -> bool {
    let name = &wanted.node.name;
    let node = state.node(name).is_some_and(|node| Node { stamp: Stamp::default(), ..(**node).clone() } == wanted.node);
    let service = wanted.service.as_ref().is_none_or(|wanted| {
        state
            .service_on(name, &wanted.id)
            .is_some_and(|service| Service { stamp: Stamp::default(), ..(**service).clone() } == *wanted)
    });
    let same_check = |wanted: &Check, present: &Check| present.name == wanted.name && present.status == wanted.status;
    let checks = wanted
        .checks
        .iter()
        .all(|check| state.check(name, &check.id).is_some_and(|present| same_check(check, present)));
    node && service && checks
}
