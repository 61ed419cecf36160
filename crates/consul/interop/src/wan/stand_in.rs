//! Shows empty servers of Consul the way to the primary datacenter, without letting them into the WAN pool.
//!
//! Before `migrate back` they must stay out of it, or other datacenters would read from them and write to them. But a
//! secondary without tokens needs its primary to authorize the restore. So they are told of a *stand-in*: a member with the
//! RPC address of a server of the primary, and without a gossip port. Consul calls a member even if gossip gets no answer.

use std::net::SocketAddr;
use std::sync::Arc;

use arc_swap::ArcSwapOption;
use futures_util::future::join_all;
use quorate_base::Host;
use quorate_gossip::{Gossip, Settings};
use quorate_node::Wan;
use quorate_protocol::tags::{Member, Presence, stand_in_tags};

use super::replaced::dismiss;

/// See the module's description.
pub(crate) struct StandIn {
    host: Host,
    /// The datacenter for which this server has made one up.
    primary: ArcSwapOption<String>,
}

impl StandIn {
    pub(crate) fn new(host: Host) -> Self {
        Self { host, primary: ArcSwapOption::empty() }
    }

    /// Tells these servers of a stand-in for the primary.
    pub(crate) async fn show(&self, wan: &Wan, primary: &str, servers: &[SocketAddr]) {
        self.primary.store(Some(Arc::new(primary.to_owned())));
        self.renew(wan, servers).await;
    }

    /// Tells them again that it is alive, if there is one.
    pub(super) async fn renew(&self, wan: &Wan, servers: &[SocketAddr]) {
        let Some(settings) = self.primary.load_full().and_then(|primary| settings(wan, &primary)) else { return };
        let gossip = match Gossip::start(&self.host, settings, Arc::new(())) {
            Ok(gossip) => gossip,
            Err(error) => return tracing::warn!(%error, "can't show Consul's servers the primary datacenter"),
        };
        // If they have found an earlier stand-in dead, this one learns that in the first exchange, and refutes it.
        for _ in 0..2 {
            let outcomes = join_all(servers.iter().map(|server| gossip.join(*server))).await;
            tracing::debug!(?outcomes, "showed Consul's servers the primary datacenter");
        }
        gossip.stop().await;
    }

    /// Removes the stand-in that those servers have brought into the pool.
    pub(super) fn dismiss(&self, wan: &Wan) {
        if let Some(primary) = self.primary.swap(None) {
            dismiss(wan, &name(&primary));
        }
    }
}

fn settings(wan: &Wan, primary: &str) -> Option<Settings> {
    let servers = wan.remote_members().filter(|it| it.datacenter() == primary && it.presence == Presence::Alive);
    let (address, server) =
        servers.filter_map(|it| Some((rpc_address(&it)?, it))).min_by_key(|(address, _)| *address)?;
    Some(Settings {
        advertise: Some(address),
        tags: stand_in_tags(&server.tags),
        key: wan.gossip().primary_key(),
        other_keys: wan.gossip().keys(),
        options: wan.settings.options.clone(),
        ..Settings::new(name(primary), SocketAddr::new(wan.settings.bind.ip(), 0))
    })
}

pub(super) fn name(primary: &str) -> String {
    format!("quorate-stand-in.{primary}")
}

fn rpc_address(member: &Member) -> Option<SocketAddr> {
    member.server().map(|server| server.address).or_else(|| Some(member.consul_server()?.address))
}
