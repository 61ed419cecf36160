//! A server's place in the WAN pool: how it joins, and what it announces.
//!
//! Nothing here can keep a server from starting or make it stop: local service never depends on the WAN.

mod extension;

use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use quorate_base::{Backoff, Host};
use quorate_gossip::{Gossip, Settings};
use quorate_protocol::tags::{FEDERATION, JOINING, Tags};
use quorate_state::{Federation, Migration, Topic};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use uuid::Uuid;

pub use self::extension::{Participant, WanExtension};
use super::rules::AdmitOther;
use super::{Rules, Saved, Wan};
use crate::membership::identity::ClusterId;
use crate::membership::pool::{Joining, join, join_once};
use crate::routing::link::{Context, Source};
use crate::routing::members::{Member, Own, OwnServer, Presence, Servers};
use crate::server::Server;
use crate::store::Store;

/// How often local servers that are missing from the pool are tried again; as in Consul.
const FLOOD_INTERVAL: Duration = Duration::from_secs(60);

/// How often a new server checks whether it has caught up, and the first pause before it joins.
const LOOK: Duration = Duration::from_millis(50);

/// How long a removed datacenter takes at most to say that it leaves.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(15);

/// How a server finds those of other datacenters.
pub struct WanConfig {
    /// How gossip works. Its name, tags and first keys follow from the LAN pool.
    pub gossip: Settings,
    /// Whether members may be at this address.
    pub is_allowed: Arc<dyn Fn(IpAddr) -> bool + Send + Sync>,
    /// The addresses that are tried until one answers.
    pub join: Joining,
    /// What lets datacenters of a different kind take part. Without it, none is admitted.
    pub extension: Option<Arc<dyn WanExtension>>,
    /// Makes what each copy needs if its primary is of a different kind, or was.
    pub source: Option<fn() -> Box<dyn Source>>,
}

/// A server that has opened its port in the WAN pool.
pub(crate) struct WanMember {
    pub(crate) wan: Arc<Wan>,
    host: Host,
    own: Own,
    extension: Option<Arc<dyn WanExtension>>,
    directory: Option<PathBuf>,
    joining: Joining,
    /// Whether its configured addresses have yet to answer.
    is_joining: watch::Sender<bool>,
    /// What it knew before the restart, and for how long it looks for those servers.
    saved: Saved,
    reconnect_timeout: Duration,
}

impl WanMember {
    /// Opens the port. If that fails, the server runs without other datacenters.
    pub(crate) fn start(config: WanConfig, own: &Own, lan: &Gossip, context: Context) -> Option<Self> {
        let host = context.host.clone();
        let directory = config.gossip.directory.clone();
        let saved = directory.as_ref().map(|it| Saved::load(&*host.disk, it)).unwrap_or_default();
        let reconnect_timeout = config.gossip.config.reconnect_timeout;
        let extension = config.extension;
        let admit_other = extension
            .clone()
            .map(|extension| -> Box<AdmitOther> { Box::new(move |datacenter| extension.admit(datacenter)) });
        let rules = Arc::new(Rules::new(config.is_allowed, admit_other, saved.federation));
        let is_joining = !config.join.is_empty();
        let tags = wan_tags(own, saved.federation, is_joining);
        let settings = Settings {
            name: format!("{}.{}", lan.name(), own.datacenter),
            tags: if let Some(extension) = &extension { extension.tags(tags, None) } else { tags },
            ..config.gossip
        };
        let gossip = match &extension {
            Some(extension) => extension.open(with_keys(&settings, lan), rules.clone()),
            None => Gossip::start(&host, with_keys(&settings, lan), rules.clone()),
        };
        let gossip = gossip.inspect_err(|error| {
            tracing::warn!(%error, "this server runs without other datacenters; give it a free ports.serf_wan, or -1");
        });
        let wan = Wan::start(gossip.ok()?, settings, rules, saved.members.clone(), context);
        Some(Self {
            wan,
            host,
            own: own.clone(),
            extension,
            directory,
            joining: config.join,
            is_joining: watch::Sender::new(is_joining),
            saved,
            reconnect_timeout,
        })
    }

