//! What client agents ask of the built-in CA, and what it grants.

mod names;

use std::net::IpAddr;

use quorate_state::{Root, Secret};

/// A request to the built-in CA.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CaRequest {
    /// The roots that are trusted, the one that signs first. Answered by [`Reply::Roots`](crate::Reply::Roots).
    Roots,
    /// Replaces the root that signs. Answered like the above.
    Rotate,
    /// Issues a certificate to a caller who may write that node. Answered by [`Reply::Grant`](crate::Reply::Grant).
    Sign(Applicant),
    /// Issues a certificate and a configuration to the holder of an intro token. Answered like the above.
    Introduce(Applicant, Secret),
}

/// Who wants a certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Applicant {
    /// The names that it wants.
    pub names: CertificateNames,
    /// Its public key: a point on P-256, uncompressed.
    pub public_key: Box<[u8]>,
}

/// What a client agent may choose about its certificate. The servers decide everything else.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CertificateNames {
    /// The name of its node.
    pub node: String,
    /// DNS names in addition to `localhost`.
    pub dns_names: Vec<String>,
    /// Addresses in addition to those of the loopback interface.
    pub ip_addresses: Vec<IpAddr>,
}

/// What a client agent gets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Grant {
    /// Its certificate, in PEM.
    pub certificate: String,
    /// The roots that are trusted.
    pub roots: Vec<Root>,
    /// The configuration file that the servers have made for it; only for an intro token.
    pub configuration: Option<Secret>,
    /// The agent token in that configuration.
    pub token: Option<Secret>,
}
