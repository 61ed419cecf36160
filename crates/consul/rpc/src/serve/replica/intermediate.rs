//! Signs the certificate with which a secondary's CA signs for its services and agents.

use quorate_ca::Requested;
use quorate_protocol::{LocalKey, Refusal, calls};

use crate::serve::context::{Context, Outcome, Output};

/// Only the key is taken from the request. The secondary checks that the certificate is for its trust domain.
pub(super) async fn sign(context: &Context, pem: String) -> Outcome {
    let requested = Requested::read(&pem).map_err(|error| Refusal::Rejected(error.to_string()))?;
    // The call doesn't name its own datacenter, which is only logged.
    let datacenter = format!("Consul at {}", context.address());
    context.send(calls::sign_intermediate(datacenter, requested.public_key, LocalKey::default())).await.map(Output::of)
}
