//! The provider that needs no server: a few nodes at known addresses hold the view in memory.

mod holder;
mod quorum;
mod seed;

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::time::{SystemTime, UNIX_EPOCH};

use tokio::time::Instant;

use self::quorum::Quorum;
use self::seed::{Request, SEED, Seed};
use super::announcements::host_and_port;
use crate::cluster::membership::{Call, Member, MembershipError, Outage, Provider, ProviderError, Stored, View};
use crate::remote::{Name, Packet, Remote, Serving};
use crate::{Delivery, lock};

/// Membership through one or more *support nodes*: nodes at known addresses that hold the view in memory.
///
/// Give all nodes the same list. A node whose advertised address is on it is a support node. It can be a member as
/// well, with or without kinds, or only [`serve`](Self::serve).
///
/// ```no_run
/// use quorate_actor::System;
/// use quorate_actor::cluster::membership::{Membership, Settings};
/// use quorate_actor::cluster::providers::SupportNode;
/// use quorate_actor::remote::Remote;
///
/// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
/// // In one process:
/// let remote = Remote::builder(&System::new()).listen("10.0.0.1:4000").start().await?;
/// let _support = SupportNode::new(["10.0.0.1:4000"]).serve(&remote)?;
///
/// // In each of the others:
/// let remote = Remote::builder(&System::new()).listen("10.0.0.2:0").start().await?;
/// let provider = SupportNode::new(["10.0.0.1:4000"]);
/// let membership = Membership::start(remote, provider, Settings::default(), vec!["account".into()]).await?;
/// # Ok(()) }
/// ```
///
/// All members must be Quorate nodes. One that joins with Proto.Actor's Seed provider is never listed in the view. For
/// a cluster with Proto.Actor members, use the consul provider.
///
/// # When support nodes fail
///
/// More than half of the support nodes must answer, not counting those that refuse connections. So two survive the
/// death of a process, and three the death of a host.
///
/// Without them the view can't change: nobody joins, leaves or is evicted. The members go on as long as each hears all
/// live members that have kinds. Otherwise their virtual actors stop. When a support node is back, the members give it
/// the newest view that they know.
///
/// # A weaker promise
///
/// With the consul provider, no partition gives an identity two activations. Here they can overlap, in three cases:
///
/// 1. A new member reaches the support nodes while all members with kinds are cut off from both, and still hear each
///    other. It evicts them, but they go on until the partition ends.
/// 2. Support nodes die or restart, and no one who knows the newest view reaches those that now run. A member that has
///    missed its own eviction then starts a second cluster, or after 1.5 s a newcomer does. This lasts until the others
///    get through.
/// 3. A firewall answers for a live node with "connection refused", so that the others take it for dead.
///
/// In the first two, the activations have different epochs, and persistence refuses the writes of the older one.
#[derive(Debug)]
pub struct SupportNode {
    nodes: BTreeSet<String>,
    first_epoch: Option<u64>,
    quorum: Option<Quorum>,
    /// Present if this node is on the list.
    support: Option<Support>,
}

/// A running support node. Dropping it stops the service and forgets the view.
#[derive(Debug)]
#[must_use = "dropping it stops the support node"]
pub struct Support {
    _serving: Serving,
}

impl SupportNode {
    /// The provider for a cluster with these support nodes, each as the `host:port` that it advertises.
    pub fn new(nodes: impl IntoIterator<Item = impl Into<String>>) -> Self {
        let nodes = nodes.into_iter().map(Into::into).collect();
        Self { nodes, first_epoch: None, quorum: None, support: None }
    }

    /// Sets the epoch from which a support node counts, one per millisecond. It must be above all epochs that the
    /// cluster has ever used. The default is the time since 1970; a simulation gives its own clock.
    #[must_use]
    pub fn first_epoch(self, epoch: u64) -> Self {
        Self { first_epoch: Some(epoch), ..self }
    }

    /// Makes this node a support node that is not a member. Its advertised address must be on the list.
    pub fn serve(&self, remote: &Remote) -> Result<Support, MembershipError> {
        self.check_listed(remote).and_then(|()| self.start_support(remote)).map_err(MembershipError::Invalid)
    }

    pub(super) fn check_listed(&self, remote: &Remote) -> Result<(), String> {
        let node = remote.node().to_string();
        if self.nodes.contains(&node) {
            return Ok(());
        }
        Err(format!("this node advertises {node}, which is not one of {:?}", self.nodes))
    }

    fn start_support(&self, remote: &Remote) -> Result<Support, String> {
        let id = format!("{:016x}", remote.incarnation());
        let itself = Member { id, node: remote.node().to_string(), ..Member::default() };
        let seed = Mutex::new(Seed::new(Instant::now(), itself, self.first_epoch.unwrap_or_else(unix_ms)));
        let node = remote.clone();
        let answer = move |_: &Name, packet: Packet| {
            let request = node.decode::<Request>(packet);
            Delivery::done(request.map(|request| lock(&seed).answer(Instant::now(), request.message)))
        };
        let _serving = remote.serve(SEED, answer).map_err(|_| "this node is already a support node")?;
        Ok(Support { _serving })
    }

    fn quorum(&self) -> Result<&Quorum, ProviderError> {
        Ok(self.quorum.as_ref().ok_or("the provider is not attached to a node")?)
    }
}

impl Provider for SupportNode {
    fn attach(&mut self, remote: &Remote) -> Result<(), ProviderError> {
        if self.nodes.is_empty() {
            return Err("the list of nodes is empty".into());
        }
        self.nodes.iter().try_for_each(|node| host_and_port(node).map(drop))?;
        if self.check_listed(remote).is_ok() {
            self.support = Some(self.start_support(remote)?);
        }
        self.quorum = Some(Quorum::new(remote, self.nodes.clone()));
        Ok(())
    }

    fn announce<'a>(&'a self, me: &'a Member) -> Call<'a, ()> {
        Box::pin(async move { self.quorum()?.announce(me).await })
    }

    fn withdraw<'a>(&'a self, me: &'a Member) -> Call<'a, ()> {
        Box::pin(async move { self.quorum()?.withdraw(me).await })
    }

    fn discover(&self) -> Call<'_, Vec<Member>> {
        Box::pin(async move { self.quorum()?.discover().await })
    }

    fn read(&self) -> Call<'_, Stored> {
        Box::pin(async move { self.quorum()?.read().await })
    }

    fn swap(&self, version: u64, view: View) -> Call<'_, ()> {
        Box::pin(async move { self.quorum()?.swap(version, view).await })
    }

    fn outage(&self) -> Outage {
        Outage::GoOn
    }
}

#[expect(clippy::disallowed_methods, reason = "only a wall clock outlasts a restart; a simulation sets `first_epoch`")]
fn unix_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_millis().try_into().unwrap_or(u64::MAX))
}
