//! The client's certificate: its files, its key's password, and whether a server has asked for it.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use pkcs5::EncryptionScheme;
use pkcs5::der::asn1::AnyRef;
use pkcs5::der::{self, Decode as _};
use quorate_tls::files::{self, FileError};
use quorate_tls::{OwnCertificate, pem};
use rustls::SignatureScheme;
use rustls::client::ResolvesClientCert;
use rustls::pki_types::PrivateKeyDer;
use rustls::sign::CertifiedKey;
use x509_parser::pem::Pem;

pub(super) fn read(certificate: &Path, key: &Path, password: Option<&str>) -> Result<OwnCertificate, FileError> {
    #[cfg(unix)]
    check_permissions(key)?;
    let text = fs::read(key).map_err(|error| FileError::new(key, error))?;
    let mut blocks = Pem::iter_from_buffer(&text).map_while(Result::ok);
    let Some(encrypted) = blocks.find(|block| block.label == "ENCRYPTED PRIVATE KEY") else {
        return files::own_certificate(certificate, key);
    };
    let password = password.ok_or_else(|| FileError::new(key, "the private key is encrypted; set sslpassword"))?;
    let decrypted = decrypt(&encrypted.contents, password).map_err(|problem| FileError::new(key, problem))?;
    let chain = fs::read(certificate).map_err(|error| FileError::new(certificate, error))?;
    let chain = pem::certificates(&chain).map_err(|error| FileError::new(certificate, error))?;
    OwnCertificate::new(chain, &decrypted).map_err(|error| FileError::new(key, error))
}

/// `encrypted` is an `EncryptedPrivateKeyInfo` of PKCS #8.
fn decrypt(encrypted: &[u8], password: &str) -> Result<PrivateKeyDer<'static>, &'static str> {
    let parts = AnyRef::from_der(encrypted).and_then(|info| {
        info.sequence(|fields| Ok::<_, der::Error>((EncryptionScheme::decode(fields)?, AnyRef::decode(fields)?)))
    });
    let (scheme, data) = parts
        .ok()
        .filter(|(scheme, _)| scheme.pbes2().is_some())
        .ok_or("its encryption is not supported; convert it with `openssl pkcs8 -topk8 -v2 aes256`")?;
    let key = scheme.decrypt(password, data.value()).ok().and_then(|key| PrivateKeyDer::try_from(key).ok());
    key.ok_or("sslpassword does not decrypt it")
}

/// Only its owner may have access to a key. If that is root, its group may also read it.
#[cfg(unix)]
fn check_permissions(key: &Path) -> Result<(), FileError> {
    use std::os::unix::fs::MetadataExt as _;
    let is_open = key.metadata().is_ok_and(|file| file.mode() & if file.uid() == 0 { 0o037 } else { 0o077 } != 0);
    if is_open { Err(FileError::new(key, "others can access it; run chmod 0600 on it")) } else { Ok(()) }
}

/// Notes whether a certificate was presented in a handshake.
#[derive(Debug)]
pub(super) struct Presenter {
    resolver: Arc<dyn ResolvesClientCert>,
    has_presented: AtomicBool,
}

impl Presenter {
    pub(super) fn new(resolver: Arc<dyn ResolvesClientCert>) -> Arc<Self> {
        Arc::new(Self { resolver, has_presented: AtomicBool::new(false) })
    }

    pub(super) fn has_presented(&self) -> bool {
        self.has_presented.load(Ordering::SeqCst)
    }
}

impl ResolvesClientCert for Presenter {
    fn resolve(&self, issuers: &[&[u8]], schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        let certified = self.resolver.resolve(issuers, schemes)?;
        self.has_presented.store(certified.key.choose_scheme(schemes).is_some(), Ordering::SeqCst);
        Some(certified)
    }

    fn has_certs(&self) -> bool {
        self.resolver.has_certs()
    }
}
