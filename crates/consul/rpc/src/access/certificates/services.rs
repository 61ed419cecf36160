//! The CA's roots and configuration, and the certificates of services.

use quorate_archive::structs::{Wire, field, read_ca_config};
use quorate_base::msgpack::Value;
use quorate_ca::SigningRequest;
use quorate_protocol::{
    Answer, Ask, Consistency, LocalKey, Refusal, Reply, ServiceCaReply, ServiceCaRequest, ServiceRoots, Wait,
};
use quorate_state::ServiceCaConfig;

use crate::call::Call;
use crate::error::Error;
use crate::fields::Fields;
use crate::message::QueryMeta;

pub(crate) async fn ask_roots(call: &Call, ask: &Ask) -> Result<Reply, Error> {
    let (meta, roots) = roots(call, ask.consistency, ask.wait).await?;
    Ok(Reply::Answered(meta.answered(Answer::ServiceRoots(roots))))
}

pub(super) async fn roots(
    call: &Call,
    consistency: Consistency,
    wait: Option<Wait>,
) -> Result<(QueryMeta, ServiceRoots), Error> {
    let returned = call.query("ConnectCA.Roots", Fields::new(), consistency, wait).await?;
    let result = returned.value()?;
    Ok((QueryMeta::of(&result), read_roots(&result)))
}

pub(super) fn read_roots(result: &Value<'_>) -> ServiceRoots {
    let trust_domain = field(result, "TrustDomain").text();
    ServiceRoots {
        cluster_id: trust_domain.strip_suffix(".consul").unwrap_or(&trust_domain).to_owned(),
        roots: Wire::read(field(result, "Roots")),
    }
}

pub(crate) async fn service_ca(call: &Call, request: &ServiceCaRequest) -> Result<Reply, Error> {
    let reply = match request {
        ServiceCaRequest::Configuration(consistency) => {
            let returned = call.query("ConnectCA.ConfigurationGet", Fields::new(), *consistency, None).await?;
            let config = read_ca_config(&returned.value()?);
            ServiceCaReply::Configuration(config.ok_or_else(|| Error::malformed("the CA has no provider"))?)
        }
        ServiceCaRequest::Configure(config) => {
            call.write("ConnectCA.ConfigurationSet", Fields::new().with("Config", config_fields(config))).await?;
            return Ok(Reply::Done);
        }
        // Consul wants a request that is signed with the private key, which never leaves a client agent.
        ServiceCaRequest::SignLeaf { private_key, .. } | ServiceCaRequest::SignGatewayLeaf { private_key, .. }
            if private_key.0.exposed.is_empty() =>
        {
            let reason = "a client agent can't get a certificate from another datacenter that runs Consul; omit dc, or ask a server";
            return Err(Refusal::NeedsOwnServers(reason.to_owned()).into());
        }
        ServiceCaRequest::SignLeaf { service, private_key, .. } => sign_leaf(call, service, &[], private_key).await?,
        ServiceCaRequest::SignGatewayLeaf { service, hosts, private_key, .. } => {
            sign_leaf(call, service, hosts, private_key).await?
        }
        ServiceCaRequest::SignIntermediate { private_key, .. } => sign_intermediate(call, private_key).await?,
    };
    Ok(Reply::ServiceCa(Box::new(reply)))
}

async fn sign_leaf(call: &Call, service: &str, hosts: &[String], key: &LocalKey) -> Result<ServiceCaReply, Error> {
    let (meta, roots) = roots(call, Consistency::Default, None).await?;
    let mut request = SigningRequest::of_service(&roots.cluster_id, call.datacenter(), service);
    hosts.iter().for_each(|host| request.add_dns_name(host));
    match sign(call, &request, key).await {
        Err(error) if error.says("Rate limit reached") => Ok(ServiceCaReply::RateLimited),
        chain => Ok(ServiceCaReply::Signed { chain: chain?, roots_index: meta.index }),
    }
}

async fn sign_intermediate(call: &Call, key: &LocalKey) -> Result<ServiceCaReply, Error> {
    let (meta, roots) = roots(call, Consistency::Default, None).await?;
    let request =
        SigningRequest::of_intermediate(&roots.cluster_id).map_err(|error| Refusal::Failed(error.to_string()))?;
    let returned = call.read("ConnectCA.SignIntermediate", Fields::new().with("CSR", signed(&request, key)?)).await?;
    Ok(ServiceCaReply::Signed { chain: returned.value()?.text(), roots_index: meta.index })
}

pub(crate) fn config_fields(config: &ServiceCaConfig) -> Fields {
    Fields::new()
        .with("Provider", &config.provider)
        .with("Config", quorate_json::value(&config.settings.exposed).unwrap_or_default())
        .with("ForceWithoutCrossSigning", config.force_without_cross_signing)
        .with("CreateIndex", config.create_index)
        .with("ModifyIndex", config.modify_index)
}

/// A new certificate and its intermediates, in PEM.
pub(super) async fn sign(call: &Call, request: &SigningRequest, key: &LocalKey) -> Result<String, Error> {
    let returned = call.read("ConnectCA.Sign", Fields::new().with("CSR", signed(request, key)?)).await?;
    Ok(field(&returned.value()?, "CertPEM").text())
}

pub(super) fn signed(request: &SigningRequest, key: &LocalKey) -> Result<String, Error> {
    request.sign(&key.0).map_err(|error| Refusal::Failed(error.to_string()).into())
}
