//! TLS on the client's side: whom it trusts, its own certificate, and the expected name of the server.

use std::path::PathBuf;
use std::sync::Arc;

use quorate_tls::files::{self, FileError};
use quorate_tls::{Roots, Setup, Trust};
use rustls::client::ResolvesClientCert;
use rustls::sign::CertifiedKey;
use rustls::{ClientConfig, SignatureScheme};
use tokio_rustls::TlsConnector;

/// The TLS settings of a client. By default it trusts the machine's certificate authorities.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsSettings {
    /// The authorities to trust, PEM.
    pub authority_file: Option<PathBuf>,
    /// A directory of such files.
    pub authority_directory: Option<PathBuf>,
    /// The client's certificate, PEM.
    pub certificate_file: Option<PathBuf>,
    /// Its key, PEM.
    pub key_file: Option<PathBuf>,
    /// The expected name in the server's certificate; by default the host in the address.
    pub server_name: Option<String>,
    /// Whether any certificate is accepted. Then anybody in between can read and change what is sent.
    pub is_unverified: bool,
}

/// Why TLS can't be used.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct TlsError(String);

/// TLS, ready for use.
pub(super) struct Tls {
    config: Arc<ClientConfig>,
    pub(super) server_name: Option<String>,
}

impl Tls {
    pub(super) fn new(settings: &TlsSettings) -> Result<Self, TlsError> {
        let wrong = |error: FileError| TlsError(error.to_string());
        let trust = match (settings.authority_file.as_deref(), settings.authority_directory.as_deref()) {
            _ if settings.is_unverified => Trust::Anybody,
            // Some of a machine's certificates may be unreadable; the others are used.
            (None, None) => Trust::Verified(files::machine_roots().0.into()),
            (file, directory) => Trust::Verified(files::roots(file, directory).map_err(wrong)?.into()),
        };
        let own: Option<Arc<dyn ResolvesClientCert>> = match (&settings.certificate_file, &settings.key_file) {
            (Some(certificate), Some(key)) => {
                let first = files::own_certificate(certificate, key).map_err(wrong)?.certified_key();
                Some(Arc::new(OwnCertificate { files: (certificate.clone(), key.clone()), first }))
            }
            (None, None) => None,
            _ => {
                return Err(TlsError("a client certificate needs its key, and a key its certificate".to_owned()));
            }
        };
        Ok(Self { config: Arc::new(Setup::default().client(trust, own)), server_name: settings.server_name.clone() })
    }

    /// Trusts these authorities, and has no certificate of its own.
    pub(super) fn with_roots(roots: Roots) -> Self {
        Self { config: Arc::new(Setup::default().client(Trust::Verified(roots.into()), None)), server_name: None }
    }

    pub(super) fn connector(&self) -> TlsConnector {
        TlsConnector::from(self.config.clone())
    }
}

/// The client's certificate. Its files are read for each connection, because a watch may run for longer than a
/// certificate is valid.
#[derive(Debug)]
struct OwnCertificate {
    files: (PathBuf, PathBuf),
    /// What the files had at first. It is used while they can't be read.
    first: Arc<CertifiedKey>,
}

impl ResolvesClientCert for OwnCertificate {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        // A pipe, such as the shell's `<(…)`, can be read only once.
        let current = (self.files.0.is_file() && self.files.1.is_file())
            .then(|| files::own_certificate(&self.files.0, &self.files.1));
        Some(current.and_then(Result::ok).map_or_else(|| self.first.clone(), |own| own.certified_key()))
    }

    fn has_certs(&self) -> bool {
        true
    }
}

/// Whether a key belongs to its certificate, which may be of any X.509 version. An error if the certificate is malformed.
pub fn keys_match(certified: &CertifiedKey) -> Result<bool, TlsError> {
    quorate_tls::keys_match(certified).map_err(|_| TlsError("the certificate is malformed".to_owned()))
}
