//! What gateways and transparent proxies need from Consul's servers.

use std::time::Duration;

use quorate_archive::structs::{field, to_json};
use quorate_base::msgpack::Value;
use quorate_mesh::Tree as _;
use quorate_protocol::{Ask, Refusal, Wait};
use serde_json::{Value as Json, json};

use super::Found;
use crate::call::Call;
use crate::fields::Fields;
use crate::message::QueryMeta;

/// How long to wait for a change, if a part of the answer comes from a call that can't be waited for at the same time.
const POLL_INTERVAL: Duration = Duration::from_secs(10);

pub(super) async fn services(call: &Call, gateway: &str, ask: &Ask) -> Found {
    let arguments = Fields::new().with("ServiceName", gateway);
    let returned = call.query("Catalog.GatewayServices", arguments, ask.consistency, ask.wait).await?;
    let list = |result: &Value<'_>| Json::from_iter(field(result, "Services").items().iter().map(link)).to_string();
    call.decode(returned, move |result| Ok((QueryMeta::of(result), list(result)))).await
}

/// As the API shows it: without the fields that are empty.
fn link(packed: &Value<'_>) -> Json {
    let mut link = Json::Null;
    to_json(packed).pairs().for_each(|(name, value)| link.fill(name, value.clone()));
    for end in ["Gateway", "Service"] {
        link.set(end, json!({"Name": field(field(packed, end), "Name").text()}));
    }
    link
}

/// The answer has no virtual IPs. Those of Consul's servers are in the tagged addresses of instances.
pub(super) async fn upstreams(call: &Call, service: &str, ask: &Ask) -> Found {
    let arguments = Fields::new().with("ServiceName", service);
    let services = call.query("Internal.IntentionUpstreams", arguments.clone(), ask.consistency, briefly(ask)).await?;
    let services = services.value()?;
    let mut meta = QueryMeta::of(&services);
    let mut upstreams = Vec::from_iter(names(&services).map(|name| json!({"Name": name})));
    match call.query("Internal.IntentionUpstreamsDestination", arguments, ask.consistency, None).await {
        Err(error) if error.is_unknown_method() => {}
        destinations => {
            let destinations = destinations?;
            let destinations = destinations.value()?;
            meta.index = meta.index.max(QueryMeta::of(&destinations).index);
            upstreams.extend(names(&destinations).map(|name| json!({"Name": name, "IsDestination": true})));
        }
    }
    Ok((meta, Json::Array(upstreams).to_string()))
}

fn names<'a>(result: &'a Value<'_>) -> impl Iterator<Item = String> + 'a {
    field(result, "Services").items().iter().map(|service| field(service, "Name").text())
}

fn briefly(ask: &Ask) -> Option<Wait> {
    ask.wait.map(|wait| Wait { at_most: wait.at_most.min(POLL_INTERVAL), ..wait })
}

/// The call for the address has no index, so this waits for a change of the service's proxies.
pub(super) async fn virtual_ip(call: &Call, service: &str, ask: &Ask) -> Found {
    if service.is_empty() {
        return Err(
            Refusal::NeedsOwnServers("Consul's servers can't list virtual IPs; ask a Consul agent".to_owned()).into()
        );
    }
    let arguments = Fields::new().with("ServiceName", service);
    let proxies = arguments.clone().with("Connect", true);
    let proxies = call.query("Catalog.ServiceNodes", proxies, ask.consistency, briefly(ask)).await?;
    let address = match call.read("Catalog.VirtualIPForService", arguments).await {
        Err(error) if error.is_unknown_method() || error.says("Permission denied") => String::new(),
        returned => returned?.value()?.text(),
    };
    let found = (!address.is_empty()).then(|| json!({"Name": service, "VirtualIPs": [address]}));
    Ok((QueryMeta::of(&proxies.value()?), Json::from_iter(found).to_string()))
}
