//! Who is in the cluster, and until when this node may act as a member.
//!
//! The members are listed in a [`View`], which a [`Provider`] stores. Each member reads it several times per second.
//! Every read that lists the member renews its *lease*. Members watch each other by heartbeats and evict those that
//! have gone. An evicted member learns why, stays out for a while, and returns under a new id.
//!
//! A cluster starts its own [`Membership`]. Start one yourself if you want to know your peers, but no virtual actors:
//!
//! ```
//! use quorate_actor::System;
//! use quorate_actor::cluster::membership::{Membership, Settings, TopologyChanged};
//! use quorate_actor::cluster::providers::Test;
//! use quorate_actor::remote::Remote;
//!
//! # #[tokio::main(flavor = "current_thread")] async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let system = System::new();
//! let _log = system.events().subscribe(|change: &TopologyChanged| {
//!     println!("{} joined, {} left", change.joined.len(), change.left.len());
//! });
//!
//! let remote = Remote::builder(&system).listen("127.0.0.1:0").start().await?;
//! let membership = Membership::start(remote, Test::new(), Settings::default(), vec!["account".into()]).await?;
//! assert_eq!(membership.view().members, [membership.me()]);
//!
//! membership.leave().await?;
//! # Ok(()) }
//! ```
//!
//! `docs/internals/actor-membership.md` says who is evicted when.

mod detector;
mod driver;
mod events;
mod machine;
mod provider;
mod settings;
mod view;

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::timeout;

use self::driver::Driver;
pub use self::events::{Evicted, TopologyChanged};
use self::machine::Event;
pub use self::provider::{Call, Outage, Provider, ProviderError, Stored, SummaryStore};
pub use self::settings::Settings;
pub use self::view::{Eviction, MEMBERS_MAX, Member, Reason, Standing, View};
use crate::epoch::Epoch;
use crate::remote::Remote;

/// No clock or log gets this far, and it leaves room for all views to come.
const EPOCH_MAX: u64 = 1 << 62;

/// Why a node did not join, or a change did not take place.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum MembershipError {
    /// The settings, the provider or the node can't be used. Nothing was started.
    #[error("can't start membership: {0}")]
    Invalid(String),
    /// The time ran out. A node that could not join has given up. Any other change is still being tried.
    #[error("could not {action} within {limit:?}: {problem}")]
    TimedOut {
        /// What was tried, such as "join the cluster".
        action: &'static str,
        /// The time that the [`Settings`] allow.
        limit: Duration,
        /// What last went wrong.
        problem: String,
    },
    /// The member has left, but not all that its virtual actors had accepted was handled or handed over.
    #[error("{node} has left, but may have lost messages ({count} in all); the first: {first}")]
    #[non_exhaustive]
    Lost {
        /// The member's address.
        node: String,
        /// How many losses there were. A broken connection counts as one.
        count: usize,
        /// The first of them, with its actor and its cause.
        first: String,
    },
    /// The epoch can't be raised above this fence. Nothing has changed.
    #[error("the fence {0} is too high: the limit is {EPOCH_MAX}")]
    FenceTooHigh(Epoch),
}

/// This node's membership of a cluster. It is cheap to clone.
///
/// Call [`leave`](Self::leave) before the process ends. If the last clone is just dropped, the member falls silent and
/// the others evict it.
#[derive(Clone)]
pub struct Membership {
    remote: Remote,
    settings: Settings,
    driver: Arc<Driver>,
    serials: Arc<AtomicU64>,
}

impl Membership {
    /// Joins the cluster as a member that hosts these kinds. Returns when it is in the view and has its lease.
    ///
    /// A [`Remote`] can be in one cluster at a time.
    pub async fn start(
        remote: Remote,
        mut provider: impl Provider,
        settings: Settings,
        kinds: Vec<String>,
    ) -> Result<Self, MembershipError> {
        if let Some(problem) = settings.problem() {
            return Err(MembershipError::Invalid(problem));
        }
        provider.attach(&remote).map_err(|error| MembershipError::Invalid(error.to_string()))?;
        let driver = Arc::new(Driver::start(&remote, Box::new(provider), settings, kinds)?);
        let membership = Self { remote, settings, driver, serials: Arc::default() };
        membership.within(settings.join_timeout, "join the cluster", membership.until(Standing::has_lease)).await?;
        Ok(membership)
    }

    /// Follows this member's place in the cluster. It changes with each view and each renewal of the lease, but not
    /// when the lease runs out: wait for `lease_until` yourself.
    pub fn standing(&self) -> watch::Receiver<Standing> {
        self.driver.standing()
    }

    /// This member. Its id changes when it is evicted.
    pub fn me(&self) -> Member {
        self.standing().borrow().me.clone()
    }

