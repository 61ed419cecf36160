//! Which of an instance's ports a name asks for.

use quorate_state::{NamedPort, Service};

/// Whether an instance has the port that is asked for. Without a name, any instance will do.
pub(crate) fn has(service: &Service, name: Option<&str>) -> bool {
    name.is_none_or(|name| named(service, name).is_some())
}

/// The port with this name, or else the main one; 0 if it has none or an invalid one.
pub(crate) fn number(service: &Service, name: Option<&str>) -> u16 {
    let port = match name {
        Some(name) => named(service, name),
        None if service.port == 0 => find(service, |port| port.is_default),
        None => Some(service.port),
    };
    port.and_then(|port| u16::try_from(port).ok()).unwrap_or(0)
}

fn named(service: &Service, name: &str) -> Option<i64> {
    find(service, |port| port.name.eq_ignore_ascii_case(name))
}

fn find(service: &Service, is_wanted: impl Fn(&NamedPort) -> bool) -> Option<i64> {
    service.ports.get()?.iter().find(|port| is_wanted(port)).map(|port| port.port)
}
