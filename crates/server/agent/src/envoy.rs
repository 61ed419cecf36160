//! The parts of a registration that only Envoy would act on. They are kept, with a warning.

use quorate_api::Kept;
use quorate_api::proxy::{ConnectProxy, MeshGateway};

use crate::definition::ServiceDefinition;

/// What is said about each of them.
pub const NEEDS_ENVOY: &str = "it is stored but has no effect: it needs Envoy, which Quorate does not configure";

impl ServiceDefinition {
    /// Those parts of the service and its sidecar, by their keys in configuration files.
    pub fn keys_for_envoy(&self) -> Vec<String> {
        let of_sidecar = self.sidecar.iter().flat_map(|it| keys(&it.body.kind, it.body.proxy.text()));
        let own = keys(&self.service.kind, self.service.proxy.json()).map(str::to_owned);
        own.chain(of_sidecar.map(|key| format!("connect.sidecar_service.{key}"))).collect()
    }
}

fn keys(kind: &str, proxy: &str) -> impl Iterator<Item = &'static str> + use<> {
    let proxy = Kept::<ConnectProxy>::from_text(proxy).part().unwrap_or_default();
    let is_used = |gateway: &MeshGateway| matches!(&*gateway.mode, "local" | "remote");
    let keys = [
        ("kind", kind.ends_with("-gateway")),
        ("proxy.access_logs", proxy.access_logs.as_ref().is_some_and(|logs| logs["Enabled"] == true)),
        ("proxy.envoy_extensions", !proxy.envoy_extensions.is_empty()),
        ("proxy.expose", proxy.expose != Default::default()),
        ("proxy.mesh_gateway", is_used(&proxy.mesh_gateway)),
        ("proxy.mode", proxy.mode.as_str() == "transparent"),
        ("proxy.transparent_proxy", proxy.transparent_proxy != Default::default()),
        ("proxy.upstreams.destination_peer", proxy.upstreams.iter().any(|it| !it.destination_peer.is_empty())),
        ("proxy.upstreams.mesh_gateway", proxy.upstreams.iter().any(|it| is_used(&it.mesh_gateway))),
    ];
    keys.into_iter().filter_map(|(key, is_given)| is_given.then_some(key))
}
