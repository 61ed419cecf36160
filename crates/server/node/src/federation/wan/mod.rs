//! How a server reaches other datacenters. The WAN pool says where their servers are. A [`Link`] to each finds one that
//! answers. `member` joins the pool, and `rules` says who may be in it.
//!
//! Gossip takes a minute to notice a death across the WAN, so it only supplies addresses. Whether a datacenter is up is
//! decided by its link's heartbeats alone.

pub(crate) mod member;
mod rules;
mod saved;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use arc_swap::{ArcSwap, ArcSwapOption};
use quorate_gossip::Gossip;
use quorate_gossip::keyring::Keyring;
use quorate_protocol::Refusal;
use quorate_protocol::tags::FEDERATION;
use quorate_state::{Federation, FederationAccess, RemoteServer};
use tokio::sync::{mpsc, oneshot, watch};
use uuid::Uuid;

pub use self::rules::Rules;
pub(crate) use self::saved::Saved;
use crate::routing::link::{Context, Link, LinkTable, Remote, Source};
use crate::routing::members::{Member, Presence};

/// The most other datacenters that a server links to. Each costs two heartbeats a second.
pub(crate) const LINKS_MAX: usize = 512;

/// A server's links to other datacenters.
pub struct Wan {
    /// A migration replaces it, because a member that has left its pool can't come back.
    gossip: ArcSwap<Gossip>,
    /// How its member of the pool is started, except for the keys.
    pub settings: quorate_gossip::Settings,
    /// Who may be in the pool.
    pub rules: Arc<Rules>,
    links: ArcSwap<BTreeMap<String, Arc<Link>>>,
    /// The federation in this server's state.
    federation: ArcSwapOption<Federation>,
    /// The last one that was set to merge into another.
    merged: ArcSwapOption<Federation>,
    /// The servers from before a restart whose datacenter has not been in the pool since. They count as failed.
    /// While this server waits for a migration: those that it sees from outside.
    remembered: ArcSwap<Vec<Member>>,
    /// The datacenters that have joined with tokens. They have a link even if this server has missed the pool's key.
    joined: ArcSwapOption<FederationAccess>,
    context: Arc<Context>,
    /// Asks the task to bring the links up to date.
    refreshes: mpsc::Sender<oneshot::Sender<()>>,
    is_stopped: watch::Sender<bool>,
}

impl Wan {
    /// Starts following the pool, on the current runtime.
    pub(crate) fn start(
        gossip: Gossip,
        settings: quorate_gossip::Settings,
        rules: Arc<Rules>,
        remembered: Vec<Member>,
        context: Context,
    ) -> Arc<Self> {
        let remembered = ArcSwap::from_pointee(remembered);
        let (refreshes, mut wanted) = mpsc::channel::<oneshot::Sender<()>>(1);
        let (links, federation, merged, joined, is_stopped) = Default::default();
        let mut changes = gossip.changes();
        let context = Arc::new(context);
        let gossip = ArcSwap::from_pointee(gossip);
        let wan = Arc::new(Self {
            gossip,
            settings,
            rules,
            links,
            federation,
            merged,
            remembered,
            joined,
            context,
            refreshes,
            is_stopped,
        });
        let weak = Arc::downgrade(&wan);
        wan.context.host.spawn(async move {
            loop {
                let _asker = tokio::select! {
                    biased;
                    Some(asker) = wanted.recv() => Some(asker),
                    Ok(()) = changes.changed() => None,
                    else => return,
                };
                let Some(wan) = weak.upgrade() else { return };
                changes = wan.gossip().changes();
                changes.mark_unchanged();
                wan.follow_pool();
            }
        });
        wan
    }

    /// This server as a member of the pool.
    pub fn gossip(&self) -> Arc<Gossip> {
        self.gossip.load_full()
    }

    /// The name of this server's datacenter.
    pub fn datacenter(&self) -> &str {
        &self.context.datacenter
    }

    /// Whether datacenters of a different kind are allowed.
    pub fn has_adapters(&self) -> bool {
        self.context.adapters.is_some()
    }

    pub(crate) fn new_source(&self) -> Option<Box<dyn Source>> {
        self.context.source.map(|new| new())
    }

    /// Goes on as a new member, after the old one was stopped.
    pub(crate) async fn set_gossip(&self, gossip: Gossip) {
        self.gossip.store(Arc::new(gossip));
        self.refresh().await;
    }

