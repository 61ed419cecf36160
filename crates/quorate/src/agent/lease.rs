//! Holds the lease of the database beside this agent.
//!
//! It has a thread of its own, so that nothing else that the agent does can keep the database writable for too long.

use std::sync::Arc;

use anyhow::Context as _;
use quorate_base::Host;
use quorate_failover::Lease;
use quorate_mysql::Mysql;
use quorate_node::Handle;
use tracing::info;

use super::side_thread::SideThread;
use quorate_config::settings::LeaseSettings;

/// A lease that has not contacted anybody yet.
pub(super) struct Prepared {
    lease: Lease,
    thread: Arc<SideThread>,
    /// The machine, with tasks on that thread.
    host: Host,
    pub(super) database: Arc<Mysql>,
}

impl Prepared {
    /// Does everything that can fail.
    pub(super) fn new(settings: &LeaseSettings, host: &Host) -> anyhow::Result<Self> {
        let thread = Arc::new(SideThread::new("lease"));
        let host = Host { tasks: thread.clone(), ..host.clone() };
        let database = Mysql::new(settings.database.clone(), host.clone()).context("failover.database")?;
        Ok(Self { lease: settings.lease.clone(), thread, host, database: database.with_reserved_connection().into() })
    }

    /// Holds the lease until the thread is stopped.
    pub(super) fn start(self, node: &Handle) -> Arc<SideThread> {
        info!(database = %self.lease.database, ttl = ?self.lease.ttl, "holding the lease of a database");
        self.host.spawn(self.lease.hold(node.clone(), self.database));
        self.thread
    }
}
