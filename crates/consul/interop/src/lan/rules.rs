//! Who may be in this node's pool, and which kind of pool that is.
//!
//! A server's configuration decides for it. A client agent starts undecided, and never connects the two kinds: once it
//! knows a server, only the end of a migration changes its decision. docs/internals/gossip.md has the reasons for each
//! rule.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use quorate_gossip::pool::{Asked, Candidate, Member};
use quorate_gossip::swim::Refused;
use quorate_gossip::{Gossip, JoinProblem, NotAdmitted, Owner, Preview, Previewed};
use quorate_node::extension::{Admission, Servers};
use quorate_protocol::BoxFuture;
use quorate_protocol::tags::{self, Own, PoolKind, Presence, Server, Tags, Welcome, is_in_consuls_wan, is_server};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::handed_back::HandedBack;
use super::state::{PoolState, TO_MIGRATE, check_newcomer, refuse_consuls_pool, witness};

/// How long a pool of Consul waits for the names of the other join addresses to be resolved.
const WAIT_FOR_NAMES: Duration = Duration::from_millis(50);
/// How long it then waits for their answers. Consul gives an agent that restarts at least four seconds to come back.
const WAIT_FOR_PREVIEWS: Duration = Duration::from_millis(500);

/// How long it waits for Quorate's servers, if this agent remembers some that the pool doesn't have.
const WAIT_FOR_SUCCESSORS: Duration = Duration::from_millis(1_500);

const SUPERSEDED: &str = "it is in a pool of Consul without any member of Quorate, but this agent last saw \
     Quorate's servers waiting to take over, and they may have done so; if they are gone for good, delete \
     gossip/successors-v1 in the data directory and restart the agent";

/// See the module's description.
pub(crate) struct Rules {
    usual: Arc<Admission>,
    /// Whether this agent stopped while Quorate's servers were in its pool of Consul.
    had_successors: bool,
    pool_state: watch::Sender<PoolState>,
    /// Whether a pool of Consul may take this agent in, because the agent doesn't look for a pool itself.
    is_passive: AtomicBool,
    /// Each preview in flight holds a receiver.
    previews: watch::Sender<()>,
}

impl Rules {
    /// `kind` is `None` for an agent that can use either kind of pool.
    pub(crate) fn new(usual: Arc<Admission>, kind: Option<PoolKind>, successors: &[SocketAddr]) -> Self {
        let setting = usual.own.server.map(|_| usual.own.allows_consul_agents);
        let pool_state = watch::Sender::new(PoolState::new(kind, setting));
        let had_successors = !successors.is_empty();
        Self {
            usual,
            had_successors,
            pool_state,
            is_passive: AtomicBool::new(false),
            previews: watch::Sender::default(),
        }
    }

    /// `None` while this agent is undecided.
    pub(crate) fn kind(&self) -> Option<PoolKind> {
        self.pool_state().kind
    }

    fn pool_state(&self) -> PoolState {
        *self.pool_state.borrow()
    }

    /// Wakes whenever the kind or the tags may have changed.
    pub(crate) fn changes(&self) -> watch::Receiver<PoolState> {
        self.pool_state.subscribe()
    }

    fn update(&self, change: impl FnOnce(&mut PoolState)) {
        self.pool_state.send_if_modified(|pool_state| {
            let before = *pool_state;
            change(pool_state);
            *pool_state != before
        });
    }

    /// The tags for the current decision. A server's hold only at its start.
    pub(crate) fn tags(&self) -> Tags {
        let pool_state = self.pool_state();
        let allows_consul_agents = self.usual.own.allows_consul_agents || pool_state.is_open();
        let mut tags = Own { allows_consul_agents, ..self.usual.own.clone() }.tags_in(pool_state.kind);
        tags.extend(pool_state.handed_back.filter(|_| pool_state.kind == Some(PoolKind::Consul)).map(HandedBack::tag));
        tags
    }

    /// Announces the move back that this agent follows, or that it follows none.
    pub(crate) fn set_handed_back(&self, handed_back: Option<HandedBack>) {
        self.update(|pool_state| pool_state.handed_back = handed_back);
    }

