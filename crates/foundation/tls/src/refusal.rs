//! Why a certificate or a key is not accepted, and what to do about it.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::UnixTime;
use rustls::{CertificateError, OtherError};
use x509_parser::time::ASN1Time;

/// Which end of a connection presents a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// The end that accepts it.
    Server,
    /// The end that opens it.
    Client,
}

/// Why the contents of a file can't be used: the cause, and the remedy.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Unusable(pub(crate) String);

impl Unusable {
    pub(crate) fn new(cause: impl fmt::Display, remedy: impl fmt::Display) -> Self {
        Self(format!("{cause}; {remedy}"))
    }
}

impl From<Refusal> for Unusable {
    fn from(refusal: Refusal) -> Self {
        Self::new(&refusal, refusal.remedy())
    }
}

/// Why a certificate is not accepted. It is displayed in Go's words where Go has some, but without times, which would
/// change the output of a check at each run. Text from a certificate is escaped.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// It can't be parsed.
    #[error("malformed certificate")]
    Malformed,
    /// It was valid until this time, in seconds since 1970.
    #[error("certificate has expired or is not yet valid")]
    Expired(i64),
    /// It is valid from this time on.
    #[error("certificate has expired or is not yet valid")]
    NotYetValid(i64),
    /// No chain leads from it to a root.
    #[error("certificate signed by unknown authority")]
    UnknownIssuer,
    /// It has different names.
    #[error("{}", wrong_name(.wanted, .found))]
    WrongName {
        /// The host name or address.
        wanted: String,
        /// Its names of the same kind.
        found: Vec<String>,
    },
    #[error("certificate relies on legacy Common Name field, use SANs instead")]
    CommonNameOnly(String),
    /// Its extended key usage rules out this end of a connection.
    #[error("certificate specifies an incompatible key usage")]
    WrongPurpose,
    /// Its key is weak or of an unknown kind, as described.
    #[error("certificate has {0}")]
    Key(String),
    /// It is signed with a weak or unknown algorithm, as described.
    #[error("certificate is signed with {0}")]
    Algorithm(String),
    /// It demands something that is unknown here, by this identifier.
    #[error("unhandled critical extension")]
    CriticalExtension(String),
    /// It has signed a certificate, and is not a CA's.
    #[error("certificate is not authorized to sign other certificates")]
    NotCa,
    /// It allows fewer CAs below itself.
    #[error("too many intermediates for path length constraint")]
    PathLength,
    /// Its name constraints rule out this name.
    #[error("certificate is not authorized to sign for the name {0:?}")]
    NameConstraint(String),
    /// The chain lacks a policy that a CA requires, or maps policies in a way that is not allowed.
    #[error("certificate chain has invalid policies")]
    Policy,
    /// Verifying the chain would take too long.
    #[error("too many certificates or names to verify")]
    TooLarge,
    /// The fault is with a CA's certificate, by its subject.
    #[error("CA {0:?}: {1}")]
    Ca(String, Box<Refusal>),
}

impl Refusal {
    /// What to do about it.
    pub fn remedy(&self) -> String {
        match self {
            Self::Malformed => "export or issue it again".to_owned(),
            Self::Expired(at) => format!("it expired on {}, so renew it", date(*at)),
            Self::NotYetValid(at) => format!("it is valid from {}, so check the clocks", date(*at)),
            Self::UnknownIssuer => {
                "add the certificate of its CA to ca_file, and those of intermediate CAs to the end \
                                    of its cert_file"
                    .to_owned()
            }
            Self::WrongName { wanted, .. } | Self::CommonNameOnly(wanted) => {
                let kind = if wanted.parse::<IpAddr>().is_ok() { "IP" } else { "DNS" };
                format!("issue it again with subjectAltName={kind}:{wanted}")
            }
            Self::WrongPurpose => "issue it again with extendedKeyUsage=serverAuth,clientAuth".to_owned(),
            Self::Key(_) => format!("issue it again with {SUPPORTED_KEYS}"),
            Self::Algorithm(_) => "have it signed again with SHA-256 (openssl: -sha256)".to_owned(),
            Self::CriticalExtension(id) => format!("issue it again without the extension {id}, or not as critical"),
            Self::NotCa => {
                "a CA needs basicConstraints=CA:TRUE, and keyCertSign if it has a keyUsage; issue it again".to_owned()
            }
            Self::PathLength => "issue it again with a larger pathlen, or shorten the chain".to_owned(),
            Self::NameConstraint(_) => "leave that name out, or use a CA whose nameConstraints allow it".to_owned(),
            Self::Policy => "issue it again with the certificatePolicies that its CAs require".to_owned(),
            Self::TooLarge => "present only the certificate and the CAs that lead to its root".to_owned(),
            Self::Ca(_, refusal) => refusal.remedy(),
        }
    }

