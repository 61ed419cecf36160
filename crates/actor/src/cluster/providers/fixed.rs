//! The provider for a fixed list of addresses.

use super::support::SupportNode;
use crate::cluster::membership::{Call, Member, Outage, Provider, ProviderError, Stored, View};
use crate::remote::Remote;

/// Membership from a fixed list of addresses. Only the listed nodes can be members.
///
/// Each of them is a [`SupportNode`], and all that its page says holds here. They may start in any order. A node waits
/// for the others only if their hosts don't answer at all; then more than half of the list must be up.
///
/// ```
/// use quorate_actor::cluster::providers::Static;
///
/// let provider = Static::new(["10.0.0.1:4000", "10.0.0.2:4000", "10.0.0.3:4000"]);
/// ```
#[derive(Debug)]
pub struct Static(SupportNode);

impl Static {
    /// The provider for a cluster of these nodes, each as the `host:port` that it advertises.
    pub fn new(nodes: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self(SupportNode::new(nodes))
    }

    /// See [`SupportNode::first_epoch`].
    #[must_use]
    pub fn first_epoch(self, epoch: u64) -> Self {
        Self(self.0.first_epoch(epoch))
    }
}

impl Provider for Static {
    fn attach(&mut self, remote: &Remote) -> Result<(), ProviderError> {
        self.0.check_listed(remote)?;
        self.0.attach(remote)
    }

    fn announce<'a>(&'a self, me: &'a Member) -> Call<'a, ()> {
        self.0.announce(me)
    }

    fn withdraw<'a>(&'a self, me: &'a Member) -> Call<'a, ()> {
        self.0.withdraw(me)
    }

    fn discover(&self) -> Call<'_, Vec<Member>> {
        self.0.discover()
    }

    fn read(&self) -> Call<'_, Stored> {
        self.0.read()
    }

    fn swap(&self, version: u64, view: View) -> Call<'_, ()> {
        self.0.swap(version, view)
    }

    fn outage(&self) -> Outage {
        self.0.outage()
    }
}