    /// From now on, this is a pool of Quorate.
    pub(crate) fn finish_migration(&self) {
        self.update(PoolState::turn);
    }

    /// Keeps a client agent's tags in line with its pool. Ends with the pool.
    pub(crate) async fn announce(self: Arc<Self>, gossip: Gossip, mut servers: Servers) {
        let mut pool_state = self.changes();
        loop {
            self.follow_servers(&servers.borrow_and_update());
            if let Err(error) = gossip.ensure_tags(self.tags()) {
                tracing::error!(%error, "announcing this agent's kind of pool failed");
            }
            let changed = tokio::select! {
                biased;
                changed = servers.changed() => changed,
                changed = pool_state.changed() => changed,
            };
            if changed.is_err() {
                return;
            }
        }
    }

    /// A client agent allows Consul's agents as long as any of its servers does.
    fn follow_servers(&self, servers: &[Server]) {
        let there = servers.iter().filter(|server| server.presence != Presence::Left);
        let allow = there.map(|server| server.allows_consul_agents).max();
        self.update(|pool_state| pool_state.servers_allow = allow.or(pool_state.servers_allow));
    }

    /// Notes that this node has no addresses left to try.
    pub(crate) fn become_passive(&self) {
        self.is_passive.store(!self.had_successors, Ordering::Relaxed);
    }

    /// Decides for a kind, unless it is too late for that. Returns the kind that holds.
    fn decide(&self, kind: PoolKind) -> PoolKind {
        self.update(|pool_state| {
            if pool_state.kind.is_none() && kind == PoolKind::Consul {
                tracing::info!("this is a pool of Consul; using Consul's servers");
            }
            pool_state.kind.get_or_insert(kind);
        });
        self.kind().unwrap_or(kind)
    }

    /// Whether this is a pool of Quorate that admits Consul's members.
    fn is_mixed(&self) -> bool {
        self.kind() == Some(PoolKind::Quorate) && self.pool_state().welcome() == Welcome::All
    }

    /// Lets a client agent learn from a pool whether Quorate's servers allow Consul's agents.
    fn meet(&self, theirs: &[Previewed]) {
        if let (None, Some((witness, kind))) = (self.usual.own.server, witness(theirs))
            && self.check(kind, witness.candidate()).is_ok()
        {
            self.update(|pool_state| pool_state.meet(witness));
        }
    }

    /// Whether a candidate would be admitted if this node were in a pool of this kind.
    fn check(&self, kind: PoolKind, candidate: Candidate<'_>) -> Result<(), NotAdmitted> {
        self.usual.check_address(candidate.address.ip())?;
        let welcome = self.pool_state().welcome();
        self.usual.check_tags((kind, welcome), candidate).map_err(|reason| {
            match (self.usual.own.server, kind, welcome, PoolKind::of(candidate.tags)) {
                (Some(_), PoolKind::Quorate, Welcome::Nobody, Some(PoolKind::Consul)) => {
                    format!("{reason}; {TO_MIGRATE}").into()
                }
                _ => reason,
            }
        })
    }

    /// The kind of a pool that this agent can join, if any of its members has decided.
    fn kind_of(&self, members: &[Previewed]) -> Result<Option<PoolKind>, Refused> {
        let Some((member, kind)) = witness(members) else { return Ok(None) };
        if members.iter().all(|member| is_in_consuls_wan(&member.name, &member.tags)) {
            return Err(member.refused("it is in a WAN pool, and this is a LAN pool; check the port"));
        }
        match (self.check(kind, member.candidate()), kind) {
            (Ok(()), _) => Ok(Some(kind)),
            // The join will fail, and both sides will log why.
            (Err(_), PoolKind::Quorate) => Ok(None),
            (Err(reason), PoolKind::Consul) => Err(member.refused(reason)),
        }
    }

