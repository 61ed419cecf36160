//! The CA for services: `/v1/connect/ca/` asks the servers, and `/v1/agent/connect/ca/` answers from the agent's cache.

use std::collections::BTreeMap;

use futures_util::future::BoxFuture;
use hyper::StatusCode;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use quorate_base::spelling::did_you_mean;
use quorate_node::{IdentityRequest, Leaf};
use quorate_protocol::{Access, Ask, Query, Resource, ServiceRoots, Wait, calls};
use quorate_state::{Secret, ServiceCaConfig, ServiceRoot};
use serde::Deserialize;
use serde_json::{Value, json};

use super::Action;
use crate::call::{Call, DECODE_FAILED};
use crate::reply::{self, Outcome, Refused, Reply};
use crate::stream::ClientAddress;
use crate::{date, go};

pub(super) const ROOTS: Action = Action::Do(|call| Box::pin(read(call, |call, wait| Box::pin(roots(call, wait)))));
pub(super) const AGENT_ROOTS: Action =
    Action::Do(|call| Box::pin(read(call, |call, wait| Box::pin(agent_roots(call, wait)))));
pub(super) const LEAF: Action = Action::Do(|call| Box::pin(read(call, |call, wait| Box::pin(leaf(call, wait)))));

type Reader = fn(Call, Option<Wait>) -> BoxFuture<'static, Result<Reply, Refused>>;

/// Answers a read, or parks it.
async fn read(call: Call, reader: Reader) -> Result<Outcome, Refused> {
    let Some(wait) = call.server.wait(&call.options()?) else {
        return reader(call, None).await.map(Outcome::Ready);
    };
    let reply = reader(call, Some(wait));
    Ok(Outcome::Parked(Box::pin(async move { reply.await.unwrap_or_else(Refused::into_reply) })))
}

async fn roots(call: Call, wait: Option<Wait>) -> Result<Reply, Refused> {
    let is_pem = call.parameters.has("pem");
    let ask = Ask { query: Query::ServiceRoots, consistency: call.options()?.consistency, wait, near: None };
    // Roots are public, so not even an unknown token is refused.
    let request = calls::ask(ask).charged_to(call.peer).to(&call.parameters.first("dc"));
    let answered = match call.server.node.call(request).await {
        Ok(answered) => answered,
        Err(refusal) => return Ok(Refused::from(refusal).into_query_reply(true)),
    };
    let roots = answered.content().service_roots()?;
    if roots.roots.is_empty() {
        return Ok(Refused::internal(quorate_ca::Error::Uninitialized.to_string()).into_query_reply(true));
    }
    let mut reply = if is_pem { bundle(&roots.roots) } else { call.json(&roots_view(roots)) };
    reply::show_freshness(&mut reply, answered.answer.index, answered.freshness);
    Ok(reply)
}

async fn agent_roots(call: Call, wait: Option<Wait>) -> Result<Reply, Refused> {
    let (known, is_hit) = call.server.node.identities().roots(identity_request(&call, wait)).await?;
    let mut reply = call.json(&roots_view(&known.roots));
    reply::show_freshness(&mut reply, known.index, known.freshness);
    reply::show_cache(&mut reply, is_hit.then(|| known.age().as_secs()));
    Ok(reply)
}

async fn leaf(call: Call, wait: Option<Wait>) -> Result<Reply, Refused> {
    let service = call.rest_text().into_owned();
    let request = identity_request(&call, wait);
    let leaf = call.server.node.identities().leaf(call.caller(), service.clone(), request).await?;
    match call.remote_permissions().await {
        Ok(Some(permissions)) => permissions.require(Resource::Service, Access::Write, &service)?,
        Err(refused) if refused.status == StatusCode::FORBIDDEN => return Err(refused),
        // While a different datacenter is away, a token keeps the leaf that it got from there.
        Ok(None) | Err(_) => {}
    }
    let mut reply = call.json(&leaf_view(&service, &leaf));
    reply.headers_mut().insert(reply::INDEX, leaf.index.into());
    // Each request checks whether the leaf is due, which Consul reports as a miss.
    reply::show_cache(&mut reply, None);
    Ok(reply)
}

fn identity_request(call: &Call, wait: Option<Wait>) -> IdentityRequest {
    IdentityRequest { datacenter: call.remote_datacenter().unwrap_or_default(), client: call.peer, wait }
}

