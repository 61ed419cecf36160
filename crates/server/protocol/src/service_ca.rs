//! Requests to the certificate authority of services, and its replies. None of them carries the key that it made.

use quorate_state::{Index, ServiceCaConfig, ServiceRoot, State};

use crate::certificates::LocalKey;
use crate::freshness::Consistency;

/// A request to the CA of services.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ServiceCaRequest {
    /// Reads the configuration. Answered by [`ServiceCaReply::Configuration`].
    Configuration(Consistency),
    /// Replaces the configuration. Answered by `Done`.
    Configure(ServiceCaConfig),
    /// Signs a leaf certificate. Answered by [`ServiceCaReply::Signed`], like the next.
    SignLeaf {
        /// The service that it identifies.
        service: String,
        /// Its public key.
        public_key: Box<[u8]>,
        /// The other half.
        private_key: LocalKey,
    },
    /// Signs the intermediate certificate of a secondary datacenter.
    SignIntermediate {
        /// That datacenter.
        datacenter: String,
        /// Its public key.
        public_key: Box<[u8]>,
        /// The other half.
        private_key: LocalKey,
    },
}

/// The reply to a [`ServiceCaRequest`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ServiceCaReply {
    /// The configuration.
    Configuration(ServiceCaConfig),
    /// A certificate.
    Signed {
        /// The certificate and its intermediates, in PEM.
        chain: String,
        /// The index of the roots that it was signed under.
        roots_index: Index,
    },
    /// Too many certificates are being requested.
    RateLimited,
}

/// What everybody may know about the CA. It is empty until there is one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct ServiceRoots {
    /// The trust domain, without `.consul`.
    pub cluster_id: String,
    /// The trusted roots.
    pub roots: Vec<ServiceRoot>,
}

impl ServiceRoots {
    pub(crate) fn of(state: &State) -> Self {
        state
            .service_ca()
            .map(|ca| Self { cluster_id: ca.cluster_id.clone(), roots: ca.roots.clone() })
            .unwrap_or_default()
    }
}
