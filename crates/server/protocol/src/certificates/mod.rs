//! What client agents ask of the built-in CA, and what it grants.

mod joining;
mod names;

use std::net::IpAddr;

use quorate_state::{Root, Secret};

pub use self::joining::{
    Application, ClusterAccess, ClusterBootstrap, ClusterOverview, DatacenterApplication, DatacenterReport,
    NewJoinToken,
};

/// Who wants a certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Applicant {
    /// The names that it wants.
    pub names: CertificateNames,
    /// Its public key: a point on P-256, uncompressed. Consul's agents may have any key, which comes with its
    /// algorithm, in DER. Only the CA of services signs for those.
    pub public_key: Box<[u8]>,
    /// The other half.
    pub private_key: LocalKey,
}

/// A private key in PEM, which signs the request if that goes to Consul. It is never encoded, so it is empty on any
/// other node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LocalKey(pub Secret);

/// What a client agent may choose about its certificate. The servers decide everything else.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CertificateNames {
    pub node: String,
    /// DNS names in addition to `localhost`.
    pub dns_names: Vec<String>,
    /// Addresses in addition to those of the loopback interface.
    pub ip_addresses: Vec<IpAddr>,
}

/// What a client agent gets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Grant {
    /// Its certificate and any intermediates, in PEM.
    pub certificate: String,
    /// The roots that are trusted.
    pub roots: Vec<Root>,
    /// The configuration file that the servers have made for it; only for an intro token.
    pub configuration: Option<Secret>,
    /// Its agent token, if the servers make that.
    pub token: Option<Secret>,
    /// What else a node needs that has joined with a token.
    pub access: Option<ClusterAccess>,
}
