//! Checks the settings that a proxy's registration shares with config entries.
//!
//! Unlike a part's problem, this applies only where a user writes. An agent may have stored such a value or inherited
//! it from a stored entry, and its services must still reach the catalog.

use quorate_state::{Part, Proxy};
use serde_json::Value;

use crate::check::check_values;
use crate::flaw::FieldError;
use crate::model::{AccessLogs, MeshGateway, ProxyConfig, ProxyMode, TransparentProxy, UpstreamConfig, record};
use crate::tree::{self, Tree};

record! {
    struct ProxySettings {
        mode: Option<ProxyMode> = if_set("Mode"),
        local_service_port: u16 = if_set("LocalServicePort"),
        transparent_proxy: TransparentProxy = if_set("TransparentProxy"),
        mesh_gateway: MeshGateway = if_set("MeshGateway"),
        access_logs: AccessLogs = if_set("AccessLogs"),
        config: Value = if_set("Config").settings(ProxyConfig::FIELDS),
    }

    struct UpstreamSettings {
        local_bind_port: u16 = if_set("LocalBindPort"),
        mesh_gateway: MeshGateway = if_set("MeshGateway"),
        config: Value = if_set("Config").settings(UpstreamConfig::FIELDS),
    }
}

/// Refuses a `Proxy` with a protocol, mode, port, timeout or limit that can't work.
pub fn check_settings(proxy: &Part<Proxy>) -> Result<(), FieldError> {
    let proxy = tree::stored(proxy.json());
    check_values(&proxy, ProxySettings::FIELDS, "Proxy")?;
    proxy.items("Upstreams").iter().enumerate().try_for_each(|(at, upstream)| {
        check_values(upstream, UpstreamSettings::FIELDS, &format!("Proxy.Upstreams[{at}]"))
    })
}
