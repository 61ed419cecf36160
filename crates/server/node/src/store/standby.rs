//! During a migration, a server is on standby while other servers have the data. The record in the published state says
//! when that is.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use quorate_protocol::ReadError;
use quorate_state::Migration;
use tokio::sync::watch;

use super::Store;

/// See the module's description.
#[derive(Default)]
pub(super) struct MigrationWatch {
    is_on: AtomicBool,
    record: watch::Sender<Arc<Migration>>,
}

impl Store {
    /// From now on, the data is elsewhere unless the state says otherwise.
    pub(crate) fn expect_migration(&self) {
        self.migration.is_on.store(true, Ordering::Release);
    }

    /// Whether this server takes part in a migration, by its configuration or by its state.
    pub fn is_migrating(&self) -> bool {
        self.migration.is_on.load(Ordering::Acquire)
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
        self.migration.record.subscribe()
    }

    /// Wakes those watchers after a batch was published.
    pub(crate) fn follow_migration(&self, record: &Arc<Migration>) {
        self.migration.is_on.store(!record.is_finished, Ordering::Release);
        self.migration.record.send_if_modified(|known| std::mem::replace(known, record.clone()) != *record);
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
}
