//! `agent/connect/authorize`, which a service asks for each connection after it has verified the client's certificate.

use quorate_mesh::Identity;
use quorate_protocol::{Access, Resource};
use serde::Deserialize;
use serde_json::json;

use crate::call::{Call, DECODE_FAILED};
use crate::reply::{Outcome, Refused, show_cache};

/// No intention has a longer destination, and the name stays in a cache.
const TARGET_BYTES_MAX: usize = 512;

/// A connection that a service is about to accept.
#[derive(Default, Deserialize)]
#[serde(rename = "structs.ConnectAuthorizeRequest", default)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Connection"))]
pub(super) struct Connection {
    /// The name of the service that accepts it.
    #[serde(rename = "Target")]
    target: String,
    /// The SPIFFE id in the client's certificate.
    #[serde(rename = "ClientCertURI")]
    uri: String,
    /// Ignored, since certificates can't be revoked.
    #[serde(rename = "ClientCertSerial")]
    _serial: String,
}

pub(super) async fn authorize(mut call: Call) -> Result<Outcome, Refused> {
    let Connection { target, uri, .. } = call.take_decoded(DECODE_FAILED).await?;
    if target.is_empty() {
        return Err(Refused::bad_request("Target service must be specified"));
    }
    if target.len() > TARGET_BYTES_MAX {
        return Err(Refused::bad_request(format!("Target exceeds maximum length {TARGET_BYTES_MAX}")));
    }
    let client = Identity::parse(&uri).map_err(Refused::bad_request)?;
    call.permissions().await?.require(Resource::Service, Access::Write, &target)?;
    let (rules, age) = call.server.intentions.get(&call.server.node, call.caller(), target).await?;
    let decision = rules.decide(&client);
    let mut reply = call.json(&json!({"Authorized": decision.is_allowed, "Reason": decision.reason}));
    show_cache(&mut reply, age.map(|age| age.as_secs()));
    Ok(Outcome::Ready(reply))
}
