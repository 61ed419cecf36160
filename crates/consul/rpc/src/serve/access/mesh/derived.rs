//! What follows from config entries for a proxy: its defaults, and the discovery chains of its upstreams.

use quorate_mesh::model::ChainOverrides;
use quorate_mesh::{remote, resolve_defaults};
use quorate_protocol::ConfigQuery;
use serde_json::{Value as Json, json};

use super::entries::nested;
use super::requests::ask;
use crate::fields::{Encoded, Fields};
use crate::serve::arguments::{OnlyDefault, arguments};
use crate::serve::context::{Context, Outcome};

arguments! {
    pub(super) open struct Gateway { mode: String = "Mode", }
    pub(super) open struct Upstream { name: String = "ID", }

    pub(super) open struct Chain {
        service: String = "Name",
        datacenter: String = "EvaluateInDatacenter",
        _namespace: OnlyDefault = "EvaluateInNamespace",
        _partition: OnlyDefault = "EvaluateInPartition",
        gateway: Json = "OverrideMeshGateway",
        protocol: Json = "OverrideProtocol",
        timeout: Json = "OverrideConnectTimeout",
    }
}

pub(super) async fn defaults(
    context: &Context,
    service: String,
    mode: String,
    gateway: Gateway,
    upstreams: Vec<Upstream>,
) -> Outcome {
    let upstreams = Vec::from_iter(upstreams.into_iter().map(|it| it.name));
    let proxy = json!({
        "Mode": mode,
        "MeshGateway": (!gateway.mode.is_empty()).then(|| json!({"Mode": gateway.mode})),
        "Upstreams": upstreams.iter().map(|name| json!({"DestinationName": name})).collect::<Json>(),
    });
    let query = ConfigQuery::ProxyDefaults { service, upstreams };
    let show = move |json: &str, meta: Fields| Ok(nested(&[&meta.with_all(&resolve_defaults(json, &proxy))]));
    ask(context, query, Box::new(show)).await
}

pub(super) async fn chain(
    context: &Context,
    Chain { service, datacenter, gateway, protocol, timeout, .. }: Chain,
) -> Outcome {
    let overrides =
        json!({"OverrideMeshGateway": gateway, "OverrideProtocol": protocol, "OverrideConnectTimeout": timeout});
    // They come from the registration of a proxy, which Consul has accepted.
    let query = ConfigQuery::chain(&service, &datacenter, &ChainOverrides::from_config(&overrides));
    ask(context, query, Box::new(|json, meta| Ok(meta.with("Chain", Encoded(&remote::pack_chain(json))).into()))).await
}