    /// Takes part in the pool until the server stops or its datacenter is removed.
    pub(crate) async fn run(
        self,
        server: Arc<Server>,
        store: Arc<Store>,
        cluster: Arc<ClusterId>,
        lan: Gossip,
        servers: Servers,
    ) {
        let participant =
            Participant { member: &self, server: &server, store: &store, cluster: &cluster, lan: &lan, servers };
        let until_removed = match &self.extension {
            Some(extension) => extension.run(&participant),
            None => participant.take_part(),
        };
        tokio::select! {
            biased;
            () = self.wan.stopped() => return,
            () = until_removed => {}
        }
        tracing::warn!("this datacenter was removed from the federation; leaving the WAN pool");
        self.wan.leave(LEAVE_TIMEOUT).await;
        self.wan.stop().await;
    }

    /// Keeps the tags and the rules up to date. Returns when the others confirm that this datacenter was removed.
    async fn announce(&self, store: &Store, cluster: &ClusterId) {
        let mut changes = store.watch(&[Topic::Federation]).ok();
        let mut clusters = cluster.watch();
        let mut news = self.wan.news();
        let mut known = None;
        let mut id = self.saved.federation;
        let mut announced = self.wan.settings.tags.clone();
        let mut saved = self.saved.clone();
        let mut migration = store.migration_changes();
        let mut joined = self.is_joining.subscribe();
        loop {
            let record = migration.borrow_and_update().clone();
            let current = store.published().federation().cloned();
            if let Some(federation) = current.filter(|current| known.as_ref() != Some(current)) {
                id = Some(self.adopt(&federation).await);
                known = Some(federation);
            }
            let tags = self.tags(cluster.get(), id, &record);
            if tags != announced
                && let Err(error) = self.wan.gossip().set_tags(tags.clone())
            {
                tracing::error!(%error, "announcing this server in the WAN pool failed");
            }
            announced = tags;
            self.save(id, &mut saved).await;
            if known.as_ref().is_some_and(|own| self.is_removal_confirmed(own)) {
                return;
            }
            tokio::select! {
                biased;
                Some(_) = async { Some(changes.as_mut()?.changed().await) } => {}
                Ok(()) = clusters.changed() => {}
                Ok(()) = migration.changed() => {}
                Ok(()) = joined.changed() => {}
                _ = news.changed() => {}
            }
        }
    }

    fn tags(&self, cluster: Option<Uuid>, federation: Option<Uuid>, record: &Migration) -> Tags {
        let server = self.own.server.map(|server| OwnServer { cluster, ..server });
        // Others may hear that it has joined before they hear of the federation that it has found there.
        let is_joining =
            *self.is_joining.borrow() || self.wan.remote_members().any(|it| it.tags.contains_key(FEDERATION));
        let tags = wan_tags(&Own { server, ..self.own.clone() }, federation, is_joining);
        if let Some(extension) = &self.extension { extension.tags(tags, Some(record)) } else { tags }
    }

    fn is_removal_confirmed(&self, own: &Federation) -> bool {
        let heard = self.wan.federations();
        own.has_removed(&self.own.datacenter)
            && heard.iter().any(|it| **it == *own)
            && !heard.iter().any(|it| it.supersedes(own))
    }

    /// Acts on a new federation in the state. Returns the id to announce.
    async fn adopt(&self, federation: &Arc<Federation>) -> Uuid {
        tracing::info!(id = %federation.id, epoch = federation.epoch, primary = federation.primary, "federation updated");
        let id = federation.merges_into.unwrap_or(federation.id);
        let removed: Vec<_> = federation.removed.iter().filter(|it| **it != self.own.datacenter).cloned().collect();
        self.wan.rules.set(vec![federation.id, id], removed.clone());
        self.wan.set_federation(federation.clone()).await;
        for member in self.wan.gossip().members().iter().map(Member::from) {
            if removed.iter().any(|name| name == member.datacenter()) {
                self.wan.gossip().expel(&member.name);
            }
        }
        id
    }

    async fn save(&self, federation: Option<Uuid>, saved: &mut Saved) {
        let Some(directory) = self.directory.clone() else { return };
        // A server that leaves doesn't come back by itself.
        let stays = self.wan.gossip().member(self.wan.gossip().name()).is_some_and(|own| own.status == Presence::Alive);
        let others = self.wan.remote_members().filter(|_| stays);
        let now = Saved::new(federation, others);
        let disk = self.host.disk.clone();
        if std::mem::replace(saved, now.clone()) != now {
            self.host.offload(move || now.save(&*disk, &directory)).await;
        }
    }

