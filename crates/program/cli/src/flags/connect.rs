//! The commands below `connect`.

use clap::Subcommand;

use super::{ConnectCaCommand, EnvoyFlags, ProxyFlags, RedirectFlags};

/// What to do with service identities.
#[derive(Debug, Subcommand)]
pub(crate) enum ConnectCommand {
    /// Shows and changes the CA that issues certificates to services.
    #[command(subcommand, after_help = "Example: quorate connect ca get-config")]
    Ca(Box<ConnectCaCommand>),
    /// Runs Envoy as a sidecar or a gateway. Its token needs service:write on that service, and must be able to read its
    /// upstreams.
    #[command(after_help = "Examples: quorate connect envoy -sidecar-for=web\n          \
        quorate connect envoy -sidecar-for=db -admin-bind=localhost:19001 -- --log-level debug\n          \
        quorate connect envoy -gateway=mesh -register -address=10.0.0.5:8443 -wan-address=192.0.2.5:8443\n          \
        quorate connect envoy -proxy-id=web-sidecar-proxy -bootstrap >envoy.json")]
    #[command(override_usage = "quorate connect envoy [OPTIONS] [-- ENVOY_OPTIONS]")]
    Envoy(Box<EnvoyFlags>),
    /// Runs a proxy that gives a TCP service mutual TLS. Its token needs service:write on that service.
    #[command(after_help = "Examples: quorate connect proxy -sidecar-for=web\n          \
        quorate connect proxy -service=web -upstream=db:9191\n          \
        quorate connect proxy -service=db -service-addr=127.0.0.1:5432 -listen=:8443 -register")]
    Proxy(Box<ProxyFlags>),
    /// Sends all TCP over IPv4 through a transparent proxy, with iptables. A second run replaces the rules of the first.
    #[command(
        after_help = "Examples: quorate connect redirect-traffic -proxy-uid=1234 -proxy-id=web-sidecar-proxy\n          \
        quorate connect redirect-traffic -proxy-uid=1234 -proxy-inbound-port=20000 -exclude-inbound-port=22"
    )]
    RedirectTraffic(Box<RedirectFlags>),
}
