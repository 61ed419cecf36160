//! What an answer depends on, and what a command touches.
//!
//! A blocking query waits for its topics, and a command reports the topics that it touched. A touched topic doesn't
//! always mean a different answer, since a filter may hide the change. So whoever waits evaluates the query again
//! and compares.

use std::collections::BTreeSet;
use std::sync::Arc;

use uuid::Uuid;

use crate::tables::fold;
use crate::{CheckStatus, INGRESS_GATEWAY, Key, Reach, SessionId};

/// Something that can change. The names of nodes and services are folded here, since they match regardless of case; use
/// the constructors.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Topic {
    Key(Key),
    /// All keys with this prefix. Queries wait for this; commands report [`Topic::Key`].
    KeysUnder(Key),
    /// The list of nodes.
    Nodes,
    /// One node, or any service on it.
    Node(Arc<str>),
    /// The checks of one node and of the services on it.
    NodeChecks(Arc<str>),
    /// The names of services, and their tags.
    Services,
    /// Any instance of any service, for queries that select from all instances.
    Instances,
    /// The instances of one service, and the nodes they run on.
    Service(Arc<str>),
    /// The instances of one service, their nodes, and all checks that affect them.
    Health(Arc<str>),
    /// The checks with any status.
    Checks,
    /// The checks with one status: any that get it, lose it, or change while having it.
    ChecksIn(CheckStatus),
    /// All sessions.
    Sessions,
    NodeSessions(Arc<str>),
    Session(SessionId),
    /// The network coordinates of all nodes.
    Coordinates,
    /// The network coordinates of one node.
    NodeCoordinate(Arc<str>),
    /// How autopilot looks after the servers.
    Autopilot,
    /// All prepared queries.
    Queries,
    /// All tokens.
    Tokens,
    /// One token, by its accessor.
    Token(Uuid),
    /// All policies and roles, and the links to them.
    Rules,
    /// All auth methods and binding rules.
    Logins,
    Federation,
    /// How far the copies from other datacenters are.
    Replicas,
    /// Like [`Topic::Service`], for the proxies and the native instances of a service.
    MeshService(Arc<str>),
    /// Like [`Topic::Health`], for the same instances.
    MeshHealth(Arc<str>),
    /// The catalog before format 9, which had no marks for those two. Any of its changes may have been one of theirs.
    BeforeMesh,
    /// All config entries.
    Config,
    /// The config entries of one kind.
    ConfigKind(Arc<str>),
    /// One config entry, by kind and name. Behind one pointer, so that all topics stay small.
    ConfigEntry(Arc<(String, String)>),
    /// Anything about the CA of services.
    ServiceCa,
    /// Its roots and its trust domain.
    ServiceRoots,
    /// All virtual IPs.
    VirtualIps,
}

impl Topic {
    /// One node, or any service on it.
    pub fn node(name: &str) -> Self {
        Self::Node(fold(name).into())
    }

    pub fn node_checks(name: &str) -> Self {
        Self::NodeChecks(fold(name).into())
    }

    /// The instances of one service.
    pub fn service(name: &str) -> Self {
        Self::Service(fold(name).into())
    }

    /// The health of one service.
    pub fn health(name: &str) -> Self {
        Self::Health(fold(name).into())
    }

    /// The proxies and the native instances of one service.
    pub fn mesh_service(name: &str) -> Self {
        Self::MeshService(fold(name).into())
    }

    pub fn mesh_health(name: &str) -> Self {
        Self::MeshHealth(fold(name).into())
    }

    /// The health of the instances through which a service is reached. Those of gateways have
    /// [topics of their own](crate::State::gateway_topics).
    pub fn health_of(reach: Reach, name: &str) -> Self {
        match reach {
            Reach::Direct => Self::health(name),
            Reach::Mesh => Self::mesh_health(name),
            Reach::Ingress => Self::config_kind(INGRESS_GATEWAY),
        }
    }

    /// The config entries of one kind.
    pub fn config_kind(kind: &str) -> Self {
        Self::ConfigKind(kind.into())
    }

    pub fn config_entry(kind: &str, name: &str) -> Self {
        Self::ConfigEntry(Arc::new((kind.to_owned(), fold(name).into_owned())))
    }

    pub fn node_sessions(name: &str) -> Self {
        Self::NodeSessions(fold(name).into())
    }

    /// The network coordinates of one node.
    pub fn node_coordinate(name: &str) -> Self {
        Self::NodeCoordinate(fold(name).into())
    }
}

/// What a batch of commands touched.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Changes {
    /// The topics touched.
    pub topics: BTreeSet<Topic>,
    /// The whole state was replaced, so every waiting query must be answered immediately.
    pub everything: bool,
}

impl Changes {
    /// The whole state was replaced.
    pub fn everything() -> Self {
        Self { everything: true, ..Self::default() }
    }

    /// These topics were touched.
    pub fn of(topics: impl IntoIterator<Item = Topic>) -> Self {
        Self { topics: topics.into_iter().collect(), ..Self::default() }
    }

    /// Nothing changed.
    pub fn is_empty(&self) -> bool {
        self.topics.is_empty() && !self.everything
    }

    /// Whether queries that wait for this topic must be evaluated again.
    pub fn touches(&self, topic: &Topic) -> bool {
        if self.everything {
            return true;
        }
        match topic {
            Topic::KeysUnder(prefix) => {
                let first = self.topics.range(Topic::Key(prefix.clone())..).next();
                matches!(first, Some(Topic::Key(key)) if key.as_bytes().starts_with(prefix.as_bytes()))
            }
            other => self.topics.contains(other),
        }
    }
}
