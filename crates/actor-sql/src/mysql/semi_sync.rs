//! Finds out whether a replica has acknowledged a commit. `COMMIT` reports success either way.
//!
//! After `KILL QUERY`, the only trace is the server's count of unacknowledged commits. That counts those of all sessions,
//! so a change only puts our commit in doubt. The journal then confirms it with another.

use std::time::Duration;

use tokio::time::Instant;

use super::wire::Wire;
use crate::driver::SqlError;

/// A busy connection reuses the count from its last commit. An old count won't do, since `FLUSH STATUS` resets it.
const COUNT_AGE_MAX: Duration = Duration::from_secs(1);

pub(super) struct SemiSync {
    /// What the names of its variables start with.
    pub(super) prefix: String,
    was_enabled: bool,
    last: Option<Status>,
}

struct Status {
    read_at: Instant,
    has_replica: bool,
    unacknowledged: String,
}

impl SemiSync {
    pub(super) fn new(prefix: String, is_enabled: bool) -> Self {
        Self { prefix, was_enabled: is_enabled, last: None }
    }

    pub(super) async fn before_commit(&mut self, wire: &mut Wire) -> Result<(), SqlError> {
        self.last.take_if(|last| last.read_at.elapsed() > COUNT_AGE_MAX);
        if self.was_enabled && self.last.is_none() {
            self.last = Some(self.status(wire).await?);
        }
        Ok(())
    }

    /// Why the last commit may have ended without a replica's acknowledgement.
    pub(super) async fn failure(
        &mut self,
        wire: &mut Wire,
        is_enabled: bool,
    ) -> Result<Option<&'static str>, SqlError> {
        let was_enabled = std::mem::replace(&mut self.was_enabled, is_enabled);
        let before = self.last.take();
        if !is_enabled {
            return Ok(was_enabled.then_some("has just been disabled"));
        }
        let after = self.status(wire).await?;
        let failure = match before {
            _ if !after.has_replica => Some("is enabled, but no replica acknowledges commits"),
            None => Some("has just been enabled"),
            Some(before) if before.unacknowledged != after.unacknowledged => Some("has left a commit unacknowledged"),
            Some(_) => None,
        };
        self.last = Some(after);
        Ok(failure)
    }

    async fn status(&self, wire: &mut Wire) -> Result<Status, SqlError> {
        let prefix = &self.prefix;
        let names = format!("'{prefix}_status', '{prefix}_clients', '{prefix}_no_tx'");
        let rows: Vec<[String; 2]> =
            wire.texts(&format!("SHOW GLOBAL STATUS WHERE Variable_name IN ({names})")).await?;
        let value = |suffix: &str| {
            let found = rows.iter().find(|[name, _]| name.ends_with(suffix)).map(|[_, value]| value.clone());
            found.ok_or_else(|| SqlError::transient(format_args!("the server did not report {prefix}{suffix}")))
        };
        // After a fallback, the status is only on again once a replica has caught up.
        let has_replica = value("_status")? == "ON" && value("_clients")? != "0";
        Ok(Status { read_at: Instant::now(), has_replica, unacknowledged: value("_no_tx")? })
    }
}
