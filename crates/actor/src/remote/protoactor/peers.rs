//! The nodes that this one talks to. Each has the link that we have dialled, and *callers*: the streams that it has.
//!
//! The two directions are separate connections, and either can end alone. These rules tie them together:
//! - When the link ends, our asks fail and our watches fire. Callers that have watched an actor are hung up on, because
//!   the report of its end may be lost. Their node then fires its own watches.
//! - When the last caller ends, answers may be lost. So our asks fail and our watches fire, but the link stays. If it
//!   did not, two such nodes could take turns at closing each other's connections for ever.
//! - A new member id at an address means a restart. Whatever belongs to the old one ends.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use tokio::sync::Notify;

use super::batch::{Batch, Dialect};
use super::link::{Link, Member};
use super::{ProtoActor, address_of};
use crate::remote::{Block, Name, PeerEvent};
use crate::{SendError, lock};

/// How many nodes we dial at a time. A peer can name any address as a sender.
const LINKS_MAX: usize = 4096;
/// How many type names are remembered of one caller, and how long each may be.
const TYPES_MAX: usize = 1024;
const TYPE_BYTES_MAX: usize = 256;
/// Proto.Actor's blocks never end. We follow one for this long, and again whenever we hear of it.
const ADOPTED_BLOCK: Duration = Duration::from_secs(600);

#[derive(Default)]
pub(super) struct Peers {
    links: BTreeMap<Name, Arc<Link>>,
    /// No list is empty.
    callers: BTreeMap<Name, Vec<Arc<Caller>>>,
    /// The member ids that blocks have kept out, by node. It has no more entries than there are blocks.
    blocked: BTreeMap<Name, Member>,
    last_caller: u64,
    is_shutting_down: bool,
}

/// A stream on which a node sends to us.
pub(super) struct Caller {
    pub number: u64,
    pub node: Name,
    pub member: Member,
    pub has_watched: AtomicBool,
    pub hang_up: Notify,
    dialect: OnceLock<Dialect>,
    /// The types that it has sent, and so has.
    types: Mutex<BTreeSet<Name>>,
}

impl Peers {
    fn callers(&self, node: &str) -> &[Arc<Caller>] {
        self.callers.get(node).map_or(&[], Vec::as_slice)
    }

    /// Who is connected, in either direction.
    fn members(&self) -> impl Iterator<Item = (&Name, &Member)> {
        let links = self.links.values().filter_map(|link| Some((&link.node, link.member.get()?)));
        links.chain(self.callers.values().flatten().map(|caller| (&caller.node, &caller.member)))
    }
}

impl ProtoActor {
    /// The dialect that is written to a node: the one that was set, or the one that it has sent on a connection that
    /// is still open.
    pub fn dialect_of(&self, node: &str) -> Option<Dialect> {
        let options = &self.shared.options;
        let address = address_of(node);
        let learned = || {
            let peers = lock(&self.shared.peers);
            peers.callers(&super::node(address)).iter().find_map(|caller| caller.dialect.get().copied())
        };
        options.dialects.get(address).copied().or(options.dialect).or_else(learned)
    }

    pub(super) fn learn(&self, caller: &Caller, batch: &Batch) {
        let mut types = lock(&caller.types);
        let room = TYPES_MAX - types.len();
        types.extend(batch.type_names.iter().flatten().filter(|name| name.len() <= TYPE_BYTES_MAX).take(room).cloned());
        drop(types);
        if batch.dialect.is_some_and(|dialect| caller.dialect.set(dialect).is_ok()) {
            self.shared.peers_changed.send_replace(());
        }
    }

    pub(super) fn has_sent(&self, node: &str, type_name: &str) -> bool {
        lock(&self.shared.peers).callers(node).iter().any(|caller| lock(&caller.types).contains(type_name))
    }

    pub(super) fn has_called(&self, node: &str) -> bool {
        !lock(&self.shared.peers).callers(node).is_empty()
    }

