//! Writes all certificates (RFC 5280): those of services, of client agents and of the `tls` commands.
//!
//! rcgen doesn't fit. It re-encodes the issuer's name, which breaks the chain to an operator's root with two `DC` or
//! `OU` parts, and it can't sign with P-521.

use std::net::IpAddr;
use std::ops::Range;

use ring::digest::{SHA256, digest};
use x509_parser::time::ASN1Time;
use yasna::models::{GeneralizedTime, ObjectIdentifier, UTCTime};
use yasna::{DERWriter, Tag, construct_der};

use crate::certificate::Certificate;
use crate::error::Error;
use crate::key::Key;
use crate::text;

/// The part `CN` of a [`name`].
pub const COMMON_NAME: &[u64] = &[2, 5, 4, 3];
/// The part `OU` of a [`name`].
pub const ORGANIZATIONAL_UNIT: &[u64] = &[2, 5, 4, 11];
const SUBJECT_KEY_ID: &[u64] = &[2, 5, 29, 14];
const KEY_USAGE: &[u64] = &[2, 5, 29, 15];
pub(crate) const ALTERNATIVE_NAMES: &[u64] = &[2, 5, 29, 17];
const BASIC_CONSTRAINTS: &[u64] = &[2, 5, 29, 19];
const NAME_CONSTRAINTS: &[u64] = &[2, 5, 29, 30];
const AUTHORITY_KEY_ID: &[u64] = &[2, 5, 29, 35];
const EXTENDED_KEY_USAGE: &[u64] = &[2, 5, 29, 37];
const SERVER_AUTH: &[u64] = &[1, 3, 6, 1, 5, 5, 7, 3, 1];
const CLIENT_AUTH: &[u64] = &[1, 3, 6, 1, 5, 5, 7, 3, 2];

/// The bits of a key usage.
const DIGITAL_SIGNATURE: u8 = 0x80;
const KEY_ENCIPHERMENT: u8 = 0x20;
const DATA_ENCIPHERMENT: u8 = 0x10;
const KEY_AGREEMENT: u8 = 0x08;
const CERTIFICATE_AND_CRL_SIGNING: u8 = 0x06;

/// The tags of alternative names.
pub(crate) const DNS_NAME: u64 = 2;
const URI: u64 = 6;
const IP_ADDRESS: u64 = 7;

/// The tags of name constraints.
const PERMITTED: u64 = 0;
const EXCLUDED: u64 = 1;

/// The name without any parts, which leaves have.
pub(crate) const NO_NAME: &[u8] = &[0x30, 0];

/// How far a peer's clock may be behind. Certificates are valid that much earlier.
const CLOCK_SKEW_MS: u64 = 60_000;

/// The subject or the issuer of a certificate.
#[derive(Clone, Copy)]
pub struct Party<'a> {
    /// In DER.
    pub name: &'a [u8],
    /// Left out if it is empty.
    pub key_id: &'a [u8],
}

impl<'a> Party<'a> {
    /// The subject of a certificate, byte for byte.
    pub fn of(certificate: &'a Certificate) -> Self {
        Self { name: &certificate.subject, key_id: &certificate.key_id }
    }
}

/// What a certificate may be used for.
#[derive(Clone, Copy)]
pub enum Profile<'a> {
    /// A CA. If domains are given, it can only sign for names within them.
    Ca(&'a [String]),
    /// The CA of client agents. It can sign neither for this name nor for other CAs.
    AgentCa(&'a str),
    /// A leaf of the CA for services.
    Service,
    /// A client agent that has enrolled. It may serve HTTPS too.
    Agent,
    /// A node, for both ends of its connections.
    Node,
    /// The command line. It has no extended key usage.
    Cli,
}

/// A certificate before it is signed.
pub struct Template<'a> {
    /// Random if absent.
    pub serial: Option<u128>,
    /// Who it is for.
    pub subject: Party<'a>,
    /// The subject's `SubjectPublicKeyInfo`.
    pub public_key: &'a [u8],
    /// The alternative names, in DER. Left out if it is empty.
    pub names: &'a [u8],
    /// What it may be used for.
    pub profile: Profile<'a>,
    /// When it is valid, in milliseconds since the Unix epoch. Certificates count whole seconds.
    pub valid_ms: Range<u64>,
}

