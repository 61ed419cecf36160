//! The results that filters run over, by endpoint.
//!
//! The names are those of Consul 1.13.9. Fields that can't be used in its filters are missing here too: indexes, check
//! definitions, the `Config` of proxies and upstreams, and the fields of Consul Enterprise except a node's `Partition`.

use crate::schema::Kind::{Bool, Int, Map, Record, Records, String, Strings};
use crate::schema::{Field, Kind, Schema};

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
pub static HEALTH_SERVICE: Schema = Schema {
    fields: &[field("Node", Record(NODE)), field("Service", Record(SERVICE)), field("Checks", Records(CHECK))],
};

/// `internal/ui/nodes`: one node, with its services and checks.
pub static UI_NODES: Schema = Schema {
    fields: &[
        field("ID", String),
        field("Node", String),
        field("Partition", String),
        field("PeerName", String),
        field("Address", String),
        field("TaggedAddresses", Map(&String)),
        field("Meta", Map(&String)),
        field("Services", Records(SERVICE)),
        field("Checks", Records(CHECK)),
    ],
};

/// `agent/members`: one member. 1.13.9 ignores filters here; newer versions apply them.
pub static AGENT_MEMBERS: Schema = Schema {
    fields: &[
        field("Name", String),
        field("Addr", String),
        field("Port", Int),
        field("Tags", Map(&String)),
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
pub static JWT_IDENTITY: Schema = Schema { fields: &[field("value", Map(&String)), field("list", Map(&Strings))] };

/// The selector of a binding rule, for auth methods of the type `kubernetes`.
pub static SERVICE_ACCOUNT_IDENTITY: Schema = Schema {
    fields: &[field(
        "serviceaccount",
        Record(&[field("namespace", String), field("name", String), field("uid", String)]),
    )],
};

/// `connect/intentions`: one intention.
pub static INTENTIONS: Schema = Schema {
    fields: &[
        field("ID", String),
        field("Description", String),
        field("SourceNS", String),
        field("SourceName", String),
        field("DestinationNS", String),
        field("DestinationName", String),
        field("SourcePartition", String),
        field("DestinationPartition", String),
        field("SourcePeer", String),
        field("SourceSamenessGroup", String),
        field("SourceType", String),
        field("Action", String),
        field("Meta", Map(&String)),
        field("Precedence", Int),
    ],
};

/// `config/service-defaults`: one entry. 1.13.9 ignores filters here; newer versions apply them.
pub static SERVICE_DEFAULTS: Schema = Schema {
    fields: &[
        field("Kind", String),
        field("Name", String),
        field("Protocol", String),
        field("Mode", String),
        field("MutualTLSMode", String),
        field("ExternalSNI", String),
        field("BalanceInboundConnections", String),
        field("MaxInboundConnections", Int),
        field("LocalConnectTimeoutMs", Int),
        field("LocalRequestTimeoutMs", Int),
        field("MeshGateway", Record(MESH_GATEWAY)),
        field("Destination", Record(&[field("Addresses", Strings), field("Port", Int)])),
        field("Meta", Map(&String)),
    ],
};

/// For checking only the syntax of a filter.
pub static NO_FIELDS: Schema = Schema { fields: &[] };

const fn field(name: &'static str, kind: Kind) -> Field {
    Field { name, kind }
}

const NODE: &[Field] = &[
    field("ID", String),
    field("Node", String),
    field("Address", String),
    field("Datacenter", String),
    field("Partition", String),
    field("PeerName", String),
    field("TaggedAddresses", Map(&String)),
    field("Meta", Map(&String)),
];

const SERVICE: &[Field] = &[
    field("Kind", String),
    field("ID", String),
    field("Service", String),
    field("Tags", Strings),
    field("Address", String),
    field("TaggedAddresses", Map(&Record(SERVICE_ADDRESS))),
    field("Meta", Map(&String)),
    field("Port", Int),
    field("SocketPath", String),
    field("Weights", Record(WEIGHTS)),
    field("EnableTagOverride", Bool),
    field("Proxy", Record(PROXY)),
    field("Connect", Record(CONNECT)),
    field("PeerName", String),
];

const SERVICE_NODE: &[Field] = &[
    field("ID", String),
    field("Node", String),
    field("Address", String),
    field("Datacenter", String),
    field("TaggedAddresses", Map(&String)),
    field("NodeMeta", Map(&String)),
    field("ServiceKind", String),
    field("ServiceID", String),
    field("ServiceName", String),
    field("ServiceTags", Strings),
    field("ServiceAddress", String),
    field("ServiceTaggedAddresses", Map(&Record(SERVICE_ADDRESS))),
    field("ServiceWeights", Record(WEIGHTS)),
    field("ServiceMeta", Map(&String)),
    field("ServicePort", Int),
    field("ServiceSocketPath", String),
    field("ServiceEnableTagOverride", Bool),
    field("ServiceProxy", Record(PROXY)),
    field("ServiceConnect", Record(CONNECT)),
    field("PeerName", String),
];

const CHECK: &[Field] = &[
    field("Node", String),
    field("CheckID", String),
    field("Name", String),
    field("Status", String),
    field("Notes", String),
    field("Output", String),
    field("ServiceID", String),
    field("ServiceName", String),
    field("ServiceTags", Strings),
    field("Type", String),
    field("Interval", String),
    field("Timeout", String),
    field("ExposedPort", Int),
    field("PeerName", String),
];

const SERVICE_ADDRESS: &[Field] = &[field("Address", String), field("Port", Int)];

const WEIGHTS: &[Field] = &[field("Passing", Int), field("Warning", Int)];

const CONNECT: &[Field] = &[field("Native", Bool)];

const PROXY: &[Field] = &[
    field("DestinationServiceName", String),
    field("DestinationServiceID", String),
    field("LocalServiceAddress", String),
    field("LocalServicePort", Int),
    field("LocalServiceSocketPath", String),
    field("Mode", String),
    field("Upstreams", Records(UPSTREAM)),
    field("MeshGateway", Record(MESH_GATEWAY)),
    field("Expose", Record(&[field("Checks", Bool), field("Paths", Records(EXPOSED_PATH))])),
    field("TransparentProxy", Record(&[field("OutboundListenerPort", Int), field("DialedDirectly", Bool)])),
];

const UPSTREAM: &[Field] = &[
    field("DestinationType", String),
    field("DestinationNamespace", String),
    field("DestinationPartition", String),
    field("DestinationPeer", String),
    field("DestinationName", String),
    field("Datacenter", String),
    field("LocalBindAddress", String),
    field("LocalBindPort", Int),
    field("LocalBindSocketPath", String),
    field("LocalBindSocketMode", String),
    field("MeshGateway", Record(MESH_GATEWAY)),
];

const MESH_GATEWAY: &[Field] = &[field("Mode", String)];

const EXPOSED_PATH: &[Field] = &[
    field("ListenerPort", Int),
    field("Path", String),
    field("LocalPathPort", Int),
    field("Protocol", String),
    field("ParsedFromCheck", Bool),
];
