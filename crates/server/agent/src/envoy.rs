//! What an agent knows of its Envoys, and the parts of a registration that they don't get. Those are kept, with a warning.

use quorate_api::Kept;
use quorate_api::proxy::ConnectProxy;

use crate::definition::ServiceDefinition;

/// What is said about each of those parts.
pub(crate) const UNSERVED: &str = "it is stored but has no effect: Quorate does not configure Envoy for that";

/// An Envoy that is connected to this agent.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EnvoyStatus {
    /// The id of its registration.
    pub id: String,
    /// The service behind it; empty until it is registered.
    pub service: String,
    /// Its release.
    pub version: String,
    /// Whether it has answered everything that there is for it.
    pub is_current: bool,
    /// What it has rejected, and why.
    pub rejections: Vec<String>,
    /// What it can't be given, and why.
    pub problems: Vec<String>,
}

impl ServiceDefinition {
    /// Those parts of the service and its sidecar, by their keys in configuration files.
    pub fn unserved_keys(&self) -> Vec<String> {
        let of_sidecar = self.sidecar.iter().flat_map(|it| keys(&it.body.kind, it.body.proxy.text()));
        let own = keys(&self.service.kind, self.service.proxy.json()).map(str::to_owned);
        own.chain(of_sidecar.map(|key| format!("connect.sidecar_service.{key}"))).collect()
    }
}

fn keys(kind: &str, proxy: &str) -> impl Iterator<Item = &'static str> + use<> {
    let proxy = Kept::<ConnectProxy>::from_text(proxy).part().unwrap_or_default();
    let keys = [
        ("kind", kind == "api-gateway"),
        ("proxy.envoy_extensions", !proxy.envoy_extensions.is_empty()),
        ("proxy.upstreams.destination_peer", proxy.upstreams.iter().any(|it| !it.destination_peer.is_empty())),
    ];
    keys.into_iter().filter_map(|(key, is_given)| is_given.then_some(key))
}