pub(super) async fn configuration(call: Call) -> Result<Outcome, Refused> {
    let config = call.ask(calls::ca_configuration(call.options()?.consistency)).await?;
    Ok(Outcome::Ready(call.json(&json!({
        "Provider": config.provider,
        "Config": quorate_json::value(&config.settings.exposed).unwrap_or_default(),
        "State": null,
        "ForceWithoutCrossSigning": config.force_without_cross_signing,
        "CreateIndex": config.create_index,
        "ModifyIndex": config.modify_index,
    }))))
}

#[derive(Default, Deserialize)]
#[serde(rename = "struct { *structs.Alias }", rename_all = "PascalCase", default)]
struct Configuration {
    provider: String,
    config: Option<BTreeMap<String, Value>>,
    state: BTreeMap<String, String>,
    #[serde(alias = "force_without_cross_signing")]
    force_without_cross_signing: bool,
    create_index: u64,
    modify_index: u64,
}

pub(super) async fn configure(mut call: Call) -> Result<Outcome, Refused> {
    let Configuration { provider, config, state, force_without_cross_signing, create_index, modify_index } =
        call.take_decoded(DECODE_FAILED).await?;
    if !state.is_empty() {
        let text = "Provider State is read-only. It must be omitted or identical to the current value";
        return Err(Refused::bad_request(text));
    }
    let settings = config.map_or(Value::Null, |given| quorate_ca::normalized(given.into_iter().collect()).into());
    let settings = Secret { exposed: settings.to_string() };
    let config = ServiceCaConfig { provider, settings, force_without_cross_signing, create_index, modify_index };
    // Consul never acted on `RotationPeriod`, but it is in every configuration from before 1.10.
    if let Some(name) = quorate_ca::unknown_settings(&config).iter().find(|name| *name != "RotationPeriod") {
        let meant = did_you_mean(name, quorate_ca::setting_names());
        return Err(Refused::bad_request(format!("Unknown setting {} in Config{meant}", go::quote(name))));
    }
    call.ask(calls::configure_ca(config)).await?;
    tracing::info!(client = %ClientAddress(call.peer), "the services' CA was configured over HTTP");
    Ok(Outcome::empty())
}

fn bundle(roots: &[ServiceRoot]) -> Reply {
    let all = roots.iter().flat_map(|root| std::iter::once(&root.certificate).chain(&root.intermediates));
    let mut reply = reply::whole(StatusCode::OK, all.map(|pem| with_newline(pem)).collect::<String>().into());
    reply.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/pem-certificate-chain"));
    reply
}

/// Clients concatenate certificates, and one from a restored snapshot may lack its last newline.
fn with_newline(pem: &str) -> String {
    format!("{}\n", pem.trim_end())
}

fn roots_view(roots: &ServiceRoots) -> Value {
    json!({
        "ActiveRootID": quorate_ca::active_root(&roots.roots).map_or("", |root| &root.id),
        "TrustDomain": quorate_ca::trust_domain(&roots.cluster_id),
        "Roots": roots.roots.iter().map(root_view).collect::<Value>(),
    })
}

fn root_view(root: &ServiceRoot) -> Value {
    json!({
        "ID": root.id,
        "Name": root.name,
        "SerialNumber": root.serial_number,
        "SigningKeyID": root.signing_key_id,
        "ExternalTrustDomain": root.external_trust_domain,
        "NotBefore": date::json_text(root.not_before_ms),
        "NotAfter": date::json_text(root.not_after_ms),
        "RootCert": with_newline(&root.certificate),
        "IntermediateCerts": Some(&root.intermediates).filter(|list| !list.is_empty()),
        "Active": root.is_active,
        "PrivateKeyType": root.key_type,
        "PrivateKeyBits": root.key_bits,
        "CreateIndex": root.create_index,
        "ModifyIndex": root.modify_index,
    })
}

fn leaf_view(service: &str, leaf: &Leaf) -> Value {
    json!({
        "SerialNumber": leaf.certificate.serial_number(),
        "CertPEM": leaf.chain,
        "PrivateKeyPEM": leaf.key.exposed,
        "Service": service,
        "ServiceURI": leaf.certificate.uri,
        "ValidAfter": date::json_text(leaf.certificate.valid_ms.start),
        "ValidBefore": date::json_text(leaf.certificate.valid_ms.end),
        "CreateIndex": leaf.index,
        "ModifyIndex": leaf.index,
    })
}
