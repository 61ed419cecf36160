//! Predicts whether all members would accept a new server of Consul. `migrate back` joins it after the point of no return.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use quorate_gossip::{Gossip, pool};
use quorate_node::extension::collect_changes;
use quorate_protocol::tags::{Member, Presence, ROLE, SERVER};

use crate::error::MigrationError;

/// Each member reserves a failed one's name for 30 s, from when it hears of the failure.
const NAME_RESERVED_FOR: Duration = Duration::from_secs(35);

pub(crate) struct JoinCheck {
    gossip: Gossip,
    is_allowed: Arc<dyn Fn(IpAddr) -> bool + Send + Sync>,
    /// The servers that were pruned lately, and when. Consul's agents still reserve their names.
    pruned: ArcSwap<Vec<(Member, Duration)>>,
}

impl JoinCheck {
    pub(crate) fn new(gossip: Gossip, is_allowed: Arc<dyn Fn(IpAddr) -> bool + Send + Sync>) -> Arc<Self> {
        Arc::new(Self { gossip, is_allowed, pruned: ArcSwap::default() })
    }

    /// Ends with the pool.
    pub(crate) async fn note_pruned(self: Arc<Self>) {
        let mut changes = self.gossip.changes();
        let mut servers = Vec::<pool::Member>::new();
        loop {
            let now = self.gossip.now();
            let mut current = self.gossip.members();
            current.retain(|member| member.has_tag(ROLE, SERVER));
            servers.retain(|server| current.iter().all(|it| it.name() != server.name()));
            let mut pruned = Vec::clone(&self.pruned.load());
            pruned.retain(|(_, since)| now < *since + NAME_RESERVED_FOR);
            pruned.extend(servers.iter().map(|it| (Member::from(it), if it.is_gone() { it.since } else { now })));
            self.pruned.store(Arc::new(pruned));
            servers = current;
            collect_changes(&self.gossip).await;
            if changes.changed().await.is_err() {
                return;
            }
        }
    }

    pub(crate) fn check(&self, server: &Member) -> Result<(), MigrationError> {
        let Member { name, address, .. } = server;
        if !(self.is_allowed)(address.ip()) {
            return Err(format!("{name} at {address} is outside serf_lan_allowed_cidrs").into());
        }
        // Consul counts failed members too.
        let has_its_id = |it: &Member| it.id() == server.id() && it.name != *name && it.presence != Presence::Left;
        if let Some(owner) = self.gossip.members().iter().map(Member::from).find(has_its_id) {
            return Err(format!("{name} has the node id of {}; give it a new one", owner.name).into());
        }
        self.check_name(server)
    }

    fn check_name(&self, Member { name, address, .. }: &Member) -> Result<(), MigrationError> {
        let former = match self.gossip.member(name) {
            Some(it) if !it.is_gone() => return Err(format!("the name {name} is taken in this cluster").into()),
            Some(it) => Some((Member::from(&it), it.since)),
            None => self.pruned.load().iter().rfind(|(it, _)| it.name == *name).cloned(),
        };
        let elsewhere = former.filter(|(it, _)| it.address != *address);
        match elsewhere.and_then(|(_, since)| (since + NAME_RESERVED_FOR).checked_sub(self.gossip.now())) {
            Some(rest) => Err(format!(
                "the name {name} is reserved for a former member; wait {} s, or use a new node name",
                rest.as_secs() + 1
            )
            .into()),
            None => Ok(()),
        }
    }
}
