//! What the CA of services replies, and what everybody may know about it.

use quorate_state::{Index, ServiceCaConfig, ServiceRoot, State};

/// The reply to a [`ServiceCaRequest`](crate::ServiceCaRequest).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ServiceCaReply {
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
