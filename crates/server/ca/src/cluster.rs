//! The CA of a cluster that nodes join with tokens. It signs for servers and client agents, which only their names tell
//! apart. A new root is signed by the one before it.

use quorate_protocol::Applicant;
use quorate_state::Secret;
use rustls::pki_types::CertificateDer;
use uuid::Uuid;
use x509_parser::extensions::GeneralName;

use crate::agents::{Validity, sign_leaf};
use crate::certificate::Certificate;
use crate::error::Error;
use crate::key::Key;
use crate::template::{self, COMMON_NAME, Party, Profile, Template, key_id};

/// A root for a key, in PEM.
pub fn create_root(key: &Secret, serial: Uuid, valid_ms: Validity) -> Result<String, Error> {
    let key = Key::read(key)?;
    let name = template::name(&[(COMMON_NAME, format!("Quorate cluster CA {serial}").as_str())]);
    let subject = Party { name: &name, key_id: &key_id(&key.public) };
    let serial = Some(serial.as_u128());
    Template { serial, subject, public_key: &key.public, names: &[], profile: Profile::Ca(&[]), valid_ms }
        .sign(subject, &key)
}

/// A new root once more, signed by its predecessor.
pub fn cross_sign((old, old_key): (&str, &Secret), new: &str, serial: Uuid) -> Result<String, Error> {
    let new = Certificate::read(new)?;
    Template {
        serial: Some(serial.as_u128()),
        subject: Party::of(&new),
        public_key: &new.public_key,
        names: &[],
        profile: Profile::Ca(&[]),
        valid_ms: new.valid_ms.clone(),
    }
    .sign(Party::of(&Certificate::read(old)?), &Key::read(old_key)?)
}

/// The certificate of the node with this id, in PEM. Its names must have been checked.
pub fn sign(
    ca: (&str, &Secret),
    applicant: &Applicant,
    node: Uuid,
    serial: Uuid,
    valid_ms: Validity,
) -> Result<String, Error> {
    sign_leaf(ca, applicant, Some(&node.to_string()), serial, valid_ms)
}

/// The id of the node that a certificate was issued to.
pub fn node_of(certificate: &CertificateDer<'_>) -> Option<Uuid> {
    let (_, certificate) = x509_parser::parse_x509_certificate(certificate).ok()?;
    certificate.subject().iter_organizational_unit().nth(1)?.as_str().ok()?.parse().ok()
}

/// The name `server.DATACENTER.DOMAIN` in a certificate. The CA gives no such name to a client agent.
pub fn server_name_of(certificate: &CertificateDer<'_>, domain: &str) -> Option<String> {
    let (_, certificate) = x509_parser::parse_x509_certificate(certificate).ok()?;
    let mut names = certificate.subject_alternative_name().ok()??.value.general_names.iter();
    names.find_map(|name| {
        let GeneralName::DNSName(name) = name else { return None };
        let datacenter = name.strip_prefix("server.")?.strip_suffix(domain)?.strip_suffix('.')?;
        (!datacenter.contains('.')).then(|| (*name).to_owned())
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use quorate_protocol::CertificateNames;
    use quorate_tls::{Purpose, Roots};
    use rustls::pki_types::UnixTime;

    use super::*;
    use crate::agents::{create_key, decode};

    #[test]
    fn a_certificate_leads_back_to_each_earlier_root() {
        let keys = [(); 3].map(|()| create_key().unwrap().0);
        let roots = keys.each_ref().map(|key| create_root(key, key.digest().id(), 0..9_000).unwrap());
        let signed_by = |old: usize| cross_sign((&roots[old], &keys[old]), &roots[old + 1], Uuid::max()).unwrap();
        let chain = [signed_by(1), signed_by(0), roots[0].clone()].map(|it| decode(&it).unwrap());
        let names = CertificateNames { node: "a".into(), ..CertificateNames::default() };
        let applicant = Applicant { names, public_key: create_key().unwrap().1, private_key: Default::default() };
        let leaf = |ca: usize| {
            decode(&sign((&roots[ca], &keys[ca]), &applicant, Uuid::from_u128(7), Uuid::max(), 0..9_000).unwrap())
                .unwrap()
        };
        let is_accepted = |leaf, root: &str| {
            let now = UnixTime::since_unix_epoch(Duration::from_secs(2));
            Roots::from_iter(decode(root)).verify(&leaf, &chain, Purpose::Server, None, now).is_ok()
        };
        assert!(roots.iter().all(|root| is_accepted(leaf(2), root)));
        assert!(!is_accepted(leaf(1), &roots[2]));
        assert_eq!(node_of(&leaf(2)), Some(Uuid::from_u128(7)));
    }
}