impl Template<'_> {
    /// The certificate in PEM.
    pub fn sign(&self, issuer: Party<'_>, key: &Key) -> Result<String, Error> {
        let serial = match (self.serial, self.profile) {
            (Some(serial), _) => serial,
            // The API shows a root's serial number as a JSON number, which many clients read as a float.
            (None, Profile::Ca(_)) => u128::from(random()? >> 11),
            (None, _) => u128::from(random()?),
        };
        let extensions = self.extensions(issuer)?;
        let algorithm = sequence(&[key.algorithm.as_ref()]);
        let content = sequence(&[
            &construct_der(|out| out.write_tagged(Tag::context(0), |version| version.write_u8(2))),
            &construct_der(|out| out.write_bigint_bytes(&serial.max(1).to_be_bytes(), true)),
            &algorithm,
            issuer.name,
            &sequence(&[&time(self.valid_ms.start)?, &time(self.valid_ms.end)?]),
            self.subject.name,
            self.public_key,
            &constructed(3, &extensions),
        ]);
        let signature = key.sign(&content)?;
        Ok(text::pem("CERTIFICATE", &sequence(&[&content, &algorithm, &bits(&signature, 8 * signature.len())])))
    }

    fn extensions(&self, issuer: Party<'_>) -> Result<Vec<u8>, Error> {
        let yes = construct_der(|out| out.write_bool(true));
        let mut list = Vec::new();
        let mut add = |id, is_critical: bool, value: Vec<u8>| {
            list.extend(sequence(&[&oid(id), if is_critical { &yes } else { &[] }, &octets(&value)]));
        };
        let usage = match self.profile {
            Profile::Ca(_) => DIGITAL_SIGNATURE | CERTIFICATE_AND_CRL_SIGNING,
            Profile::AgentCa(_) => CERTIFICATE_AND_CRL_SIGNING,
            Profile::Service => DIGITAL_SIGNATURE | KEY_ENCIPHERMENT | DATA_ENCIPHERMENT | KEY_AGREEMENT,
            Profile::Agent => DIGITAL_SIGNATURE,
            Profile::Node | Profile::Cli => DIGITAL_SIGNATURE | KEY_ENCIPHERMENT,
        };
        add(KEY_USAGE, true, bits(&[usage], 8 - usage.trailing_zeros() as usize));
        if matches!(self.profile, Profile::Service | Profile::Agent | Profile::Node) {
            add(EXTENDED_KEY_USAGE, false, sequence(&[&oid(CLIENT_AUTH), &oid(SERVER_AUTH)]));
        }
        match self.profile {
            Profile::Ca(domains) => {
                add(BASIC_CONSTRAINTS, true, sequence(&[&yes]));
                if !domains.is_empty() {
                    add(NAME_CONSTRAINTS, true, constraints(PERMITTED, domains)?);
                }
            }
            Profile::AgentCa(name) => {
                add(BASIC_CONSTRAINTS, true, sequence(&[&yes, &construct_der(|depth| depth.write_u8(0))]));
                add(NAME_CONSTRAINTS, true, constraints(EXCLUDED, &[name.to_owned()])?);
            }
            _ => add(BASIC_CONSTRAINTS, true, sequence(&[])),
        }
        if !self.subject.key_id.is_empty() {
            add(SUBJECT_KEY_ID, false, octets(self.subject.key_id));
        }
        if !issuer.key_id.is_empty() {
            add(AUTHORITY_KEY_ID, false, sequence(&[&tagged(0, issuer.key_id)]));
        }
        if !self.names.is_empty() {
            add(ALTERNATIVE_NAMES, self.subject.name == NO_NAME, sequence(&[self.names]));
        }
        Ok(sequence(&[&list]))
    }
}

fn constraints(tag: u64, domains: &[String]) -> Result<Vec<u8>, Error> {
    let mut subtrees = Vec::new();
    for domain in domains {
        subtrees.extend(sequence(&[&dns_name(domain)?]));
    }
    Ok(sequence(&[&constructed(tag, &subtrees)]))
}

