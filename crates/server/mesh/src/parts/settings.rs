//! Checks what a registration says about the mesh.
//!
//! Unlike a part's problem, this applies only where a user writes. An agent may have stored such a value or inherited
//! it from a stored entry, and its services must still reach the catalog.

use quorate_json::is_blank;
use quorate_state::Service;
use serde_json::Value;

use crate::check::flaws;
use crate::flaw::{FieldError, Flaw};
use crate::model::names::{service, service_or_all};
use crate::model::{NO_PEERS, Proxy};
use crate::tree::{self, Tree};

/// Refuses a service for the catalog if one of its settings for the mesh can't work, or would have no effect.
pub fn check_settings(service: &Service) -> Result<(), FieldError> {
    let connect = tree::stored(service.connect.json());
    unserved(connect.has("SidecarService"), "Connect.SidecarService", "only an agent registers sidecars")?;
    check(&service.kind, &service.name, &tree::stored(service.proxy.json()), &connect)
}

pub(super) fn check(kind: &str, name: &str, proxy: &Value, connect: &Value) -> Result<(), FieldError> {
    unserved(!is_blank(&connect["PeerMeta"]), "Connect.PeerMeta", NO_PEERS)?;
    if kind.ends_with("-gateway") || connect.has("Native") || connect.has("SidecarService") {
        service(&name.into()).map_err(|flaw| flaw.at("Name"))?;
    }
    flaws(proxy, Proxy::FIELDS, "Proxy").into_iter().next().map_or(Ok(()), Err)?;
    let Proxy { destination_service_name, upstreams, .. } = Proxy::from_api(proxy);
    // A native service may list its upstreams, for the topology.
    let is_plain = kind.is_empty() && !connect.has("Native");
    let is_meant_as_proxy = !destination_service_name.is_empty() || !upstreams.is_empty();
    unserved(is_plain && is_meant_as_proxy, "Proxy", "set Kind to connect-proxy, or move it into a sidecar")?;
    for (at, upstream) in upstreams.iter().enumerate() {
        let path = |field: &str| format!("Proxy.Upstreams[{at}].{field}");
        if upstream.is_service() {
            service_or_all(&upstream.destination_name.as_str().into()).map_err(|it| it.at(&path("DestinationName")))?;
        }
        let is_bound = upstream.local_bind_port != 0 || !upstream.local_bind_socket_path.is_empty();
        let path = path("CentrallyConfigured");
        unserved(upstream.centrally_configured && is_bound, &path, "such an upstream gets no listener")?;
    }
    Ok(())
}

fn unserved(is_given: bool, path: &str, reason: &'static str) -> Result<(), FieldError> {
    if is_given { Err(Flaw::Unserved(reason).at(path)) } else { Ok(()) }
}
