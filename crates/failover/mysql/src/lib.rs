//! Probes and changes real MySQL (5.7 to 9.6) and MariaDB (10.5.9 and later) servers.
//!
//! [`Mysql`] is the real side of the seam [`Databases`]. What is said to a server (`dialect`, `options`, `wire`) and what its
//! answers mean (`reading`, `sessions`, `locks`, `review`) is pure. `probe`, `start`, `details`, `heartbeat`, `labels` and `actions` hold the
//! conversations.
//!
//! An observer keeps one connection to each server for probes, and a second one to a primary for heartbeat writes.
//! Each action has a connection of its own, so nothing waits for it. That of a fence on MariaDB stays open, and holds a lock.
//!
//! # What can block
//!
//! A statement that blocks keeps its thread until the cause is gone, even if we hang up.
//!
//! | statement | waits for | so |
//! |---|---|---|
//! | `SHOW PROCESSLIST`, `SHOW GLOBAL VARIABLES`, `SHOW GLOBAL STATUS`, `SHOW REPLICAS`, the GTID sets | nothing that clients hold | they explain the others, and actions need no more |
//! | `SHOW MASTER STATUS`, `SHOW BINARY LOGS`, `SHOW BINLOG EVENTS` | whoever writes the binary log: a large commit, a full or hung disk, and commits that wait for a semi-synchronous replica (MariaDB with `AFTER_SYNC`; MySQL while it rotates the log) | a probe leaves them out while commits wait for a replica; otherwise the server counts as hung |
//! | `SHOW REPLICA STATUS` | `STOP REPLICA` and `CHANGE MASTER` | that replica has no say meanwhile |
//! | the heartbeat write | the disk, and global or table locks; never a replica | the process list tells which |
//! | `SET GLOBAL read_only` | running writes, table locks, commits that wait for a replica | a second session kills those clients, and then ends that wait |
//! | `STOP REPLICA` | an applier that waits for a lock, or for the rest of a transaction (MySQL with workers: 60 s); a receiver that is connecting (MySQL: 2 s) or saying goodbye (MariaDB) | blockers and those workers are killed, and those time-outs are shortened |
//! | `ALTER EVENT`, empty transactions | a semi-synchronous replica, like any commit | they come after the promotion |
//!
//! `review` has the privileges that our account needs. Applications must use neither that nor the replication account:
//! their sessions are never killed.

mod actions;
mod binlog_events;
mod connection;
mod credentials;
mod details;
mod dialect;
mod failure;
mod harmless;
mod heartbeat;
mod labels;
mod link;
mod locks;
mod logins;
mod options;
mod probe;
mod purged;
mod reading;
mod review;
mod rows;
mod sessions;
mod settings;
mod start;
mod tables;
mod tls;
mod wire;

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex};

use quorate_base::Host;
use quorate_base::panics::OrAbort as _;
use quorate_topology::{
    Action, ActionError, Call, Databases, Heartbeat, Instance, InstanceKey, LastAddress, ProbeError, Table,
};

use crate::connection::Connector;
use crate::heartbeat::Writer;
use crate::probe::{Kept, Probe};
pub use crate::reading::{Answers, ReadingError};
pub use crate::settings::*;
pub use crate::wire::read_packets;

/// The real database servers.
pub struct Mysql {
    connector: Arc<Connector>,
    writer: Option<Arc<Writer>>,
    /// Whether the connection of probes is kept even on a full server, and serves for actions too.
    reserves_connection: bool,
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
        let writer = writer.transpose()?.map(Arc::new);
        Ok(Self { writer, connector, reserves_connection: false, servers: Mutex::default() })
    }

    /// Lets actions use the connection that the last probe has left. The holder of a lease must be able to fence a server
    /// that accepts no new ones.
    #[must_use]
    pub fn with_reserved_connection(self) -> Self {
        Self { reserves_connection: true, ..self }
    }

    /// Uses the accounts of these settings for new connections.
    pub fn set_accounts(&self, settings: &Settings) {
        self.connector.credentials.set_accounts(settings);
    }

    fn kept(&self, key: &InstanceKey) -> Arc<Mutex<Kept>> {
        self.servers.lock().or_abort().entry(key.clone()).or_default().clone()
    }

    /// A probe that only reads.
    fn probe_of<'a>(&'a self, key: &'a InstanceKey, kept: &'a Mutex<Kept>) -> Probe<'a> {
        Probe {
            settings: self.connector.credentials.settings_for(key),
            connector: &self.connector,
            writer: None,
            key,
            kept,
            reserves_connection: self.reserves_connection,
            needs_fresh_details: false,
        }
    }
}

impl Databases for Mysql {
    fn probe<'a>(&'a self, key: &'a InstanceKey, heartbeat: Heartbeat) -> Call<'a, Result<Instance, ProbeError>> {
        Box::pin(async move {
            let writer = self.writer.as_ref().filter(|_| heartbeat == Heartbeat::Write);
            Probe { writer, ..self.probe_of(key, &self.kept(key)) }.run().await
        })
    }

    fn inspect<'a>(&'a self, key: &'a InstanceKey) -> Call<'a, Result<Instance, ProbeError>> {
        Box::pin(async move { Probe { needs_fresh_details: true, ..self.probe_of(key, &self.kept(key)) }.run().await })
    }

    fn remember(&self, key: &InstanceKey, address: &LastAddress) {
        self.connector.remember(key, Some(address));
    }

    fn act<'a>(&'a self, key: &'a InstanceKey, action: &'a Action) -> Call<'a, Result<Vec<String>, ActionError>> {
        let is_release = matches!(action, Action::SetSemiSyncSource(false) | Action::ReleaseCommits);
        let reserved = self.servers.lock().or_abort().get(key).and_then(|kept| {
            let mut kept = kept.lock().or_abort();
            let is_needed = self.reserves_connection || (is_release && kept.has_waiting_commits);
            kept.connection.take_if(|_| is_needed)
        });
        let settings = self.connector.credentials.settings_for(key);
        Box::pin(async move { actions::perform(&settings, &self.connector, reserved, key, action).await })
    }

    fn set_untrusted(&self, key: &InstanceKey, is_untrusted: bool) {
        self.connector.credentials.set_untrusted(key, is_untrusted);
    }

    fn count_rows<'a>(
        &'a self,
        key: &'a InstanceKey,
        only: Option<&'a [Table]>,
    ) -> Call<'a, Result<BTreeMap<Table, u64>, ActionError>> {
        Box::pin(tables::count_rows(&self.connector, key, only))
    }

    fn forget(&self, key: &InstanceKey) {
        self.connector.remember(key, None);
        self.servers.lock().or_abort().remove(key);
    }
}
