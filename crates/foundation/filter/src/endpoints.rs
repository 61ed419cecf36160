//! The results that filters run over, by endpoint.
//!
//! The names are those of Consul 1.13.9. A result's JSON has the same ones, and leaves out fields with a zero value.

use quorate_base::schema::Shape::{Bool, Int, List, Map, Record, Text};
use quorate_base::schema::catalog::{ADDRESS, CHECK, CONNECT, INSTANCE, MESH_GATEWAY, NODE, PROXY, SERVICE, WEIGHTS};
use quorate_base::schema::{Field, TEXT_MAP, TEXTS, field};

/// The type of an endpoint's results: a record, with whose fields selectors begin.
#[derive(Debug)]
pub struct Schema {
    pub(crate) fields: &'static [Field],
}

pub static CATALOG_NODES: Schema = Schema { fields: NODE };

/// `catalog/service/:name`: one instance with its node, in one flat record.
///
/// `catalog/services` ignores filters in Consul 1.13.9. Newer versions apply them to these records before they collect
/// the tags.
pub static CATALOG_SERVICE: Schema = Schema { fields: SERVICE_NODE };

/// `catalog/node/:name` and `catalog/node-services/:name`: one service of the node.
pub static CATALOG_NODE: Schema = Schema { fields: SERVICE };

/// `health/node/:name`, `health/checks/:service` and `health/state/:state`: one check.
pub static HEALTH_CHECKS: Schema = Schema { fields: CHECK };

/// `health/service/:name` and `internal/ui/services`: one instance, with its node, service and checks.
pub static HEALTH_SERVICE: Schema = Schema { fields: INSTANCE };

/// `internal/ui/nodes`: one node, with its services and checks.
pub static UI_NODES: Schema = Schema {
    fields: &[
        field("ID", Text),
        field("Node", Text),
        field("Partition", Text),
        field("PeerName", Text),
        field("Address", Text),
        field("TaggedAddresses", TEXT_MAP),
        field("Meta", TEXT_MAP),
        field("Services", List(&Record(SERVICE))),
        field("Checks", List(&Record(CHECK))),
    ],
};

/// `agent/members`: one member. 1.13.9 ignores filters here; newer versions apply them.
pub static AGENT_MEMBERS: Schema = Schema {
    fields: &[
        field("Name", Text),
        field("Addr", Text),
        field("Port", Int),
        field("Tags", TEXT_MAP),
        field("Status", Int),
        field("ProtocolMin", Int),
        field("ProtocolMax", Int),
        field("ProtocolCur", Int),
        field("DelegateMin", Int),
        field("DelegateMax", Int),
        field("DelegateCur", Int),
    ],
};

/// The selector of a binding rule, for auth methods of the types `jwt` and `oidc`: the mapped claims.
pub static JWT_IDENTITY: Schema = Schema { fields: &[field("value", TEXT_MAP), field("list", Map(&TEXTS))] };

/// The selector of a binding rule, for auth methods of the type `kubernetes`.
pub static SERVICE_ACCOUNT_IDENTITY: Schema = Schema {
    fields: &[field("serviceaccount", Record(&[field("namespace", Text), field("name", Text), field("uid", Text)]))],
};

/// `connect/intentions`: one intention.
pub static INTENTIONS: Schema = Schema {
    fields: &[
        field("ID", Text),
        field("Description", Text),
        field("SourceNS", Text),
        field("SourceName", Text),
        field("DestinationNS", Text),
        field("DestinationName", Text),
        field("SourcePartition", Text),
        field("DestinationPartition", Text),
        field("SourcePeer", Text),
        field("SourceSamenessGroup", Text),
        field("SourceType", Text),
        field("Action", Text),
        field("Meta", TEXT_MAP),
        field("Precedence", Int),
    ],
};

/// `config/service-defaults`: one entry. 1.13.9 ignores filters here; newer versions apply them.
pub static SERVICE_DEFAULTS: Schema = Schema {
    fields: &[
        field("Kind", Text),
        field("Name", Text),
        field("Protocol", Text),
        field("Mode", Text),
        field("MutualTLSMode", Text),
        field("ExternalSNI", Text),
        field("BalanceInboundConnections", Text),
        field("MaxInboundConnections", Int),
        field("LocalConnectTimeoutMs", Int),
        field("LocalRequestTimeoutMs", Int),
        MESH_GATEWAY,
        field("Destination", Record(&[field("Addresses", TEXTS), field("Port", Int)])),
        field("Meta", TEXT_MAP),
    ],
};

/// For checking only the syntax of a filter.
pub static NO_FIELDS: Schema = Schema { fields: &[] };

const SERVICE_NODE: &[Field] = &[
    field("ID", Text),
    field("Node", Text),
    field("Address", Text),
    field("Datacenter", Text),
    field("TaggedAddresses", TEXT_MAP),
    field("NodeMeta", TEXT_MAP),
    field("ServiceKind", Text),
    field("ServiceID", Text),
    field("ServiceName", Text),
    field("ServiceTags", TEXTS),
    field("ServiceAddress", Text),
    field("ServiceTaggedAddresses", Map(&Record(ADDRESS))),
    field("ServiceWeights", Record(WEIGHTS)),
    field("ServiceMeta", TEXT_MAP),
    field("ServicePort", Int),
    field("ServiceSocketPath", Text),
    field("ServiceEnableTagOverride", Bool),
    field("ServiceProxy", Record(PROXY)),
    field("ServiceConnect", Record(CONNECT)),
    field("PeerName", Text),
];
