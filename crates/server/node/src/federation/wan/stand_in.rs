//! Shows empty servers of Consul the way to the primary datacenter, without letting them into the WAN pool.
//!
//! Before `migrate back` they must stay out of it, or other datacenters would read from them and write to them. But a
//! secondary without tokens needs its primary to authorize the restore. So they are told of a *stand-in*: a member with the
//! RPC address of a server of the primary, and without a gossip port. Consul calls a member even if gossip gets no answer.

use std::net::SocketAddr;
use std::sync::Arc;

use futures_util::future::join_all;
use quorate_gossip::{Gossip, Settings};
use quorate_protocol::tags::stand_in_tags;

use super::Wan;
use crate::routing::members::{Member, Presence};

impl Wan {
    /// Tells these servers of a stand-in for the primary.
    pub(crate) async fn show_primary(&self, primary: &str, servers: &[SocketAddr]) {
        self.stand_in_for.store(Some(Arc::new(primary.to_owned())));
        self.renew_stand_in(servers).await;
    }

    /// Tells them again that it is alive, if there is one.
    pub(crate) async fn renew_stand_in(&self, servers: &[SocketAddr]) {
        let Some(settings) = self.stand_in_for.load_full().and_then(|primary| self.stand_in(&primary)) else { return };
        let gossip = match Gossip::start(&self.context.host, settings, Arc::new(())) {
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
    pub(crate) fn dismiss_stand_in(&self) {
        if let Some(primary) = self.stand_in_for.swap(None) {
            self.dismiss(&name(&primary));
        }
    }

    fn stand_in(&self, primary: &str) -> Option<Settings> {
        let servers = self.remote_members().filter(|it| it.datacenter() == primary && it.presence == Presence::Alive);
        let (address, server) =
            servers.filter_map(|it| Some((rpc_address(&it)?, it))).min_by_key(|(address, _)| *address)?;
        Some(Settings {
            advertise: Some(address),
            tags: stand_in_tags(&server.tags),
            key: self.gossip().primary_key(),
            other_keys: self.gossip().keys(),
            options: self.settings.options.clone(),
            ..Settings::new(name(primary), SocketAddr::new(self.settings.bind.ip(), 0))
        })
    }
}

pub(super) fn name(primary: &str) -> String {
    format!("quorate-stand-in.{primary}")
}

fn rpc_address(member: &Member) -> Option<SocketAddr> {
    member.server().map(|server| server.address).or_else(|| Some(member.consul_server()?.address))
}
