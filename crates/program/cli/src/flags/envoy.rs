//! The flags of `connect envoy`.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::Args;

use super::AgentFlags;
use super::values::{go_bool, go_port};

#[derive(Debug, Args)]
pub(crate) struct EnvoyFlags {
    /// Run the proxy that is registered for this service instance; default CONNECT_SIDECAR_FOR.
    #[arg(long, value_name = "ID")]
    pub(crate) sidecar_for: Option<String>,
    /// Run the proxy that is registered under this ID; default CONNECT_PROXY_ID.
    #[arg(long, value_name = "ID")]
    pub(crate) proxy_id: Option<String>,
    /// Print Envoy's bootstrap configuration instead of running it. That contains the token.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) bootstrap: Option<bool>,
    /// The program to run.
    #[arg(long, default_value = "envoy", value_name = "FILE")]
    pub(crate) envoy_binary: PathBuf,
    /// Where Envoy serves its admin API. Anyone who can reach it controls the proxy.
    #[arg(long, default_value = "localhost:19000", value_name = "HOST:PORT")]
    pub(crate) admin_bind: String,
    /// Where Envoy logs requests to its admin API; by default nowhere.
    #[arg(long, value_name = "FILE")]
    pub(crate) admin_access_log_path: Option<String>,
    /// The agent's gRPC address: HOST:PORT, http://, https:// or unix://PATH; default CONSUL_GRPC_ADDR, else the port that
    /// the agent reports.
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) grpc_addr: Option<String>,
    /// The CA certificates to trust there; default CONSUL_GRPC_CACERT, else those of the HTTP API.
    #[arg(long, value_name = "FILE")]
    pub(crate) grpc_ca_file: Option<String>,
    /// A directory of such certificates; default CONSUL_GRPC_CAPATH.
    #[arg(long, value_name = "DIRECTORY")]
    pub(crate) grpc_ca_path: Option<String>,
    /// Ignore the bootstrap settings in the proxy's Config, such as envoy_prometheus_bind_addr.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) no_central_config: Option<bool>,
    /// Leave out the tags of statistics that Consul 1.9 has renamed.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) omit_deprecated_tags: Option<bool>,
    /// With -envoy-ready-bind-port: serve Envoy's /ready on this address.
    #[arg(long, value_name = "IP")]
    pub(crate) envoy_ready_bind_address: Option<String>,
    /// The port for that.
    #[arg(long, value_parser = go_port, value_name = "PORT")]
    pub(crate) envoy_ready_bind_port: Option<u16>,
    #[command(flatten)]
    pub(crate) gateway: GatewayFlags,
    #[command(flatten)]
    pub(crate) prometheus: PrometheusFlags,
    #[command(flatten)]
    pub(crate) unserved: UnservedFlags,
    #[command(flatten)]
    pub(crate) agent: AgentFlags,
    #[arg(hide = true)]
    pub(crate) arguments: Vec<OsString>,
}

/// Which gateway to run, and how to register it. As in Consul, a sidecar ignores `-address`: Nomad always passes one.
#[derive(Debug, Args)]
pub(crate) struct GatewayFlags {
    /// Run a gateway: mesh, ingress or terminating. Without -proxy-id or -register, the agent must have exactly one.
    #[arg(long, value_name = "KIND")]
    pub(crate) gateway: Option<String>,
    /// Register the gateway first, with a TCP check of its address.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) register: Option<bool>,
    /// The gateway's name, and its ID unless -proxy-id is given; default KIND-gateway.
    #[arg(long, value_name = "NAME")]
    pub(crate) service: Option<String>,
    /// The gateway's address in its datacenter; default port 8443 of the node. An ingress serves /ready there. Like the
    /// next two flags, it takes address templates.
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) address: Option<String>,
    /// With -register: the gateway's address for other datacenters.
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) wan_address: Option<String>,
    /// With -register: listen here instead of on those addresses. May be repeated.
    #[arg(long, value_name = "NAME=IP:PORT")]
    pub(crate) bind_address: Vec<String>,
    /// With -register: deregister the gateway when its check has failed for this long.
    #[arg(long, default_value = "6h", value_name = "DURATION")]
    pub(crate) deregister_after_critical: String,
    // The old spelling of -gateway=mesh.
    #[arg(long, hide = true, value_parser = go_bool)]
    pub(crate) mesh_gateway: Option<bool>,
    // Refused for a gateway.
    #[arg(long, hide = true, value_parser = go_bool)]
    pub(crate) expose_servers: Option<bool>,
}

/// How `envoy_prometheus_bind_addr` is served.
#[derive(Debug, Args)]
pub(crate) struct PrometheusFlags {
    /// The path of the metrics at envoy_prometheus_bind_addr.
    #[arg(long, default_value = "/metrics", value_name = "PATH")]
    pub(crate) prometheus_scrape_path: String,
    /// Get those metrics from this local port, instead of from Envoy.
    #[arg(long, value_parser = go_port, value_name = "PORT")]
    pub(crate) prometheus_backend_port: Option<u16>,
    /// Serve them over TLS, with this certificate.
    #[arg(long, value_name = "FILE")]
    pub(crate) prometheus_cert_file: Option<String>,
    /// Its private key.
    #[arg(long, value_name = "FILE")]
    pub(crate) prometheus_key_file: Option<String>,
    /// The CA certificates for clients that present a certificate there.
    #[arg(long, value_name = "FILE")]
    pub(crate) prometheus_ca_file: Option<String>,
    /// A directory of such certificates.
    #[arg(long, value_name = "DIRECTORY")]
    pub(crate) prometheus_ca_path: Option<String>,
}

/// Consul's other flags. The one for consul-dataplane is refused, and the rest change nothing.
#[derive(Debug, Args)]
pub(crate) struct UnservedFlags {
    #[arg(long, hide = true)]
    pub(crate) node_name: Option<String>,
    #[arg(long, hide = true)]
    envoy_version: Option<String>,
    #[arg(long, hide = true, value_parser = go_bool, alias = "ignore-envoy-compatibility")]
    enable_config_gen_logging: Option<bool>,
}
