//! Consul's new servers enter the pools after the point of no return. So what would keep them out must show before it,
//! and the move is complete only when they are in.

use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use quorate_protocol::Refusal;
use quorate_protocol::tags::Member;
use tokio::time::{Instant, sleep};

use super::Migrator;
use crate::error::MigrationError;
use crate::members::live_consul_members;
use crate::wan::successors::{check_introduced, check_successor, witnesses};

/// How long a command waits for the joins.
const TIMEOUT: Duration = Duration::from_secs(15);
const RETRY: Duration = Duration::from_millis(200);

impl Migrator {
    /// Fails if one of the joins would.
    pub(super) async fn check_joins(&self) -> Result<(), MigrationError> {
        try_join_all(self.separate.iter().map(|server| self.check_lan_join(server))).await?;
        let Some(wan) = self.internals().wan().filter(|wan| wan.has_adapters()) else { return Ok(()) };
        if witnesses(wan).await?.is_empty() {
            return Ok(());
        }
        for server in if self.separate.is_empty() { live_consul_members(&self.gossip) } else { self.separate.clone() } {
            let Some(address) = server.wan_address() else { continue };
            let checked = check_successor(wan, address).await;
            checked
                .map_err(|problem| format!("{} could not join the WAN pool at {address}: {problem}", server.name))?;
        }
        Ok(())
    }

    async fn check_lan_join(&self, server: &Member) -> Result<(), MigrationError> {
        self.join_check.as_ref().map_or(Ok(()), |join_check| join_check.check(server))?;
        let Member { name, address, .. } = server;
        let members = self.gossip.preview(*address).await;
        members
            .map(drop)
            .map_err(|problem| format!("{name} could not join the LAN pool at {address}: {problem}").into())
    }

    /// Returns when both pools have Consul's servers.
    pub(super) async fn complete_joins(&self) -> Result<(), Refusal> {
        let deadline = Instant::now() + TIMEOUT;
        while let Err(problem) = self.try_joins().await {
            if Instant::now() >= deadline {
                return Err(Refusal::Failed(format!("Consul has the data, but {problem}")));
            }
            sleep(RETRY).await;
        }
        Ok(())
    }

    async fn try_joins(&self) -> Result<(), MigrationError> {
        let joined = join_all(self.separate.iter().map(|server| self.gossip.join(server.address))).await;
        let joined = joined.into_iter().reduce(Result::or).transpose();
        joined.map_err(|error| format!("no agent knows its servers: {error}"))?;
        if let Some(server) = self.separate.iter().find(|server| !self.has_alive(server)) {
            return Err(format!("{} is not in the LAN pool", server.name).into());
        }
        // Each server joins them to the WAN pool by itself.
        match self.internals().wan() {
            Some(wan) if wan.has_adapters() => check_introduced(wan, &self.gossip).await,
            _ => Ok(()),
        }
    }
}
