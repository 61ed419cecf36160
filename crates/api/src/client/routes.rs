//! The routes, one method each.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use hyper::{Method, StatusCode};
use serde::de::IgnoredAny;

use super::connection::{Content, decode, json, refused};
use super::query::Target;
use super::{Answer, Client, Delete, Error, KeyChange, PutCondition, Query, RaftMember, Write};
use crate::{
    AgentSelf, AutopilotConfiguration, AutopilotState, CaRoot, CatalogService, CheckUpdate, CoordinateUpdate,
    DatacenterCoordinates, Deregistration, HealthCheck, HealthEntry, Keyring, KeyringRequest, KvPair, LeaderTransfer,
    Member, Node, NodeCoordinate, NodeServices, RaftConfiguration, Registration, ServiceDefinition, Session,
    SessionCreate, SessionCreated, TxnOperation, TxnResponse, Usage, UserEvent,
};

const OCTETS: &str = "application/octet-stream";
const KEYRING: &str = "/v1/operator/keyring";
const USAGE: &str = "/v1/operator/usage";
const AUTOPILOT: &str = "/v1/operator/autopilot/configuration";

/// Keys and values.
impl Client {
    /// One key.
    pub async fn kv_get(&self, key: &str, query: &Query) -> Result<Answer<Option<KvPair<'static>>>, Error> {
        let pairs = self.read::<Vec<KvPair<'static>>>(Target::new("/v1/kv/").path(key), query).await?;
        Ok(pairs.map(|pairs| pairs.and_then(|pairs| pairs.into_iter().next())))
    }

    /// All keys that begin with `prefix`, in order.
    pub async fn kv_list(&self, prefix: &str, query: &Query) -> Result<Answer<Vec<KvPair<'static>>>, Error> {
        let target = Target::new("/v1/kv/").path(prefix).parameter("recurse", "");
        Ok(self.read(target, query).await?.map(Option::unwrap_or_default))
    }

    /// The names of all keys that begin with `prefix`, cut after the next separator unless that is empty.
    pub async fn kv_keys(&self, prefix: &str, separator: &str, query: &Query) -> Result<Answer<Vec<String>>, Error> {
        let target = Target::new("/v1/kv/").path(prefix).parameter("keys", "");
        let target = target.parameter_if(!separator.is_empty(), "separator", separator);
        Ok(self.read(target, query).await?.map(Option::unwrap_or_default))
    }

    /// Writes a key; false if the condition did not hold.
    pub async fn kv_put(&self, key: &str, value: impl AsRef<[u8]>, write: &Write) -> Result<bool, Error> {
        let target = Target::new("/v1/kv/").path(key);
        let target = target.parameter_if(write.flags != 0, "flags", &write.flags.to_string());
        let target = match &write.condition {
            PutCondition::None => target,
            PutCondition::Cas(index) => target.parameter("cas", &index.to_string()),
            PutCondition::Acquire(session) => target.parameter("acquire", session),
            PutCondition::Release(session) => target.parameter("release", session),
        };
        let body = Content::Whole(Bytes::copy_from_slice(value.as_ref()));
        Ok(is_true(&self.write(Method::PUT, target, Some((OCTETS, body))).await?))
    }

    /// Deletes keys; false if the condition did not hold.
    pub async fn kv_delete(&self, key: &str, delete: Delete) -> Result<bool, Error> {
        let target = Target::new("/v1/kv/").path(key);
        let target = match delete {
            Delete::Key => target,
            Delete::Cas(index) => target.parameter("cas", &index.to_string()),
            Delete::Recurse => target.parameter("recurse", ""),
        };
        Ok(is_true(&self.write(Method::DELETE, target, None).await?))
    }

    /// Applies all operations or none. A failed transaction is returned as an answer with errors.
    pub async fn txn(&self, operations: &[TxnOperation], query: &Query) -> Result<TxnResponse<'static>, Error> {
        let target = Target::new("/v1/txn").query(query);
        let body = json("/v1/txn", &operations)?;
        let (url, response) = self.exchange(Method::PUT, target, Some(body), Duration::ZERO).await?;
        match response.status() {
            StatusCode::OK | StatusCode::CONFLICT => decode(&url, response.body()),
            status => Err(refused(status, response.body())),
        }
    }
}

/// Sessions.
impl Client {
    /// Creates a session and returns its id.
    pub async fn session_create(&self, session: &SessionCreate) -> Result<String, Error> {
        let created: SessionCreated<'static> = self.call(Target::new("/v1/session/create"), Some(session)).await?;
        Ok(created.id.into_owned())
    }

