//! Admits requests: which of them only servers may send, and which node decides about the others.
//!
//! No match here has a wildcard arm: a new kind of request doesn't compile until it is classified.

#![deny(clippy::wildcard_enum_match_arm)]

use std::sync::Arc;

use quorate_protocol::inspect::Inspect;
use quorate_protocol::{
    Access, AclRequest, Body, CaRequest, Caller, Consistency, FederationRequest, Permissions, PoolRequest,
    ProposeError, ReadError, Refusal, ServiceCaRequest,
};
use quorate_state::{Changes, Command, Format, Operation, Response, State};

use super::Acl;
use super::needs::{Needs, is_void};
use crate::route::LeaderWait;
use crate::server::Leading;

/// Whose knowledge of the caller's token decides about a request.
enum CheckedBy {
    /// No token is enough, even while ACLs are off: only a server may send this, on its own behalf.
    OnlyServers,
    /// Nobody's: the token is not even looked at.
    Nobody,
    /// This agent's.
    Agent,
    /// This agent's if it enforces ACLs, so that it works during an outage. Otherwise a server's.
    AgentOrServer,
    /// That of a server, although this agent carries out the request: it acts on the whole cluster.
    RemoteServer,
    /// That of a server whose state is this fresh.
    Server(Consistency),
    /// The leader's.
    Leader,
}

fn checked_by(body: &Body, format_automatic_max: Format) -> CheckedBy {
    match body {
        Body::Control(_) => CheckedBy::OnlyServers,
        Body::Propose(proposal) => match proposal.operation {
            // An operator finalizes an upgrade.
            Operation::ActivateFormat(format) if format > format_automatic_max => CheckedBy::Leader,
            // Clients have requests of their own for transactions and ACLs, which are checked more closely.
            Operation::Txn(_)
            | Operation::Acl(_)
            | Operation::Reap(_)
            | Operation::ActivateFormat(_)
            | Operation::Documents(_)
            | Operation::Federation(_)
            | Operation::Config(_)
            | Operation::SetServiceCa(_)
            | Operation::AdvanceIndex
            | Operation::Migrate(..)
            | Operation::SetCa(_) => CheckedBy::OnlyServers,
            Operation::Key(_)
            | Operation::SessionCreate(_)
            | Operation::SessionDestroy(_)
            | Operation::Register(_)
            | Operation::Deregister(_)
            | Operation::Restore(_)
            | Operation::UpdateCoordinates(_)
            | Operation::SetAutopilot(..)
            | Operation::QueryCreate(_)
            | Operation::QueryUpdate(_)
            | Operation::QueryDelete(_) => CheckedBy::Leader,
        },
        Body::Status(_) | Body::Counts | Body::Datacenters | Body::ReadIndex(_) | Body::Resolve => CheckedBy::Nobody,
        Body::Acl(AclRequest::Bootstrap(_)) | Body::Login(_) | Body::Logout => CheckedBy::Nobody,
        // The query's own token may stand in for the caller's.
        Body::Execute(..) => CheckedBy::Nobody,
        // Roots are public, and an intro token is checked while it is answered.
        Body::Ca(CaRequest::Roots | CaRequest::Introduce(..)) => CheckedBy::Nobody,
        Body::Ca(CaRequest::Rotate | CaRequest::Sign(_)) => CheckedBy::Leader,
        Body::ServiceCa(request) => match **request {
            ServiceCaRequest::Configuration(consistency) => CheckedBy::Server(consistency),
            ServiceCaRequest::Configure(_)
            | ServiceCaRequest::SignLeaf { .. }
            | ServiceCaRequest::SignIntermediate { .. } => CheckedBy::Leader,
        },
        Body::Pool(PoolRequest::Keys { .. }) | Body::Fire(_) => CheckedBy::RemoteServer,
        Body::Pool(PoolRequest::ForceLeave { .. }) => CheckedBy::AgentOrServer,
        Body::Pool(PoolRequest::Members | PoolRequest::Member(_) | PoolRequest::Statistics | PoolRequest::Join(_))
        | Body::Events(_) => CheckedBy::Agent,
        Body::Pool(PoolRequest::Wan(_)) => CheckedBy::Agent,
        Body::Federation(request) => match **request {
            // As in Consul, coordinates and the state of replication are public. What names entries is left out.
            FederationRequest::Heartbeat(_)
            | FederationRequest::Coordinates
            | FederationRequest::Replication
            | FederationRequest::Resolve(_)
            | FederationRequest::LastDeletion
            | FederationRequest::IsRevoked(_) => CheckedBy::Nobody,
            FederationRequest::Overview | FederationRequest::Keys { .. } => CheckedBy::Server(Consistency::STALE),
            FederationRequest::Execute(_, _, consistency) => CheckedBy::Server(consistency),
            FederationRequest::Pull(_) => CheckedBy::Server(Consistency::Default),
            FederationRequest::Revoke(_)
            | FederationRequest::Amend(_)
            | FederationRequest::Promote
            | FederationRequest::ForcePromote
            | FederationRequest::Accept(_) => CheckedBy::Leader,
        },
        // Somebody whose token has expired must still find the way to log in.
        Body::Inspect(inspect, _) if **inspect == Inspect::LoginMethods => CheckedBy::Nobody,
        Body::Inspect(_, consistency) => CheckedBy::Server(*consistency),
        // Reads go on without a leader. For a change, a token that was just revoked must not count.
        Body::Failover(Access::Read, _) => CheckedBy::Server(Consistency::STALE),
        Body::Failover(..) => CheckedBy::Server(Consistency::Default),
        Body::Ask(ask) => CheckedBy::Server(ask.consistency),
        Body::Txn(txn) if !txn.writes => CheckedBy::Server(txn.consistency),
        Body::Save(consistency) | Body::Explain(_, consistency) => CheckedBy::Server(*consistency),
        Body::ReportCoordinate(_) => CheckedBy::Server(Consistency::STALE),
        Body::Txn(_) | Body::RenewSession(_) | Body::Govern(_) | Body::Servers | Body::Acl(_) | Body::Config(_) => {
            CheckedBy::Leader
        }
    }
}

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
        let permissions = match checked_by(body, self.local.format_automatic_max) {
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
        self.check_body(&permissions, body)?;
        Ok(permissions)
    }

    /// Makes sure that this server leads. Even to be forwarded, ACL requests need the format that is active once the
    /// ACL system is set up.
    pub(crate) async fn lead(&self, wait: LeaderWait) -> Result<Leading<'_>, ReadError> {
        let led = self.role.lead(wait).await;
        if self.role.is_server() {
            self.acls_set_up().await;
        }
        led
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
            return Needs { permissions, state: &state }.operation(operation).map(|()| None);
        }
        let command = Command { now_ms: 0, operation: operation.clone() };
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
