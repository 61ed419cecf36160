//! Reads what the CA and the agents need to know of a certificate.

use std::ops::Range;

use rustls::pki_types::CertificateDer;
use x509_parser::extensions::{GeneralName, ParsedExtension};
use x509_parser::time::ASN1Time;

use crate::error::Error;
use crate::text;

/// A certificate that was read, but not verified.
#[derive(Clone, Debug)]
pub struct Certificate {
    /// When it is valid, in milliseconds since the Unix epoch.
    pub valid_ms: Range<u64>,
    /// Its first URI; empty if it has none.
    pub uri: String,
    pub der: CertificateDer<'static>,
    pub(crate) serial: Vec<u8>,
    pub(crate) subject: Vec<u8>,
    pub(crate) issuer: Vec<u8>,
    pub(crate) public_key: Vec<u8>,
    /// Empty if it has none, like `issuer_key_id`.
    pub(crate) key_id: Vec<u8>,
    pub(crate) issuer_key_id: Vec<u8>,
}

impl Certificate {
    /// The first certificate in a text of PEM.
    pub fn read(pem: &str) -> Result<Self, Error> {
        Self::from_der(all(pem)?.swap_remove(0))
    }

    /// Reads a certificate in DER.
    pub fn from_der(der: CertificateDer<'static>) -> Result<Self, Error> {
        let (_, x509) =
            x509_parser::parse_x509_certificate(&der).map_err(|reason| Error::unusable("the certificate", reason))?;
        let ms = |time: ASN1Time| u64::try_from(time.timestamp()).unwrap_or(0) * 1_000;
        let mut read = Self {
            valid_ms: ms(x509.validity().not_before)..ms(x509.validity().not_after),
            uri: String::new(),
            der: der.clone(),
            serial: x509.serial.to_bytes_be(),
            subject: x509.subject().as_raw().to_vec(),
            issuer: x509.issuer().as_raw().to_vec(),
            public_key: x509.public_key().raw.to_vec(),
            key_id: Vec::new(),
            issuer_key_id: Vec::new(),
        };
        for extension in x509.extensions() {
            match extension.parsed_extension() {
                ParsedExtension::SubjectKeyIdentifier(id) => read.key_id = id.0.to_vec(),
                ParsedExtension::AuthorityKeyIdentifier(issuer) => {
                    read.issuer_key_id = issuer.key_identifier.as_ref().map(|id| id.0.to_vec()).unwrap_or_default();
                }
                ParsedExtension::SubjectAlternativeName(names) => {
                    read.uri = names.general_names.iter().find_map(uri).unwrap_or_default();
                }
                _ => {}
            }
        }
        Ok(read)
    }

    /// Its serial number, like `0a:ff`.
    pub fn serial_number(&self) -> String {
        text::hex(&self.serial)
    }

    /// How long it is valid in all, in milliseconds.
    pub fn lifetime_ms(&self) -> u64 {
        self.valid_ms.end.saturating_sub(self.valid_ms.start)
    }
}

fn uri(name: &GeneralName<'_>) -> Option<String> {
    if let GeneralName::URI(uri) = name { Some((*uri).to_owned()) } else { None }
}

/// The certificates in a text of PEM, at least one.
pub(crate) fn all(pem: &str) -> Result<Vec<CertificateDer<'static>>, Error> {
    quorate_tls::pem::certificates(pem.as_bytes()).map_err(|reason| Error::unusable("the certificate", reason))
}

pub(crate) fn is_unexpired(pem: &str, now_ms: u64) -> bool {
    Certificate::read(pem).is_ok_and(|certificate| now_ms < certificate.valid_ms.end)
}