    /// Ends a session; no error if there is none.
    pub async fn session_destroy(&self, id: &str) -> Result<(), Error> {
        self.write(Method::PUT, Target::new("/v1/session/destroy/").path(id), None).await?;
        Ok(())
    }

    /// Renews a session's time-to-live; `None` if there is no such session.
    pub async fn session_renew(&self, id: &str) -> Result<Option<Session<'static>>, Error> {
        let target = Target::new("/v1/session/renew/").path(id);
        match self.call::<Vec<Session<'static>>>(target, None::<&()>).await {
            Ok(sessions) => Ok(sessions.into_iter().next()),
            Err(error) if error.status() == Some(404) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// One session.
    pub async fn session_info(&self, id: &str, query: &Query) -> Result<Answer<Option<Session<'static>>>, Error> {
        let target = Target::new("/v1/session/info/").path(id);
        let sessions = self.read_present::<Vec<Session<'static>>>(target, query).await?;
        Ok(sessions.map(|sessions| sessions.into_iter().next()))
    }

    /// The sessions of a node.
    pub async fn session_node(&self, node: &str, query: &Query) -> Result<Answer<Vec<Session<'static>>>, Error> {
        self.read_present(Target::new("/v1/session/node/").path(node), query).await
    }

    /// All sessions.
    pub async fn session_list(&self, query: &Query) -> Result<Answer<Vec<Session<'static>>>, Error> {
        self.read_present(Target::new("/v1/session/list"), query).await
    }
}

/// The catalog and its health.
impl Client {
    /// Registers a node, optionally with a service and checks.
    pub async fn catalog_register(&self, registration: &Registration) -> Result<(), Error> {
        self.call::<IgnoredAny>(Target::new("/v1/catalog/register"), Some(registration)).await?;
        Ok(())
    }

    /// Removes a node, or one of its services or checks.
    pub async fn catalog_deregister(&self, deregistration: &Deregistration) -> Result<(), Error> {
        self.call::<IgnoredAny>(Target::new("/v1/catalog/deregister"), Some(deregistration)).await?;
        Ok(())
    }

    /// All known datacenters.
    pub async fn catalog_datacenters(&self) -> Result<Vec<String>, Error> {
        self.read_from_agent("/v1/catalog/datacenters").await
    }

    /// All nodes.
    pub async fn catalog_nodes(&self, query: &Query) -> Result<Answer<Vec<Node<'static>>>, Error> {
        self.read_present(Target::new("/v1/catalog/nodes"), query).await
    }

    /// The names of all services, with all tags of their instances.
    pub async fn catalog_services(&self, query: &Query) -> Result<Answer<BTreeMap<String, Vec<String>>>, Error> {
        self.read_present(Target::new("/v1/catalog/services"), query).await
    }

    /// The instances of a service.
    pub async fn catalog_service(
        &self,
        name: &str,
        query: &Query,
    ) -> Result<Answer<Vec<CatalogService<'static>>>, Error> {
        self.read_present(Target::new("/v1/catalog/service/").path(name), query).await
    }

    /// A node with its services; `None` if there is no such node.
    pub async fn catalog_node(
        &self,
        node: &str,
        query: &Query,
    ) -> Result<Answer<Option<NodeServices<'static>>>, Error> {
        self.read_present(Target::new("/v1/catalog/node/").path(node), query).await
    }

    /// The instances of a service with their nodes and checks.
    pub async fn health_service(&self, name: &str, query: &Query) -> Result<Answer<Vec<HealthEntry<'static>>>, Error> {
        self.read_present(Target::new("/v1/health/service/").path(name), query).await
    }

    /// The instances of a service with neither warning nor critical checks.
    pub async fn health_service_passing(
        &self,
        name: &str,
        query: &Query,
    ) -> Result<Answer<Vec<HealthEntry<'static>>>, Error> {
        self.read_present(Target::new("/v1/health/service/").path(name).parameter("passing", ""), query).await
    }

    /// The checks of a node.
    pub async fn health_node(&self, node: &str, query: &Query) -> Result<Answer<Vec<HealthCheck<'static>>>, Error> {
        self.read_present(Target::new("/v1/health/node/").path(node), query).await
    }

    /// The checks of a service.
    pub async fn health_checks(&self, name: &str, query: &Query) -> Result<Answer<Vec<HealthCheck<'static>>>, Error> {
        self.read_present(Target::new("/v1/health/checks/").path(name), query).await
    }

    /// The checks in a state: `passing`, `warning`, `critical` or `any`.
    pub async fn health_state(&self, state: &str, query: &Query) -> Result<Answer<Vec<HealthCheck<'static>>>, Error> {
        self.read_present(Target::new("/v1/health/state/").path(state), query).await
    }
}