    /// Exchanges members with the servers that gossip has lost: those from before the restart, those of datacenters that
    /// have joined with tokens, and during a merge those whose new tags came before this server knew of it.
    async fn reconnect(&self, store: &Store) {
        const PAUSE_MIN: Duration = Duration::from_millis(250);
        let started = Instant::now();
        let mut news = self.wan.news();
        let mut backoff = Backoff::new(PAUSE_MIN, FLOOD_INTERVAL);
        loop {
            if self.wan.forget(|_| started.elapsed() > self.reconnect_timeout) {
                self.wan.refresh().await;
            }
            let merges_into = store.published().federation().and_then(|it| it.merges_into);
            let lost = self
                .wan
                .remembered()
                .into_iter()
                .chain(merges_into.into_iter().flat_map(|id| self.wan.not_announcing(id)));
            let addresses: Vec<String> =
                lost.map(|member| member.address.to_string()).chain(self.wan.absent()).collect();
            join_once(&self.host, &self.wan.gossip(), &addresses).await;
            sleep(PAUSE_MIN).await;
            if timeout(backoff.fail(), news.changed()).await.is_ok() {
                backoff.reset();
            }
        }
    }

    /// Brings the other servers of this datacenter into the pool, so that one join is enough for all of them.
    async fn flood(&self, lan: &Gossip, mut servers: Servers) {
        loop {
            let alive = servers.borrow_and_update().clone();
            let missing = alive.iter().filter(|server| server.presence == Presence::Alive).filter_map(|server| {
                let address = Member::from(&lan.member(&server.name)?).wan_address()?;
                let member = self.wan.gossip().member(&format!("{}.{}", server.name, self.own.datacenter));
                member.is_none_or(|it| it.is_gone()).then(|| address.to_string())
            });
            let missing: Vec<String> = missing.collect();
            for (address, problem) in
                join_once(&self.host, &self.wan.gossip(), &missing).await.answered().err().unwrap_or_default()
            {
                tracing::warn!(address, problem, "a server of this datacenter can't be joined in the WAN pool");
            }
            if let Ok(Err(_)) = timeout(FLOOD_INTERVAL, servers.changed()).await {
                return;
            }
        }
    }

    /// Tries the configured addresses until they lead to a different datacenter, and again whenever none is left.
    async fn join(&self, server: &Server) {
        if self.joining.is_empty() {
            return;
        }
        // A new server must first learn which federation its cluster belongs to.
        while self.saved.federation.is_none() && !server.shown.has_caught_up() {
            sleep(LOOK).await;
        }
        tokio::select! {
            biased;
            () = self.keep_joining() => {}
            () = self.join_when_found() => {}
        }
        self.is_joining.send_replace(false);
    }

    async fn keep_joining(&self) {
        let mut backoff = Backoff::new(LOOK, self.joining.interval);
        loop {
            backoff.wait().await;
            if let Err(error) = join(&self.host, &self.wan.gossip(), &self.joining).await {
                return tracing::error!(%error, "gave up on joining the WAN pool (retry_max_wan); use quorate join -wan");
            }
            while self.has_others() {
                self.is_joining.send_if_modified(std::mem::take);
                sleep(self.joining.interval).await;
            }
        }
    }

    /// Tries the addresses without delay when a different datacenter has found this one, since that is often the one
    /// that they lead to. It never returns.
    async fn join_when_found(&self) {
        let mut news = self.wan.news();
        while !self.has_others() && news.changed().await.is_ok() {}
        let is_waited_for = self.saved.federation.is_none() && *self.is_joining.borrow();
        if is_waited_for && join_once(&self.host, &self.wan.gossip(), &self.joining.addresses).await.answered().is_ok()
        {
            self.is_joining.send_replace(false);
        }
        std::future::pending().await
    }

    fn has_others(&self) -> bool {
        self.wan.members().any(|it| it.datacenter() != self.own.datacenter && it.presence == Presence::Alive)
    }
}

fn wan_tags(own: &Own, federation: Option<Uuid>, is_joining: bool) -> Tags {
    let mut tags = own.wan_tags(federation);
    tags.extend((is_joining && federation.is_none()).then(|| (JOINING.to_owned(), "1".to_owned())));
    tags
}

/// The pool's first keys are those of the LAN pool.
fn with_keys(settings: &Settings, lan: &Gossip) -> Settings {
    Settings { key: lan.primary_key(), other_keys: lan.keys(), ..settings.clone() }
}
