//! Keeps the registry in the replicated state.
//!
//! Each change names the version of the documents that it is based on. So one whose outcome was unknown, or a restore,
//! is noticed by the next, which reads the registry again.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use quorate_node::{Handle, View};
use quorate_protocol::{Caller, Consistency, Proposal, calls};
use quorate_state::history::Event;
use quorate_state::{DocumentChange, Index, Operation, Response, State, TxnOperation};
use quorate_topology::{ClusterFilter, ClusterId, Kind, Policy, Recovery, Refused, Registry};
use tokio::sync::{Mutex, Notify, OwnedMutexGuard, oneshot, watch};
use tokio::time::Instant;
use tracing::warn;

use super::{Context, Controller, Inner, Memory};
use crate::error::Error;
use crate::progress::Moves;
use crate::publish;

/// A change under way. No other can begin until this is committed or dropped.
struct Draft {
    stored: OwnedMutexGuard<Option<Index>>,
    state: View,
    old: Arc<Registry>,
    new: Registry,
}

impl Controller {
    /// The controller of a term, once the leader's state has all that was committed before.
    pub(crate) async fn load(context: Arc<Context>, term: u64, ended: watch::Receiver<()>) -> Result<Self, Error> {
        let state = view(&context.node, Consistency::Consistent).await?;
        let clock = (Instant::now(), context.host.wall.now_ms().max(state.clock_ms()));
        let stored = Arc::new(Mutex::new(Some(state.documents_changed())));
        let memory = Memory { registry: Arc::new(read(&state)?), ..Memory::default() }.into();
        let provisional_policy = Policy { asynchronous: vec![ClusterFilter::all()], ..context.settings.policy.clone() };
        Ok(Self(Arc::new(Inner {
            context,
            term,
            ended,
            clock,
            stored,
            memory,
            news: Notify::new(),
            progress: Notify::new(),
            key_changes: watch::Sender::new(()),
            moves: Moves::new(term),
            format: state.format().into(),
            provisional_policy,
        })))
    }

    /// Edits a copy of the registry and commits it, together with what is to be published. `edit` gets the time.
    pub async fn change<T>(&self, edit: impl FnOnce(&mut Registry, u64) -> Result<T, Refused>) -> Result<T, Error> {
        // This is compiled for each caller, so the work is in functions that are not generic.
        let mut draft = self.begin_change().await?;
        let result = edit(&mut draft.new, self.now_ms())?;
        self.commit_change(draft, Vec::new()).await?;
        Ok(result)
    }

    /// Writes the keys of one cluster, or of all, and returns them.
    pub async fn publish(&self, only: Option<ClusterId>) -> Result<Vec<(String, String)>, Error> {
        let mut written = Vec::new();
        let ids: Vec<_> =
            self.registry().clusters().map(|it| it.id).filter(|id| only.is_none_or(|only| only == *id)).collect();
        for id in ids {
            let draft = self.begin_change().await?;
            let Some(cluster) = draft.new.cluster(id).filter(|it| it.is_confirmed) else { continue };
            let keys = publish::keys(cluster, &draft.new, self.reach(), self.settings());
            self.commit_change(draft, keys.iter().cloned().map(publish::set).collect()).await?;
            written.extend(keys);
        }
        Ok(written)
    }

    /// The keys of each cluster that has some.
    pub(crate) async fn published(&self) -> Result<BTreeMap<ClusterId, publish::Keys>, Error> {
        let _between_changes = self.0.stored.lock().await;
        let state = view(self.node(), Consistency::Default).await?;
        let mut registry = Registry::clone(&self.registry());
        // The keys of a snapshot may name a primary that was replaced long ago.
        registry.adjust_to_restore(state.restored(), self.now_ms());
        let keys = |cluster| publish::stored_keys(cluster, &state, self.settings());
        Ok(registry.clusters().filter_map(|cluster| Some((cluster.id, keys(cluster)?))).collect())
    }

    fn reach(&self) -> publish::Reach {
        let is_loopback = |address: &str| address.parse().is_ok_and(|it: SocketAddr| it.ip().is_loopback());
        let is_local = self.node().status().servers.iter().all(|server| is_loopback(&server.address));
        if is_local { publish::Reach::OneMachine } else { publish::Reach::Network }
    }

    /// Commits a change that depends on the replicated state too.
    pub(crate) async fn change_with_state<T>(
        &self,
        edit: impl FnOnce(&mut Registry, &State, u64) -> T,
    ) -> Result<T, Error> {
        let mut draft = self.begin_change().await?;
        let result = edit(&mut draft.new, &draft.state, self.now_ms());
        self.commit_change(draft, Vec::new()).await?;
        Ok(result)
    }

    async fn begin_change(&self) -> Result<Draft, Error> {
        let mut stored = self.0.stored.clone().lock_owned().await;
        let state = view(self.node(), Consistency::Default).await?;
        self.0.format.store(state.format(), Relaxed);
        let since = state.documents_changed();
        if *stored != Some(since) {
            (self.memory().registry, *stored) = (Arc::new(read(&state)?), Some(since));
            self.0.key_changes.send_replace(());
        }
        let old = self.registry();
        let mut new = Registry::clone(&old);
        new.adjust_to_restore(state.restored(), self.now_ms());
        Ok(Draft { stored, state, old, new })
    }

