//! Changes config entries and intentions, at the leader of the primary datacenter.
//!
//! An entry is valid only together with all others, so the leader checks it and commits on the condition that none has
//! changed since. Changes take turns, or concurrent ones would keep failing each other's conditions.

use std::sync::Arc;

use quorate_protocol::{ConfigRequest, Configured, Permissions, Refusal, Revert, unexpected};
use quorate_state::{ConfigChange, Operation, Response, Topic};
use tokio::sync::Mutex;

use crate::local::Local;
use crate::local::workers::{Permits, Workers};
use crate::role::Role;
use crate::routing::LeaderWait;
use crate::store::Store;

/// See the module's description.
pub(crate) struct ConfigWriter {
    local: Arc<Local>,
    store: Arc<Store>,
    workers: Arc<Workers>,
    role: Role,
    /// Limits how many changes wait for the lock.
    queue: Permits,
    writing: Mutex<()>,
}

#[derive(Clone)]
enum Write {
    Request(ConfigRequest),
    Revert(Revert),
}

impl ConfigWriter {
    pub(crate) fn new((local, store, workers): (Arc<Local>, Arc<Store>, Arc<Workers>), role: Role) -> Self {
        Self { local, store, workers, role, queue: Permits::default(), writing: Mutex::default() }
    }

    /// Carries out a request, or refuses and names the node to ask.
    pub(crate) async fn change(
        &self,
        permissions: &Permissions,
        request: &ConfigRequest,
        wait: LeaderWait,
    ) -> Result<Configured, Refusal> {
        self.role.lead(wait).await?;
        if !self.local.connect && request.needs_connect() {
            return Err(Refusal::ConnectDisabled);
        }
        self.write(permissions, Write::Request(request.clone()), wait).await
    }

    /// Goes back to an earlier version of an entry. That is checked like any other write.
    pub(crate) async fn revert(
        &self,
        permissions: &Permissions,
        revert: Revert,
        wait: LeaderWait,
    ) -> Result<Configured, Refusal> {
        self.write(permissions, Write::Revert(revert), wait).await
    }

    async fn write(&self, permissions: &Permissions, write: Write, wait: LeaderWait) -> Result<Configured, Refusal> {
        let _permit = self.queue.take().await?;
        let _writing = self.writing.lock().await;
        // Only a restore, or a change whose client has gone away, can still come in between.
        loop {
            if let Some(outcome) = self.try_change(permissions.clone(), write.clone(), wait).await? {
                return Ok(outcome);
            }
        }
    }

    /// `None` if the entries changed while the request was being checked.
    async fn try_change(
        &self,
        permissions: Permissions,
        write: Write,
        wait: LeaderWait,
    ) -> Result<Option<Configured>, Refusal> {
        let leader = self.role.lead(wait).await?.by(permissions.author());
        let local = self.local.clone();
        let state = self.store.snapshot();
        if local.remote_primary(&state).is_some() || state.has_read_only_config() {
            return Err(Refusal::NotPrimary);
        }
        let since = state.last_change(&Topic::Config);
        let fresh = (local.host.wall.now_ms(), local.host.random.uuid());
        let plan = move || match &write {
            Write::Request(request) => local.site().plan(&state, &permissions, request, fresh),
            Write::Revert(revert) => local.site().plan_revert(&state, &permissions, revert),
        };
        let plan = self.workers.run(plan).await??;
        if let Some(edit) = plan.edit {
            match leader.commit(&Operation::Config(ConfigChange { since, edits: vec![edit] }.into())).await? {
                Response::Flag(true) => {}
                Response::Flag(false) => return Ok(None),
                other => return Err(unexpected(&other)),
            }
        }
        let index = self.store.published().last_change(&Topic::Config);
        Ok(Some(Configured { is_done: plan.is_done, id: plan.id, warnings: plan.warnings, index }))
    }
}
