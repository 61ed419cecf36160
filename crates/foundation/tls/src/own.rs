//! The certificate that this side presents, with its key.

use std::sync::Arc;

use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SigningKey, SingleCertAndKey};

use crate::certificate::Certificate;
use crate::private_key;
use crate::public_key::PublicKey;
use crate::refusal::{Refusal, Unusable};

/// A certificate with its key, which are known to belong together.
#[derive(Clone, Debug)]
pub struct OwnCertificate(pub(crate) Arc<CertifiedKey>);

impl OwnCertificate {
    /// Pairs a key with its certificate, wherever that stands among the intermediates. An error is about the key.
    pub fn new(mut chain: Vec<CertificateDer<'static>>, key: &PrivateKeyDer<'_>) -> Result<Self, Unusable> {
        let key = private_key::load(key)?;
        let Some(position) = chain.iter().position(|certificate| is_key_of(&*key, certificate) == Ok(true)) else {
            return Err(Unusable::mismatch());
        };
        chain[..=position].rotate_right(1);
        Ok(Self(Arc::new(CertifiedKey::new(chain, key))))
    }

    pub fn certificate(&self) -> &CertificateDer<'static> {
        &self.0.cert[0]
    }

    /// The certificates that are presented with it.
    pub fn intermediates(&self) -> &[CertificateDer<'static>] {
        &self.0.cert[1..]
    }

    /// For a resolver of one's own.
    pub fn certified_key(&self) -> Arc<CertifiedKey> {
        self.0.clone()
    }

    /// Presents it to everybody, as a client or a server.
    pub fn resolver(&self) -> Arc<SingleCertAndKey> {
        Arc::new(self.0.clone().into())
    }
}

impl Unusable {
    pub(crate) fn mismatch() -> Self {
        Self::new("it is not the key of the certificate", MISMATCH_REMEDY)
    }
}

pub(crate) const MISMATCH_REMEDY: &str = "use the key that the certificate was issued for";

/// Whether a key belongs to the first certificate of its chain. A key that doesn't tell its public half is believed.
pub fn keys_match(certified: &CertifiedKey) -> Result<bool, Refusal> {
    is_key_of(&*certified.key, certified.cert.first().ok_or(Refusal::Malformed)?)
}

fn is_key_of(key: &dyn SigningKey, certificate: &[u8]) -> Result<bool, Refusal> {
    let certified = Certificate::parse(certificate)?.key();
    Ok(key.public_key().is_none_or(|public| certified.is_ok() && PublicKey::parse(&public) == certified))
}

/// Why no key can be used with a certificate, if that is so.
pub(crate) fn check_key_of(certificate: &[u8]) -> Result<(), Refusal> {
    Certificate::parse(certificate)?.key().map(drop)
}
