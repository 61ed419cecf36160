//! What only the leader does: its `duties`, changes to the servers that operators ask for (`govern`), and messages to
//! the failover `controller`.
//!
//! **Invariant:** what a leader does as a duty is committed in its own term or not at all.

mod controller;
mod duties;
mod govern;

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, Weak};
use std::time::Duration;

use quorate_base::panics::OrAbort as _;
use quorate_protocol::history::LoadSample;
use quorate_protocol::{ReadError, ServerHealth};
use quorate_state::{Autopilot, Registration};
use tokio::sync::watch;
use uuid::Uuid;

pub(crate) use self::controller::within_answer_time;
pub use self::controller::{Controller, FailoverGateway};
pub(crate) use self::duties::run as run_duties;
pub use self::duties::{Duty, Leader, mark_failed};
use crate::local::Local;
use crate::role::Role;
use crate::routing::LeaderWait;
use crate::store::Store;

/// What a node keeps for the times when it leads.
pub struct LeaderState {
    local: Arc<Local>,
    store: Arc<Store>,
    role: Role,
    /// What the server registers about itself.
    registration: watch::Sender<Arc<Registration>>,
    /// The autopilot configuration to use if the state has none.
    autopilot: Autopilot,
    tombstone_ttl: Duration,
    /// The restore that was unfinished when this server started.
    interrupted_restore: Option<Uuid>,
    servers_health: Mutex<Vec<ServerHealth>>,
    load: Mutex<VecDeque<LoadSample>>,
    controller: Mutex<Option<Weak<dyn Controller>>>,
    gateway: OnceLock<Weak<dyn FailoverGateway>>,
}

impl LeaderState {
    /// For a node that has just read its data directory.
    pub(crate) fn new(
        local: Arc<Local>,
        store: Arc<Store>,
        role: Role,
        registration: Registration,
        autopilot: Autopilot,
        tombstone_ttl: Duration,
    ) -> Self {
        let interrupted_restore = store.published().restore_under_way().map(|(id, _)| id);
        let registration = watch::Sender::new(Arc::new(registration));
        Self {
            local,
            store,
            role,
            registration,
            autopilot,
            tombstone_ttl,
            interrupted_restore,
            servers_health: Mutex::default(),
            load: Mutex::default(),
            controller: Mutex::default(),
            gateway: OnceLock::new(),
        }
    }

    /// What the server registers about itself when it leads.
    pub fn registration(&self) -> Arc<Registration> {
        self.registration.borrow().clone()
    }

    /// Changes what the server registers about itself. The node's name and id can't change.
    pub fn set_registration(&self, registration: Registration) {
        self.registration.send_if_modified(|current| {
            let is_new = **current != registration;
            if is_new {
                *current = Arc::new(registration);
            }
            is_new
        });
    }

    /// The health of the servers, as last observed while this server was the leader.
    pub(crate) fn servers_health(&self) -> MutexGuard<'_, Vec<ServerHealth>> {
        self.servers_health.lock().or_abort()
    }

    /// Returns the health of the servers, after confirming that this server leads.
    pub(crate) async fn ask_servers_health(&self, wait: LeaderWait) -> Result<Vec<ServerHealth>, ReadError> {
        self.role.lead(wait).await?;
        Ok(self.servers_health().clone())
    }

    /// How busy the servers have been in this server's last term as leader, oldest first.
    fn load(&self) -> MutexGuard<'_, VecDeque<LoadSample>> {
        self.load.lock().or_abort()
    }

    /// Returns how busy the servers have been, after confirming that this server leads.
    pub(crate) async fn ask_load(&self, wait: LeaderWait) -> Result<Vec<LoadSample>, ReadError> {
        self.role.lead(wait).await?;
        Ok(self.load().iter().cloned().collect())
    }
}
