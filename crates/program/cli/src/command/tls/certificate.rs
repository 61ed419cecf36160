//! Makes CAs and certificates.

use std::net::IpAddr;
use std::ops::Range;
use std::time::Duration;

use quorate_base::WallClock as _;
use quorate_base::host::{Random as _, RealRandom, RealWallClock};
use quorate_ca::template::{self, COMMON_NAME, Party, Profile, Template, host_names, key_id, uri_name};
use quorate_ca::{Certificate, Key};
use quorate_tls::{Purpose, Roots, pem};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};

/// A certificate and its key, in PEM.
pub(super) struct Created {
    pub(super) certificate: String,
    pub(super) key: String,
}

/// Who a certificate is for.
pub(super) struct Subject {
    pub(super) name: String,
    pub(super) dns_names: Vec<String>,
    pub(super) ip_addresses: Vec<IpAddr>,
    pub(super) profile: Profile<'static>,
}

/// Why something could not be made.
#[derive(Debug, thiserror::Error)]
pub(super) enum CertificateError {
    #[error(transparent)]
    Unusable(#[from] quorate_ca::Error),
    #[error("the CA certificate can't be read: {0}")]
    Ca(String),
    #[error("{0:?} is not ASCII")]
    Uri(String),
    #[error("{0:?} is not a DNS name")]
    Name(String),
    #[error("it would not verify: {0}; does the key belong to the CA, and does the CA allow these names?")]
    Verification(String),
}

/// Creates a self-signed CA. The default name includes its serial number. If domains are given, it can only sign for
/// names within them.
pub(super) fn create_ca(
    name: &str,
    days: u32,
    permitted_domains: &[String],
    uri: Option<String>,
) -> Result<Created, CertificateError> {
    let serial = serial();
    let name = match name {
        "" => format!("Quorate Agent CA {serial}"),
        name => name.to_owned(),
    };
    let names = match uri {
        Some(uri) if !uri.is_ascii() => return Err(CertificateError::Uri(uri)),
        Some(uri) => uri_name(&uri),
        None => Vec::new(),
    };
    let key = Key::generate_pkcs8()?;
    let subject = Party { name: &template::name(&[(COMMON_NAME, name.as_str())]), key_id: &key_id(&key.public) };
    let template = Template {
        serial: Some(serial),
        subject,
        public_key: &key.public,
        names: &names,
        profile: Profile::Ca(permitted_domains),
        valid_ms: from_now(days),
    };
    Ok(Created { certificate: template.sign(subject, &key)?, key: key.pem.exposed })
}

/// 128 random bits, as Consul has them.
fn serial() -> u128 {
    let mut serial = [0; 16];
    RealRandom.fill(&mut serial);
    u128::from_be_bytes(serial)
}

/// A period that begins now, in milliseconds since the Unix epoch.
fn from_now(days: u32) -> Range<u64> {
    let now_ms = RealWallClock.now_ms();
    now_ms..now_ms + u64::from(days) * 24 * 3_600_000
}

/// A CA that can sign.
pub(super) struct Ca {
    certificate: Certificate,
    key: Key,
}

impl Ca {
    /// Reads the certificate and the key of a CA.
    pub(super) fn from_pem(certificate: &[u8], key: &[u8]) -> Result<Self, CertificateError> {
        let certificates = pem::certificates(certificate);
        let certificate = certificates.map_err(|error| CertificateError::Ca(error.to_string()))?.remove(0);
        Ok(Self { certificate: Certificate::from_der(certificate)?, key: Key::from_pem(key)? })
    }

    /// Creates a certificate, and makes sure that it verifies.
    pub(super) fn create_certificate(&self, subject: &Subject, days: u32) -> Result<Created, CertificateError> {
        let key = Key::generate_pkcs8()?;
        let name = template::name(&[(COMMON_NAME, subject.name.as_str())]);
        let template = Template {
            serial: Some(serial()),
            subject: Party { name: &name, key_id: &key_id(&key.public) },
            public_key: &key.public,
            names: &host_names(&subject.dns_names, &subject.ip_addresses)?,
            profile: subject.profile,
            valid_ms: from_now(days),
        };
        let certificate = template.sign(Party::of(&self.certificate), &self.key)?;
        self.verify(&Certificate::read(&certificate)?.der, &subject.name)?;
        Ok(Created { certificate, key: key.pem.exposed })
    }

