//! The leader's duty towards other datacenters: it founds or adopts the federation, and keeps the copies that this asks
//! for.

use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_consensus::BoxFuture;
use quorate_protocol::LinkState;
use quorate_protocol::tags::{FEDERATION, JOINING, Presence};
use quorate_state::{Federation, FederationOperation, Feed, Operation, Response, State, Topic};
use ring::digest::{SHA256, digest};
use tokio::time::sleep;
use uuid::Uuid;

use super::Datacenters;
use crate::federation::wan::LINKS_MAX;
use crate::leader::{Duty, Leader};

/// The pause after a proposal has failed.
const RETRY: Duration = Duration::from_millis(250);

impl Duty for Datacenters {
    fn run(&self, leader: Leader) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            futures_util::future::join(self.keep_federation(&leader), self.keep_copies(&leader)).await;
        })
    }
}

impl Datacenters {
    async fn keep_federation(&self, leader: &Leader) {
        let Ok(mut news) = self.wan().map(|wan| wan.news()) else { return };
        loop {
            news.mark_unchanged();
            match self
                .newer_federation()
                .or_else(|| self.founded().or_else(|| self.extended()).or_else(|| self.reconfigured()).map(Arc::new))
            {
                Some(federation) => self.adopt(leader, federation).await,
                None if news.changed().await.is_err() => return,
                None => {}
            }
        }
    }

    async fn adopt(&self, leader: &Leader, federation: Arc<Federation>) {
        if leader.propose(&self.adoption(federation)).await != Ok(Response::Flag(true)) {
            sleep(RETRY).await;
        }
    }

    /// The newest federation that another datacenter has reported, if it supersedes the known one.
    pub(super) fn newer_federation(&self) -> Option<Arc<Federation>> {
        let own = self.store.published().federation().cloned();
        let newer =
            self.wan().ok()?.federations().into_iter().filter(|it| own.as_ref().is_none_or(|own| it.supersedes(own)));
        newer.reduce(|best, other| if other.supersedes(&best) { other } else { best })
    }

    /// A new federation, if there is none and this datacenter has the best claim: it is named as the primary, or is the
    /// first by name.
    fn founded(&self) -> Option<Federation> {
        let wan = self.wan().ok()?;
        if self.store.published().federation().is_some()
            || wan.members().any(|it| it.tags.contains_key(FEDERATION) && it.datacenter() != self.local.datacenter)
        {
            return None;
        }
        let consul: Vec<_> = wan.links().into_iter().filter(|link| link.is_adapted()).collect();
        if let Some(primary) = consul.iter().find(|it| self.local.configured_primary.as_ref() == Some(&it.datacenter)) {
            return Some(founded_among_consul(&primary.datacenter));
        }
        let mut all = vec![(self.local.datacenter.clone(), self.local.configured_primary.clone())];
        for link in wan.links() {
            match link.state() {
                _ if link.is_adapted() => {}
                LinkState::Up => all.push((link.datacenter.clone(), link.heartbeat()?.configured_primary)),
                LinkState::Connecting => return None,
                LinkState::Local | LinkState::NoLeader | LinkState::Down(_) => {}
            }
        }
        let votes = |name: &String| all.iter().filter(|(_, primary)| primary.as_ref() == Some(name)).count();
        let candidates = all.iter().filter(|(name, primary)| primary.as_ref().is_none_or(|primary| primary == name));
        let (best, _) = candidates.min_by_key(|(name, _)| (Reverse(votes(name)), name))?;
        let host = &self.local.host;
        // Unless a primary is named, the rest of a chain of joins may found a federation too, and the two would never meet.
        let is_incomplete = wan.members().any(|it| it.presence == Presence::Alive && it.tags.contains_key(JOINING));
        match consul.is_empty() {
            _ if *best != self.local.datacenter => None,
            true if is_incomplete && votes(best) == 0 => None,
            true => (all.len() > 1).then(|| Federation::found(host.random.uuid(), host.wall.now_ms(), best)),
            false => Some(founded_among_consul(best)),
        }
    }

    /// If this is the primary, the federation with the datacenters that are new.
    fn extended(&self) -> Option<Federation> {
        let old = self.store.published().federation().filter(|it| it.is_led_by(&self.local.datacenter))?.clone();
        let heard =
            self.links().into_iter().filter(|link| link.heartbeat().is_some()).map(|link| link.datacenter.clone());
        let new =
            heard.chain([old.primary.clone()]).filter(|name| !old.datacenters.contains(name) && !old.has_removed(name));
        let datacenters: Vec<String> = old.datacenters.iter().cloned().chain(new).take(LINKS_MAX).collect();
        let revision = old.revision.checked_add(1).filter(|_| datacenters != old.datacenters)?;
        Some(Federation { revision, datacenters, ..Arc::unwrap_or_clone(old) })
    }

