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

/// The id of a service.
pub fn of_service(cluster_id: &str, datacenter: &str, service: &str) -> String {
    let [datacenter, service] = [datacenter, service].map(|name| percent::encode(name.as_bytes(), SEGMENT));
    format!("{}/ns/default/dc/{datacenter}/svc/{service}", of_ca(cluster_id))
}

pub(crate) fn of_agent(cluster_id: &str, datacenter: &str, node: &str) -> String {
    let [datacenter, node] = [datacenter, node].map(|name| percent::encode(name.as_bytes(), SEGMENT));
    format!("{}/agent/client/dc/{datacenter}/id/{node}", of_ca(cluster_id))
}

/// Whom a SPIFFE id names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Subject {
    /// The service with this name.
    Service(String),
    /// The client agent of this node.
    Agent(String),
}

impl Subject {
    /// Reads an id in this datacenter. Its trust domain doesn't count: a new agent can't know it, and the CA writes its own.
    pub fn of(uri: &str, datacenter: &str) -> Result<Self, Error> {
        let unusable = |reason: &str| Error::unusable("the SPIFFE id", reason);
        let decoded = |segment: &str| {
            let text = percent::decode(segment.as_bytes()).ok().and_then(|it| String::from_utf8(it.into_owned()).ok());
            text.ok_or_else(|| unusable("it has a malformed escape"))
        };
        let (subject, place) = match Vec::from_iter(uri.split('/'))[..] {
            ["spiffe:", "", _, "ns", "default", "dc", place, "svc", name] => (Self::Service(decoded(name)?), place),
            ["spiffe:", "", _, "agent", "client", "dc", place, "id", name] => (Self::Agent(decoded(name)?), place),
            _ => return Err(unusable("it names neither a client agent nor a service in the default namespace")),
        };
        if decoded(place)? == datacenter { Ok(subject) } else { Err(unusable("it is for a different datacenter")) }
    }
}
