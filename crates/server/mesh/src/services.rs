//! Converts service instances between the API's shapes and the state's.

use std::borrow::Cow;
use std::collections::BTreeMap;

use quorate_api as api;
use quorate_state::{self as state, Stamp};

use crate::parts;

/// The kinds of service that are shown with a `Proxy` part even if it is empty.
const IS_PROXY: [&str; 4] = ["connect-proxy", "mesh-gateway", "terminating-gateway", "ingress-gateway"];

/// Converts a service. Its stamp has the index that `cas` compares.
pub fn from_registration(node: &str, body: api::NodeService<'static>) -> state::Service {
    let weights = body.weights.unwrap_or_default();
    state::Service {
        node: node.to_owned(),
        id: body.id.into_owned(),
        name: body.service.into_owned(),
        tags: body.tags.unwrap_or_default().into(),
        address: body.address.into_owned(),
        tagged_addresses: addresses(body.tagged_addresses.unwrap_or_default().into_owned()),
        meta: body.meta.unwrap_or_default().into_owned(),
        port: body.port,
        socket_path: body.socket_path.into_owned(),
        weights: state::Weights { passing: weights.passing, warning: weights.warning },
        enable_tag_override: body.enable_tag_override,
        kind: body.kind.into_owned(),
        proxy: parts::of(body.proxy),
        connect: parts::of(body.connect),
        ports: parts::of(body.ports),
        locality: parts::of(body.locality),
        ai: parts::of(body.ai),
        stamp: Stamp { created: 0, modified: body.modify_index },
    }
}

/// Converts an agent's definition of a service. It names no node.
pub fn from_definition(id: String, body: api::ServiceDefinition) -> state::Service {
    let weights = body.weights.unwrap_or_default();
    state::Service {
        node: String::new(),
        id,
        name: body.name,
        tags: body.tags.into(),
        address: body.address,
        tagged_addresses: addresses(body.tagged_addresses),
        meta: body.meta,
        port: body.port,
        socket_path: body.socket_path,
        weights: state::Weights { passing: weights.passing, warning: weights.warning },
        enable_tag_override: body.enable_tag_override,
        kind: body.kind,
        proxy: parts::repaired(body.proxy),
        connect: parts::repaired(body.connect),
        ports: parts::repaired(body.ports),
        locality: parts::repaired(body.locality),
        ai: parts::repaired(body.ai),
        stamp: Stamp::default(),
    }
}

/// An instance as its node lists it.
pub fn node_service(service: &state::Service) -> api::NodeService<'_> {
    api::NodeService {
        kind: (&*service.kind).into(),
        id: (&*service.id).into(),
        service: (&*service.name).into(),
        tags: Some((&*service.tags).into()),
        address: (&*service.address).into(),
        tagged_addresses: address_map(&service.tagged_addresses),
        meta: or_null(&service.meta),
        port: service.port,
        socket_path: (&*service.socket_path).into(),
        weights: Some(weights(service.weights)),
        enable_tag_override: service.enable_tag_override,
        proxy: parts::shown(&service.proxy),
        connect: parts::shown(&service.connect),
        ports: parts::shown(&service.ports),
        locality: parts::shown(&service.locality),
        ai: parts::shown(&service.ai),
        peer_name: "".into(),
        create_index: service.stamp.created,
        modify_index: service.stamp.modified,
    }
}

/// An instance together with its node.
pub fn catalog_service<'a>(
    node: &'a state::Node,
    service: &'a state::Service,
    datacenter: &'a str,
) -> api::CatalogService<'a> {
    api::CatalogService {
        id: (&*node.id).into(),
        // As its registration spelled it; the node may have been registered with a different spelling since.
        node: (&*service.node).into(),
        address: (&*node.address).into(),
        datacenter: datacenter.into(),
        tagged_addresses: or_null(&node.tagged_addresses),
        node_meta: or_null(&node.meta),
        service_kind: (&*service.kind).into(),
        service_id: (&*service.id).into(),
        service_name: (&*service.name).into(),
        service_tags: (&*service.tags).into(),
        service_address: (&*service.address).into(),
        service_tagged_addresses: address_map(&service.tagged_addresses),
        service_weights: weights(service.weights),
        service_meta: Cow::Borrowed(&service.meta),
        service_port: service.port,
        service_socket_path: (&*service.socket_path).into(),
        service_enable_tag_override: service.enable_tag_override,
        service_proxy: parts::shown(&service.proxy),
        service_connect: parts::shown(&service.connect),
        service_locality: parts::shown(&service.locality),
        peer_name: "".into(),
        create_index: service.stamp.created,
        modify_index: service.stamp.modified,
    }
}

/// A service as the agent shows it.
pub fn agent_service<'a>(service: &'a state::Service, datacenter: &'a str) -> api::AgentService<'a> {
    api::AgentService {
        kind: (&*service.kind).into(),
        id: (&*service.id).into(),
        service: (&*service.name).into(),
        tags: (&*service.tags).into(),
        meta: Cow::Borrowed(&service.meta),
        port: service.port,
        ports: parts::shown(&service.ports),
        address: (&*service.address).into(),
        socket_path: (&*service.socket_path).into(),
        tagged_addresses: address_map(&service.tagged_addresses),
        weights: weights(service.weights),
        enable_tag_override: service.enable_tag_override,
        content_hash: "".into(),
        proxy: IS_PROXY.contains(&&*service.kind).then(|| proxy(service.proxy.json())),
        connect: (!service.connect.json().is_empty()).then(|| parts::shown(&service.connect)),
        ai: parts::shown(&service.ai),
        datacenter: datacenter.into(),
        locality: parts::shown(&service.locality),
    }
}

/// A map that Consul shows as `null` if it is empty.
pub fn or_null(map: &BTreeMap<String, String>) -> Option<Cow<'_, BTreeMap<String, String>>> {
    (!map.is_empty()).then_some(Cow::Borrowed(map))
}

/// The `Proxy` part as the agent shows it.
fn proxy(kept: &str) -> api::Kept<'_, api::ConnectProxy> {
    let part = api::Kept::<api::ConnectProxy>::from_text(kept).part().unwrap_or_default();
    api::Kept::from_owned_text(serde_json::to_string(&part.of_agent()).unwrap_or_default())
}

fn address_map(addresses: &BTreeMap<String, state::ServiceAddress>) -> Option<Cow<'_, api::catalog::AddressMap>> {
    let copy = |(purpose, at): (&String, &state::ServiceAddress)| {
        (purpose.clone(), api::ServiceAddress { address: at.address.clone(), port: at.port })
    };
    (!addresses.is_empty()).then(|| Cow::Owned(addresses.iter().map(copy).collect()))
}

fn weights(weights: state::Weights) -> api::Weights {
    api::Weights { passing: weights.passing, warning: weights.warning }
}

fn addresses(addresses: api::catalog::AddressMap) -> BTreeMap<String, state::ServiceAddress> {
    let convert = |api::ServiceAddress { address, port }| state::ServiceAddress { address, port };
    addresses.into_iter().map(|(purpose, at)| (purpose, convert(at))).collect()
}
