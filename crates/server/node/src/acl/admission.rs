//! Admits a request by its [`Rules`](quorate_protocol::Rules): finds the node that decides about it, and the caller's
//! permissions there.

#![deny(clippy::wildcard_enum_match_arm)]

use std::sync::Arc;

use quorate_protocol::{Body, Caller, CheckedBy, Consistency, Permissions, ProposeError, ReadError, Refusal};
use quorate_state::{Changes, Command, Operation, Response, State};

use super::Acl;
use super::needs::{Needs, is_void};
use crate::routing::LeaderWait;
use crate::server::Leading;

impl Acl {
    /// The caller's permissions, if they cover a request. If a different node has to decide, the error names it.
    pub(crate) async fn admit(
        self: &Arc<Self>,
        caller: &Caller,
        body: &Body,
        wait: LeaderWait,
    ) -> Result<Permissions, Refusal> {
        let is_exempt = caller.is_itself() || self.config().is_none();
        let asks_servers = !caller.is_itself() && !self.role.is_server();
        let unlimited = || Ok(Permissions::all(caller.clone()));
        let permissions = match body.rules().checked_by {
            CheckedBy::OnlyServers if caller.is_itself() && self.role.is_server() => return unlimited(),
            CheckedBy::OnlyServers => return Err(Refusal::denied("only servers may ask this")),
            CheckedBy::Nobody => return unlimited(),
            // Whatever this agent's own configuration says about ACLs.
            CheckedBy::RemoteServer if asks_servers => self.permissions_by_servers(caller).await?,
            CheckedBy::AgentOrServer if asks_servers && self.config().is_none() => {
                self.permissions_by_servers(caller).await?
            }
            CheckedBy::Agent
            | CheckedBy::AgentOrServer
            | CheckedBy::RemoteServer
            | CheckedBy::Server(_)
            | CheckedBy::Leader
                if is_exempt =>
            {
                return unlimited();
            }
            CheckedBy::Agent | CheckedBy::AgentOrServer | CheckedBy::RemoteServer => self.permissions(caller).await?,
            // Forwarding it would save the wrong state. The token is still checked against the right one.
            CheckedBy::Server(_) if self.saves_lost_writes(body) => self.permissions(caller).await?,
            CheckedBy::Server(consistency) => {
                self.role.ready(consistency, wait).await?;
                self.permissions_in_state(caller).await?
            }
            CheckedBy::Leader => {
                let led = if let Body::Acl(_) = body { self.lead(wait).await } else { self.role.lead(wait).await };
                led.map_err(|error| if let Body::Propose(_) = body { not_written(error) } else { error.into() })?;
                self.unless_rehearsed(self.permissions_in_state(caller).await?).await?
            }
        };
        self.check(&permissions, body.rules().need)?;
        Ok(permissions)
    }

    /// Whether a request is for the state of this server, which has writes that the cluster lacks.
    fn saves_lost_writes(&self, body: &Body) -> bool {
        matches!(body, Body::Save(Consistency::Stale(_)))
            && self.role.server().is_some_and(|server| server.consensus.has_diverged())
    }

    /// Makes sure that this server leads, and gives it a moment to set the ACL system up.
    pub(crate) async fn lead(&self, wait: LeaderWait) -> Result<Leading<'_>, ReadError> {
        let leader = self.role.lead(wait).await?;
        self.acls_set_up().await;
        Ok(leader)
    }

    /// The response to an operation that needs no permission because it can't change anything. Without this, anybody
    /// could write to the log.
    pub(crate) async fn without_effect(
        &self,
        permissions: &Permissions,
        operation: &Operation,
        wait: LeaderWait,
    ) -> Result<Option<Response>, Refusal> {
        if permissions.is_unlimited() || !is_void(operation, &self.store.published()) {
            return Ok(None);
        }
        // A leader that was deposed may only not know about it.
        self.role.ready(Consistency::Consistent, wait).await.map_err(not_written)?;
        let mut state = State::clone(&self.store.published());
        if !is_void(operation, &state) {
            // The state has changed since the operation was admitted, and now it may need a permission.
            return Needs::new(permissions, &state).operation(operation).map(|()| None);
        }
        let command = Command::new(0, operation.clone());
        Ok(Some(state.apply(state.index() + 1, command, &mut Changes::default())))
    }
}

/// The error of a write that only the leader may decide about. It must say that nothing was written.
fn not_written(error: ReadError) -> Refusal {
    match error {
        ReadError::NotLeader { leader } => ProposeError::NotLeader { leader: Some(leader) }.into(),
        ReadError::NoLeader => ProposeError::NotLeader { leader: None }.into(),
        ReadError::TooManyWatches(_) | ReadError::Stopped(_) => error.into(),
    }
}