    /// Links to these servers, although they are not in this server's pool.
    pub async fn remember(&self, members: Vec<Member>) {
        self.remembered.store(Arc::new(members));
        self.refresh().await;
    }

    /// In a cluster that is joined with tokens: uses the primary's gossip keys, or else this datacenter's own.
    pub(crate) fn use_keys(&self, own: &Keyring, access: Option<&Arc<FederationAccess>>) {
        let shared = access.map(|access| Keyring::in_rotation(access.gossip_keys.iter().map(|key| &*key.exposed)));
        self.gossip().replace_keys(shared.unwrap_or_else(|| own.clone()));
        if self.joined.swap(access.cloned()).as_ref() != access {
            // If the queue is full, the links are about to be updated anyway.
            let _ = self.refreshes.try_send(oneshot::channel().0);
        }
    }

    /// The other datacenters that have joined with tokens, and their servers.
    fn joined(&self) -> Vec<(String, Vec<RemoteServer>)> {
        let access = self.joined.load_full().unwrap_or_default();
        let others =
            access.datacenters.iter().filter(|(name, _)| *name != self.datacenter() && !self.has_removed(name));
        others.filter(|(_, it)| !it.is_removed).map(|(name, it)| (name.clone(), it.servers.clone())).collect()
    }

    /// The gossip addresses of those datacenters that have no live member in the pool.
    pub(crate) fn absent(&self) -> Vec<String> {
        let live = self.members().filter(|it| it.presence == Presence::Alive);
        let present = BTreeSet::from_iter(live.map(|it| it.datacenter().to_owned()));
        let absent = self.joined().into_iter().filter(|(name, _)| !present.contains(name));
        absent.flat_map(|(_, servers)| servers).map(|server| server.member).collect()
    }

    /// Waits until there is a link for each datacenter in the pool, and for no other.
    pub(crate) async fn refresh(&self) {
        let (asker, done) = oneshot::channel();
        // The sender is dropped when that is done, or if the task has ended.
        drop(self.refreshes.send(asker).await);
        let _ = done.await;
    }

    fn follow_pool(&self) {
        let present: BTreeSet<String> =
            self.gossip().members().iter().map(|it| Member::from(it).datacenter().to_owned()).collect();
        self.forget(|member| present.contains(member.datacenter()) || self.has_removed(member.datacenter()));
        let found = if *self.is_stopped.borrow() { Vec::new() } else { self.servers_by_datacenter() };
        if found.len() > LINKS_MAX {
            tracing::error!(
                limit = LINKS_MAX,
                "too many datacenters in the WAN pool; the last by name can't be reached"
            );
        }
        let old = self.links.load_full();
        let links = found.into_iter().take(LINKS_MAX).map(|(name, servers)| {
            let link =
                old.get(&name).cloned().unwrap_or_else(|| Link::start(&name, servers.clone(), self.context.clone()));
            link.set_servers(servers);
            (name, link)
        });
        let links: BTreeMap<_, _> = links.collect();
        old.iter().filter(|(name, _)| !links.contains_key(*name)).for_each(|(_, link)| link.set_servers(Vec::new()));
        self.links.store(Arc::new(links));
        self.context.news.send_replace(());
    }

    fn servers_by_datacenter(&self) -> Vec<(String, Vec<Remote>)> {
        let mut found: BTreeMap<String, Vec<Member>> = BTreeMap::new();
        for member in self.remote_members() {
            found.entry(member.datacenter().to_owned()).or_default().push(member);
        }
        let found = found.into_iter().map(|(name, all)| (name, Remote::all_among(all, self.context.format_newest)));
        let joined = self.joined().into_iter().map(|(name, all)| (name, all.into_iter().map(Remote::joined).collect()));
        // What the pool says is more recent, and so comes last.
        let all = joined.chain(found).filter(|(_, servers): &(_, Vec<_>)| !servers.is_empty());
        BTreeMap::from_iter(all).into_iter().collect()
    }