    /// Commits a draft together with `steps`, and with what is to be published.
    ///
    /// A task of its own holds the draft, since a proposal can't be taken back. If a caller that gives up released the
    /// lock, the next change would be based on documents that are about to change, and fail.
    async fn commit_change(&self, draft: Draft, steps: Vec<TxnOperation>) -> Result<(), Error> {
        let (sender, outcome) = oneshot::channel();
        let this = self.clone();
        self.spawn(async move { drop(sender.send(this.store(draft, steps).await)) });
        outcome.await.map_err(|_| Error::deposed())?
    }

    async fn store(&self, draft: Draft, mut steps: Vec<TxnOperation>) -> Result<(), Error> {
        let Draft { mut stored, state, old, new } = draft;
        let since = state.documents_changed();
        let new = Arc::new(new);
        let documents = new.changes_since(&old).into_iter();
        let documents: Vec<_> =
            documents.map(|(name, content)| (name.as_str().into(), content.map(Arc::from))).collect();
        steps.extend(publish::key_steps(&old, &new, &state, self.reach(), self.settings()));
        let key_steps = steps.len();
        steps.extend(publish::catalog_steps(&self.picture_of(new.clone()), &state, self.settings()));
        if documents.is_empty() && steps.is_empty() {
            return Ok(());
        }
        // If this fails from here on, nobody knows whether the change is committed.
        *stored = None;
        let events = if state.history().is_some() { events(&old, &new) } else { Vec::new() };
        self.commit(DocumentChange { since, documents, steps, events }, key_steps).await?;
        self.memory().registry = new.clone();
        self.release_forgotten(&old, &new);
        self.0.key_changes.send_replace(());
        let after = self.node().reads().view_now(&Caller::itself(), Consistency::STALE);
        *stored = after.filter(|after| after.restored() == state.restored()).map(|after| after.documents_changed());
        Ok(())
    }

    /// Commits a change. If the catalog refuses its steps, which follow those for keys, they are left out: a failover
    /// must not depend on them.
    async fn commit(&self, mut change: DocumentChange, key_steps: usize) -> Result<(), Error> {
        loop {
            let proposal = Proposal { operation: Operation::Documents(change.clone().into()), term: Some(self.0.term) };
            match self.node().call(calls::propose(proposal).by(Caller::itself())).await.map_err(Error::cluster)? {
                Response::Flag(true) => return Ok(()),
                Response::Refused(refusal) if change.steps.len() > key_steps => {
                    warn!(%refusal, "the catalog refuses the names of database servers");
                    change.steps.truncate(key_steps);
                }
                Response::Refused(refusal) => return Err(Error::cluster(refusal)),
                _ => return Err(Error::cluster("the data was changed meanwhile; try again")),
            }
        }
    }

    /// Waits until a majority has confirmed that this server leads.
    pub(super) async fn confirm_leadership(&self) -> Result<(), Error> {
        view(self.node(), Consistency::Consistent).await?;
        let status = self.node().status();
        if status.leads() && status.term == self.0.term { Ok(()) } else { Err(Error::deposed()) }
    }
}

/// The recoveries that begin or end with a change, for the history.
fn events(old: &Registry, new: &Registry) -> Vec<Event> {
    let had_ended = BTreeMap::from_iter(old.recoveries().map(|recovery| (recovery.id, recovery.ended_ms.is_some())));
    let event = |recovery: &Recovery| {
        let text = match (had_ended.get(&recovery.id), recovery.ended_ms) {
            (None, None) => beginning(recovery),
            (None | Some(false), Some(_)) => recovery.outcome(),
            (Some(true), _) | (Some(false), None) => return None,
        };
        Some(Event::Recovery { cluster: recovery.alias.clone(), text })
    };
    new.recoveries().filter_map(event).collect()
}

/// The cause of a recovery that somebody asked for is only what its hooks are told.
fn beginning(Recovery { kind, cause, failed, requested_by, .. }: &Recovery) -> String {
    let what = match kind {
        Kind::Detection => format!("detection of {cause} on {failed}"),
        Kind::Failover | Kind::Rehome => format!("recovery from {cause} on {failed}"),
        Kind::Forced => format!("forced failover of {failed}"),
        Kind::Takeover => format!("planned takeover from {failed}"),
    };
    match requested_by.as_deref() {
        None | Some("") => format!("{what} has begun"),
        Some(who) => format!("{what} has begun, requested by {who}"),
    }
}

async fn view(node: &Handle, consistency: Consistency) -> Result<View, Error> {
    node.reads().view(&Caller::itself(), consistency).await.map_err(Error::cluster)
}

fn read(state: &State) -> Result<Registry, Error> {
    let documents = state.documents().map(|(name, content)| (name.as_bytes(), &**content));
    Registry::from_documents(documents).map_err(Error::cluster)
}
