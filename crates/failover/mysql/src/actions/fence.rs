//! The fence: stopping all writes to a server, whoever makes them.
//!
//! MySQL has `super_read_only` for that. MariaDB has nothing like it, so it gets two things. The transactions of new sessions
//! are made read-only, which gives privileged clients and scheduled events an error, and alas also an applier that is started
//! meanwhile. A client can override that, so a session of ours holds the global read lock, too, until the server is a
//! replica or is opened again.

use std::time::Duration;

use quorate_topology::Action;

use super::clients::kill;
use super::{Actor, Outcome};
use crate::dialect::{TAKE_FENCE_LOCK, VARIABLES};
use crate::reading::is_transaction_read_only;

const STOP: &str = "SET GLOBAL TRANSACTION READ ONLY";
const ALLOW: &str = "SET GLOBAL TRANSACTION READ WRITE";

impl Actor<'_> {
    pub(super) async fn refuses_privileged_writes(&mut self) -> Outcome<bool> {
        let is_mariadb = self.dialect.is_mariadb();
        Ok(is_mariadb && is_transaction_read_only(self.connection.query(VARIABLES).await?.transposed().first()))
    }

    pub(super) async fn fence(&mut self, grace: Duration) -> Outcome {
        let was_writable = !self.connection.query(VARIABLES).await?.transposed().first().is_on("read_only");
        self.set_read_only(Some(grace)).await?;
        if !self.dialect.is_mariadb() {
            return self.kill_clients().await;
        }
        self.connection.run(STOP).await?;
        self.kill_clients().await?;
        let answers = self.answers().await?;
        // The lock stops appliers too, so a server that has already become a replica is spared.
        if answers.fence_holder().is_none() && (was_writable || answers.channels()?.is_empty()) {
            self.holds_lock = self.connection.query(TAKE_FENCE_LOCK).await?.first().at(0) == "1";
        }
        Ok(())
    }

    /// The clients that wait for the lock are killed first. They would commit when it is gone.
    pub(super) async fn release_fence_lock(&mut self) -> Outcome {
        let Some(holder) = self.answers().await?.fence_holder() else { return Ok(()) };
        self.kill_clients().await?;
        kill(&mut self.connection, holder).await
    }

    pub(super) async fn allow_privileged_writes(&mut self) -> Outcome {
        if self.refuses_privileged_writes().await? {
            self.release_fence_lock().await?;
            self.connection.run(ALLOW).await?;
            self.kill_clients().await?;
        }
        Ok(())
    }

    pub(super) async fn set_writable(&mut self) -> Outcome {
        self.allow_privileged_writes().await?;
        // This clears `super_read_only`, too.
        self.connection.run("SET GLOBAL read_only = OFF").await
    }

    /// Performs an action that starts an applier. A lock holds back the clients that connect in that moment, until they
    /// are killed.
    pub(super) async fn with_writable_applier(&mut self, action: &Action) -> Outcome {
        // The lock would wait for their reads.
        self.kill_clients().await?;
        let mut holder = self.connector.connect(self.key).await?;
        holder.run(&format!("SET SESSION lock_wait_timeout = 2; FLUSH LOCAL TABLES WITH READ LOCK; {ALLOW}")).await?;
        let result = self.dispatch(action).await;
        holder.run(STOP).await?;
        self.kill_clients().await?;
        holder.close().await;
        result
    }
}
