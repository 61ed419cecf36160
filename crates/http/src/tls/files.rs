//! Certificates and keys in PEM files, with the errors that people make with them. HTTPS uses this, and so do the
//! connections between nodes.

use std::path::{Path, PathBuf};

use quorate_api::client::keys_match;
use rustls::RootCertStore;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::{self, PemObject as _};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;

/// Why TLS can't be used: a file and what is wrong with it.
#[derive(Debug, thiserror::Error)]
#[error("{}: {problem}", .file.display())]
pub struct TlsError {
    file: PathBuf,
    problem: String,
}

impl TlsError {
    pub(super) fn new(file: &Path, problem: impl std::fmt::Display) -> Self {
        Self { file: file.to_owned(), problem: problem.to_string() }
    }

    /// The file.
    pub fn file(&self) -> &Path {
        &self.file
    }
}

/// Reads a certificate, followed by its intermediates, and its key. Makes sure that they belong together.
pub fn own_certificate(
    certificate_file: &Path,
    key_file: &Path,
    provider: &CryptoProvider,
) -> Result<(CertifiedKey, PrivateKeyDer<'static>), TlsError> {
    let certificates = certificates(certificate_file)?;
    let key = PrivateKeyDer::from_pem_file(key_file).map_err(|error| match error {
        pem::Error::NoItemsFound => TlsError::new(key_file, "it contains no private key"),
        error => TlsError::new(key_file, error),
    })?;
    let signer = provider.key_provider.load_private_key(key.clone_key());
    let certified = CertifiedKey::new(certificates, signer.map_err(|error| TlsError::new(key_file, error))?);
    if keys_match(&certified).map_err(|error| TlsError::new(certificate_file, error))? {
        return Ok((certified, key));
    }
    let problem = format_args!("it is not the key of the certificate in {}", certificate_file.display());
    Err(TlsError::new(key_file, problem))
}

/// Reads the certificates of authorities: those in a file, and those in all files of a directory.
pub fn authorities(file: Option<&Path>, directory: Option<&Path>) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let mut files = directory.map(files_of).transpose()?.unwrap_or_default();
    files.extend(file.map(Path::to_owned));
    let mut authorities = Vec::new();
    for file in &files {
        for certificate in certificates(file)? {
            let is_usable = RootCertStore::empty().add(certificate.clone());
            is_usable.map_err(|error| TlsError::new(file, error))?;
            authorities.push(certificate);
        }
    }
    Ok(authorities)
}

/// The files of a directory, at least one.
fn files_of(directory: &Path) -> Result<Vec<PathBuf>, TlsError> {
    let entries = std::fs::read_dir(directory).map_err(|error| TlsError::new(directory, error))?;
    let paths = entries.map(|entry| entry.map(|entry| entry.path()));
    let mut paths: Vec<PathBuf> = paths.collect::<Result<_, _>>().map_err(|error| TlsError::new(directory, error))?;
    paths.retain(|path| path.is_file());
    if paths.is_empty() { Err(TlsError::new(directory, "there are no files in it")) } else { Ok(paths) }
}

/// The certificates in a file, at least one.
fn certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let read = CertificateDer::pem_file_iter(file).map_err(|error| TlsError::new(file, error))?;
    let certificates: Vec<_> = read.collect::<Result<_, _>>().map_err(|error| TlsError::new(file, error))?;
    if certificates.is_empty() { Err(TlsError::new(file, "it contains no certificate")) } else { Ok(certificates) }
}
