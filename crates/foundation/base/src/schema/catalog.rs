//! Nodes, services and checks, as Consul has them.
//!
//! | for | the fields are those of |
//! |---|---|
//! | filters, and the protobuf of subscriptions | Consul 1.13.9. Of Consul Enterprise, filters have only a node's `Partition` |
//! | the hash | version 1.34 of the official client |
//! | configuration files | Consul 1.13 in all its spellings, plus `locality`, `ports`, `os_service` and `tcp_use_tls` |

use super::Shape::{Any, Bool, Duration, Embedded, Int, List, Map, Record, Sidecar, Text};
use super::{Field, OBJECT, TEXT_MAP, TEXTS, field, hashed, key, tagged};

pub const STAMP: &[Field] = &[tagged(1, "CreateIndex", Int), tagged(2, "ModifyIndex", Int)];

/// An instance with its node and its checks.
pub const INSTANCE: &[Field] = &[
    field("Node", Record(NODE)).tag(1),
    field("Service", Record(SERVICE)).tag(2),
    field("Checks", List(&Record(CHECK))).tag(3),
];

pub const NODE: &[Field] = &[
    field("ID", Text).tag(1),
    field("Node", Text).tag(2),
    field("Address", Text).tag(3),
    field("Datacenter", Text).tag(4),
    field("TaggedAddresses", TEXT_MAP).tag(5),
    field("Meta", TEXT_MAP).tag(6),
    tagged(7, "RaftIndex", Embedded(STAMP)),
    field("Partition", Text),
    field("PeerName", Text),
];

pub const SERVICE: &[Field] = &[
    field("Kind", Text).tag(1).key("kind"),
    field("ID", Text).tag(2).key("id"),
    field("Service", Text).tag(3).key("name"),
    field("Tags", TEXTS).tag(4).key("tags"),
    field("Address", Text).tag(5).key("address"),
    field("Meta", TEXT_MAP).tag(6).key("meta"),
    field("Port", Int).tag(7).key("port"),
    field("Weights", Record(WEIGHTS)).tag(8).key("weights").go_type("AgentWeights"),
    field("EnableTagOverride", Bool).tag(9).key("enable_tag_override").alias("enabletagoverride"),
    field("Proxy", Record(PROXY)).tag(11).key("proxy").go_type("*AgentServiceConnectProxyConfig"),
    field("Connect", Record(CONNECT)).tag(12).key("connect").go_type("*AgentServiceConnect"),
    tagged(14, "RaftIndex", Embedded(STAMP)),
    field("TaggedAddresses", Map(&Record(ADDRESS))).tag(15).key("tagged_addresses").go_type("ServiceAddress"),
    field("SocketPath", Text).tag(17).key("socket_path"),
    field("PeerName", Text),
    hashed("Ports", List(&Record(PORT))).key("ports").go_type("ServicePort"),
    hashed("AI", Any),
    hashed("CreateIndex", Int),
    hashed("ModifyIndex", Int),
    hashed("ContentHash", Text),
    key("check", Record(CHECK_DEFINITION)),
    key("checks", List(&Record(CHECK_DEFINITION))),
    key("locality", Record(&[key("region", Text), key("zone", Text)])),
    key("token", Text),
];

pub const WEIGHTS: &[Field] =
    &[field("Passing", Int).tag(1).key("passing"), field("Warning", Int).tag(2).key("warning")];

pub const ADDRESS: &[Field] = &[field("Address", Text).tag(1).key("address"), field("Port", Int).tag(2).key("port")];

const PORT: &[Field] =
    &[hashed("Name", Text).key("name"), hashed("Port", Int).key("port"), hashed("Default", Bool).key("default")];

pub const CONNECT: &[Field] =
    &[field("Native", Bool).tag(1).key("native"), hashed("SidecarService", Any), key("sidecar_service", Sidecar)];

pub const PROXY: &[Field] = &[
    field("DestinationServiceName", Text).tag(1).key("destination_service_name"),
    field("DestinationServiceID", Text).tag(2).key("destination_service_id"),
    field("LocalServiceAddress", Text).tag(3).key("local_service_address"),
    field("LocalServicePort", Int).tag(4).key("local_service_port"),
    hashed("Config", OBJECT).tag(5).key("config"),
    field("Upstreams", List(&Record(UPSTREAM))).tag(6).key("upstreams").go_type("Upstream"),
    MESH_GATEWAY.tag(7),
    field("Expose", Record(EXPOSE)).tag(8).key("expose").go_type("ExposeConfig"),
    field("Mode", Text).tag(9).key("mode"),
    field("TransparentProxy", Record(TRANSPARENT)).tag(10).key("transparent_proxy").go_type("*TransparentProxyConfig"),
    field("LocalServiceSocketPath", Text).tag(11).key("local_service_socket_path"),
    hashed("LocalServicePorts", List(&Record(PORT))).go_type("ServicePort"),
    hashed("EnvoyExtensions", List(&Any)),
    hashed("AccessLogs", Any),
];