    /// The newest view that this member has read.
    pub fn view(&self) -> Arc<View> {
        Arc::clone(&self.standing().borrow().view)
    }

    /// The node of this member.
    pub fn remote(&self) -> &Remote {
        &self.remote
    }

    /// How long one read of the view lets a member act.
    pub fn lease(&self) -> Duration {
        self.settings.lease
    }

    /// No member of the view takes over this one's work before then. It goes on moving while the provider is down for all.
    pub(super) fn uncontested_until(&self) -> tokio::time::Instant {
        self.driver.uncontested_until()
    }

    /// Reads the view now, instead of at the usual time. Calls that come during a read share the next one.
    pub fn refresh(&self) {
        self.driver.refresh();
    }

    /// The evicted members that still have to stay out. All members list the same.
    pub fn blocks(&self) -> Vec<Eviction> {
        self.view().blocks().cloned().collect()
    }

    /// Ends the block of the evicted member with this id, in the whole cluster. It is no error if there is none.
    pub async fn unblock(&self, id: &str) -> Result<(), MembershipError> {
        let is_done = |standing: &Standing| standing.view.blocks().all(|block| block.id != id);
        self.change("end the block", Event::Unblock(id.to_owned()), self.until(is_done)).await
    }

    /// Makes sure that the view's epoch is above a fence, so that all activations from now on are too. Those that are
    /// running keep their epochs.
    ///
    /// Each provider counts epochs in its own way. After a change of provider, or the loss of the view, a store can have
    /// fences that are ahead of the cluster. Virtual actors and grids do this themselves when a
    /// [journal](crate::persistence) refuses them. For a store of your own, call it and then stop the actor.
    pub async fn raise_epoch(&self, fence: Epoch) -> Result<(), MembershipError> {
        let epoch = self.view().epoch;
        if epoch > fence.view {
            return Ok(());
        }
        if fence.view > EPOCH_MAX {
            return Err(MembershipError::FenceTooHigh(fence));
        }
        if let Some(suppressed) = self.remote.system().0.failure_log.admit() {
            tracing::warn!(%fence, epoch, suppressed, "raising the epoch above a fence; two clusters must not share a journal");
        }
        let is_done = |standing: &Standing| standing.view.epoch > fence.view;
        self.change("raise the epoch", Event::RaiseEpoch(fence.view + 1), self.until(is_done)).await
    }

    /// Marks this member as leaving, so that its actors move to others. It keeps its lease meanwhile. If it is evicted
    /// from now on, it does not return.
    pub async fn begin_leave(&self) -> Result<(), MembershipError> {
        self.change("begin to leave", Event::BeginLeave, self.until(Standing::is_listed_as_leaving)).await
    }

    /// Like [`begin_leave`](Self::begin_leave), unless this is the last host of a kind that is not `drained`.
    pub(super) async fn offer_to_leave(&self, drained: &[String]) -> Result<(), MembershipError> {
        let is_done = |it: &Standing| it.is_listed_as_leaving() || !it.view.can_spare(&it.me, drained);
        self.change("begin to leave", Event::OfferToLeave(drained.to_vec()), self.until(is_done)).await
    }

    /// Gives up the lease, and removes this member from the view and from the provider.
    ///
    /// This is no eviction: the others take over without waiting. So stop all that relies on the lease first.
    ///
    /// Afterwards the node can join again. But if its provider made it a support node, it stays one until the last
    /// clone of this membership is dropped, and can't become one a second time before that.
    pub async fn leave(&self) -> Result<(), MembershipError> {
        self.change("leave the cluster", Event::Leave, self.driver.ended()).await
    }

    /// A number that is higher with each call, from 0. It tells apart what is started more than once under one id.
    pub(super) fn next_serial(&self) -> u64 {
        self.serials.fetch_add(1, Ordering::Relaxed)
    }

    async fn until(&self, holds: impl FnMut(&Standing) -> bool) {
        // The driver keeps the sender.
        let _ = self.standing().wait_for(holds).await;
    }

    async fn change(&self, action: &'static str, event: Event, done: impl Future) -> Result<(), MembershipError> {
        let change = async {
            self.driver.send(event).await;
            done.await
        };
        self.within(self.settings.change_timeout, action, change).await
    }

    async fn within(&self, limit: Duration, action: &'static str, work: impl Future) -> Result<(), MembershipError> {
        if timeout(limit, work).await.is_ok() {
            return Ok(());
        }
        let problem = self.driver.problem().unwrap_or_else(|| match self.view().members.len() {
            MEMBERS_MAX => format!("the cluster has {MEMBERS_MAX} members, which is the limit"),
            _ => "the view did not change".to_owned(),
        });
        Err(MembershipError::TimedOut { action, limit, problem })
    }
}

impl fmt::Debug for Membership {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Membership").field(&*self.standing().borrow()).finish()
    }
}
