//! What the gateways and transparent proxies of Consul's agents need.

use quorate_mesh::Tree as _;
use quorate_protocol::{ConfigQuery, Refusal};
use serde_json::{Value as Json, json};

use super::requests::ask;
use crate::fields::Fields;
use crate::serve::arguments::required;
use crate::serve::context::{Context, Outcome, Output};

fn named(service: Box<str>) -> Result<String, Refusal> {
    required(service, "a service name").map(String::from)
}

fn parsed(json: &str) -> Vec<Json> {
    quorate_json::from_str(json).unwrap_or_default()
}

pub(super) async fn services(context: &Context, service: Box<str>) -> Outcome {
    let show = |json: &str, meta: Fields| Ok(meta.with("Services", parsed(json)).into());
    ask(context, ConfigQuery::GatewayServices(named(service)?), Box::new(show)).await
}

pub(super) async fn upstreams(context: &Context, service: Box<str>) -> Outcome {
    upstreams_where(context, service, |upstream| !upstream.has("IsDestination")).await
}

pub(super) async fn destinations(context: &Context, service: Box<str>) -> Outcome {
    upstreams_where(context, service, |upstream| upstream.has("IsDestination")).await
}

async fn upstreams_where(context: &Context, service: Box<str>, is_wanted: fn(&Json) -> bool) -> Outcome {
    let show = move |json: &str, meta: Fields| {
        let names = parsed(json).into_iter().filter(is_wanted).map(|it| json!({"Name": it["Name"]}));
        Ok(meta.with("Services", Vec::from_iter(names)).into())
    };
    ask(context, ConfigQuery::Upstreams(named(service)?), Box::new(show)).await
}

/// Empty if the service has none.
pub(super) async fn virtual_ip(context: &Context, service: Box<str>, peer: &[u8]) -> Outcome {
    let is_local = peer.is_empty();
    let show = move |json: &str, _: Fields| {
        let found = parsed(json).pop().filter(|_| is_local).unwrap_or_default();
        Ok(Output::of(found["VirtualIPs"][0].as_str().unwrap_or_default()))
    };
    ask(&context.without_wait(), ConfigQuery::VirtualIps(named(service)?), Box::new(show)).await
}
