//! Requests to the CA of services. None of them carries the key that it made.

use quorate_state::{Index, ServiceCaConfig};

use super::Reply;
use super::table::requests;
use crate::certificates::LocalKey;
use crate::freshness::Consistency;
use crate::permissions::{Access, Resource};
use crate::service_ca::ServiceCaReply;

requests! {
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub enum ServiceCaRequest {
        /// Reads the configuration. That takes write access, because it may hold a key.
        Configuration(consistency: Consistency) => {
            tag: 1,
            call: ca_configuration -> ServiceCaConfig = ServiceCaReply::Configuration(config) in ServiceCa => config,
            consistency: consistency,
            rules: Rules::new(Read, Unlimited, Data, Server(*consistency), Need::OPERATOR_WRITE),
        }
        /// Replaces the configuration.
        Configure(config: ServiceCaConfig) => {
            tag: 2,
            call: configure_ca -> () = Reply::Done => (),
            rules: Rules::new(Write, Unlimited, Data, Leader, Need::OPERATOR_WRITE),
        }
        /// Signs a leaf certificate. The reply is `None` if too many are being requested.
        SignLeaf {
            /// The service that it identifies.
            service: String,
            public_key: Box<[u8]>,
            /// The other half.
            private_key: LocalKey,
        } => {
            tag: 3,
            call: sign_leaf -> Option<Signed> = Reply::ServiceCa(reply) => Signed::of(*reply)?,
            rules: {
                let need = Need::Permission(Resource::Service, Access::Write, service);
                Rules::new(Idempotent, Unlimited, Data, Leader, need)
            },
        }
        /// Signs the intermediate certificate of a secondary datacenter. The reply is its chain.
        SignIntermediate {
            datacenter: String,
            public_key: Box<[u8]>,
            /// The other half.
            private_key: LocalKey,
        } => {
            tag: 4,
            call: sign_intermediate -> String = ServiceCaReply::Signed { chain, .. } in ServiceCa => chain,
            rules: Rules::new(Idempotent, Unlimited, Data, Leader, Need::OPERATOR_WRITE),
        }
        /// Like `SignLeaf`, for an ingress gateway whose clients check DNS names.
        SignGatewayLeaf {
            service: String,
            hosts: Vec<String>,
            public_key: Box<[u8]>,
            /// The other half.
            private_key: LocalKey,
        } => {
            tag: 5,
            call: sign_gateway_leaf -> Option<Signed> = Reply::ServiceCa(reply) => Signed::of(*reply)?,
            rules: {
                let need = Need::Permission(Resource::Service, Access::Write, service);
                Rules::new(Idempotent, Unlimited, Data, Leader, need)
            },
        }
    }
}

/// A leaf certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Signed {
    /// The certificate and its intermediates, in PEM.
    pub chain: String,
    /// The index of the roots that it was signed under.
    pub roots_index: Index,
}

impl Signed {
    fn of(reply: ServiceCaReply) -> Option<Option<Self>> {
        match reply {
            ServiceCaReply::Signed { chain, roots_index } => Some(Some(Self { chain, roots_index })),
            ServiceCaReply::RateLimited => Some(None),
            ServiceCaReply::Configuration(_) => None,
        }
    }
}
