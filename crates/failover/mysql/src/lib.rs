//! Probes and changes real MySQL (5.7 to 8.4) and MariaDB (10.5 and later) servers.
//!
//! [`Mysql`] is the real side of the seam [`Databases`]. What is said to a server (`dialect`, `wire`) and what its
//! answers mean (`reading`, `sessions`, `locks`) is pure. `probe`, `heartbeat`, `labels` and `actions` hold the
//! conversations.
//!
//! An observer keeps one connection to each server for probes, and a second one to a primary for heartbeat writes.
//! Each action has a connection of its own, so nothing waits for it.
//!
//! # Privileges
//!
//! ```sql
//! -- MariaDB
//! GRANT PROCESS, RELOAD, SUPER, SLAVE MONITOR, BINLOG MONITOR, BINLOG ADMIN, CONNECTION ADMIN, READ_ONLY ADMIN,
//!   REPLICATION MASTER ADMIN, REPLICATION SLAVE ADMIN ON *.* TO quorate;
//! -- MySQL
//! GRANT PROCESS, RELOAD, SUPER, REPLICATION CLIENT, REPLICATION SLAVE ON *.* TO quorate;
//! -- MySQL 8, for killing the sessions of administrators
//! GRANT SYSTEM_USER ON *.* TO quorate;
//! -- All
//! GRANT SELECT ON performance_schema.* TO quorate;
//! GRANT CREATE, SELECT, INSERT, UPDATE ON quorate.* TO quorate;
//! ```
//!
//! The replication account needs `REPLICATION SLAVE`, and must be able to log in from the Quorate servers, which verify
//! it. Applications must not use either account: their sessions are never killed.

mod actions;
mod connection;
mod dialect;
mod failure;
mod heartbeat;
mod labels;
mod locks;
mod probe;
mod reading;
mod rows;
mod sessions;
mod settings;
mod tls;
mod wire;

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use quorate_base::Host;
use quorate_topology::{Action, ActionError, Call, Databases, Heartbeat, Instance, InstanceKey, ProbeError};

use crate::connection::Connector;
use crate::heartbeat::Writer;
use crate::probe::{Kept, Probe};
pub use crate::reading::Answers;
pub use crate::settings::*;
pub use crate::wire::read_packets;

/// The real database servers.
pub struct Mysql {
    settings: Settings,
    connector: Arc<Connector>,
    writer: Option<Arc<Writer>>,
    /// What the last probe of each server has left for the next.
    servers: Mutex<HashMap<InstanceKey, Arc<Mutex<Kept>>>>,
}

impl Mysql {
    /// Checks the settings. Connects to nothing yet. Connections, and the tasks for heartbeat writes, are those of
    /// `host`.
    pub fn new(settings: Settings, host: Host) -> Result<Self, InvalidSettings> {
        if settings.probe_timeout.is_zero() || settings.action_timeout.is_zero() {
            return Err(InvalidSettings("the time-outs of probes and actions must be longer than 0".to_owned()));
        }
        let connector = Arc::new(Connector::new(&settings, host.clone())?);
        let writer = settings.heartbeat_table.as_deref().map(|table| Writer::new(table, connector.clone(), host));
        Ok(Self { writer: writer.transpose()?.map(Arc::new), connector, settings, servers: Mutex::default() })
    }

    fn kept(&self, key: &InstanceKey) -> Arc<Mutex<Kept>> {
        self.servers.lock().unwrap_or_else(PoisonError::into_inner).entry(key.clone()).or_default().clone()
    }
}

impl Databases for Mysql {
    fn probe<'a>(&'a self, key: &'a InstanceKey, heartbeat: Heartbeat) -> Call<'a, Result<Instance, ProbeError>> {
        Box::pin(async move {
            let Self { settings, connector, writer, .. } = self;
            let writer = writer.as_ref().filter(|_| heartbeat == Heartbeat::Write);
            Probe { settings, connector, writer, key, kept: &self.kept(key) }.run().await
        })
    }

    fn act<'a>(&'a self, key: &'a InstanceKey, action: &'a Action) -> Call<'a, Result<Vec<String>, ActionError>> {
        Box::pin(actions::perform(&self.settings, &self.connector, key, action))
    }

    fn forget(&self, key: &InstanceKey) {
        self.servers.lock().unwrap_or_else(PoisonError::into_inner).remove(key);
    }
}
