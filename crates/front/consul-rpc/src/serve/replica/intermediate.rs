//! Signs the certificate with which a secondary's CA signs for its services and agents.

use quorate_archive::structs::field;
use quorate_base::msgpack::Value;
use quorate_ca::Requested;
use quorate_protocol::{Body, LocalKey, Refusal, Reply, ServiceCaReply, ServiceCaRequest};

use crate::serve::context::{Context, Outcome, Output};

/// Only the key is taken from the request. The secondary checks that the certificate is for its trust domain.
pub(super) async fn sign(context: &Context, arguments: &Value<'_>) -> Outcome {
    let requested =
        Requested::read(&field(arguments, "CSR").text()).map_err(|error| Refusal::Other(error.to_string()))?;
    let request = ServiceCaRequest::SignIntermediate {
        // The call doesn't name its own, which is only logged.
        datacenter: format!("Consul at {}", context.address()),
        public_key: requested.public_key,
        private_key: LocalKey::default(),
    };
    let Reply::ServiceCa(reply) = context.serve(Body::ServiceCa(request.into())).await? else {
        return Err(Refusal::wrong_reply());
    };
    if let ServiceCaReply::Signed { chain, .. } = *reply { Ok(Output::of(chain)) } else { Err(Refusal::wrong_reply()) }
}
