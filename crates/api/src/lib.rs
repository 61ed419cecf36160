//! The wire types of `/v1` and a typed async client.
//!
//! Both ends share one set of types. Their strings and lists are [`Cow`](std::borrow::Cow)s: the server encodes an
//! answer straight from its state without copying, and the client decodes the same type into owned data
//! (`Node<'static>`). The names and order of fields, and what is `null`, `[]` or left out, are those of Consul 1.13.9.
//! Where the published documentation is silent, its answers were the reference.
//!
//! There are three kinds of type:
//! - **answers** (`KvPair`, `Node`, `HealthEntry`, ...), in the module named after their route;
//! - **request bodies** (`Registration`, `SessionCreate`, `TxnOperation`, ...), decoded with [`go_json::from_slice`],
//!   which accepts what Go accepts and reports errors in Go's words;
//! - the [`client`].
//!
//! With the feature `schema`, the wire types implement `schemars::JsonSchema`. The agent's OpenAPI document is made from
//! that, so the comments of these types and their fields are also the text of the HTTP reference.
//!
//! **Invariant:** nothing here knows the state, the node or the HTTP server. This crate only converts bytes and types.

#![warn(missing_docs)]

pub mod acl;
pub mod agent;
pub mod catalog;
pub mod changes;
pub mod check;
pub mod client;
pub mod coordinate;
pub mod definition;
pub mod event;
pub mod federation;
pub mod gateway;
pub mod go_json;
pub mod health;
pub mod kept;
pub mod kv;
pub mod local;
pub mod operator;
pub mod port;
pub mod proxy;
pub mod query;
pub mod session;
pub mod txn;
pub mod ui;
pub mod usage;

mod check_definition;
#[cfg(feature = "schema")]
mod schema;
mod service;
mod sole_check;
mod time;
mod wire;

pub use agent::{AgentConfig, AgentSelf, AgentVersion, Member};
pub use catalog::{
    CatalogService, Deregistration, Locality, Node, NodeService, NodeServiceList, NodeServices, Registration,
    ServiceAddress, Weights,
};
pub use check::{CheckDefinition, HealthCheck};
pub use coordinate::{Coordinate, CoordinateUpdate, DatacenterCoordinates, NodeCoordinate};
pub use definition::{AgentCheckDefinition, ServiceCheckDefinition, ServiceDefinition};
pub use event::UserEvent;
pub use health::HealthEntry;
pub use kept::Kept;
pub use kv::{Bytes64, KvPair};
pub use local::{AgentCheck, AgentHealthCheck, AgentService, AgentServiceHealth, CheckUpdate};
pub use operator::{
    AutopilotConfiguration, AutopilotHealth, AutopilotServer, AutopilotState, CaRoot, Keyring, KeyringRequest,
    LeaderTransfer, RaftConfiguration, RaftServer, ServerHealth,
};
pub use port::{PortsError, ServicePort};
pub use proxy::{ConnectProxy, ServiceConnect};
pub use session::{ServiceCheck, Session, SessionCreate, SessionCreated};
pub use txn::{
    TxnCheck, TxnError, TxnKv, TxnNode, TxnOperation, TxnOperations, TxnReadResponse, TxnResponse, TxnResult,
};
pub use usage::{ServiceUsage, Usage};