    /// The refusal itself, whichever certificate of the chain it is about.
    pub fn cause(&self) -> &Self {
        match self {
            Self::Ca(_, refusal) => refusal,
            refusal => refusal,
        }
    }

    /// For rustls, whose own errors choose the alert that tells the other side.
    pub fn into_rustls(self, time: UnixTime) -> rustls::Error {
        let unix = |seconds: i64| UnixTime::since_unix_epoch(Duration::from_secs(seconds.try_into().unwrap_or(0)));
        rustls::Error::InvalidCertificate(match self {
            Self::Malformed => CertificateError::BadEncoding,
            Self::Expired(at) => CertificateError::ExpiredContext { time, not_after: unix(at) },
            Self::NotYetValid(at) => CertificateError::NotValidYetContext { time, not_before: unix(at) },
            Self::UnknownIssuer => CertificateError::UnknownIssuer,
            Self::WrongPurpose => CertificateError::InvalidPurpose,
            refusal => CertificateError::Other(OtherError(Arc::new(refusal))),
        })
    }

    /// The reverse. It also knows the errors of rustls's own verifier, which users of our libraries may have.
    pub(crate) fn from_rustls(error: &CertificateError) -> Option<Self> {
        Some(match error {
            CertificateError::BadEncoding => Self::Malformed,
            CertificateError::ExpiredContext { not_after, .. } => Self::Expired(seconds(*not_after)),
            CertificateError::NotValidYetContext { not_before, .. } => Self::NotYetValid(seconds(*not_before)),
            CertificateError::UnknownIssuer => Self::UnknownIssuer,
            CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. } => Self::WrongPurpose,
            CertificateError::NotValidForNameContext { expected, presented } => {
                let wanted = expected.to_str().into_owned();
                let is_address = wanted.parse::<IpAddr>().is_ok();
                let (before, after) = if is_address { ("IpAddress(", ")") } else { ("DnsName(\"", "\")") };
                let found = presented.iter().filter_map(|name| name.strip_prefix(before)?.strip_suffix(after));
                Self::WrongName { wanted, found: found.map(str::to_owned).collect() }
            }
            CertificateError::Other(other) => other.0.downcast_ref::<Self>()?.clone(),
            _ => return None,
        })
    }
}

/// Completes a sentence about what to use instead.
pub(crate) const SUPPORTED_KEYS: &str = "a key for RSA (2048 to 8192 bits), ECDSA (P-256, P-384 or P-521) or Ed25519";

/// The most names of a certificate that a message lists.
const LISTED_NAMES_MAX: usize = 32;

fn wrong_name(wanted: &str, found: &[String]) -> String {
    let mut names: Vec<_> = found.iter().take(LISTED_NAMES_MAX).map(|name| name.escape_debug().to_string()).collect();
    if found.len() > LISTED_NAMES_MAX {
        names.push(format!("and {} more", found.len() - LISTED_NAMES_MAX));
    }
    match (names.is_empty(), wanted.parse::<IpAddr>().is_ok()) {
        (true, true) => format!("cannot validate certificate for {wanted} because it doesn't contain any IP SANs"),
        (true, false) => format!("certificate is not valid for any names, but wanted to match {wanted}"),
        (false, _) => format!("certificate is valid for {}, not {wanted}", names.join(", ")),
    }
}

pub(crate) fn seconds(time: UnixTime) -> i64 {
    time.as_secs().try_into().unwrap_or(i64::MAX)
}

pub(crate) fn date(seconds: i64) -> String {
    let Ok(time) = ASN1Time::from_timestamp(seconds).map(|time| time.to_datetime()) else {
        return "an impossible date".to_owned();
    };
    format!("{} at {:02}:{:02} UTC", time.date(), time.hour(), time.minute())
}
