//! What client agents ask of the built-in CA, and what it grants.

mod names;

use std::net::{IpAddr, SocketAddr};

use quorate_consensus::BoxFuture;
use quorate_state::{Root, Secret};

use crate::caller::Caller;
use crate::request::{Reply, requests};

requests! {
    /// A request to the built-in CA.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub enum CaRequest {
        /// The roots that are trusted. The first one signs.
        Roots => {
            call: agent_roots -> Vec<Root> = Reply::Roots(roots) => roots,
            rules: Rules::new(Idempotent, Unlimited, Data, Nobody, Need::Nothing),
        }
        /// Replaces the root that signs. The reply has the new list of roots.
        Rotate => {
            call: rotate_agent_root -> Vec<Root> = Reply::Roots(roots) => roots,
            rules: Rules::new(Write, Unlimited, Data, Leader, Need::OPERATOR_WRITE),
        }
        /// Issues a certificate to a caller who may write that node.
        Sign(applicant: Applicant) => {
            call: sign_agent -> Grant = Reply::Grant(grant) => *grant,
            rules: Rules::new(Idempotent, Unlimited, Data, Leader, Need::Node(&applicant.names.node)),
        }
        /// Issues a certificate and a configuration to the holder of an intro token.
        Introduce(applicant: Applicant, intro_token: Secret) => {
            call: introduce -> Grant = Reply::Grant(grant) => *grant,
            rules: Rules::new(Idempotent, Unlimited, Data, Nobody, Need::Nothing),
        }
    }
}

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

/// Gets a certificate from servers of a different kind, for an agent that has none to show.
pub trait ConsulRegistrar: Send + Sync + 'static {
    /// Sends [`CaRequest::Sign`] or [`CaRequest::Introduce`], after the server has proved that it is one.
    fn enrol<'a>(
        &'a self,
        server: SocketAddr,
        caller: &'a Caller,
        request: &'a CaRequest,
    ) -> BoxFuture<'a, Result<Grant, String>>;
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
    /// Its certificate and any intermediates, in PEM.
    pub certificate: String,
    /// The roots that are trusted.
    pub roots: Vec<Root>,
    /// The configuration file that the servers have made for it; only for an intro token.
    pub configuration: Option<Secret>,
    /// The agent token in that configuration.
    pub token: Option<Secret>,
}