/// The name of a subject, from its parts.
pub fn name(parts: &[(&[u64], &str)]) -> Vec<u8> {
    let mut sets = Vec::new();
    for (id, value) in parts {
        let part = sequence(&[&oid(id), &construct_der(|out| out.write_utf8_string(value))]);
        sets.extend(construct_der(|out| out.write_set(|set| set.next().write_der(&part))));
    }
    sequence(&[&sets])
}

/// DNS names and addresses as alternative names. An error if a name is not ASCII.
pub fn host_names<'a>(
    dns_names: impl IntoIterator<Item = &'a String>,
    addresses: impl IntoIterator<Item = &'a IpAddr>,
) -> Result<Vec<u8>, Error> {
    let mut names = Vec::new();
    for name in dns_names {
        names.extend(dns_name(name)?);
    }
    names.extend(addresses.into_iter().copied().flat_map(address_name));
    Ok(names)
}

fn dns_name(name: &str) -> Result<Vec<u8>, Error> {
    if !name.is_ascii() {
        return Err(Error::Unusable(format!("{name:?} is not a DNS name")));
    }
    Ok(tagged(DNS_NAME, name.as_bytes()))
}

pub(crate) fn address_name(address: IpAddr) -> Vec<u8> {
    match address {
        IpAddr::V4(address) => tagged(IP_ADDRESS, &address.octets()),
        IpAddr::V6(address) => tagged(IP_ADDRESS, &address.octets()),
    }
}

/// A URI, which must be ASCII, as an alternative name.
pub fn uri_name(uri: &str) -> Vec<u8> {
    tagged(URI, uri.as_bytes())
}

/// A period of this length that has just begun.
pub(crate) fn validity(now_ms: u64, ttl_ms: u64) -> Range<u64> {
    let start = now_ms.saturating_sub(CLOCK_SKEW_MS.min(ttl_ms / 10));
    start..start.saturating_add(ttl_ms)
}

/// The identifier of a `SubjectPublicKeyInfo`.
pub fn key_id(public_key: &[u8]) -> Vec<u8> {
    digest(&SHA256, public_key).as_ref().to_vec()
}

/// A new name for a CA, in Consul's pattern. `level` is `pri` or `sec`.
pub(crate) fn ca_name(level: &str, cluster_id: &str) -> Result<Vec<u8>, Error> {
    let common_name = format!("{level}-{:08x}.consul.ca.{cluster_id:.8}.consul", random()? >> 32);
    Ok(name(&[(COMMON_NAME, common_name.as_str())]))
}

fn random() -> Result<u64, Error> {
    getrandom::u64().map_err(|reason| Error::unusable("the system's random numbers", reason))
}

fn time(ms: u64) -> Result<Vec<u8>, Error> {
    let time = ASN1Time::from_timestamp((ms / 1_000) as i64).map_err(|reason| Error::unusable("the date", reason))?;
    // The short form ends with the year 2049.
    Ok(construct_der(|out| match UTCTime::from_datetime_opt(time.to_datetime()) {
        Some(short) => out.write_utctime(&short),
        None => out.write_generalized_time(&GeneralizedTime::from_datetime(time.to_datetime())),
    }))
}

pub(crate) fn sequence(parts: &[&[u8]]) -> Vec<u8> {
    construct_der(|out| out.write_sequence(|list| parts.iter().for_each(|part| list.next().write_der(part))))
}

pub(crate) fn oid(arcs: &[u64]) -> Vec<u8> {
    construct_der(|out| out.write_oid(&ObjectIdentifier::from_slice(arcs)))
}

pub(crate) fn octets(bytes: &[u8]) -> Vec<u8> {
    construct_der(|out| out.write_bytes(bytes))
}

pub(crate) fn bits(bytes: &[u8], count: usize) -> Vec<u8> {
    construct_der(|out| out.write_bitvec_bytes(bytes, count))
}

pub(crate) fn constructed(tag: u64, der: &[u8]) -> Vec<u8> {
    construct_der(|out| out.write_tagged(Tag::context(tag), |out| out.write_der(der)))
}

pub(crate) fn tagged(tag: u64, bytes: &[u8]) -> Vec<u8> {
    construct_der(|out| out.write_tagged_implicit(Tag::context(tag), |out: DERWriter<'_>| out.write_bytes(bytes)))
}