    /// Makes sure that clients which trust this CA accept the certificate.
    fn verify(&self, certificate: &CertificateDer<'_>, name: &str) -> Result<(), CertificateError> {
        let roots = Roots::from_iter([self.certificate.der.clone()]);
        let server = ServerName::try_from(name).map_err(|_| CertificateError::Name(name.to_owned()))?;
        let now = UnixTime::since_unix_epoch(Duration::from_millis(RealWallClock.now_ms()));
        let verified = roots.verify(certificate, &[], Purpose::Server, Some(&server), now);
        verified.map_err(|refusal| CertificateError::Verification(refusal.to_string()))
    }
}

#[cfg(test)]
mod tests {
    use quorate_ca::KeyKind;
    use quorate_ca::template::ORGANIZATIONAL_UNIT;

    use super::*;

    fn server(name: &str) -> Subject {
        let dns_names = vec![name.to_owned(), "localhost".to_owned()];
        let ip_addresses = vec![IpAddr::from([127, 0, 0, 1])];
        Subject { name: name.to_owned(), dns_names, ip_addresses, profile: Profile::Node }
    }

    #[test]
    fn names_that_are_not_ascii_are_errors() {
        let refused = create_ca("", 1, &["büro".to_owned()], None).err().unwrap().to_string();
        assert_eq!(refused, r#""büro" is not a DNS name"#);
        assert!(create_ca("", 1, &[], Some("spiffe://1.büro".to_owned())).is_err());
    }

    #[test]
    fn an_authority_signs_certificates_that_verify() {
        let created = create_ca("", 30, &[], Some("spiffe://1.consul".to_owned())).unwrap();
        let ca = Ca::from_pem(created.certificate.as_bytes(), created.key.as_bytes()).unwrap();
        let made = ca.create_certificate(&server("server.dc1.consul"), 7).unwrap();
        let certificate = pem::certificates(made.certificate.as_bytes()).unwrap().remove(0);
        assert!(ca.verify(&certificate, "localhost").is_ok());
        let refused = ca.verify(&certificate, "server.dc2.consul").unwrap_err().to_string();
        assert!(refused.contains("certificate is valid for server.dc1.consul, localhost, not"), "{refused}");
        let other = create_ca("other", 30, &[], None).unwrap();
        let mixed = Ca::from_pem(created.certificate.as_bytes(), other.key.as_bytes()).unwrap();
        let refused = mixed.create_certificate(&server("server.dc1.consul"), 7).err().unwrap().to_string();
        assert!(refused.contains("does the key belong to the CA"), "{refused}");
    }

    #[test]
    fn an_authority_with_constraints_signs_for_its_domains_only() {
        let created = create_ca("", 30, &["consul".to_owned(), "localhost".to_owned()], None).unwrap();
        let ca = Ca::from_pem(created.certificate.as_bytes(), created.key.as_bytes()).unwrap();
        assert!(ca.create_certificate(&server("server.dc1.consul"), 7).is_ok());
        assert!(ca.create_certificate(&server("server.dc1.example"), 7).is_err());
    }

    #[test]
    fn a_ca_may_have_any_subject_and_any_kind_of_key() {
        // PKCS #8, in which the 32 bytes of the secret come last.
        let mut ed25519 = vec![0x30, 0x2e, 2, 1, 0, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 4, 0x22, 4, 0x20];
        ed25519.extend([7; 32]);
        let ed25519 = Key::from_pem(quorate_ca::pem("PRIVATE KEY", &ed25519).as_bytes());
        let name = template::name(&[(ORGANIZATIONAL_UNIT, "a"), (ORGANIZATIONAL_UNIT, "b")]);
        let subject = Party { name: &name, key_id: &[] };
        let profile = Profile::Ca(&[]);
        // The generated ones are in SEC 1, like that of `consul tls ca create`.
        for key in [Key::generate(KeyKind::P256), Key::generate(KeyKind::P521), ed25519].map(Result::unwrap) {
            let valid_ms = from_now(1);
            let template = Template { serial: None, subject, public_key: &key.public, names: &[], profile, valid_ms };
            let certificate = template.sign(subject, &key).unwrap();
            let ca = Ca::from_pem(certificate.as_bytes(), key.pem.exposed.as_bytes()).unwrap();
            ca.create_certificate(&server("a.b"), 1).unwrap();
        }
    }
}