    /// The members of other datacenters that have not left.
    pub fn remote_members(&self) -> impl Iterator<Item = Member> + use<'_> {
        self.members().filter(|it| it.datacenter() != self.context.datacenter && it.presence != Presence::Left)
    }

    /// The members of the pool, without those of removed datacenters.
    pub fn members(&self) -> impl Iterator<Item = Member> + use<'_> {
        let members = self.gossip().members().into_iter().map(|member| Member::from(&member)).chain(self.remembered());
        members.filter(|it| it.datacenter() == self.context.datacenter || !self.has_removed(it.datacenter()))
    }

    /// The servers from before a restart whose datacenter has not been in the pool since.
    pub(crate) fn remembered(&self) -> Vec<Member> {
        Vec::clone(&self.remembered.load())
    }

    /// Forgets some of those. Returns whether there were any.
    pub(crate) fn forget(&self, is_it: impl Fn(&Member) -> bool) -> bool {
        self.remembered.rcu(|all| all.iter().filter(|it| !is_it(it)).cloned().collect::<Vec<_>>()).iter().any(is_it)
    }

    /// The live members that don't announce this federation. One without the tag counts: its old id may be on the way.
    pub(crate) fn not_announcing(&self, id: Uuid) -> Vec<Member> {
        let differs = |member: &Member| member.tags.get(FEDERATION).is_none_or(|other| *other != id.to_string());
        self.members()
            .filter(|member| member.presence == Presence::Alive && member.is_agent() && differs(member))
            .collect()
    }

    /// Whether this datacenter was removed.
    pub(crate) fn is_removed(&self) -> bool {
        self.has_removed(&self.context.datacenter)
    }

    fn has_removed(&self, datacenter: &str) -> bool {
        self.federation.load().as_ref().is_some_and(|federation| federation.has_removed(datacenter))
    }

    /// Notes the federation that this server's state has now.
    pub(crate) async fn set_federation(&self, federation: Arc<Federation>) {
        if federation.merges_into.is_some() {
            self.merged.store(Some(federation.clone()));
        }
        self.federation.store(Some(federation));
        self.refresh().await;
    }

    /// The link to a datacenter of this federation.
    pub(crate) fn link(&self, datacenter: &str) -> Result<Arc<Link>, Refusal> {
        self.links.load().get(datacenter).filter(|link| self.is_federated(link)).cloned().ok_or(Refusal::NoPath)
    }

    /// The links of this federation, nearest first. Differences below a millisecond are noise, so then the name decides.
    pub fn links(&self) -> Vec<Arc<Link>> {
        let mut links: Vec<_> = self.links.load().values().filter(|link| self.is_federated(link)).cloned().collect();
        links.sort_by_cached_key(|link| link.round_trip().map_or(u128::MAX, |time| time.as_millis()));
        links
    }

    fn is_federated(&self, link: &Link) -> bool {
        self.federation.load().as_ref().is_none_or(|own| {
            !own.has_removed(&self.context.datacenter) && link.federation().is_none_or(|other| own.belongs_with(&other))
        })
    }

    /// The federations that the datacenters in the pool have reported.
    ///
    /// A heartbeat from before a merge is left out. If both federations are young, it would look like a rival that was
    /// founded at the same time, and could reverse the merge.
    pub(crate) fn federations(&self) -> Vec<Arc<Federation>> {
        let merged = self.merged.load();
        let is_stale = |heard: &Federation| merged.as_ref().is_some_and(|it| it.id == heard.id && it.supersedes(heard));
        self.links.load().values().filter_map(|link| link.federation()).filter(|it| !is_stale(it)).collect()
    }

    /// Signals that a datacenter has come or gone, or has said something new.
    pub fn news(&self) -> watch::Receiver<()> {
        self.context.news.subscribe()
    }

    /// Leaves the pool, so that the others stop looking for this server.
    pub(crate) async fn leave(&self, limit: Duration) {
        if !*self.is_stopped.borrow()
            && let Err(error) = self.gossip().leave(limit).await
        {
            tracing::warn!(%error, "some members of the WAN pool will list this server as failed instead of left");
        }
    }

    /// Ends gossip and all links.
    pub(crate) async fn stop(&self) {
        self.is_stopped.send_replace(true);
        self.refresh().await;
        self.gossip().stop().await;
    }

    /// Resolves once it is stopped.
    pub(crate) async fn stopped(&self) {
        // The sender is in `self`.
        let _ = self.is_stopped.subscribe().wait_for(|is_stopped| *is_stopped).await;
    }
}

impl LinkTable for Wan {
    fn link(&self, datacenter: &str) -> Result<Arc<Link>, Refusal> {
        Self::link(self, datacenter)
    }
}
