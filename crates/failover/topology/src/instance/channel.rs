//! A replica's channel from one source, with its two threads.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::binlog::Position;
use crate::{Gtids, InstanceKey};

/// The options of a channel that don't depend on its source, by their names in `CHANGE MASTER` without `MASTER_`.
pub type ChannelOptions = BTreeMap<String, String>;

/// Replication from one source.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Channel {
    /// Empty for the default channel.
    pub name: String,
    /// The source as it is configured; `None` if that is no valid name, or if the channel is detached.
    pub source: Option<InstanceKey>,
    /// The source that it had before it was detached, which puts `//` in front of the host.
    pub detached_from: Option<InstanceKey>,
    /// Whether it has a user to connect as.
    pub has_account: bool,
    /// Whether that user is the configured replication account, so that we could make a channel like it.
    pub has_our_account: bool,
    /// Whether it connects with TLS.
    pub uses_tls: bool,
    /// Whether it asks its source for transactions by GTID.
    pub uses_gtids: bool,
    /// The thread that fetches events into the relay log (the IO thread).
    pub receiver: Thread,
    /// The thread that applies them (the SQL thread).
    pub applier: Thread,
    /// The receiver's last error.
    pub receiver_error: Option<ThreadError>,
    /// The applier's last error.
    pub applier_error: Option<ThreadError>,
    /// Whether the applier, with all its workers, has nothing left to do.
    pub is_applier_idle: bool,
    /// The whole transactions that have arrived. For MariaDB: `Gtid_IO_Pos` with `gtid_slave_pos`.
    pub received: Gtids,
    /// How far it has fetched its source's binary log.
    pub received_position: Position,
    /// How far it has applied its source's binary log.
    pub applied_position: Position,
    /// How far it has applied its relay log.
    pub relay_position: Position,
    /// Seconds behind its source; `None` if that is unknown.
    pub lag_s: Option<u64>,
    /// The configured delay in seconds.
    pub delay_s: u64,
    /// Whether it leaves out databases, tables or domains.
    pub has_filters: bool,
    /// Those filters, in a form that is equal for equal ones.
    pub filters: String,
    /// What a channel like it needs.
    pub options: ChannelOptions,
    /// How often an idle source sends a heartbeat; 0 if it doesn't, or if that is unknown.
    pub heartbeat_period_ms: u64,
    /// How many heartbeats have arrived.
    pub heartbeats: u64,
}

impl Channel {
    /// Whether its source refuses its password.
    pub fn is_denied(&self) -> bool {
        const ACCESS_DENIED: u32 = 1045;
        self.receiver == Thread::Connecting && self.receiver_error.as_ref().is_some_and(|it| it.code == ACCESS_DENIED)
    }

    /// Whether somebody has stopped its receiver. No error has.
    pub(crate) fn is_unused(&self) -> bool {
        self.receiver == Thread::Stopped && self.receiver_error.is_none()
    }

    /// Whether somebody has stopped its applier. No error has.
    pub fn is_paused(&self) -> bool {
        self.applier == Thread::Stopped && self.applier_error.is_none()
    }

    /// Whether its positions say that the whole relay log is applied. With MariaDB's InnoDB binary log they are all zero,
    /// and say nothing.
    pub fn has_applied_by_position(&self) -> bool {
        let is_meaningful = self.received_position.offset > 0 || self.received_position.file.is_empty();
        is_meaningful && self.applied_position >= self.received_position
    }
}

/// The state of a replication thread.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Thread {
    /// It does not run.
    #[default]
    Stopped,
    /// A receiver runs, but has no stream from its source.
    Connecting,
    /// It works.
    Running,
}

/// Why a replication thread failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ThreadError {
    /// The server's number for it. Unlike the text, this is the same in all releases.
    pub code: u32,
    /// The server's text.
    pub text: String,
}
