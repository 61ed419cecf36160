//! What membership needs from the outside: discovery, and one register.

use std::future::Future;
use std::pin::Pin;

use super::view::{Member, View};
use crate::remote::Remote;

/// Why a call to a [`Provider`] failed. It is logged, and the call is repeated.
pub type ProviderError = Box<dyn std::error::Error + Send + Sync>;

/// A call to a [`Provider`] that is under way. It may be dropped at any point.
pub type Call<'a, T> = Pin<Box<dyn Future<Output = Result<T, ProviderError>> + Send + 'a>>;

/// What the register holds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Stored {
    /// Names this content in [`Provider::swap`].
    pub version: u64,
    /// The view; the default one if nothing was ever written.
    pub view: View,
}

/// What members do while they can't read the register.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outage {
    /// Their leases run out, so their virtual actors stop. Two activations never overlap.
    Stop,
    /// They renew each other's leases, as long as all members that host actors hear each other and none has a newer
    /// view. This is for a register that is not highly available. Activations can overlap if a new member reaches the
    /// register while it is cut off from all the others.
    GoOn,
}

/// Finds the members of a cluster, and stores its [`View`]. The [`providers`](crate::cluster::providers) module has
/// four; any store with compare-and-swap can be another.
///
/// A provider decides nothing. Members write the view themselves, and evict each other by their heartbeats. Each member
/// has its own provider. Calls of different methods overlap, and membership times them out and repeats them.
pub trait Provider: Send + Sync + 'static {
    /// Called once, before the member joins, with the node of the member. An error ends the start.
    fn attach(&mut self, remote: &Remote) -> Result<(), ProviderError> {
        let _ = remote;
        Ok(())
    }

    /// Says that the member is alive. It is called every second, and should count for three.
    fn announce<'a>(&'a self, me: &'a Member) -> Call<'a, ()>;

    /// Takes back the announcement of a member that has left or was evicted.
    fn withdraw<'a>(&'a self, me: &'a Member) -> Call<'a, ()>;

    /// The members whose announcements count, foreign ones included. It is called in a loop, at most twice per
    /// second, and may wait up to 30 s for a change.
    fn discover(&self) -> Call<'_, Vec<Member>>;

    /// Reads the register. The answer must include every swap that succeeded before the call began: leases rest on it.
    ///
    /// The provider may raise the view's `epoch`, as long as all readers get the same. If the register loses its
    /// content, the members write back the newest view that they know.
    fn read(&self) -> Call<'_, Stored>;

    /// Writes the view if the register still has this version, and does nothing otherwise. The next read shows which.
    fn swap(&self, version: u64, view: View) -> Call<'_, ()>;

    /// What members do while they can't read the register.
    fn outage(&self) -> Outage {
        Outage::Stop
    }

    /// Where the member publishes its summary; by default nowhere. A cluster asks once, before it calls
    /// [`attach`](Self::attach).
    fn summary_store(&self) -> Option<Box<dyn SummaryStore>> {
        None
    }
}

/// Keeps a member's summary where operators can see it: its activations, mailboxes and dead letters, as JSON.
pub trait SummaryStore: Send + 'static {
    /// Stores the summary of the member with this id, for as long as that is announced. It is called at most once a
    /// second, and about every five with the same text if nothing changes. A failure does not affect the member.
    fn store<'a>(&'a mut self, member: &'a str, json: &'a str) -> Call<'a, ()>;
}

impl Provider for Box<dyn Provider> {
    fn attach(&mut self, remote: &Remote) -> Result<(), ProviderError> {
        (**self).attach(remote)
    }

    fn announce<'a>(&'a self, me: &'a Member) -> Call<'a, ()> {
        (**self).announce(me)
    }

    fn withdraw<'a>(&'a self, me: &'a Member) -> Call<'a, ()> {
        (**self).withdraw(me)
    }

    fn discover(&self) -> Call<'_, Vec<Member>> {
        (**self).discover()
    }

    fn read(&self) -> Call<'_, Stored> {
        (**self).read()
    }

    fn swap(&self, version: u64, view: View) -> Call<'_, ()> {
        (**self).swap(version, view)
    }

    fn outage(&self) -> Outage {
        (**self).outage()
    }

    fn summary_store(&self) -> Option<Box<dyn SummaryStore>> {
        (**self).summary_store()
    }
}
