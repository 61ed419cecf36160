//! What follows from config entries for a proxy: its defaults, and the discovery chains of its upstreams.

use quorate_archive::structs::{field, to_json};
use quorate_base::msgpack::Value;
use quorate_mesh::model::ChainOverrides;
use quorate_mesh::{remote, resolve_defaults};
use quorate_protocol::ConfigQuery;
use serde_json::{Value as Json, json};

use super::entries::nested;
use super::requests::{ask, require_default};
use crate::fields::{Encoded, Fields};
use crate::serve::context::{Context, Outcome};

pub(super) async fn defaults(context: &Context, arguments: &Value<'_>) -> Outcome {
    let upstreams = Vec::from_iter(field(arguments, "UpstreamIDs").items().iter().map(|it| field(it, "ID").text()));
    let gateway = field(field(arguments, "MeshGateway"), "Mode").text();
    let proxy = json!({
        "Mode": field(arguments, "Mode").text(),
        "MeshGateway": (!gateway.is_empty()).then(|| json!({"Mode": gateway})),
        "Upstreams": upstreams.iter().map(|name| json!({"DestinationName": name})).collect::<Json>(),
    });
    let query = ConfigQuery::ProxyDefaults { service: field(arguments, "Name").text(), upstreams };
    let show = move |json: &str, meta: Fields| Ok(nested(&[&meta.with_all(&resolve_defaults(json, &proxy))]));
    ask(context, query, Box::new(show)).await
}

pub(super) async fn chain(context: &Context, arguments: &Value<'_>) -> Outcome {
    require_default(arguments, &["EvaluateInNamespace", "EvaluateInPartition"])?;
    let overrides = ["OverrideMeshGateway", "OverrideProtocol", "OverrideConnectTimeout"];
    let overrides = Json::from_iter(overrides.map(|name| (name, to_json(field(arguments, name)))));
    // They come from the registration of a proxy, which Consul has accepted.
    let overrides = ChainOverrides::from_config(&overrides);
    let datacenter = field(arguments, "EvaluateInDatacenter").text();
    let query = ConfigQuery::chain(&field(arguments, "Name").text(), &datacenter, &overrides);
    ask(context, query, Box::new(|json, meta| Ok(meta.with("Chain", Encoded(&remote::pack_chain(json))).into()))).await
}