const UPSTREAM: &[Field] = &[
    field("DestinationType", Text).tag(1).key("destination_type"),
    field("DestinationNamespace", Text).tag(2).key("destination_namespace"),
    field("DestinationName", Text).tag(3).key("destination_name"),
    field("Datacenter", Text).tag(4).key("datacenter"),
    field("LocalBindAddress", Text).tag(5).key("local_bind_address"),
    field("LocalBindPort", Int).tag(6).key("local_bind_port"),
    hashed("Config", OBJECT).tag(7).key("config"),
    MESH_GATEWAY.tag(8),
    hashed("CentrallyConfigured", Bool).tag(9),
    field("LocalBindSocketPath", Text).tag(10).key("local_bind_socket_path"),
    field("LocalBindSocketMode", Text).tag(11).key("local_bind_socket_mode"),
    field("DestinationPartition", Text).tag(12).key("destination_partition"),
    field("DestinationPeer", Text).tag(13).key("destination_peer"),
    hashed("DestinationPort", Text),
];

pub const MESH_GATEWAY: Field = field("MeshGateway", Record(&[field("Mode", Text).tag(1).key("mode")]))
    .key("mesh_gateway")
    .go_type("MeshGatewayConfig");

const TRANSPARENT: &[Field] = &[
    field("OutboundListenerPort", Int).tag(1).key("outbound_listener_port"),
    field("DialedDirectly", Bool).tag(2).key("dialed_directly"),
];

const EXPOSE: &[Field] = &[
    field("Checks", Bool).tag(1).key("checks"),
    field("Paths", List(&Record(EXPOSED_PATH))).tag(2).key("paths").go_type("ExposePath"),
    key("port", Int),
];

const EXPOSED_PATH: &[Field] = &[
    field("ListenerPort", Int).tag(1).key("listener_port"),
    field("Path", Text).tag(2).key("path"),
    field("LocalPathPort", Int).tag(3).key("local_path_port"),
    field("Protocol", Text).tag(4).key("protocol"),
    field("ParsedFromCheck", Bool).tag(5),
];

/// A check in the catalog.
pub const CHECK: &[Field] = &[
    field("Node", Text).tag(1),
    field("CheckID", Text).tag(2),
    field("Name", Text).tag(3),
    field("Status", Text).tag(4),
    field("Notes", Text).tag(5),
    field("Output", Text).tag(6),
    field("ServiceID", Text).tag(7),
    field("ServiceName", Text).tag(8),
    field("ServiceTags", TEXTS).tag(9),
    tagged(10, "Definition", Record(CHECK_DEFINITION)),
    tagged(11, "RaftIndex", Embedded(STAMP)),
    field("Type", Text).tag(12),
    field("ExposedPort", Int).tag(14),
    field("Interval", Text).tag(15),
    field("Timeout", Text).tag(16),
    field("PeerName", Text),
];

/// How a check is run. In a file, it also names the check.
pub const CHECK_DEFINITION: &[Field] = &[
    tagged(1, "HTTP", Text).key("http"),
    tagged(2, "TLSSkipVerify", Bool).key("tls_skip_verify").alias("tlsskipverify"),
    tagged(3, "Header", Map(&TEXTS)).key("header"),
    tagged(4, "Method", Text).key("method"),
    tagged(5, "TCP", Text).key("tcp"),
    tagged(6, "Interval", Duration).key("interval"),
    tagged(7, "Timeout", Duration).key("timeout"),
    tagged(8, "DeregisterCriticalServiceAfter", Duration)
        .key("deregister_critical_service_after")
        .alias("deregistercriticalserviceafter"),
    tagged(9, "OutputMaxSize", Int).key("output_max_size"),
    tagged(10, "ScriptArgs", TEXTS).key("args").alias("scriptargs"),
    tagged(11, "DockerContainerID", Text).key("docker_container_id").alias("dockercontainerid"),
    tagged(12, "Shell", Text).key("shell"),
    tagged(13, "GRPC", Text).key("grpc"),
    tagged(14, "GRPCUseTLS", Bool).key("grpc_use_tls"),
    tagged(15, "AliasNode", Text).key("alias_node"),
    tagged(16, "AliasService", Text).key("alias_service"),
    tagged(17, "TTL", Duration).key("ttl"),
    tagged(18, "Body", Text).key("body"),
    tagged(19, "TLSServerName", Text).key("tls_server_name"),
    tagged(20, "H2PING", Text).key("h2ping"),
    tagged(21, "H2PingUseTLS", Bool).key("h2ping_use_tls"),
    tagged(22, "DisableRedirects", Bool).key("disable_redirects"),
    tagged(23, "UDP", Text).key("udp"),
    key("failures_before_critical", Int),
    key("failures_before_warning", Int),
    key("id", Text),
    key("name", Text),
    key("notes", Text),
    key("os_service", Text).alias("osservice"),
    key("service_id", Text).alias("serviceid"),
    key("status", Text),
    key("success_before_passing", Int),
    key("tcp_use_tls", Bool).alias("tcpusetls"),
    key("token", Text),
];
