//! The seam through which datacenters of a different kind take part in the WAN pool.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join3;
use quorate_consensus::BoxFuture;
use quorate_gossip::{Gossip, NotAdmitted, Owner, Settings, StartError, keyring};
use quorate_state::Migration;
use tokio::time::sleep;

use super::{LEAVE_TIMEOUT, WanMember, with_keys};
use crate::federation::wan::{Saved, Wan};
use crate::membership::identity::ClusterId;
use crate::routing::link::Adapter;
use crate::routing::members::{Servers, Tags};
use crate::server::Server;
use crate::store::Store;

/// The pause before the port is tried again.
const REOPEN_PAUSE: Duration = Duration::from_secs(2);

/// Lets datacenters of a different kind take part.
pub trait WanExtension: Send + Sync + 'static {
    /// Whether a server of that kind in this datacenter may be in the pool.
    fn admit(&self, datacenter: &str) -> Result<(), NotAdmitted>;

    /// Opens the way to such a datacenter.
    fn adapter(&self, datacenter: &str) -> Arc<dyn Adapter>;

    /// What this server announces in place of its usual tags. At its start, the record is not known.
    fn tags(&self, usual: Tags, record: Option<&Migration>) -> Tags;

    /// Opens the port, at the server's start.
    fn open(&self, settings: Settings, rules: Arc<dyn Owner>) -> Result<Gossip, StartError>;

    /// Decides when the server takes part. Returns when [`Participant::take_part`] does.
    fn run<'a>(&'a self, server: &'a Participant<'_>) -> BoxFuture<'a, ()>;
}

/// A running server that has a port in the WAN pool.
pub struct Participant<'a> {
    pub(super) member: &'a WanMember,
    pub(super) server: &'a Server,
    pub(super) cluster: &'a ClusterId,
    pub(super) servers: Servers,
    pub store: &'a Store,
    /// The server as a member of its LAN pool.
    pub lan: &'a Gossip,
}

impl Participant<'_> {
    pub fn wan(&self) -> &Wan {
        &self.member.wan
    }

    /// Joins the others, and keeps the tags up to date. Returns when this datacenter was removed.
    pub fn take_part(&self) -> BoxFuture<'_, ()> {
        let Self { member, server, store, cluster, lan, servers } = self;
        let joins = join3(member.flood(lan, servers.clone()), member.reconnect(store), member.join(server));
        let announce = member.announce(store, cluster);
        Box::pin(async {
            tokio::select! {
                biased;
                () = announce => {}
                _ = joins => std::future::pending().await,
            }
        })
    }

    /// Whether its state has caught up with a leader since it started.
    pub fn has_caught_up(&self) -> bool {
        self.server.shown.has_caught_up()
    }

    /// Whether it knew other members when it last stopped.
    pub fn has_saved_members(&self) -> bool {
        !self.member.saved.members.is_empty()
    }

    /// Deletes the saved members.
    pub async fn forget_pool(&self) {
        let Some(directory) = self.member.directory.clone() else { return };
        let disk = self.member.host.disk.clone();
        let forget = move || {
            let saved = Saved::load(&*disk, &directory);
            if !saved.members.is_empty() {
                Saved::new(saved.federation, std::iter::empty()).save(&*disk, &directory);
            }
        };
        self.member.host.offload(forget).await;
    }

    /// Outside the pool it misses changes to the keys, so it enters with those of the LAN pool.
    async fn forget_keys(&self) {
        let Some(file) = self.member.directory.as_ref().map(|directory| directory.join(keyring::FILE)) else { return };
        let disk = self.member.host.disk.clone();
        if let Some(Err(error)) = self.member.host.offload(move || disk.remove(&file)).await
            && error.kind() != std::io::ErrorKind::NotFound
        {
            tracing::warn!(%error, "can't delete the old keys of the WAN pool");
        }
    }

    /// Leaves the pool, so that the others stop looking for this server.
    pub async fn leave(&self) {
        self.wan().leave(LEAVE_TIMEOUT).await;
    }

    /// Stops its member of the pool, and goes on as the one that `start` makes.
    pub async fn restart(&self, start: &(dyn Fn(Settings) -> Result<Gossip, StartError> + Sync)) {
        self.wan().gossip().stop().await;
        self.forget_keys().await;
        loop {
            match start(with_keys(&self.wan().settings, self.lan)) {
                Ok(gossip) => return self.wan().set_gossip(gossip).await,
                Err(error) => tracing::error!(%error, "can't open the port of the WAN pool; retrying"),
            }
            sleep(REOPEN_PAUSE).await;
        }
    }
}
