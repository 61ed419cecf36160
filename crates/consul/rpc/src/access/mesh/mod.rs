//! Config entries, intentions, and what follows from them. `quorate_mesh::remote` knows their fields.

mod entries;
mod gateways;
mod intentions;
mod write;

use quorate_base::duration::GoDuration;
use quorate_mesh::remote;
use quorate_protocol::{Answer, Ask, ConfigQuery, Reply};
use serde_json::Value as Json;

pub(crate) use self::entries::read_entries;
pub(crate) use self::write::configure;
use crate::call::Call;
use crate::error::Error;
use crate::fields::Fields;
use crate::message::QueryMeta;

/// An answer in the API's JSON.
type Found = Result<(QueryMeta, String), Error>;

pub(crate) async fn ask_config(call: &Call, query: &ConfigQuery, ask: &Ask) -> Result<Reply, Error> {
    let (meta, json) = match query {
        ConfigQuery::Entry { kind, name } => entries::one(call, kind, name, query, ask).await,
        ConfigQuery::Entries { kind, .. } => entries::list(call, kind, query, ask).await,
        ConfigQuery::ServiceDefaults(service) => entries::defaults(call, service, None, query, ask).await,
        ConfigQuery::ProxyDefaults { service, upstreams } => {
            entries::defaults(call, service, Some(upstreams), query, ask).await
        }
        ConfigQuery::Intentions { filter } => intentions::list(call, filter.clone(), ask).await,
        ConfigQuery::Intention(id) => intentions::one(call, id, ask).await,
        ConfigQuery::Match { by_source, names } => {
            intentions::matches(call, if *by_source { "source" } else { "destination" }, names.clone(), ask).await
        }
        ConfigQuery::Check { source, destination } => intentions::check(call, source, destination, ask).await,
        ConfigQuery::Rules(destination) => intentions::rules(call, destination, ask).await,
        ConfigQuery::Chain { service, options } => chain(call, service, options, ask).await,
        ConfigQuery::GatewayServices(gateway) => gateways::services(call, gateway, ask).await,
        ConfigQuery::Upstreams(service) => gateways::upstreams(call, service, ask).await,
        ConfigQuery::VirtualIps(service) => gateways::virtual_ip(call, service, ask).await,
    }?;
    Ok(Reply::Answered(meta.answered(Answer::Json(json.into()))))
}

async fn chain(call: &Call, service: &str, options: &str, ask: &Ask) -> Found {
    let options: Json = quorate_json::value(options).unwrap_or_default();
    let timeout = options["OverrideConnectTimeout"].as_str().and_then(|text| GoDuration::parse(text).ok());
    let arguments = Fields::new()
        .with("Name", service)
        .with("EvaluateInDatacenter", &options["Datacenter"])
        .with("OverrideMeshGateway", &options["OverrideMeshGateway"])
        .with("OverrideProtocol", &options["OverrideProtocol"])
        .with("OverrideConnectTimeout", timeout.unwrap_or_default().0);
    let returned = call.query("DiscoveryChain.Get", arguments, ask.consistency, ask.wait).await?;
    call.decode(returned, |result| Ok((QueryMeta::of(result), remote::chain(result)))).await
}
