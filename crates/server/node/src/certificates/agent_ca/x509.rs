//! Makes keys and certificates, and reads them. All keys are ECDSA on P-256.
//!
//! Keys and signatures take their randomness from the system and not from the host, as the handshakes of TLS do.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::ops::Range;
use std::time::Duration;

use quorate_protocol::{Applicant, CertificateNames};
use quorate_state::Secret;
use rcgen::string::Ia5String;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, GeneralSubtree, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, NameConstraints, PKCS_ECDSA_P256_SHA256, PublicKeyData, SanType,
    SignatureAlgorithm,
};
use rustls::pki_types::CertificateDer;
use uuid::Uuid;
use x509_parser::extensions::GeneralName;

/// The length of an uncompressed point on P-256, and its first byte.
const POINT_BYTES: usize = 65;
const UNCOMPRESSED: u8 = 4;

/// The common name in the certificates of client agents.
const AGENT_NAME: &str = "Quorate client agent";

/// When a certificate is valid, in milliseconds since the Unix epoch. Certificates count whole seconds.
pub(crate) type Validity = Range<u64>;

/// A new key in PEM, and its public half.
pub(crate) fn create_key() -> Result<(Secret, Box<[u8]>), rcgen::Error> {
    let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
    Ok((Secret { exposed: key.serialize_pem() }, key.public_key_raw().into()))
}

/// A new root in PEM, and its key. It can sign neither for `server_name` nor for other CAs.
pub(crate) fn create_root(serial: Uuid, valid: Validity, server_name: &str) -> Result<(String, Secret), rcgen::Error> {
    let mut params = params(&[(DnType::CommonName, &format!("Quorate client CA {serial}"))], serial, valid);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    // rcgen panics on a constraint that is not ASCII.
    Ia5String::try_from(server_name)?;
    let excluded_subtrees = vec![GeneralSubtree::DnsName(server_name.to_owned())];
    params.name_constraints = Some(NameConstraints { permitted_subtrees: Vec::new(), excluded_subtrees });
    let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
    Ok((params.self_signed(&key)?.pem(), Secret { exposed: key.serialize_pem() }))
}

/// The certificate of a client agent, in PEM. Its names must have been checked.
pub(crate) fn sign(
    (root, key): (&str, &Secret),
    applicant: &Applicant,
    serial: Uuid,
    valid: Validity,
) -> Result<String, rcgen::Error> {
    let Applicant { names, public_key, .. } = applicant;
    if !is_point(public_key) {
        return Err(rcgen::Error::CouldNotParseKeyPair);
    }
    // Some programs take a common name for a host name, and a node may be called anything.
    let subject = [(DnType::OrganizationalUnitName, &*names.node), (DnType::CommonName, AGENT_NAME)];
    let mut params = params(&subject, serial, valid);
    params.is_ca = IsCa::ExplicitNoCa;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    // The agent may serve HTTPS with it.
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth, ExtendedKeyUsagePurpose::ServerAuth];
    params.use_authority_key_identifier_extension = true;
    for name in names.all_dns_names() {
        params.subject_alt_names.push(SanType::DnsName(name.try_into()?));
    }
    params.subject_alt_names.extend(names.all_ip_addresses().into_iter().map(SanType::IpAddress));
    let issuer = Issuer::from_ca_cert_pem(root, KeyPair::from_pem(&key.exposed)?)?;
    Ok(params.signed_by(&Point(public_key), &issuer)?.pem())
}

/// An applicant's public key with its algorithm, in DER; `None` if it is malformed.
pub(crate) fn key_info(point: &[u8]) -> Option<Vec<u8>> {
    is_point(point).then(|| rcgen::PublicKeyData::subject_public_key_info(&Point(point)))
}

fn is_point(bytes: &[u8]) -> bool {
    bytes.len() == POINT_BYTES && bytes[0] == UNCOMPRESSED
}

fn params(subject: &[(DnType, &str)], serial: Uuid, valid: Validity) -> CertificateParams {
    let time = |ms| rcgen::date_time_ymd(1970, 1, 1) + Duration::from_millis(ms);
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    subject.iter().for_each(|(kind, value)| params.distinguished_name.push(kind.clone(), *value));
    params.serial_number = Some(serial.as_bytes().to_vec().into());
    (params.not_before, params.not_after) = (time(valid.start), time(valid.end));
    params
}

/// Somebody else's public key.
struct Point<'a>(&'a [u8]);

impl PublicKeyData for Point<'_> {
    fn der_bytes(&self) -> &[u8] {
        self.0
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        &PKCS_ECDSA_P256_SHA256
    }
}

