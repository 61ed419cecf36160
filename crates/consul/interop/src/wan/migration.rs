//! A server that takes over from Consul's is in the WAN pool only while Quorate's servers have the data, because Consul
//! sends a datacenter's requests to any member with its name.
//!
//! Until then it looks at the pool from outside. So its links are up, and it knows whom to tell when the data has moved.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join_all, select_ok};
use quorate_base::{Backoff, Host};
use quorate_gossip::pool::Candidate;
use quorate_gossip::{Gossip, NotAdmitted, Owner, Settings, StartError};
use quorate_node::Wan;
use quorate_node::extension::{Participant, Store};
use quorate_protocol::tags::{Member, ROLE};
use tokio::time::sleep;

use super::MixedWan;
use super::replaced::{dismiss_stopped, local_consul_servers};
use super::successors::{check_introduced, witnesses};
use crate::error::MigrationError;
use crate::members::live_consul_members;

/// How often a waiting server looks at the pool.
const OBSERVE_INTERVAL: Duration = Duration::from_secs(2);

/// The pause before a step is tried again. Other datacenters may be waiting for it.
const RETRY: Duration = Duration::from_millis(200);

/// Between attempts to bring Consul's servers into the pool.
const INTRODUCTION_BACKOFF: Backoff = Backoff::new(RETRY, Duration::from_secs(3)).gentle();

/// Admits nobody.
struct Closed;

impl Owner for Closed {
    fn admit(&self, _: Candidate<'_>) -> Result<(), NotAdmitted> {
        Err("this server stays out of the WAN pool until quorate migrate switch".into())
    }
}

/// Opens the port without being a member, so that a conflict shows before the switch. Without a role, Consul refuses it.
pub(super) fn hold_port(host: &Host, mut settings: Settings) -> Result<Gossip, StartError> {
    settings.tags.remove(ROLE);
    Gossip::start(host, Settings { directory: None, ..settings }, Arc::new(Closed))
}

impl MixedWan {
    /// Enters and leaves the pool as the data moves. Returns when [`Participant::take_part`] does.
    pub(super) async fn follow_migration(&self, server: &Participant<'_>) {
        let Participant { store, lan, .. } = *server;
        let wan = server.wan();
        // The log may hold earlier moves.
        while !server.has_caught_up() {
            sleep(RETRY).await;
        }
        // The saved members stay until the hand-over is complete.
        let mut was_interrupted =
            store.check_has_data().is_err() && server.has_saved_members() && check_introduced(wan, lan).await.is_err();
        loop {
            if !std::mem::take(&mut was_interrupted) {
                tokio::select! {
                    biased;
                    () = until(store, |store| store.check_has_data().is_ok()) => {}
                    () = Self::observe(server) => {}
                }
            }
            server.restart(&|settings| Gossip::start(&self.host, settings, wan.rules.clone())).await;
            tokio::select! {
                biased;
                () = until(store, |store| store.check_has_data().is_err()) => {}
                () = server.take_part() => return,
                () = self.dismiss_consul_servers(wan) => {}
            }
            tokio::select! {
                biased;
                () = until(store, |store| store.check_has_data().is_ok()) => continue,
                () = self.introduce(wan, lan) => {}
            }
            self.stand_in.dismiss(wan);
            server.leave().await;
            server.restart(&|settings| hold_port(&self.host, settings)).await;
        }
    }

    async fn observe(server: &Participant<'_>) {
        let lan = server.lan;
        let wan = server.wan();
        server.forget_pool().await;
        loop {
            let previews: Vec<_> = wan_addresses(lan).into_iter().map(|address| lan.preview(address)).collect();
            if previews.is_empty() {
                sleep(RETRY).await;
                continue;
            }
            match select_ok(previews).await.map(|(members, _)| members) {
                Ok(members) => {
                    let members = members.into_iter().filter(|it| wan.rules.admit(it.candidate()).is_ok());
                    let members = members.map(Member::from).filter(|it| it.datacenter() != wan.datacenter());
                    wan.remember(members.collect()).await;
                }
                Err(error) => tracing::debug!(%error, "can't look at Consul's WAN pool"),
            }
            sleep(OBSERVE_INTERVAL).await;
        }
    }

    async fn dismiss_consul_servers(&self, wan: &Wan) {
        let mut news = wan.news();
        while !local_consul_servers(wan).is_empty() || news.changed().await.is_ok() {
            dismiss_stopped(wan, &*(self.transports)(&self.datacenter)).await;
            sleep(RETRY).await;
        }
    }

    /// Brings Consul's servers into the pool. It never gives up, since nobody else knows both them and the others.
    async fn introduce(&self, wan: &Wan, lan: &Gossip) {
        let mut backoff = INTRODUCTION_BACKOFF;
        while let Err(problem) = self.try_to_introduce(wan, lan).await {
            if backoff.is_at_max() {
                tracing::error!(%problem, "other datacenters can't reach this one; run quorate migrate back again");
            }
            backoff.wait().await;
        }
    }

    async fn try_to_introduce(&self, wan: &Wan, lan: &Gossip) -> Result<(), MigrationError> {
        let others: Vec<_> = witnesses(wan).await?.into_iter().map(|witness| witness.address).collect();
        if others.is_empty() {
            return Ok(());
        }
        let gossip = wan.gossip();
        let servers = wan_addresses(lan);
        // Only a live one is passed on, and only a known one can be dismissed.
        self.stand_in.renew(wan, &servers).await;
        // A server with an old name must hear that the others take it for gone, and they must hear it refute that.
        for side in [&others, &servers, &others, &servers, &others] {
            let joins: Vec<_> = side.iter().map(|address| gossip.join(*address)).collect();
            let joined = join_all(joins).await.into_iter().reduce(Result::or);
            joined.ok_or("Consul's servers are not in the LAN pool")?.map_err(|error| error.to_string())?;
        }
        check_introduced(wan, lan).await
    }
}

/// Waits for a condition that only the migration's record affects.
async fn until(store: &Store, holds: fn(&Store) -> bool) {
    let mut changes = store.migration_changes();
    while !holds(store) && changes.changed().await.is_ok() {}
}

/// Where this datacenter's live servers of Consul listen for the WAN pool.
fn wan_addresses(lan: &Gossip) -> Vec<SocketAddr> {
    live_consul_members(lan).iter().filter_map(Member::wan_address).collect()
}
