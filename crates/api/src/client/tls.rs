//! TLS on the client's side: whom it trusts, its own certificate, and the expected name of the server.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::client::ResolvesClientCert;
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use rustls::{CertificateError, ClientConfig, InconsistentKeys, RootCertStore, SignatureScheme};
use tokio_rustls::TlsConnector;

use super::any_certificate::AnyCertificate;
use super::trusted::trusting;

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
        let provider = Arc::new(ring::default_provider());
        let builder = ClientConfig::builder_with_provider(provider.clone()).with_safe_default_protocol_versions();
        let builder = builder.map_err(|error| TlsError(error.to_string()))?;
        let builder = if settings.is_unverified {
            builder.dangerous().with_custom_certificate_verifier(Arc::new(AnyCertificate::new(provider.clone())))
        } else {
            trusting(builder, provider.clone(), authorities(settings)?)
        };
        let config = match (&settings.certificate_file, &settings.key_file) {
            (Some(certificate), Some(key_file)) => {
                let first = Arc::new(own_certificate(certificate, key_file, &provider)?);
                let files = (certificate.clone(), key_file.clone());
                builder.with_client_cert_resolver(Arc::new(OwnCertificate { files, provider, first }))
            }
            (None, None) => builder.with_no_client_auth(),
            _ => {
                return Err(TlsError("a client certificate needs its key, and a key its certificate".to_owned()));
            }
        };
        Ok(Self { config: Arc::new(config), server_name: settings.server_name.clone() })
    }

    /// Trusts these authorities, and has no certificate of its own.
    pub(super) fn with_roots(roots: RootCertStore) -> Result<Self, rustls::Error> {
        let provider = Arc::new(ring::default_provider());
        let builder = ClientConfig::builder_with_provider(provider.clone()).with_safe_default_protocol_versions()?;
        Ok(Self { config: Arc::new(trusting(builder, provider, roots).with_no_client_auth()), server_name: None })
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
    provider: Arc<CryptoProvider>,
    /// What the files had at first. It is used while they can't be read.
    first: Arc<CertifiedKey>,
}

impl ResolvesClientCert for OwnCertificate {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        // A pipe, such as the shell's `<(…)`, can be read only once.
        let current = (self.files.0.is_file() && self.files.1.is_file())
            .then(|| own_certificate(&self.files.0, &self.files.1, &self.provider));
        Some(current.and_then(Result::ok).map_or_else(|| self.first.clone(), Arc::new))
    }

    fn has_certs(&self) -> bool {
        true
    }
}

/// Whether a key belongs to its certificate. An error if the certificate is malformed.
///
/// rustls can't read certificates of X.509 version 1, which `openssl x509 -req` makes without extensions. An endpoint
/// needn't parse its own certificate, so these are accepted anyway, as in Consul.
pub fn keys_match(certified: &CertifiedKey) -> Result<bool, TlsError> {
    match certified.keys_match() {
        Ok(()) | Err(rustls::Error::InconsistentKeys(InconsistentKeys::Unknown)) => Ok(true),
        Err(rustls::Error::InconsistentKeys(_)) => Ok(false),
        // This is how rustls reports the version. Certificates of all versions contain the public key in the same form.
        Err(rustls::Error::InvalidCertificate(CertificateError::Other(_))) => {
            let key = certified.key.public_key();
            Ok(key.is_some_and(|key| certified.cert[0].windows(key.len()).any(|bytes| bytes == &*key)))
        }
        Err(_) => Err(TlsError("the certificate is malformed".to_owned())),
    }
}

fn own_certificate(file: &Path, key_file: &Path, provider: &CryptoProvider) -> Result<CertifiedKey, TlsError> {
    let key = PrivateKeyDer::from_pem_file(key_file).map_err(|error| wrong(key_file, error))?;
    let key = provider.key_provider.load_private_key(key).map_err(|error| wrong(key_file, error))?;
    let certified = CertifiedKey::new(certificates(file)?, key);
    if keys_match(&certified).map_err(|error| wrong(file, error))? {
        return Ok(certified);
    }
    Err(wrong(key_file, format_args!("it is not the key of the certificate in {}", file.display())))
}

fn authorities(settings: &TlsSettings) -> Result<RootCertStore, TlsError> {
    let mut roots = RootCertStore::empty();
    if settings.authority_file.is_none() && settings.authority_directory.is_none() {
        // Some of a machine's certificates may be outdated or malformed; the others are used.
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        return Ok(roots);
    }
    let mut files: Vec<PathBuf> = settings.authority_file.iter().cloned().collect();
    if let Some(directory) = &settings.authority_directory {
        for entry in std::fs::read_dir(directory).map_err(|error| wrong(directory, error))? {
            files.push(entry.map_err(|error| wrong(directory, error))?.path());
        }
    }
    for file in files.iter().filter(|file| !file.is_dir()) {
        for certificate in certificates(file)? {
            roots.add(certificate).map_err(|error| wrong(file, error))?;
        }
    }
    Ok(roots)
}

fn certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let read = CertificateDer::pem_file_iter(file).map_err(|error| wrong(file, error))?;
    let certificates: Vec<_> = read.collect::<Result<_, _>>().map_err(|error| wrong(file, error))?;
    if certificates.is_empty() { Err(wrong(file, "it contains no certificate")) } else { Ok(certificates) }
}

fn wrong(file: &Path, problem: impl std::fmt::Display) -> TlsError {
    TlsError(format!("{}: {problem}", file.display()))
}