    /// Waits until `find` finds something among the peers.
    pub(super) async fn wait_for<T>(&self, find: impl Fn() -> Option<T>) -> T {
        let mut changes = self.shared.peers_changed.subscribe();
        loop {
            if let Some(found) = find() {
                return found;
            }
            // The sender is ours, so this can't fail.
            changes.changed().await.ok();
        }
    }

    pub(super) fn current_link(&self, node: &str) -> Option<Arc<Link>> {
        lock(&self.shared.peers).links.get(node).cloned()
    }

    /// The link to a node. A new one starts to dial.
    pub(super) fn link(&self, node: &Name) -> Option<Arc<Link>> {
        let mut peers = lock(&self.shared.peers);
        if let Some(link) = peers.links.get(node) {
            return Some(link.clone());
        }
        if peers.is_shutting_down || peers.links.len() == LINKS_MAX {
            return None;
        }
        let link = Arc::new(Link::new(node.clone(), self.remote.settings().queue_bytes));
        peers.links.insert(node.clone(), link.clone());
        drop(peers);
        self.start_link(link.clone());
        Some(link)
    }

    /// Ends a link, unless it has ended.
    pub(super) fn close(&self, link: &Link, reason: &str) {
        let mut peers = lock(&self.shared.peers);
        if link.room.is_closed() {
            return;
        }
        link.close();
        peers.links.remove(&link.node);
        let watchers = peers.callers(&link.node).iter().filter(|caller| caller.has_watched.load(Relaxed));
        watchers.for_each(|caller| caller.hang_up.notify_one());
        drop(peers);
        if link.member.get().is_some() {
            let in_doubt = link.take_written();
            self.remote.0.counters.in_doubt.fetch_add(in_doubt, Relaxed);
            self.remote.report(PeerEvent::Lost { node: link.node.clone(), reason: reason.into(), in_doubt });
            self.give_up(link, reason);
        }
        for outgoing in link.leftovers() {
            outgoing.refuse(&self.remote, &link.node, SendError::Unreachable);
        }
        self.shared.peers_changed.send_replace(());
    }

    /// Ends the asks and watches that a link has written.
    fn give_up(&self, link: &Link, reason: &str) {
        let unsent = link.unsent(&self.remote);
        self.remote.fail_asks_except(&link.node, &unsent.asks);
        self.remote.end_watches_except(&link.node, &unsent.watches);
        self.remote.report(PeerEvent::Gone { node: link.node.clone(), reason: reason.into() });
    }

    /// Notes who has answered at an address, or has called from it. Fails if that member is blocked.
    pub(super) fn meet(&self, node: &Name, member: &Member) -> Result<(), Block> {
        let mut peers = lock(&self.shared.peers);
        let link = peers.links.get(node).filter(|link| link.member.get().is_some_and(|it| it != member)).cloned();
        let (current, stale) =
            peers.callers.remove(node).into_iter().flatten().partition(|caller| caller.member == *member);
        if !Vec::is_empty(&current) {
            peers.callers.insert(node.clone(), current);
        }
        drop(peers);
        stale.iter().for_each(|caller| caller.hang_up.notify_one());
        link.inspect(|link| self.close(link, "it has restarted"));
        let Some(block) = self.remote.block_of(node, member.incarnation) else { return Ok(()) };
        self.note_blocked(node, member);
        Err(block)
    }

    /// `None` if this node is shutting down.
    pub(super) fn add_caller(&self, node: Name, member: Member) -> Option<Arc<Caller>> {
        let mut peers = lock(&self.shared.peers);
        if peers.is_shutting_down {
            return None;
        }
        let (has_watched, hang_up, dialect, types) = Default::default();
        peers.last_caller += 1;
        let number = peers.last_caller;
        let caller = Arc::new(Caller { number, node: node.clone(), member, has_watched, hang_up, dialect, types });
        peers.callers.entry(node).or_default().push(caller.clone());
        Some(caller)
    }