    /// If this is the primary, but both it and another datacenter are now configured with that one, the federation
    /// follows.
    fn reconfigured(&self) -> Option<Federation> {
        let state = self.store.published();
        let federation = state.federation().filter(|it| it.is_led_by(&self.local.datacenter))?;
        let named = self.local.remote_primary(&state)?;
        let there = self.wan().ok()?.link(named).ok()?.heartbeat()?.configured_primary;
        there.is_none_or(|there| there == named).then(|| federation.moved_to(named))
    }

    /// Starts over whenever the federation changes, or a snapshot is restored.
    async fn keep_copies(&self, leader: &Leader) {
        loop {
            let Ok(mut watch) = self.store.watch(&[Topic::Federation]) else {
                sleep(RETRY).await;
                continue;
            };
            let work = async {
                futures_util::future::join(self.copy_all(leader), self.note_empty_primary(leader)).await;
                std::future::pending().await
            };
            tokio::select! {
                biased;
                _ = watch.changed() => {}
                () = work => {}
            }
        }
    }

    /// Stores whether the primary has no config entries, for servers that start while it can't be reached.
    async fn note_empty_primary(&self, leader: &Leader) {
        let primary = {
            let state = self.store.published();
            state.federation().and(self.local.remote_primary(&state)).map(str::to_owned)
        };
        let (Ok(wan), Some(primary)) = (self.wan(), primary) else { return };
        let mut news = wan.news();
        loop {
            news.mark_unchanged();
            let heard = wan.link(&primary).ok().and_then(|link| link.has_config());
            let note = heard.map(|has_config| (self.local.connect && !has_config).then(|| primary.clone()));
            if let Some(note) = note.filter(|note| note.as_deref() != self.store.published().empty_primary()) {
                let operation = Operation::Federation(FederationOperation::NoteEmptyPrimary(note).into());
                if leader.propose(&operation).await != Ok(Response::Flag(true)) {
                    sleep(RETRY).await;
                }
            } else if news.changed().await.is_err() {
                return;
            }
        }
    }

    async fn copy_all(&self, leader: &Leader) {
        let own = self.local.datacenter();
        let state = self.store.snapshot();
        let primary = self.local.remote_primary(&state).map(str::to_owned);
        let federation = state.federation().filter(|it| !it.has_removed(own)).cloned();
        drop(state);
        while primary.is_none() && Feed::OF_PRIMARY.iter().any(|feed| self.store.published().cursor(feed).is_some()) {
            if leader
                .propose(&Operation::Federation(FederationOperation::OwnAcls(self.local.host.random.uuid()).into()))
                .await
                .is_err()
            {
                sleep(RETRY).await;
            }
        }
        let of_primary = async {
            let handover = federation.as_ref().filter(|it| it.successor.as_deref() == Some(own));
            if let Some(primary) = primary {
                self.copy_primary(leader, &primary, handover).await;
            }
            // The new federation ends this.
            if let Some(old) = handover {
                loop {
                    self.adopt(leader, old.moved_to(own).into()).await;
                }
            }
        };
        let prefixes = federation.iter().flat_map(|it| &it.prefixes).filter(|it| it.owner != own);
        let keys: Vec<_> =
            prefixes.map(|it| self.replicator(leader, Feed::Keys(it.prefix.clone()), &it.owner).run()).collect();
        futures_util::future::join(of_primary, join_all(keys)).await;
    }

    /// Copies the primary's ACLs and config entries. It had stopped writing before this heard of a handover, so then one
    /// round gets everything.
    async fn copy_primary(&self, leader: &Leader, primary: &str, handover: Option<&Arc<Federation>>) {
        let copy = |feed: Feed| async move {
            let is_needed = match feed {
                Feed::Config => self.until_config_exists(primary, handover).await,
                Feed::Acls | Feed::Keys(_) => self.acl.config().is_some(),
            };
            if is_needed {
                let mut copy = self.replicator(leader, feed, primary);
                if handover.is_some() { copy.catch_up().await } else { copy.run().await }
            }
        };
        futures_util::future::join(copy(Feed::Acls), copy(Feed::Config)).await;
    }

    /// Waits until either side has config entries. A federation without any needs no permission for them.
    /// Returns false if the primary hands over without having any.
    async fn until_config_exists(&self, primary: &str, handover: Option<&Arc<Federation>>) -> bool {
        let Ok(wan) = self.wan() else { return false };
        let mut news = wan.news();
        let has_own = |state: &State| state.config_bytes() > 0 || state.cursor(&Feed::Config).is_some();
        loop {
            news.mark_unchanged();
            let heard = wan.link(primary).ok().and_then(|link| link.heartbeat()).unwrap_or_default();
            if heard.has_config || has_own(&self.store.published()) {
                return true;
            }
            if handover.is_some() && heard.federation.as_ref() == handover || news.changed().await.is_err() {
                return false;
            }
        }
    }
}

/// Consul passes no record on, and datacenters may come to Quorate and go back without ever meeting each other. So they
/// all derive the same one from the primary's name.
fn founded_among_consul(primary: &str) -> Federation {
    let id = digest(&SHA256, primary.as_bytes()).as_ref().first_chunk().copied().unwrap_or_default();
    Federation::found(Uuid::from_bytes(id), 0, primary)
}
