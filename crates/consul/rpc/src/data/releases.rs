//! What came after Consul 1.8. A server drops the fields that it doesn't know without an error, so they are refused
//! here.
//!
//! Only the release of the server that is asked is known. It stands for the leader, and for other datacenters.

use quorate_archive::releases::NewFields;
pub(super) use quorate_archive::releases::{CHECK, NODE, QUERY, SERVICE};
use quorate_protocol::InvalidRequest;
use serde_json::Value as Json;

use crate::call::Call;

/// The entry, or the reason why a server of this version can't store all of it.
pub(super) fn checked(fields: &NewFields, entry: Json, [major, minor, _]: [u32; 3]) -> Result<Json, InvalidRequest> {
    let dropped = fields.dropped_by([major, minor], &entry).next();
    match dropped {
        Some(path) => Err(format!(
            "{path} needs Quorate's servers or a newer Consul; this agent uses servers of Consul {major}.{minor}"
        )
        .into()),
        None => Ok(entry),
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
