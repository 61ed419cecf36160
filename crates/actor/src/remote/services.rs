//! Code that takes packets in place of actors, for all targets that start with some prefix.

use std::sync::{Arc, Weak};

use super::name::Name;
use super::packet::Packet;
use super::{Node, Remote};
use crate::Delivery;

/// Takes the node that a packet has come from, and the packet.
pub(super) type Service = Arc<dyn Fn(&Name, Packet) -> Delivery + Send + Sync>;

/// A prefix that is being [served](Remote::serve). Dropping this ends the service.
#[derive(Debug)]
#[must_use = "dropping it ends the service"]
pub struct Serving {
    node: Weak<Node>,
    prefix: Name,
}

/// The prefix is being served already.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this node serves {0} already")]
pub struct PrefixTaken(pub Name);

impl Remote {
    /// Gives `handle` all packets for this node whose target starts with `prefix`, in place of the actors with such
    /// names. The longest prefix wins. The first argument is the node that has sent the packet here.
    ///
    /// `handle` runs in the task of a connection, so it must not block. While a delivery that it has returned is
    /// pending, that peer's later packets for the same target wait, and count against its credit. Packets for other
    /// targets go on. The packets of one peer for one target stay in order, also when the peer reconnects.
    ///
    /// ```
    /// # use quorate_actor::{Address, remote::{Protocol, Remote}};
    /// # #[derive(Protocol)] enum Job { Run }
    /// # fn example(remote: Remote, pool: Address<Job>) -> Result<(), Box<dyn std::error::Error>> {
    /// let node = remote.clone();
    /// let _serving = remote.serve("jobs/", move |_from, packet| node.deliver_to(&pool, packet))?;
    /// # Ok(()) }
    /// ```
    pub fn serve(
        &self,
        prefix: impl Into<Name>,
        handle: impl Fn(&Name, Packet) -> Delivery + Send + Sync + 'static,
    ) -> Result<Serving, PrefixTaken> {
        let prefix: Name = prefix.into();
        let handle: Service = Arc::new(handle);
        let is_ours = self.change_tables(|tables| {
            Arc::ptr_eq(tables.services.entry(prefix.clone()).or_insert_with(|| handle.clone()), &handle)
        });
        if is_ours { Ok(Serving { node: Arc::downgrade(&self.0), prefix }) } else { Err(PrefixTaken(prefix)) }
    }

    pub(super) fn service(&self, target: &str) -> Option<Service> {
        // Of two prefixes of one target, the longer sorts last.
        let tables = self.tables();
        tables.services.iter().rfind(|(prefix, _)| target.starts_with(prefix.as_str())).map(|(_, it)| it.clone())
    }
}

impl Drop for Serving {
    fn drop(&mut self) {
        if let Some(node) = self.node.upgrade() {
            drop(Remote(node).change_tables(|tables| tables.services.remove(&self.prefix)));
        }
    }
}