/// The services and checks of the agent that is asked.
impl Client {
    /// Registers a service with its checks, or replaces the one with the same id.
    pub async fn agent_service_register(&self, service: &ServiceDefinition) -> Result<(), Error> {
        const PATH: &str = "/v1/agent/service/register";
        self.write(Method::PUT, Target::new(PATH), Some(json(PATH, service)?)).await.map(drop)
    }

    /// Removes a service with its checks. The status of the error is 404 if the agent has no such service.
    pub async fn agent_service_deregister(&self, id: &str) -> Result<(), Error> {
        let target = Target::new("/v1/agent/service/deregister/").path(id).parameter("must-exist", "");
        self.write(Method::PUT, target, None).await.map(drop)
    }

    /// Sets the status of a TTL check and restarts its time. The status of the error is 404 if the agent has no such
    /// check.
    pub async fn agent_check_update(&self, id: &str, update: &CheckUpdate) -> Result<(), Error> {
        const PATH: &str = "/v1/agent/check/update/";
        self.write(Method::PUT, Target::new(PATH).path(id), Some(json(PATH, update)?)).await.map(drop)
    }
}

/// Network coordinates.
impl Client {
    /// The coordinates of all nodes; more than one for a node that is in several segments.
    pub async fn coordinate_nodes(&self, query: &Query) -> Result<Answer<Vec<NodeCoordinate<'static>>>, Error> {
        self.read_present(Target::new("/v1/coordinate/nodes"), query).await
    }

    /// The coordinates of a node; none if it is unknown or has none yet.
    pub async fn coordinate_node(
        &self,
        node: &str,
        query: &Query,
    ) -> Result<Answer<Vec<NodeCoordinate<'static>>>, Error> {
        let target = Target::new("/v1/coordinate/node/").path(node);
        Ok(self.read(target, query).await?.map(Option::unwrap_or_default))
    }

    /// The coordinates of the servers of all datacenters.
    pub async fn coordinate_datacenters(&self) -> Result<Vec<DatacenterCoordinates<'static>>, Error> {
        self.read_from_agent("/v1/coordinate/datacenters").await
    }

    /// Replaces the coordinate of a node. Agents do that for their own.
    pub async fn coordinate_update(&self, update: &CoordinateUpdate) -> Result<(), Error> {
        let body = json("/v1/coordinate/update", update)?;
        self.write(Method::PUT, Target::new("/v1/coordinate/update"), Some(body)).await?;
        Ok(())
    }
}

/// Events, the agent and the servers.
impl Client {
    /// Fires an event and returns it with its id.
    pub async fn event_fire(&self, event: &UserEvent<'_>) -> Result<UserEvent<'static>, Error> {
        let target = Target::new("/v1/event/fire/").path(&event.name);
        let target = target
            .parameter_if(!event.node_filter.is_empty(), "node", &event.node_filter)
            .parameter_if(!event.service_filter.is_empty(), "service", &event.service_filter)
            .parameter_if(!event.tag_filter.is_empty(), "tag", &event.tag_filter);
        let url = self.address().url(target.as_str());
        let payload =
            event.payload.as_ref().map(|payload| (OCTETS, Content::Whole(Bytes::copy_from_slice(&payload.0))));
        decode(&url, &self.write(Method::PUT, target, payload).await?)
    }

    /// The latest events that the agent saw, optionally with this name.
    pub async fn event_list(&self, name: &str, query: &Query) -> Result<Answer<Vec<UserEvent<'static>>>, Error> {
        self.read_present(Target::new("/v1/event/list").parameter_if(!name.is_empty(), "name", name), query).await
    }

