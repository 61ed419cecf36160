//! The SPIFFE ids in certificates.

use quorate_base::percent::{self, AsciiSet};

use crate::error::Error;

/// The longest name of a service in a certificate, which is sent in every handshake.
const NAME_BYTES_MAX: usize = 1_024;

/// What Go escapes in a path.
const SEGMENT: &AsciiSet = &percent::component_except(b"$&+,:;=@");

/// The host in all SPIFFE ids of a cluster.
pub fn trust_domain(cluster_id: &str) -> String {
    format!("{}.consul", cluster_id.to_ascii_lowercase())
}

/// Refuses a name that a SPIFFE id can't hold.
pub fn check_service_name(name: &str) -> Result<(), Error> {
    let reason = match name {
        "" => "it is empty".to_owned(),
        _ if name.contains('/') => "it contains a slash".to_owned(),
        _ if name.len() > NAME_BYTES_MAX => format!("it is longer than {NAME_BYTES_MAX} bytes"),
        _ => return Ok(()),
    };
    Err(Error::unusable("the service's name", reason))
}

pub(crate) fn of_ca(cluster_id: &str) -> String {
    format!("spiffe://{}", trust_domain(cluster_id))
}

pub(crate) fn of_service(cluster_id: &str, datacenter: &str, service: &str) -> String {
    let [datacenter, service] = [datacenter, service].map(|name| percent::encode(name.as_bytes(), SEGMENT));
    format!("{}/ns/default/dc/{datacenter}/svc/{service}", of_ca(cluster_id))
}

pub(crate) fn of_agent(cluster_id: &str, datacenter: &str, node: &str) -> String {
    let [datacenter, node] = [datacenter, node].map(|name| percent::encode(name.as_bytes(), SEGMENT));
    format!("{}/agent/client/dc/{datacenter}/id/{node}", of_ca(cluster_id))
}
