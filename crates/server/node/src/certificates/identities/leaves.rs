//! An agent's leaves, by datacenter, token, service and DNS names. No two tokens share one, so the servers have checked each.
//!
//! Requests drive the renewals: a leaf that nobody asks for or waits on costs the servers nothing.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_base::panics::OrAbort as _;
use quorate_consensus::BoxFuture;
use quorate_protocol::Refusal;
use quorate_state::{Index, SecretDigest};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::roots::Roots;
use super::signing::{Applicant, new_leaf};
use super::slot::{Leaf, Slot};
use crate::certificates::requester::Requester;

/// The most leaves that an agent keeps. Each takes about 3 KB.
const LEAVES_MAX: usize = 4_096;
/// How long a request waits for a renewal before it gets the old leaf, which is still valid.
const RENEWAL_WAIT: Duration = Duration::from_secs(2);
/// The longest sleep without a look at the wall clock, which may jump.
const SLEEP_MAX: Duration = Duration::from_mins(1);

type Name = (Box<str>, SecretDigest, String, Vec<String>);
type Shared = Arc<watch::Sender<Slot>>;

/// See the module's description.
pub(super) struct Leaves {
    node: Arc<Requester>,
    roots: Arc<Roots>,
    rotation_spread: Duration,
    /// Each with the time of its last use.
    slots: Mutex<BTreeMap<Name, (Shared, Instant)>>,
}

impl Leaves {
    pub(super) fn new(node: Arc<Requester>, roots: Arc<Roots>, rotation_spread: Duration) -> Self {
        Self { node, roots, rotation_spread, slots: Mutex::default() }
    }

    /// The leaf for a caller that doesn't wait. It may not be back soon, so a rotation counts immediately.
    pub(super) async fn current(&self, applicant: &Applicant) -> Result<Arc<Leaf>, Refusal> {
        let slot = self.slot(applicant)?;
        self.renew_if(applicant, &slot, |slot| slot.is_superseded);
        // During an outage, only the first attempt delays anybody.
        _ = timeout(RENEWAL_WAIT, slot.subscribe().wait_for(|slot| !slot.is_signing || slot.failure.is_some())).await;
        self.valid(&slot).await
    }

    /// Waits for a leaf with a different index, or until the wait is `over`.
    pub(super) async fn next(
        &self,
        applicant: &Applicant,
        seen: Index,
        mut over: BoxFuture<'static, ()>,
    ) -> Result<Arc<Leaf>, Refusal> {
        let slot = self.slot(applicant)?;
        let mut roots = self.roots.follow(&applicant.datacenter).await?;
        let mut changes = slot.subscribe();
        loop {
            self.renew_if(applicant, &slot, |_| false);
            let leaf = self.valid(&slot).await?;
            if leaf.index != seen {
                return Ok(leaf);
            }
            let due_ms = Some(slot.borrow()).filter(|slot| !slot.is_signing).map_or(u64::MAX, |slot| slot.due_ms);
            let pause_ms = due_ms.min(leaf.certificate.valid_ms.end).saturating_sub(self.now_ms());
            tokio::select! {
                () = &mut over => return Ok(leaf),
                () = sleep(Duration::from_millis(pause_ms).min(SLEEP_MAX)) => {}
                _ = changes.changed() => {}
                changed = roots.changed() => if changed.is_err() {
                    roots = self.roots.follow(&applicant.datacenter).await?;
                },
            }
        }
    }

    /// The leaf if it is valid, and otherwise the outcome of the last attempt.
    async fn valid(&self, slot: &Shared) -> Result<Arc<Leaf>, Refusal> {
        _ = slot.subscribe().wait_for(|slot| !slot.is_signing || slot.valid(self.now_ms()).is_some()).await;
        let slot = slot.borrow();
        let expired = || Refusal::Failed("the certificate has just expired".to_owned());
        slot.valid(self.now_ms()).ok_or_else(|| slot.failure.clone().unwrap_or_else(expired))
    }

    /// Starts an attempt if one is due or `is_urgent`. It goes on when the request ends, since others may wait for it.
    fn renew_if(&self, applicant: &Applicant, slot: &Shared, is_urgent: fn(&Slot) -> bool) {
        let host = &self.node.local.host;
        let now_ms = self.now_ms();
        let known = self.roots.known(&applicant.datacenter);
        let starts = slot.send_if_modified(|slot| {
            if let Some(known) = &known {
                slot.compare(known, || now_ms + host.random.below(self.rotation_spread.as_millis() as u64 + 1));
            }
            let starts = !slot.is_signing && (slot.due_ms <= now_ms || slot.valid(now_ms).is_none() || is_urgent(slot));
            slot.is_signing |= starts;
            starts
        });
        if starts {
            host.spawn(renew(self.node.clone(), self.roots.clone(), applicant.clone(), slot.clone()));
        }
    }

    /// Drops the idle slots whose token is gone, or that have no valid leaf. The others may be needed in an outage.
    pub(super) fn sweep(&self) {
        let now_ms = self.now_ms();
        self.slots.lock().or_abort().retain(|(_, secret, ..), (slot, _)| {
            let is_valid = slot.borrow().valid(now_ms).is_some();
            Arc::strong_count(slot) > 1 || is_valid && !self.node.acl.has_forgotten(secret)
        });
    }

    /// Finds or adds a slot. To make room, one without a leaf goes first, and then the least recently used.
    fn slot(&self, applicant: &Applicant) -> Result<Shared, Refusal> {
        let name = (
            applicant.datacenter.clone(),
            applicant.caller.digest(),
            applicant.service.clone(),
            applicant.hosts.clone(),
        );
        let mut slots = self.slots.lock().or_abort();
        let now_ms = self.now_ms();
        if slots.len() >= LEAVES_MAX && !slots.contains_key(&name) {
            let idle = slots.iter().filter(|(_, (slot, _))| Arc::strong_count(slot) == 1);
            let evicted = idle.min_by_key(|(_, (slot, used))| (slot.borrow().valid(now_ms).is_some(), *used));
            let full = || Refusal::LinkBusy(format!("{LEAVES_MAX} certificates are in use, which is an agent's limit"));
            let evicted = evicted.ok_or_else(full)?.0.clone();
            slots.remove(&evicted);
        }
        let (slot, used) = slots.entry(name).or_insert_with(|| (Shared::default(), Instant::now()));
        *used = Instant::now();
        Ok(slot.clone())
    }

    fn now_ms(&self) -> u64 {
        self.node.local.host.wall.now_ms()
    }
}

async fn renew(node: Arc<Requester>, roots: Arc<Roots>, applicant: Applicant, slot: Shared) {
    let outcome = new_leaf(&node, &roots, &applicant).await;
    let host = &node.local.host;
    slot.send_modify(|slot| {
        let now_ms = host.wall.now_ms();
        // Callers still get the old leaf, so only the log shows this.
        if let (Err(error), Some(_), None) = (&outcome, slot.valid(now_ms), &slot.failure) {
            tracing::warn!(service = applicant.service, %error, "a service's certificate can't be renewed");
        }
        slot.finish(outcome, now_ms, host.random.number());
    });
}
