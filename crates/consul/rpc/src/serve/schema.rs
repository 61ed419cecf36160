//! The messages of a subscription, by the numbers that Consul 1.13 gives their fields.

use crate::protobuf::Schema;
use crate::protobuf::Type::{Duration, Embedded, Flag, Map, Message, Number, Repeated, Struct, Text, Wrapped};

/// The topics that client agents use.
pub(super) const HEALTH: u64 = 1;
pub(super) const MESH_HEALTH: u64 = 2;

/// Agents before 1.13, which may ask through a different datacenter, put the subject's fields at the top.
pub(super) const REQUEST: Schema = &[
    (1, "Topic", Number),
    (2, "Key", Text),
    (3, "Token", Text),
    (4, "Index", Number),
    (5, "Datacenter", Text),
    (6, "Namespace", Text),
    (7, "Partition", Text),
    (8, "PeerName", Text),
    (9, "Wildcard", Flag),
    (10, "Subject", Message(SUBJECT)),
];

const SUBJECT: Schema = &[(1, "Key", Text), (2, "Namespace", Text), (3, "Partition", Text), (4, "PeerName", Text)];

/// An event within a batch.
pub(super) const EVENT: Schema = &[(10, "ServiceHealth", Embedded(UPDATE))];

const UPDATE: Schema = &[(1, "Op", Number), (2, "Instance", Message(INSTANCE))];

const INSTANCE: Schema =
    &[(1, "Node", Message(NODE)), (2, "Service", Message(SERVICE)), (3, "Checks", Repeated(&Message(CHECK)))];

const STAMP: Schema = &[(1, "CreateIndex", Number), (2, "ModifyIndex", Number)];

const NODE: Schema = &[
    (1, "ID", Text),
    (2, "Node", Text),
    (3, "Address", Text),
    (4, "Datacenter", Text),
    (5, "TaggedAddresses", Map(&Text)),
    (6, "Meta", Map(&Text)),
    (7, "RaftIndex", Embedded(STAMP)),
];

const SERVICE: Schema = &[
    (1, "Kind", Text),
    (2, "ID", Text),
    (3, "Service", Text),
    (4, "Tags", Repeated(&Text)),
    (5, "Address", Text),
    (6, "Meta", Map(&Text)),
    (7, "Port", Number),
    (8, "Weights", Message(&[(1, "Passing", Number), (2, "Warning", Number)])),
    (9, "EnableTagOverride", Flag),
    (11, "Proxy", Message(PROXY)),
    (12, "Connect", Message(&[(1, "Native", Flag)])),
    (14, "RaftIndex", Embedded(STAMP)),
    (15, "TaggedAddresses", Map(&Message(&[(1, "Address", Text), (2, "Port", Number)]))),
    (17, "SocketPath", Text),
];

const PROXY: Schema = &[
    (1, "DestinationServiceName", Text),
    (2, "DestinationServiceID", Text),
    (3, "LocalServiceAddress", Text),
    (4, "LocalServicePort", Number),
    (5, "Config", Struct),
    (6, "Upstreams", Repeated(&Message(UPSTREAM))),
    (7, "MeshGateway", Message(&[(1, "Mode", Text)])),
    (8, "Expose", Message(&[(1, "Checks", Flag), (2, "Paths", Repeated(&Message(EXPOSED_PATH)))])),
    (9, "Mode", Text),
    (10, "TransparentProxy", Message(&[(1, "OutboundListenerPort", Number), (2, "DialedDirectly", Flag)])),
    (11, "LocalServiceSocketPath", Text),
];

const UPSTREAM: Schema = &[
    (1, "DestinationType", Text),
    (2, "DestinationNamespace", Text),
    (3, "DestinationName", Text),
    (4, "Datacenter", Text),
    (5, "LocalBindAddress", Text),
    (6, "LocalBindPort", Number),
    (7, "Config", Struct),
    (8, "MeshGateway", Message(&[(1, "Mode", Text)])),
    (9, "CentrallyConfigured", Flag),
    (10, "LocalBindSocketPath", Text),
    (11, "LocalBindSocketMode", Text),
    (12, "DestinationPartition", Text),
    (13, "DestinationPeer", Text),
];

const EXPOSED_PATH: Schema = &[
    (1, "ListenerPort", Number),
    (2, "Path", Text),
    (3, "LocalPathPort", Number),
    (4, "Protocol", Text),
    (5, "ParsedFromCheck", Flag),
];

const CHECK: Schema = &[
    (1, "Node", Text),
    (2, "CheckID", Text),
    (3, "Name", Text),
    (4, "Status", Text),
    (5, "Notes", Text),
    (6, "Output", Text),
    (7, "ServiceID", Text),
    (8, "ServiceName", Text),
    (9, "ServiceTags", Repeated(&Text)),
    (10, "Definition", Message(DEFINITION)),
    (11, "RaftIndex", Embedded(STAMP)),
    (12, "Type", Text),
    (14, "ExposedPort", Number),
    (15, "Interval", Text),
    (16, "Timeout", Text),
];

const DEFINITION: Schema = &[
    (1, "HTTP", Text),
    (2, "TLSSkipVerify", Flag),
    (3, "Header", Map(&Wrapped(&Repeated(&Text)))),
    (4, "Method", Text),
    (5, "TCP", Text),
    (6, "Interval", Duration),
    (7, "Timeout", Duration),
    (8, "DeregisterCriticalServiceAfter", Duration),
    (9, "OutputMaxSize", Number),
    (10, "ScriptArgs", Repeated(&Text)),
    (11, "DockerContainerID", Text),
    (12, "Shell", Text),
    (13, "GRPC", Text),
    (14, "GRPCUseTLS", Flag),
    (15, "AliasNode", Text),
    (16, "AliasService", Text),
    (17, "TTL", Duration),
    (18, "Body", Text),
    (19, "TLSServerName", Text),
    (20, "H2PING", Text),
    (21, "H2PingUseTLS", Flag),
    (22, "DisableRedirects", Flag),
    (23, "UDP", Text),
];
