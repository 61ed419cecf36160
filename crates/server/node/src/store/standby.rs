//! Whether this server has the data. During a migration, it is on standby while other servers have it. The record in
//! the published state says when that is.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use quorate_consensus::BoxFuture;
use quorate_gossip::Gossip;
use quorate_protocol::{Caller, Holder, ReadError, Refusal};
use quorate_state::{Migration, Phase, State};
use tokio::sync::watch;

use super::Store;

/// The servers that have the data while this one is on standby.
pub trait Predecessors: Send + Sync + 'static {
    /// What the first of those in this pool says about a token. `None` if none answers.
    fn holder<'a>(&'a self, pool: &'a Gossip, caller: &'a Caller) -> BoxFuture<'a, Option<Result<Holder, Refusal>>>;
}

pub(crate) struct Standby {
    pub(crate) predecessors: Option<Arc<dyn Predecessors>>,
    is_migrating: AtomicBool,
    record: watch::Sender<Arc<Migration>>,
}

impl Standby {
    /// With predecessors, the data is theirs unless the state says otherwise.
    pub(super) fn new(predecessors: Option<Arc<dyn Predecessors>>) -> Self {
        Self { is_migrating: predecessors.is_some().into(), predecessors, record: watch::Sender::default() }
    }

    /// Takes note of a state that was just published.
    pub(super) fn follow(&self, state: &State) {
        let Some(record) = state.migration() else { return };
        self.is_migrating.store(!record.is_finished, Ordering::Release);
        self.record.send_if_modified(|known| std::mem::replace(known, record.clone()) != *record);
    }
}

impl Store {
    /// Whether this server takes part in a migration, by its configuration or by its state.
    pub fn is_migrating(&self) -> bool {
        self.standby.is_migrating.load(Ordering::Acquire)
    }

    /// Whether this server takes part in a migration, or its cluster has finished one.
    pub fn has_migration(&self) -> bool {
        self.is_migrating() || self.published().migration().is_some()
    }

    /// The record of a server that takes part in a migration.
    pub fn migration(&self) -> Arc<Migration> {
        self.published().migration().cloned().unwrap_or_default()
    }

    /// Subscribes to changes of the migration record.
    pub fn migration_changes(&self) -> watch::Receiver<Arc<Migration>> {
        self.standby.record.subscribe()
    }

    /// Refuses to answer programs from a state that is empty, rehearsed or handed back.
    pub fn check_has_data(&self) -> Result<(), ReadError> {
        if !self.is_migrating() || self.published().migration().is_some_and(|it| it.status.phase.is_at_quorate()) {
            return Ok(());
        }
        Err(ReadError::Stopped(
            "Consul's servers have the data until quorate migrate switch; ask a client agent".to_owned(),
        ))
    }

    /// Waits until this server is on standby, and returns the error that callers get then.
    pub async fn until_standby(&self) -> ReadError {
        let mut changes = self.migration_changes();
        loop {
            if let Err(error) = self.check_has_data() {
                return error;
            }
            // The sender is part of the store, so this can't fail.
            let _ = changes.changed().await;
        }
    }

    /// Runs a task while the state takes writes, until it returns. After a pause, it starts afresh.
    pub(crate) async fn while_writable<'a>(&self, start: impl Fn() -> BoxFuture<'a, ()>) {
        if !self.is_migrating() {
            return start().await;
        }
        let mut changes = self.migration_changes();
        while changes.wait_for(|it| it.status.phase == Phase::Quorate).await.is_ok() {
            tokio::select! {
                biased;
                _ = changes.wait_for(|it| it.status.phase != Phase::Quorate) => {}
                () = start() => return,
            }
        }
    }
}
