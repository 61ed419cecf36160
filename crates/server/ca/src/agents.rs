//! Makes the keys and certificates of client agents and their CA, and reads them. All keys are ECDSA on P-256.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::ops::Range;

use quorate_protocol::{Applicant, CertificateNames};
use quorate_state::Secret;
use rustls::pki_types::{CertificateDer, alg_id};
use rustls::sign::public_key_to_spki;
use uuid::Uuid;
use x509_parser::extensions::GeneralName;

use crate::certificate::Certificate;
use crate::error::Error;
use crate::key::Key;
use crate::template::{self, COMMON_NAME, ORGANIZATIONAL_UNIT, Party, Profile, Template, host_names, key_id};

/// The length of an uncompressed point on P-256, and its first byte.
const POINT_BYTES: usize = 65;
const UNCOMPRESSED: u8 = 4;

/// The common name in the certificates of client agents.
const AGENT_NAME: &str = "Quorate client agent";
/// The common name in the certificates of nodes that have joined with a token.
const NODE_NAME: &str = "Quorate node";

/// When a certificate is valid, in milliseconds since the Unix epoch. Certificates count whole seconds.
pub type Validity = Range<u64>;

/// A new key in PEM, and its public half.
pub fn create_key() -> Result<(Secret, Box<[u8]>), Error> {
    let key = Key::generate_pkcs8()?;
    Ok((key.pem, Box::from(&key.public[key.public.len() - POINT_BYTES..])))
}

/// A new root in PEM, and its key. It can sign neither for `server_name` nor for other CAs.
pub fn create_root(serial: Uuid, valid_ms: Validity, server_name: &str) -> Result<(String, Secret), Error> {
    let key = Key::generate_pkcs8()?;
    let name = template::name(&[(COMMON_NAME, format!("Quorate client CA {serial}").as_str())]);
    let subject = Party { name: &name, key_id: &key_id(&key.public) };
    let profile = Profile::AgentCa(server_name);
    let serial = Some(serial.as_u128());
    let template = Template { serial, subject, public_key: &key.public, names: &[], profile, valid_ms };
    Ok((template.sign(subject, &key)?, key.pem))
}

/// The certificate of a client agent, in PEM. Its names must have been checked.
pub fn sign(ca: (&str, &Secret), applicant: &Applicant, serial: Uuid, valid_ms: Validity) -> Result<String, Error> {
    sign_leaf(ca, applicant, None, serial, valid_ms)
}

/// Signs for a node. One that has joined with a token has an `id`, which follows its name.
pub(crate) fn sign_leaf(
    (root, key): (&str, &Secret),
    applicant: &Applicant,
    id: Option<&str>,
    serial: Uuid,
    valid_ms: Validity,
) -> Result<String, Error> {
    let Applicant { names, public_key, .. } = applicant;
    let public_key = &key_info(public_key).ok_or_else(|| Error::unusable("the key", "it is not a point on P-256"))?;
    // Some programs take a common name for a host name, and a node may be called anything.
    let units = [&*names.node].into_iter().chain(id).map(|unit| (ORGANIZATIONAL_UNIT, unit));
    let name = template::name(&Vec::from_iter(units.chain([(COMMON_NAME, id.map_or(AGENT_NAME, |_| NODE_NAME))])));
    let subject = Party { name: &name, key_id: &key_id(public_key) };
    let names = &host_names(&names.all_dns_names(), &names.all_ip_addresses())?;
    Template { serial: Some(serial.as_u128()), subject, public_key, names, profile: Profile::Agent, valid_ms }
        .sign(Party::of(&Certificate::read(root)?), &Key::read(key)?)
}

/// An applicant's public key with its algorithm, in DER; `None` if it is malformed.
pub fn key_info(point: &[u8]) -> Option<Vec<u8>> {
    let is_point = point.len() == POINT_BYTES && point[0] == UNCOMPRESSED;
    is_point.then(|| public_key_to_spki(&alg_id::ECDSA_P256, point).to_vec())
}

/// Whether the validity of a certificate in PEM has begun.
pub fn has_begun(certificate: &str, now_ms: u64) -> bool {
    Certificate::read(certificate).is_ok_and(|certificate| certificate.valid_ms.start <= now_ms)
}

/// The first certificate in a text of PEM.
pub fn decode(text: &str) -> Option<CertificateDer<'static>> {
    quorate_tls::pem::certificates(text.as_bytes()).ok()?.into_iter().next()
}

/// When a certificate is valid, and whether it has exactly these names. `None` if it is malformed.
pub fn inspect(certificate: &CertificateDer<'_>, names: &CertificateNames) -> Option<(Validity, bool)> {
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
pub fn is_for_agent(certificate: &CertificateDer<'_>) -> bool {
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
    use std::time::Duration;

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