/// Whether the validity of a certificate in PEM has begun.
pub(crate) fn has_begun(certificate: &str, now_ms: u64) -> bool {
    let validity = decode(certificate).and_then(|der| quorate_tls::Validity::of(&der));
    validity.is_some_and(|validity| validity.not_before <= (now_ms / 1_000).cast_signed())
}

/// The first certificate in a text of PEM.
pub(crate) fn decode(text: &str) -> Option<CertificateDer<'static>> {
    quorate_tls::pem::certificates(text.as_bytes()).ok()?.into_iter().next()
}

/// When a certificate is valid, and whether it has exactly these names. `None` if it is malformed.
pub(crate) fn inspect(certificate: &CertificateDer<'_>, names: &CertificateNames) -> Option<(Validity, bool)> {
    let (_, certificate) = x509_parser::parse_x509_certificate(certificate).ok()?;
    let ms = |time: x509_parser::time::ASN1Time| u64::try_from(time.timestamp()).unwrap_or(0) * 1_000;
    let mut dns_names = BTreeSet::new();
    let mut ip_addresses = BTreeSet::new();
    let mut node = certificate.subject().iter_organizational_unit().next().and_then(|node| node.as_str().ok());
    for name in &certificate.subject_alternative_name().ok()??.value.general_names {
        match *name {
            GeneralName::DNSName(name) => dns_names.extend([name.to_owned()]),
            GeneralName::IPAddress(bytes) => ip_addresses.extend(ip_address(bytes)),
            // Consul's CA names the node at the end of a SPIFFE id.
            GeneralName::URI(id) => node = id.rsplit('/').next(),
            _ => {}
        }
    }
    let has_names =
        node == Some(&names.node) && dns_names == names.all_dns_names() && ip_addresses == names.all_ip_addresses();
    Some((ms(certificate.validity().not_before)..ms(certificate.validity().not_after), has_names))
}

/// Whether a certificate is as [`sign`] makes it, or has an agent's SPIFFE id as its only URI. The CA of services signs
/// nothing without a URI.
pub(crate) fn is_for_agent(certificate: &CertificateDer<'_>) -> bool {
    let Ok((_, certificate)) = x509_parser::parse_x509_certificate(certificate) else { return false };
    let Ok(Some(names)) = certificate.subject_alternative_name() else { return false };
    let uris: Vec<_> = names.value.general_names.iter().filter(|name| matches!(name, GeneralName::URI(_))).collect();
    match uris[..] {
        [] => certificate.subject().iter_common_name().any(|name| name.as_str() == Ok(AGENT_NAME)),
        [GeneralName::URI(id)] => {
            matches!(Vec::from_iter(id.split('/'))[..], ["spiffe:", "", _, "agent", "client", "dc", _, "id", _])
        }
        _ => false,
    }
}

fn ip_address(bytes: &[u8]) -> Option<IpAddr> {
    <[u8; 4]>::try_from(bytes).map(IpAddr::from).or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from)).ok()
}

#[cfg(test)]
mod tests {
    use quorate_tls::{Purpose, Roots};
    use rustls::pki_types::UnixTime;

    use super::*;

    #[test]
    fn a_root_from_the_future_has_not_begun() {
        let (root, _) = create_root(Uuid::from_u128(1), 5_000..9_000, "server.dc1.consul").unwrap();
        assert_eq!([4_999, 5_000].map(|now_ms| has_begun(&root, now_ms)), [false, true]);
    }

    #[test]
    fn a_domain_that_is_not_ascii_is_an_error() {
        assert!(create_root(Uuid::from_u128(1), 0..9_000, "server.dc1.büro").is_err());
    }

    #[test]
    fn a_root_signs_for_any_name_except_that_of_servers() {
        let (root, key) = create_root(Uuid::from_u128(1), 0..9_000, "server.dc1.consul").unwrap();
        let roots = Roots::from_iter(decode(&root));
        for (name, is_accepted) in [("a.example", true), ("server.dc1.consul", false)] {
            let names = CertificateNames { node: "a".into(), dns_names: vec![name.into()], ip_addresses: Vec::new() };
            let applicant = Applicant {
                names: names.clone(),
                public_key: create_key().unwrap().1,
                private_key: Default::default(),
            };
            let certificate = decode(&sign((&root, &key), &applicant, Uuid::max(), 1_000..5_000).unwrap()).unwrap();
            let now = UnixTime::since_unix_epoch(Duration::from_secs(2));
            let verified = roots.verify(&certificate, &[], Purpose::Server, Some(&name.try_into().unwrap()), now);
            assert_eq!(verified.is_ok(), is_accepted, "{name}: {verified:?}");
            assert_eq!(inspect(&certificate, &names), Some((1_000..5_000, true)));
            let renamed = CertificateNames { node: "b".into(), ..names };
            assert_eq!(inspect(&certificate, &renamed), Some((1_000..5_000, false)));
        }
    }
}