    pub(super) fn remove_caller(&self, caller: &Caller, reason: &str) {
        let mut peers = lock(&self.shared.peers);
        let callers = peers.callers.entry(caller.node.clone()).or_default();
        callers.retain(|other| other.number != caller.number);
        let was_last = callers.is_empty();
        if was_last {
            peers.callers.remove(&caller.node);
        }
        drop(peers);
        if let Some(link) = self.link_of(caller).filter(|_| was_last) {
            self.give_up(&link, reason);
        }
        self.shared.peers_changed.send_replace(());
    }

    /// The link to the same start of the same node.
    pub(super) fn link_of(&self, caller: &Caller) -> Option<Arc<Link>> {
        self.current_link(&caller.node).filter(|link| link.member.get() == Some(&caller.member))
    }

    /// Ends the connections that a new block forbids.
    pub(super) fn enforce(&self, block: &Block) {
        let is_blocked = |member: &Member| block.incarnation.is_none_or(|only| only == member.incarnation);
        let peers = lock(&self.shared.peers);
        let callers = peers.callers(&block.node).iter().filter(|caller| is_blocked(&caller.member));
        callers.for_each(|caller| caller.hang_up.notify_one());
        let link = peers.links.get(&block.node).filter(|link| link.member.get().is_some_and(is_blocked)).cloned();
        let member = peers.members().find(|(node, member)| **node == block.node && is_blocked(member));
        let member = member.map(|(_, member)| member.clone());
        drop(peers);
        member.inspect(|member| self.note_blocked(&block.node, member));
        link.inspect(|link| self.close(link, &format!("it is blocked: {}", block.reason)));
    }

    fn note_blocked(&self, node: &Name, member: &Member) {
        let mut peers = lock(&self.shared.peers);
        peers.blocked.insert(node.clone(), member.clone());
        peers.blocked.retain(|node, member| self.remote.block_of(node, member.incarnation).is_some());
    }

    /// The member ids to name in our greeting.
    pub(super) fn block_list(&self) -> Vec<String> {
        let peers = lock(&self.shared.peers);
        let blocked = peers.blocked.iter().filter(|(node, it)| self.remote.block_of(node, it.incarnation).is_some());
        blocked.map(|(_, member)| member.id.to_string()).collect()
    }

    /// Blocks the connected members that the greeting of `node` names.
    pub(super) fn adopt(&self, node: &Name, block_list: &[String]) {
        let ids: BTreeSet<&str> = block_list.iter().map(String::as_str).collect();
        if ids.contains(&*self.member_id()) {
            self.report_blocked_by(node);
        }
        let peers = lock(&self.shared.peers);
        let named = peers.members().filter(|(_, member)| ids.contains(&*member.id));
        let named: BTreeMap<_, _> = named.map(|(node, member)| (node.clone(), member.incarnation)).collect();
        drop(peers);
        for (other, incarnation) in named {
            let reason = format!("it is on the block list of {node}");
            self.remote.block(Block::new(other, reason, ADOPTED_BLOCK).of_incarnation(incarnation));
        }
    }

    pub(super) fn report_blocked_by(&self, node: &Name) {
        let reason = "Proto.Actor gives no reason, and blocks a node until it restarts".into();
        self.remote.report(PeerEvent::BlockedBy { node: node.clone(), reason, remaining: ADOPTED_BLOCK });
    }

    /// Writes what is queued, and then says goodbye. In this order, the peers hear of the actors that have stopped
    /// before they give up on the node.
    pub(super) async fn shut_down(self) {
        {
            let mut peers = lock(&self.shared.peers);
            peers.is_shutting_down = true;
            peers.links.values().for_each(|link| link.finish());
        }
        self.wait_for(|| lock(&self.shared.peers).links.is_empty().then_some(())).await;
        lock(&self.shared.peers).callers.values().flatten().for_each(|caller| caller.hang_up.notify_one());
        self.wait_for(|| lock(&self.shared.peers).callers.is_empty().then_some(())).await;
    }

    pub(super) fn unflushed(&self) -> Vec<Name> {
        let links: Vec<_> = lock(&self.shared.peers).links.values().cloned().collect();
        links.iter().filter(|link| !link.is_empty()).map(|link| link.node.clone()).collect()
    }
}
