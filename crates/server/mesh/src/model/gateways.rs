//! Ingress and terminating gateways, and the entry `mesh`.

use super::defaults::PassiveHealthCheck;
use super::names::{host, service, service_or_all};
use super::record::record;
use super::routing::HeaderEdits;
use super::values::Texts;
use super::words::{EscapedSlashes, Protocol, Underscores};

record! {
    pub struct IngressGateway {
        kind: String = always("Kind"),
        name: String = always("Name").checked(service),
        tls: GatewayTls = always("TLS"),
        listeners: Vec<IngressListener> = always("Listeners"),
        defaults: Option<IngressDefaults> = if_given("Defaults"),
        meta: Texts = if_set("Meta"),
    }

    /// The limits of the services behind an ingress gateway. Zero is not set.
    pub struct IngressDefaults {
        max_connections: u32 = always("MaxConnections"),
        max_pending_requests: u32 = always("MaxPendingRequests"),
        max_concurrent_requests: u32 = always("MaxConcurrentRequests"),
        passive_health_check: Option<PassiveHealthCheck> = if_given("PassiveHealthCheck"),
    }

    /// A port of an ingress gateway.
    pub struct IngressListener {
        port: i64 = always("Port").between(1, 65_535),
        protocol: Protocol = always("Protocol"),
        tls: Option<GatewayTls> = if_given("TLS"),
        services: Vec<IngressService> = always("Services"),
    }

    /// A service on a listener, or `*` for all. A limit that is zero is not set.
    pub struct IngressService {
        name: String = always("Name").checked(service_or_all),
        hosts: Vec<String> = always("Hosts").checked(host),
        tls: Option<ServiceTls> = if_given("TLS"),
        request_headers: Option<HeaderEdits> = if_given("RequestHeaders"),
        response_headers: Option<HeaderEdits> = if_given("ResponseHeaders"),
        max_connections: u32 = if_set("MaxConnections"),
        max_pending_requests: u32 = if_set("MaxPendingRequests"),
        max_concurrent_requests: u32 = if_set("MaxConcurrentRequests"),
        passive_health_check: Option<PassiveHealthCheck> = if_given("PassiveHealthCheck"),
        meta: Texts = if_set("Meta"),
    }

    /// TLS for the clients of a gateway or of one listener.
    pub struct GatewayTls {
        /// Whether it shows a certificate of the mesh.
        enabled: bool = always("Enabled"),
        sds: Option<Sds> = if_given("SDS"),
        min_version: String = if_set("TLSMinVersion"),
        max_version: String = if_set("TLSMaxVersion"),
        cipher_suites: Vec<String> = if_set("CipherSuites"),
    }

    /// The certificate for the hosts of one service.
    pub struct ServiceTls {
        sds: Option<Sds> = if_given("SDS"),
    }

    /// A certificate from the user's own secret server.
    pub struct Sds {
        cluster_name: String = if_set("ClusterName"),
        cert_resource: String = if_set("CertResource"),
    }

    pub struct TerminatingGateway {
        kind: String = always("Kind"),
        name: String = always("Name").checked(service),
        services: Vec<LinkedService> = always("Services"),
        meta: Texts = if_set("Meta"),
    }

    /// A service behind a terminating gateway, or `*` for all.
    pub struct LinkedService {
        name: String = if_set("Name").checked(service_or_all),
        ca_file: String = if_set("CAFile"),
        cert_file: String = if_set("CertFile"),
        key_file: String = if_set("KeyFile"),
        sni: String = if_set("SNI"),
        disable_auto_host_rewrite: bool = if_set("DisableAutoHostRewrite"),
    }

    /// A service behind a gateway, as `gateway-services` shows it. Only an ingress gateway has ports, protocols and hosts.
    pub struct GatewayLink {
        gateway: Named = always("Gateway"),
        service: Named = always("Service"),
        gateway_kind: String = always("GatewayKind"),
        service_kind: String = if_set("ServiceKind"),
        port: i64 = if_set("Port"),
        protocol: Option<Protocol> = if_set("Protocol"),
        hosts: Vec<String> = if_set("Hosts"),
        from_wildcard: bool = if_set("FromWildcard"),
        ca_file: String = if_set("CAFile"),
        cert_file: String = if_set("CertFile"),
        key_file: String = if_set("KeyFile"),
        sni: String = if_set("SNI"),
        create_index: u64 = always("CreateIndex"),
        modify_index: u64 = always("ModifyIndex"),
    }

    /// One end of a link.
    pub struct Named {
        name: String = always("Name"),
    }

    /// The entry `mesh`.
    pub struct Mesh {
        kind: String = always("Kind"),
        transparent_proxy: MeshTransparentProxy = always("TransparentProxy"),
        allow_permissive_mutual_tls: bool = if_set("AllowEnablingPermissiveMutualTLS"),
        validate_clusters: bool = if_set("ValidateClusters"),
        tls: Option<MeshTls> = if_given("TLS"),
        http: Option<MeshHttp> = if_given("HTTP"),
        peering: Option<Peering> = if_given("Peering"),
        meta: Texts = if_set("Meta"),
    }

    /// Where transparent proxies may connect.
    pub struct MeshTransparentProxy {
        mesh_destinations_only: bool = always("MeshDestinationsOnly"),
    }

    /// TLS between proxies.
    pub struct MeshTls {
        incoming: Option<TlsVersions> = if_given("Incoming"),
        outgoing: Option<TlsVersions> = if_given("Outgoing"),
    }

    /// The versions and cipher suites that one end of TLS accepts.
    pub struct TlsVersions {
        min_version: String = if_set("TLSMinVersion"),
        max_version: String = if_set("TLSMaxVersion"),
        cipher_suites: Vec<String> = if_set("CipherSuites"),
    }

    /// How proxies treat HTTP.
    pub struct MeshHttp {
        sanitize_client_certificate: bool = always("SanitizeXForwardedClientCert"),
        incoming: Option<IncomingHttp> = if_given("Incoming"),
    }

    /// How proxies treat the requests that they receive.
    pub struct IncomingHttp {
        normalization: Option<Normalization> = if_given("RequestNormalization"),
    }

    /// How a request is rewritten before anything looks at it.
    pub struct Normalization {
        disable_path_normalization: bool = if_set("InsecureDisablePathNormalization"),
        merge_slashes: bool = if_set("MergeSlashes"),
        escaped_slashes: Option<EscapedSlashes> = if_set("PathWithEscapedSlashesAction"),
        underscores: Option<Underscores> = if_set("HeadersWithUnderscoresAction"),
    }

    /// How peers are reached. Quorate has none.
    pub struct Peering {
        through_mesh_gateways: bool = always("PeerThroughMeshGateways"),
    }
}

impl IngressGateway {
    /// The services of all listeners.
    pub fn services(&self) -> impl Iterator<Item = &IngressService> {
        self.listeners.iter().flat_map(|listener| &listener.services)
    }

    /// Whether a listener shows a certificate of the mesh.
    pub fn has_mesh_tls(&self, listener: &IngressListener) -> bool {
        self.tls.enabled || listener.tls.as_ref().is_some_and(|tls| tls.enabled)
    }
}
