//! Writes certificates (RFC 5280).
//!
//! rcgen, which writes those of client agents, doesn't fit here. It re-encodes the issuer's name, which breaks the
//! chain to an operator's root with two `DC` or `OU` parts, and it can't sign with P-521.

use std::ops::Range;

use ring::digest::{SHA256, digest};
use x509_parser::time::ASN1Time;
use yasna::models::{GeneralizedTime, ObjectIdentifier, UTCTime};
use yasna::{DERWriter, DERWriterSeq, Tag, construct_der};

use crate::error::Error;
use crate::key::Key;
use crate::text;

const COMMON_NAME: &[u64] = &[2, 5, 4, 3];
const SUBJECT_KEY_ID: &[u64] = &[2, 5, 29, 14];
const KEY_USAGE: &[u64] = &[2, 5, 29, 15];
pub(crate) const ALTERNATIVE_NAMES: &[u64] = &[2, 5, 29, 17];
const BASIC_CONSTRAINTS: &[u64] = &[2, 5, 29, 19];
const AUTHORITY_KEY_ID: &[u64] = &[2, 5, 29, 35];
const EXTENDED_KEY_USAGE: &[u64] = &[2, 5, 29, 37];
const SERVER_AUTH: &[u64] = &[1, 3, 6, 1, 5, 5, 7, 3, 1];
const CLIENT_AUTH: &[u64] = &[1, 3, 6, 1, 5, 5, 7, 3, 2];

/// The name without any parts, which leaves have.
pub(crate) const NO_NAME: &[u8] = &[0x30, 0];

/// How far a peer's clock may be behind. Certificates are valid that much earlier.
const CLOCK_SKEW_MS: u64 = 60_000;

/// The subject or the issuer of a certificate.
#[derive(Clone, Copy)]
pub(crate) struct Party<'a> {
    /// In DER.
    pub(crate) name: &'a [u8],
    /// Left out if it is empty.
    pub(crate) key_id: &'a [u8],
}

/// A certificate before it is signed.
pub(crate) struct Template<'a> {
    pub(crate) subject: Party<'a>,
    pub(crate) public_key: &'a [u8],
    /// The alternative names, in DER.
    pub(crate) names: &'a [u8],
    pub(crate) is_ca: bool,
    pub(crate) valid_ms: Range<u64>,
}

impl Template<'_> {
    /// The certificate in PEM.
    pub(crate) fn sign(&self, issuer: Party<'_>, key: &Key) -> Result<String, Error> {
        // The API shows a root's serial number as a JSON number, which many clients read as a float.
        let serial = random()? >> if self.is_ca { 11 } else { 0 };
        let algorithm = sequence(&[key.algorithm.as_ref()]);
        let content = sequence(&[
            &construct_der(|out| out.write_tagged(Tag::context(0), |version| version.write_u8(2))),
            &construct_der(|out| out.write_u64(serial.max(1))),
            &algorithm,
            issuer.name,
            &sequence(&[&time(self.valid_ms.start)?, &time(self.valid_ms.end)?]),
            self.subject.name,
            self.public_key,
            &construct_der(|out| {
                out.write_tagged(Tag::context(3), |out| out.write_sequence(|list| self.extensions(issuer, list)));
            }),
        ]);
        let signature = key.sign(&content)?;
        Ok(text::pem("CERTIFICATE", &sequence(&[&content, &algorithm, &bits(&signature, 8 * signature.len())])))
    }

    fn extensions(&self, issuer: Party<'_>, list: &mut DERWriterSeq<'_>) {
        let yes = construct_der(|out| out.write_bool(true));
        let mut add = |id, is_critical: bool, value: Vec<u8>| {
            list.next().write_der(&sequence(&[&oid(id), if is_critical { &yes } else { &[] }, &octets(&value)]));
        };
        if self.is_ca {
            // Signs data, certificates and revocation lists.
            add(KEY_USAGE, true, bits(&[0b1000_0110], 7));
            add(BASIC_CONSTRAINTS, true, sequence(&[&yes]));
        } else {
            // Signs, enciphers keys and data, and agrees on keys.
            add(KEY_USAGE, true, bits(&[0b1011_1000], 5));
            add(EXTENDED_KEY_USAGE, false, sequence(&[&oid(CLIENT_AUTH), &oid(SERVER_AUTH)]));
            add(BASIC_CONSTRAINTS, true, sequence(&[]));
        }
        if !self.subject.key_id.is_empty() {
            add(SUBJECT_KEY_ID, false, octets(self.subject.key_id));
        }
        if !issuer.key_id.is_empty() {
            add(AUTHORITY_KEY_ID, false, sequence(&[&tagged(0, issuer.key_id)]));
        }
        add(ALTERNATIVE_NAMES, self.subject.name == NO_NAME, sequence(&[self.names]));
    }
}

/// A URI as an alternative name.
pub(crate) fn uri_name(uri: &str) -> Vec<u8> {
    tagged(6, uri.as_bytes())
}

/// A period of this length that has just begun.
pub(crate) fn validity(now_ms: u64, ttl_ms: u64) -> Range<u64> {
    let start = now_ms.saturating_sub(CLOCK_SKEW_MS.min(ttl_ms / 10));
    start..start.saturating_add(ttl_ms)
}

pub(crate) fn key_id(public_key: &[u8]) -> Vec<u8> {
    digest(&SHA256, public_key).as_ref().to_vec()
}

/// A new name for a CA, in Consul's pattern. `level` is `pri` or `sec`.
pub(crate) fn ca_name(level: &str, cluster_id: &str) -> Result<Vec<u8>, Error> {
    let name = format!("{level}-{:08x}.consul.ca.{cluster_id:.8}.consul", random()? >> 32);
    let part = sequence(&[&oid(COMMON_NAME), &construct_der(|out| out.write_utf8_string(&name))]);
    Ok(sequence(&[&construct_der(|out| out.write_set(|set| set.next().write_der(&part)))]))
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

pub(crate) fn tagged(tag: u64, bytes: &[u8]) -> Vec<u8> {
    construct_der(|out| out.write_tagged_implicit(Tag::context(tag), |out: DERWriter<'_>| out.write_bytes(bytes)))
}