    /// The agent's description of itself.
    pub async fn agent_self(&self) -> Result<AgentSelf<'static>, Error> {
        self.read_from_agent("/v1/agent/self").await
    }

    /// The members that the agent knows.
    pub async fn agent_members(&self) -> Result<Vec<Member<'static>>, Error> {
        self.read_from_agent("/v1/agent/members").await
    }

    /// The leader's address; empty if there is none.
    pub async fn status_leader(&self) -> Result<String, Error> {
        Ok(self.read_present(Target::new("/v1/status/leader"), &Query::default()).await?.value)
    }

    /// The addresses of the servers.
    pub async fn status_peers(&self) -> Result<Vec<String>, Error> {
        Ok(self.read_present(Target::new("/v1/status/peers"), &Query::default()).await?.value)
    }

    /// The members of the consensus group.
    pub async fn raft_configuration(&self, query: &Query) -> Result<RaftConfiguration<'static>, Error> {
        Ok(self.read_present(Target::new("/v1/operator/raft/configuration"), query).await?.value)
    }

    /// How many nodes, services and instances one datacenter has.
    pub async fn usage(&self, query: &Query) -> Result<Usage, Error> {
        Ok(self.read_present(Target::new(USAGE), query).await?.value)
    }

    /// How many nodes, services and instances each datacenter has.
    pub async fn usage_everywhere(&self, query: &Query) -> Result<Usage, Error> {
        Ok(self.read_present(Target::new(USAGE).parameter("global", ""), query).await?.value)
    }

    /// Removes a server from the consensus group, by its id or its address.
    pub async fn raft_remove(&self, server: RaftMember<'_>) -> Result<(), Error> {
        let (name, value) = match server {
            RaftMember::Id(id) => ("id", id),
            RaftMember::Address(address) => ("address", address),
        };
        let target = Target::new("/v1/operator/raft/peer").parameter(name, value);
        self.write(Method::DELETE, target, None).await.map(drop)
    }

    /// Hands leadership to this server, or, without an id, to the one that is best prepared.
    pub async fn raft_transfer_leader(&self, id: &str) -> Result<LeaderTransfer, Error> {
        let target = Target::new("/v1/operator/raft/transfer-leader").parameter_if(!id.is_empty(), "id", id);
        let url = self.address().url(target.as_str());
        decode(&url, &self.write(Method::POST, target, None).await?)
    }

    /// The trusted roots of the built-in certificate authority.
    pub async fn ca_roots(&self) -> Result<Vec<CaRoot>, Error> {
        Ok(self.read_present(Target::new("/v1/operator/ca/roots"), &Query::default()).await?.value)
    }

    /// Replaces the root that signs. Returns the roots that are trusted then.
    pub async fn ca_rotate(&self) -> Result<Vec<CaRoot>, Error> {
        let target = Target::new("/v1/operator/ca/rotate");
        let url = self.address().url(target.as_str());
        decode(&url, &self.write(Method::POST, target, None).await?)
    }

    /// The servers, as autopilot sees them.
    pub async fn autopilot_state(&self, query: &Query) -> Result<AutopilotState<'static>, Error> {
        Ok(self.read_present(Target::new("/v1/operator/autopilot/state"), query).await?.value)
    }

    /// The keys that encrypt gossip. Each answer of a member comes directly and through `relay_factor` others.
    pub async fn keyring(&self, relay_factor: u8) -> Result<Vec<Keyring<'static>>, Error> {
        let target = Target::new(KEYRING).parameter("relay-factor", &relay_factor.to_string());
        Ok(self.read_present(target, &Query::default()).await?.value)
    }

    /// Changes the keys that encrypt gossip, on all members.
    pub async fn keyring_change(&self, change: KeyChange, key: &str, relay_factor: u8) -> Result<(), Error> {
        let method = match change {
            KeyChange::Install => Method::POST,
            KeyChange::Use => Method::PUT,
            KeyChange::Remove => Method::DELETE,
        };
        let target = Target::new(KEYRING).parameter("relay-factor", &relay_factor.to_string());
        let body = json(KEYRING, &KeyringRequest { key: key.to_owned() })?;
        self.write(method, target, Some(body)).await.map(drop)
    }

    /// The autopilot configuration.
    pub async fn autopilot_configuration(&self, query: &Query) -> Result<AutopilotConfiguration<'static>, Error> {
        Ok(self.read_present(Target::new(AUTOPILOT), query).await?.value)
    }

    /// Changes that.
    pub async fn autopilot_configure(&self, configuration: &AutopilotConfiguration<'_>) -> Result<(), Error> {
        self.call::<bool>(Target::new(AUTOPILOT), Some(configuration)).await?;
        Ok(())
    }

    /// Changes it if it was last changed at its `modify_index`; false if not.
    pub async fn autopilot_configure_cas(&self, configuration: &AutopilotConfiguration<'_>) -> Result<bool, Error> {
        let target = Target::new(AUTOPILOT).parameter("cas", &configuration.modify_index.to_string());
        self.call(target, Some(configuration)).await
    }
}

/// Like Consul's own client, looks for the word anywhere in the body.
fn is_true(body: &[u8]) -> bool {
    body.windows(4).any(|window| window == b"true")
}
