//! Where Envoy and gRPC programs get their configuration.

use std::net::SocketAddr;
use std::path::PathBuf;

use quorate_http::tls::TlsFiles;

use super::Resolver;
use super::self_signed::GRPC_TLS;

/// As in Consul, only development has a port by default.
const DEV_PORT: u16 = 8502;

/// Where xDS is served.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct GrpcSettings {
    /// Where it is served without TLS, and also with it if there is a certificate. Consul's releases differ in which
    /// of the two they speak there.
    pub addresses: Vec<SocketAddr>,
    /// Unix sockets that work like those addresses.
    pub sockets: Vec<PathBuf>,
    /// Where it is served only with TLS.
    pub tls_addresses: Vec<SocketAddr>,
    pub tls: Option<TlsFiles>,
    /// Whether `verify_incoming` also applies to the former, as before Consul 1.14.
    pub verifies_everywhere: bool,
    /// Whether only `-dev` asks for it. The agent then starts even if the port is taken.
    pub is_optional: bool,
}

impl GrpcSettings {
    /// Whether it is served anywhere.
    pub fn is_on(&self) -> bool {
        self.addresses.len() + self.sockets.len() + self.tls_addresses.len() > 0
    }
}

impl Resolver<'_> {
    pub(super) fn grpc(&self) -> GrpcSettings {
        let port = self.port("ports.grpc", if self.is_dev { DEV_PORT } else { 0 });
        let tls_port = self.port("ports.grpc_tls", 0);
        if port.or(tls_port).is_none() {
            return GrpcSettings::default();
        }
        let places = |key, port: Option<u16>| {
            let (ips, sockets) = port.map(|_| self.clients(key)).unwrap_or_default();
            (ips.into_iter().filter_map(|ip| Some(SocketAddr::new(ip, port?))).collect(), sockets)
        };
        let tls = self.server_files("tls.grpc").or_else(|| self.without_certificate(&GRPC_TLS));
        let (addresses, sockets) = places("grpc", port);
        let (tls_addresses, tls_sockets) = places("grpc_tls", tls_port.filter(|_| tls.is_some()));
        if self.text("addresses.grpc_tls").is_some() && !tls_sockets.is_empty() {
            self.report("addresses.grpc_tls", "it takes no Unix sockets; move them to addresses.grpc");
        }
        let is_wanted = |tls: &TlsFiles| tls.issuer_file.is_none() || self.is_on("tls.grpc.use_auto_cert");
        let verifies_everywhere = tls_port.is_none() && tls.as_ref().is_some_and(is_wanted);
        let is_optional = self.entry("ports.grpc").is_none() && tls_port.is_none();
        GrpcSettings { addresses, sockets, tls_addresses, tls, verifies_everywhere, is_optional }
    }
}
