//! What came after Consul 1.8. A server drops the fields that it doesn't know without an error, so they are refused
//! here.
//!
//! Only the release of the server that is asked is known. It stands for the leader, and for other datacenters.

use serde_json::Value as Json;

use crate::call::Call;

/// Consul's major and minor version.
type Release = [u32; 2];

/// The paths of fields, each with the first release that stores it.
pub(super) struct NewFields(&'static [(&'static str, Release)]);

pub(super) const NODE: NewFields = NewFields(&[("Locality", [1, 16])]);

pub(super) const SERVICE: NewFields = NewFields(&[
    ("SocketPath", [1, 10]),
    ("Proxy.Mode", [1, 10]),
    ("Proxy.TransparentProxy", [1, 10]),
    ("Proxy.LocalServiceSocketPath", [1, 10]),
    ("Proxy.Upstreams.LocalBindSocketPath", [1, 10]),
    ("Proxy.Upstreams.DestinationPeer", [1, 13]),
    ("Proxy.EnvoyExtensions", [1, 15]),
    ("Proxy.AccessLogs", [1, 15]),
    ("Locality", [1, 16]),
    ("Ports", [1, 22]),
    ("Proxy.LocalServicePorts", [2, 0]),
    ("Proxy.Upstreams.DestinationPort", [2, 0]),
    ("AI", [2, 0]),
]);

pub(super) const CHECK: NewFields = NewFields(&[
    ("Definition.TLSServerName", [1, 10]),
    ("Definition.H2PING", [1, 10]),
    ("Definition.DisableRedirects", [1, 12]),
    ("Definition.UDP", [1, 13]),
    ("Definition.OSService", [1, 14]),
    ("Definition.TCPUseTLS", [1, 17]),
    ("Definition.SessionName", [1, 21]),
]);

pub(super) const QUERY: NewFields = NewFields(&[("Service.Failover.Targets", [1, 13]), ("Service.Peer", [1, 13])]);

impl NewFields {
    /// The entry, or the reason why a server of this version can't store all of it.
    pub(super) fn checked(&self, entry: Json, [major, minor, _]: [u32; 3]) -> Result<Json, String> {
        match self.0.iter().find(|(path, since)| [major, minor] < *since && is_set(&entry, path)) {
            Some((path, _)) => Err(format!(
                "{path} needs Quorate's servers or a newer Consul; this agent uses servers of Consul {major}.{minor}"
            )),
            None => Ok(entry),
        }
    }
}

/// Whether anything at or below a path differs from Go's zero value. A path applies to each item of a list.
fn is_set(value: &Json, path: &str) -> bool {
    let (name, rest) = path.split_once('.').unwrap_or((path, ""));
    match value {
        Json::Array(items) => items.iter().any(|item| is_set(item, path)),
        Json::Object(fields) => fields.iter().any(|(key, it)| (name.is_empty() || key == name) && is_set(it, rest)),
        scalar => !quorate_json::is_zero(scalar),
    }
}

/// Whether the servers are known to apply a filter to the names of services.
pub(super) fn filters_services(call: &Call) -> bool {
    call.version() >= [1, 14, 0] && call.datacenter() == call.local_datacenter()
}

/// Whether removing a node ends a wait for its services. Older servers give a missing node the index 0, and wait on.
pub(super) fn reports_removed_nodes(call: &Call) -> bool {
    call.version() >= [1, 13, 0]
}