    /// Consul's old servers may have been started again after a migration that this agent has missed. Quorate's members
    /// refuse those, so a pool that has one of ours is not theirs. The word of a server counts before that of an agent.
    async fn refuse_superseded(&self, theirs: &[Previewed]) -> Result<(), Refused> {
        let own = self.usual.own.id;
        let others = theirs.iter().map(tags::Member::previewed).filter(|it| it.is_agent() && it.id() != Some(own));
        let has_server = others.map(|member| member.server().is_some()).max();
        if !self.had_successors || has_server == Some(true) {
            return Ok(());
        }
        let _ = timeout(WAIT_FOR_SUCCESSORS, self.changes().wait_for(|pool_state| pool_state.kind.is_some())).await;
        match witness(theirs) {
            Some((member, _)) if has_server.is_none() && self.kind().is_none() => Err(member.refused(SUPERSEDED)),
            _ => Ok(()),
        }
    }

    /// Decides by a pool that is about to be joined. If the addresses lead to both kinds, Quorate's comes first.
    async fn decide_by(&self, preview: Preview<'_>) -> Result<(), JoinProblem> {
        let in_flight = self.previews.subscribe();
        let theirs = preview.await?;
        let Some(kind) = self.kind_of(&theirs)? else { return Ok(()) };
        self.meet(&theirs);
        if kind == PoolKind::Consul {
            drop(in_flight);
            sleep(WAIT_FOR_NAMES).await;
            // Addresses that don't answer in time have no say.
            let _ = timeout(WAIT_FOR_PREVIEWS, self.previews.closed()).await;
            self.refuse_superseded(&theirs).await?;
        }
        if self.decide(kind) != kind {
            tracing::warn!("found both a pool of Quorate and a pool of Consul; check the addresses to join");
        }
        if self.is_mixed() {
            refuse_consuls_pool(&theirs)?;
        }
        Ok(())
    }
}

impl Owner for Rules {
    fn admit(&self, candidate: Candidate<'_>) -> Result<(), NotAdmitted> {
        let kind = match (self.kind(), PoolKind::of(candidate.tags)) {
            (Some(kind), _) => kind,
            // Both kinds have the same rules for such a member.
            (None, None) => PoolKind::Quorate,
            // Consul keeps calling the addresses of former members for days.
            (None, Some(PoolKind::Consul)) if !self.is_passive.load(Ordering::Relaxed) => {
                return Err("it is in a pool of Consul, which the agent's own join addresses have not led to".into());
            }
            (None, Some(theirs)) => {
                self.check(theirs, candidate)?;
                self.decide(theirs)
            }
        };
        self.check(kind, candidate)?;
        self.update(|pool_state| pool_state.knows_server |= is_server(candidate.tags));
        Ok(())
    }

    fn admit_pool(&self, theirs: &[Previewed], ours: &mut dyn Iterator<Item = &Member>) -> Result<(), Refused> {
        self.meet(theirs);
        if self.is_mixed() {
            refuse_consuls_pool(theirs)?;
            check_newcomer(theirs, ours)?;
        }
        Ok(())
    }

    fn prepare_join<'a>(&'a self, preview: Preview<'a>) -> BoxFuture<'a, Result<Option<Tags>, JoinProblem>> {
        Box::pin(async move {
            match self.kind() {
                None => self.decide_by(preview).await?,
                Some(PoolKind::Consul) => {
                    let theirs = preview.await?;
                    // Only a preview shows that it is the WAN pool.
                    self.kind_of(&theirs)?;
                    self.meet(&theirs);
                }
                // Consul would take our members before we could refuse its own.
                Some(PoolKind::Quorate) if self.is_mixed() => refuse_consuls_pool(&preview.await?)?,
                Some(PoolKind::Quorate) => {}
            }
            // A server's tags have changed since it started.
            Ok((self.usual.own.server.is_none() && self.kind().is_some()).then(|| self.tags()))
        })
    }

    fn join_refused<'a>(&'a self, own: SocketAddr, preview: Preview<'a>) -> BoxFuture<'a, ()> {
        self.usual.join_refused(own, preview)
    }

    fn answer(&self, asked: &Asked) -> BoxFuture<'static, Option<Bytes>> {
        self.usual.answer(asked)
    }

    fn name_lost(&self) {
        self.usual.name_lost();
    }
}
