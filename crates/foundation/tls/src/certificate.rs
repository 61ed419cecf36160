//! One X.509 certificate of any version: what it says, and the checks that need no other.

use std::collections::BTreeSet;

use pkcs8::der::asn1::{AnyRef, BitStringRef};
use pkcs8::der::{self, Decode as _};
use pkcs8::spki::AlgorithmIdentifierRef;
use x509_parser::certificate::{X509Certificate, X509CertificateParser};
use x509_parser::error::X509Error;
use x509_parser::extensions::{
    BasicConstraints, ExtendedKeyUsage, GeneralName, KeyUsage, SubjectAlternativeName, X509Extension,
};
use x509_parser::nom::Parser as _;
use x509_parser::prelude::FromDer;
use x509_parser::x509::X509Version;

use crate::policies::Policies;
use crate::public_key::{Algorithm, PublicKey};
use crate::refusal::{Purpose, Refusal, date};

/// When a certificate expires, in seconds since 1970; `None` if it is malformed.
pub fn expires_at(certificate: &[u8]) -> Option<i64> {
    Some(Certificate::parse(certificate).ok()?.x509.validity.not_after.timestamp())
}

/// When a certificate is valid. Times are in seconds since 1970.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Validity {
    /// Whose certificate it is, for people to read.
    pub subject: String,
    /// When it becomes valid.
    pub not_before: i64,
    /// When it expires.
    pub not_after: i64,
}

impl Validity {
    /// `None` if the certificate is malformed.
    pub fn of(certificate: &[u8]) -> Option<Self> {
        let x509 = Certificate::parse(certificate).ok()?.x509;
        Some(Self {
            subject: x509.subject.to_string(),
            not_before: x509.validity.not_before.timestamp(),
            not_after: x509.validity.not_after.timestamp(),
        })
    }

    /// When it expires, for people to read.
    pub fn expiry_date(&self) -> String {
        date(self.not_after)
    }
}

/// Whether a certificate names itself as its issuer.
pub fn is_self_issued(certificate: &[u8]) -> bool {
    Certificate::parse(certificate).is_ok_and(|certificate| certificate.subject() == certificate.issuer())
}

/// Whether a certificate has nothing but the SPIFFE id of a service, as the services' CA issues them.
pub fn is_service_identity(certificate: &[u8]) -> bool {
    let is_service = |uri: &str| uri.starts_with("spiffe://") && uri.contains(".consul/ns/") && uri.contains("/svc/");
    Certificate::parse(certificate).is_ok_and(|it| matches!(it.names(), [GeneralName::URI(uri)] if is_service(uri)))
}

/// A parsed certificate.
pub(crate) struct Certificate<'a> {
    x509: X509Certificate<'a>,
    extensions: Extensions<'a>,
}

/// The extensions that verification looks at.
#[derive(Default)]
struct Extensions<'a> {
    basic_constraints: Option<BasicConstraints>,
    key_usage: Option<KeyUsage>,
    purposes: Option<ExtendedKeyUsage<'a>>,
    names: Vec<GeneralName<'a>>,
    name_constraints: Option<X509Extension<'a>>,
    policies: Policies<'a>,
    /// The identifier of a critical one that can't be honoured.
    unhandled: Option<String>,
}

impl<'a> Extensions<'a> {
    fn read(all: &[X509Extension<'a>]) -> Result<Self, Refusal> {
        let mut read = Self::default();
        let mut seen = BTreeSet::new();
        for extension in all {
            if !seen.insert(extension.oid.as_bytes()) {
                return Err(Refusal::Malformed);
            }
            // The identifier 2.5.29.N is encoded as 85, 29, N.
            match extension.oid.as_bytes() {
                [85, 29, 15] => read.key_usage = Some(whole(extension)?),
                [85, 29, 17] => read.names = whole::<SubjectAlternativeName<'_>>(extension)?.general_names,
                [85, 29, 19] => read.basic_constraints = Some(whole(extension)?),
                [85, 29, 30] => read.name_constraints = Some(extension.clone()),
                [85, 29, 37] => read.purposes = Some(whole(extension)?),
                [85, 29, 32] => read.policies.asserted = Some(extension.value),
                [85, 29, 33] => read.policies.mappings = Some(extension.value),
                [85, 29, 36] => read.policies.constraints = Some(extension.value),
                [85, 29, 54] => read.policies.inhibit_any = Some(extension.value),
                // Where revocation lists are, which Go doesn't fetch either.
                [85, 29, 31] => {}
                _ if extension.critical => read.unhandled = Some(extension.oid.to_id_string()),
                _ => {}
            }
        }
        Ok(read)
    }
}

fn whole<'a, T: FromDer<'a, X509Error>>(extension: &X509Extension<'a>) -> Result<T, Refusal> {
    match T::from_der(extension.value) {
        Ok(([], value)) => Ok(value),
        _ => Err(Refusal::Malformed),
    }
}

/// No signature covers the outermost bytes, and x509-parser is lenient with them.
fn check_envelope(der: &[u8]) -> der::Result<()> {
    <AnyRef<'_> as der::Decode>::from_der(der)?.sequence(|fields| {
        AnyRef::decode(fields)?;
        AlgorithmIdentifierRef::decode(fields)?;
        BitStringRef::decode(fields).map(drop)
    })
}

