//! What the agent says about xDS: its ports in `/v1/agent/self`, and `/v1/agent/envoys`.

use std::net::SocketAddr;

use quorate_agent::EnvoyStatus;
use serde_json::{Value, json};

use crate::call::Call;
use crate::local::Xds;
use crate::reply::{Outcome, Refused};

/// The newest and the oldest release that the tests run. Nomad takes the first for the tag of Envoy's image.
const RELEASES: [&str; 2] = ["1.40.2", "1.36.2"];
/// The port of a listener that is switched off.
const NO_PORT: i32 = -1;

fn xds(call: &Call) -> Option<&Xds> {
    call.server.local.as_ref()?.hooks.xds.as_deref()
}

fn port(addresses: &[SocketAddr]) -> i32 {
    addresses.first().map_or(NO_PORT, |address| address.port().into())
}

/// `xDS` of `agent/self`.
pub(super) fn support(call: &Call) -> Option<Value> {
    let xds = xds(call)?;
    let [plain, tls] = [port(&xds.addresses), port(&xds.tls_addresses)];
    Some(json!({
        "SupportedProxies": {"envoy": RELEASES},
        "Port": if plain == NO_PORT { tls } else { plain },
        "Ports": {"Plaintext": plain, "TLS": tls},
    }))
}

/// The entries of `DebugConfig`. They have what is open, not what is configured: Nomad places sidecars by them.
pub(super) fn ports(call: &Call) -> [(&'static str, Value); 4] {
    let (plain, sockets, tls) =
        xds(call).map(|it| (&*it.addresses, &*it.sockets, &*it.tls_addresses)).unwrap_or_default();
    let url = |address: &SocketAddr| format!("tcp://{address}");
    let sockets = sockets.iter().map(|path| format!("unix://{}", path.display()));
    [
        ("GRPCAddrs", plain.iter().map(url).chain(sockets).collect()),
        ("GRPCPort", port(plain).into()),
        ("GRPCTLSAddrs", tls.iter().map(url).collect()),
        ("GRPCTLSPort", port(tls).into()),
    ]
}

/// The connected Envoys whose services the caller may read; `None` if this agent serves none.
pub(super) async fn connected(call: &Call) -> Result<Option<Vec<EnvoyStatus>>, Refused> {
    let permissions = call.permissions().await?;
    let is_shown = |envoy: &EnvoyStatus| envoy.service.is_empty() || permissions.sees_service(&envoy.service);
    Ok(xds(call).map(|xds| (xds.envoys)().into_iter().filter(is_shown).collect()))
}

/// Whether a gRPC program of a service that the caller may read is connected.
pub(super) async fn has_program(call: &Call, service: &str) -> Result<bool, Refused> {
    Ok(call.permissions().await?.sees_service(service) && xds(call).is_some_and(|xds| (xds.has_program)(service)))
}

pub(super) async fn list(call: Call) -> Result<Outcome, Refused> {
    let show = |envoy: EnvoyStatus| {
        json!({
            "ProxyID": envoy.id, "Service": envoy.service, "Version": envoy.version, "Current": envoy.is_current,
            "Rejections": envoy.rejections, "Problems": envoy.problems,
        })
    };
    let envoys = Value::from_iter(connected(&call).await?.into_iter().flatten().map(show));
    Ok(Outcome::Ready(call.json(&envoys)))
}
