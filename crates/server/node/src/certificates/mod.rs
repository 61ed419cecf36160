//! Certificates for client agents: what is asked for, what is granted, and by which rules.
//!
//! - `x509`: makes keys and certificates, and reads them;
//! - `names`: the names that a client agent may have in its certificate.
//!
//! The leader signs ([`crate::certificate_requests`]), and client agents ask ([`crate::enrolment`]).

pub(crate) mod names;
pub(crate) mod x509;

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_consensus::BoxFuture;
use quorate_state::{Root, Secret};

/// How a server issues certificates to client agents.
#[derive(Clone)]
pub struct Issuing {
    /// The cluster's DNS domain, without a dot at its end. Servers are `server.DATACENTER.DOMAIN`.
    pub domain: String,
    /// Whether a token is enough for a first certificate: Consul's `auto_encrypt.allow_tls`.
    pub accepts_tokens: bool,
    /// What checks intro tokens, if they are accepted: Consul's `auto_config.authorization`.
    pub introducer: Option<Arc<dyn Introducer>>,
    /// How long a certificate is valid; 72 h as in Consul. Servers may be away for three tenths of that without harm.
    pub lifetime: Duration,
    /// How long a root is valid; ten years as in Consul. It is replaced in its last tenth, which must be longer than
    /// `lifetime`.
    pub root_lifetime: Duration,
}

impl Issuing {
    /// The usual lifetimes, and no way to get a first certificate.
    pub fn new(domain: String) -> Self {
        let (lifetime, root_lifetime) = (Duration::from_hours(72), Duration::from_hours(10 * 365 * 24));
        Self { domain, accepts_tokens: false, introducer: None, lifetime, root_lifetime }
    }

    /// How far the clocks of nodes may differ: an hour, with the usual lifetime.
    pub(crate) fn leeway(&self) -> Duration {
        self.lifetime / 72
    }
}

/// Decides who may join with an intro token, and with which configuration.
pub trait Introducer: Send + Sync + 'static {
    /// Whether the holder of this intro token may be this node. Its name has only letters, digits, `-`, `_` and `.`. An
    /// error is sent to the holder, and logged.
    fn admit<'a>(&'a self, node: &'a str, intro_token: &'a Secret) -> BoxFuture<'a, Result<(), String>>;

    /// The configuration file for a client agent that was admitted.
    fn configuration(&self, newcomer: &Newcomer) -> Secret;
}

/// What the cluster has for a client agent that was admitted.
#[derive(Debug)]
pub struct Newcomer {
    /// The key that encrypts gossip, in base64.
    pub gossip_key: Option<Secret>,
    /// The gossip addresses of the servers.
    pub members: Vec<String>,
    /// Its agent token; `None` without ACLs.
    pub token: Option<Secret>,
}

/// A request to the built-in certificate authority.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AuthorityRequest {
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
    /// What the [`Introducer`] has made for it; only for an intro token.
    pub configuration: Option<Secret>,
    /// The agent token in that configuration.
    pub token: Option<Secret>,
}