impl<'a> Certificate<'a> {
    pub(crate) fn parse(der: &'a [u8]) -> Result<Self, Refusal> {
        check_envelope(der).map_err(|_| Refusal::Malformed)?;
        // Anybody can send a certificate, so extensions that don't matter here are not even parsed.
        let Ok(([], x509)) = X509CertificateParser::new().with_deep_parse_extensions(false).parse(der) else {
            return Err(Refusal::Malformed);
        };
        let is_consistent = x509.signature_algorithm == x509.signature && x509.signature_value.unused_bits == 0;
        if !is_consistent || x509.version.0 > X509Version::V3.0 {
            return Err(Refusal::Malformed);
        }
        Ok(Self { extensions: Extensions::read(x509.extensions())?, x509 })
    }

    pub(crate) fn subject(&self) -> &[u8] {
        self.x509.subject.as_raw()
    }

    pub(crate) fn issuer(&self) -> &[u8] {
        self.x509.issuer.as_raw()
    }

    pub(crate) fn common_name(&self) -> Option<&str> {
        self.x509.subject.iter_common_name().next()?.as_str().ok()
    }

    /// Its subject alternative names.
    pub(crate) fn names(&self) -> &[GeneralName<'a>] {
        &self.extensions.names
    }

    pub(crate) fn name_constraints(&self) -> Option<&X509Extension<'a>> {
        self.extensions.name_constraints.as_ref()
    }

    pub(crate) fn policies(&self) -> Policies<'a> {
        Policies { is_self_issued: self.subject() == self.issuer(), ..self.extensions.policies }
    }

    pub(crate) fn key(&self) -> Result<PublicKey<'a>, Refusal> {
        PublicKey::parse(self.x509.tbs_certificate.subject_pki.raw)
    }

    /// The algorithm that it is signed with.
    pub(crate) fn algorithm(&self) -> Result<Algorithm, Refusal> {
        Algorithm::of_certificate(&self.x509.signature_algorithm)
    }

    pub(crate) fn is_signed(&self, key: PublicKey<'_>, algorithm: Algorithm) -> bool {
        key.has_signed(algorithm, self.x509.tbs_certificate.as_ref(), &self.x509.signature_value.data)
    }

    /// Says that a refusal is about this certificate, which is a CA's.
    pub(crate) fn blame(&self, refusal: Refusal) -> Refusal {
        let name = self.common_name().map_or_else(|| self.x509.subject.to_string(), str::to_owned);
        Refusal::Ca(name, Box::new(refusal))
    }

    /// Checks what holds for every certificate of a chain, at `now` in seconds since 1970.
    pub(crate) fn check(&self, now: i64) -> Result<(), Refusal> {
        self.key()?;
        if let Some(id) = &self.extensions.unhandled {
            return Err(Refusal::CriticalExtension(id.clone()));
        }
        let validity = &self.x509.validity;
        match (validity.not_before.timestamp(), validity.not_after.timestamp()) {
            (_, end) if now > end => Err(Refusal::Expired(end)),
            (start, _) if now < start => Err(Refusal::NotYetValid(start)),
            _ => Ok(()),
        }
    }

    /// A certificate without an extended key usage is good for everything. A CA's limits all that it signs.
    pub(crate) fn check_purpose(&self, purpose: Purpose) -> Result<(), Refusal> {
        let allows = |usage: &ExtendedKeyUsage<'_>| match purpose {
            Purpose::Server => usage.any || usage.server_auth,
            Purpose::Client => usage.any || usage.client_auth,
        };
        if self.extensions.purposes.as_ref().is_none_or(allows) { Ok(()) } else { Err(Refusal::WrongPurpose) }
    }

    /// Checks that a root may sign, with this many intermediates below it. Before version 3 a certificate couldn't say
    /// that it is a CA's, so such a root is one by being trusted.
    pub(crate) fn check_as_root(&self, intermediates: usize) -> Result<(), Refusal> {
        let is_old = self.x509.version != X509Version::V3 && self.x509.extensions().is_empty();
        if is_old { Ok(()) } else { self.check_as_ca(intermediates) }
    }

    /// Checks that it says that it may sign, with this many intermediates below it.
    pub(crate) fn check_as_ca(&self, intermediates: usize) -> Result<(), Refusal> {
        let Extensions { basic_constraints, key_usage, .. } = &self.extensions;
        let may_sign = key_usage.as_ref().is_none_or(|usage| usage.flags == 0 || usage.key_cert_sign());
        let constraints = basic_constraints.as_ref().filter(|constraints| constraints.ca && may_sign);
        match constraints.ok_or(Refusal::NotCa)?.path_len_constraint {
            Some(max) if intermediates > max as usize => Err(Refusal::PathLength),
            _ => Ok(()),
        }
    }
}
