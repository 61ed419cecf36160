//! TLS ports without a certificate.
//!
//! They are refused, with one exception. The test server in Consul's Go SDK always sets such ports, on an agent that only
//! its own machine can reach, and that serves plain HTTP too. There, the agent signs a certificate itself.

use std::net::IpAddr;
use std::path::{Path, PathBuf};

use quorate_http::tls::TlsFiles;

use super::Resolver;

/// A port that speaks only TLS.
pub(super) struct TlsPort {
    key: &'static str,
    /// Its key in `addresses`.
    addresses: &'static str,
    group: &'static str,
}

pub(super) const HTTPS: TlsPort = TlsPort { key: "ports.https", addresses: "https", group: "tls.https" };
pub(super) const GRPC_TLS: TlsPort = TlsPort { key: "ports.grpc_tls", addresses: "grpc_tls", group: "tls.grpc" };

/// Where the agent keeps the certificate that it signs itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SelfSigned {
    /// The directory of both files.
    pub directory: PathBuf,
}

impl SelfSigned {
    /// The directory's name, in the data directory.
    pub const DIRECTORY: &str = "self-signed";
    /// The file of the certificate.
    pub const CERTIFICATE: &str = "cert.pem";
    /// The file of its key.
    pub const KEY: &str = "key.pem";
}

impl Resolver<'_> {
    /// The certificate that the agent must create, if any port needs it.
    pub(super) fn self_signed(&self) -> Option<SelfSigned> {
        let is_needed = [HTTPS, GRPC_TLS].iter().any(|port| self.lacks_certificate(port));
        let directory = Path::new(self.data_dir()?).join(SelfSigned::DIRECTORY);
        is_needed.then_some(SelfSigned { directory })
    }

    /// What a port uses whose group has no certificate. `None` if it is off, and after an error.
    pub(super) fn without_certificate(&self, port: &TlsPort) -> Option<TlsFiles> {
        if !self.lacks_certificate(port) || !self.is_read(port.group) {
            return None;
        }
        let Some(SelfSigned { directory }) = self.self_signed().filter(|_| self.is_local(port)) else {
            self.report(port.key, format_args!("it needs a certificate: cert_file and key_file in {}", port.group));
            return None;
        };
        let certificate = directory.join(SelfSigned::CERTIFICATE);
        let file = certificate.display();
        self.warn(port.key, format_args!("{}.cert_file is not set, so the agent signs its own: {file}", port.group));
        let group = self.tls(port.group);
        Some(TlsFiles {
            key_file: directory.join(SelfSigned::KEY),
            authority_file: None,
            authority_directory: None,
            issuer_file: Some(certificate.clone()),
            certificate_file: certificate,
            verify_clients: false,
            version_min: group.version(),
            cipher_suites: group.cipher_suites(),
        })
    }

    fn lacks_certificate(&self, port: &TlsPort) -> bool {
        self.port(port.key, 0).is_some() && !self.has_certificate(port.group)
    }

    /// Whether the agent and this port are on loopback, where plain HTTP gives the same access.
    fn is_local(&self, port: &TlsPort) -> bool {
        self.ip("bind_addr").is_some_and(|address| address.is_loopback())
            && self.clients(port.addresses).0.iter().all(IpAddr::is_loopback)
            && self.port("ports.http", 8500).is_some()
            && !self.clients("http").0.is_empty()
    }
}
