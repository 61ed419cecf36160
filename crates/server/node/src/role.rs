//! What a node is: a server or a client agent. The parts above ask here whether a request may be answered on this node.
//! A client agent always refuses, and names a server.

use std::sync::Arc;

use quorate_protocol::{Consistency, Freshness, ProposeError, ReadError};
use quorate_state::Operation;

use crate::client::Client;
use crate::routing::{LeaderWait, Router};
use crate::server::{Authorised, Committed, Leading, Server};

/// See the module's description.
#[derive(Clone)]
pub(crate) enum Role {
    Server(Arc<Server>),
    Client(Arc<Client>),
}

impl Role {
    pub(crate) fn server(&self) -> Option<&Arc<Server>> {
        match self {
            Self::Server(server) => Some(server),
            Self::Client(_) => None,
        }
    }

    pub(crate) fn client(&self) -> Option<&Arc<Client>> {
        match self {
            Self::Server(_) => None,
            Self::Client(client) => Some(client),
        }
    }

    pub(crate) fn is_server(&self) -> bool {
        matches!(self, Self::Server(_))
    }

    /// This node as a server. On a client agent, the error names a server.
    pub(crate) fn require_server(&self) -> Result<&Server, ReadError> {
        match self {
            Self::Server(server) => Ok(server),
            Self::Client(client) => Err(client.no_state()),
        }
    }

    pub(crate) fn router(&self) -> &Arc<Router> {
        match self {
            Self::Server(server) => &server.router,
            Self::Client(client) => &client.router,
        }
    }

    /// See [`Server::leads`].
    pub(crate) fn leads(&self) -> bool {
        self.server().is_some_and(|server| server.leads())
    }

    /// See [`Server::ready`].
    pub(crate) async fn ready(&self, consistency: Consistency, wait: LeaderWait) -> Result<Freshness, ReadError> {
        self.require_server()?.ready(consistency, wait).await
    }

    /// See [`Server::lead`].
    pub(crate) async fn lead(&self, wait: LeaderWait) -> Result<Leading<'_>, ReadError> {
        self.require_server()?.lead(wait).await
    }

    /// See [`Server::commit_by`].
    pub(crate) async fn commit(
        &self,
        by: &Authorised,
        operation: &Operation,
        term: Option<u64>,
        wait: LeaderWait,
    ) -> Result<Committed, ProposeError> {
        match self {
            Self::Server(server) => server.commit_by(by, operation, term, wait).await,
            Self::Client(client) => Err(client.not_leader(wait).await),
        }
    }
}
