//! The fields of a service that are for a mesh: validated as Consul 1.13.9 does, with its messages, and completed with
//! its defaults. One error lists all problems.

use std::collections::BTreeSet;

use quorate_api as api;
use quorate_api::proxy::{ConnectProxy, Expose, Upstream};
use quorate_protocol::validate;

use crate::error::DefinitionError;

/// Fills in the type of upstreams, and refuses errors.
pub(super) fn complete(
    body: &mut api::ServiceDefinition,
    sidecar: Option<&api::ServiceDefinition>,
) -> Result<(), DefinitionError> {
    let mut proxy = body.proxy.part()?;
    for upstream in proxy.upstreams.iter_mut().filter(|upstream| upstream.destination_type.is_empty()) {
        upstream.destination_type = "service".to_owned();
    }
    let mut errors = errors(body, &proxy, body.connect.part()?.native);
    if let Some(sidecar) = sidecar {
        add_of_sidecar(&body.kind, sidecar, &mut errors);
    }
    validate::no_errors(&errors).map_err(|list| DefinitionError::Mesh(list.to_string()))?;
    body.proxy = api::Kept::new(&proxy)?;
    Ok(())
}

fn errors(body: &api::ServiceDefinition, proxy: &ConnectProxy, is_native: bool) -> Vec<String> {
    let has_place = body.port != 0 || !body.socket_path.is_empty();
    let mut errors = Vec::new();
    match &*body.kind {
        "connect-proxy" => {
            errors.extend(validate::proxy_errors(has_place, &proxy.destination_service_name));
            if is_native {
                errors.push("A Proxy cannot also be Connect Native, only typical services".to_owned());
            }
            add_of_upstreams(&proxy.upstreams, &mut errors);
            add_of_exposed(&proxy.expose, &mut errors);
        }
        "mesh-gateway" | "terminating-gateway" => {
            if body.port == 0 {
                errors.push(format!("Port must be non-zero for a {}", body.kind));
            }
            add_of_gateway(&body.kind, proxy, &mut errors);
        }
        "ingress-gateway" => add_of_gateway(&body.kind, proxy, &mut errors),
        _ => {}
    }
    if is_native && !has_place {
        errors.push("Port or SocketPath must be set for a Connect native service.".to_owned());
    }
    errors
}

fn add_of_sidecar(kind: &str, sidecar: &api::ServiceDefinition, errors: &mut Vec<String>) {
    if kind.ends_with("-gateway") {
        errors.push(format!("A {kind} cannot have a sidecar service defined"));
    }
    if !sidecar.id.is_empty() {
        errors.push("A SidecarService cannot specify an ID as this is managed by the agent".to_owned());
    }
    if sidecar.connect.part().is_ok_and(|connect| connect.sidecar_service.is_some()) {
        errors.push("A SidecarService cannot have a nested SidecarService".to_owned());
    }
}

/// A gateway has no service of its own, so it can't have these fields.
fn add_of_gateway(kind: &str, proxy: &ConnectProxy, errors: &mut Vec<String>) {
    for (field, is_given) in [
        ("DestinationServiceName", !proxy.destination_service_name.is_empty()),
        ("DestinationServiceID", !proxy.destination_service_id.is_empty()),
        ("LocalServiceAddress", !proxy.local_service_address.is_empty()),
        ("LocalServicePort", proxy.local_service_port != 0),
        ("LocalServiceSocketPath", !proxy.local_service_socket_path.is_empty()),
        ("Upstreams", !proxy.upstreams.is_empty()),
    ] {
        if is_given {
            errors.push(format!("The Proxy.{field} configuration is invalid for a {kind}"));
        }
    }
}

fn add_of_upstreams(upstreams: &[Upstream], errors: &mut Vec<String>) {
    let mut destinations = BTreeSet::new();
    let mut places = BTreeSet::new();
    for upstream in upstreams {
        if let Some(error) = error_of(upstream) {
            errors.push(error);
            continue;
        }
        let destination = destination(upstream);
        if destinations.contains(&destination) {
            errors.push(format!("upstreams cannot contain duplicates of {destination}"));
            continue;
        }
        destinations.insert(destination);
        if let Some(place) = place(upstream)
            && !places.insert(place.clone())
        {
            errors.push(format!(
                "upstreams cannot contain duplicates by local bind address and port or unix path; {place:?} is \
                 specified twice"
            ));
        }
    }
}

fn error_of(upstream: &Upstream) -> Option<String> {
    let has_port = upstream.local_bind_port != 0;
    let has_socket = !upstream.local_bind_socket_path.is_empty();
    let error = match &*upstream.destination_type {
        "service" | "prepared_query" if upstream.destination_name.is_empty() => {
            "upstream destination name cannot be empty"
        }
        "service" | "prepared_query" if upstream.destination_name == "*" => {
            "upstream destination name cannot be a wildcard"
        }
        "service" | "prepared_query" => match (has_port, has_socket) {
            _ if !upstream.destination_peer.is_empty() && !upstream.datacenter.as_str().is_empty() => {
                "upstream cannot specify both destination peer and datacenter"
            }
            (false, false) if !upstream.centrally_configured => {
                "upstream local bind port or local socket path must be defined and nonzero"
            }
            (true, true) => "only one of upstream local bind port or local socket path can be defined and nonzero",
            _ => return None,
        },
        other => return Some(format!("unknown upstream destination type: {other:?}")),
    };
    Some(error.to_owned())
}

/// What identifies the destination of an upstream.
fn destination(upstream: &Upstream) -> String {
    let Upstream { destination_type, destination_name, destination_partition, destination_namespace, .. } = upstream;
    let peer = &upstream.destination_peer;
    let datacenter = upstream.datacenter.as_str();
    format!(
        "[type={destination_type:?}, name={destination_name:?}, partition={destination_partition:?}, \
         namespace={destination_namespace:?}, peer={peer:?}, datacenter={datacenter:?}]"
    )
}

/// Where a proxy listens for an upstream's clients.
fn place(upstream: &Upstream) -> Option<String> {
    match (&*upstream.local_bind_socket_path, &*upstream.local_bind_address, upstream.local_bind_port) {
        ("", _, 0) => None,
        ("", "", port) => Some(format!("127.0.0.1:{port}")),
        ("", address, port) => Some(format!("{address}:{port}")),
        (path, ..) => Some(path.to_owned()),
    }
}

fn add_of_exposed(expose: &Expose, errors: &mut Vec<String>) {
    let mut ports = BTreeSet::new();
    for path in &expose.paths {
        if path.path.is_empty() {
            errors.push("expose.paths: empty path exposed".to_owned());
        }
        if !ports.insert(path.listener_port) {
            errors.push("expose.paths: duplicate listener ports exposed".to_owned());
        }
        if !(1..=65_535).contains(&path.listener_port) {
            errors.push(format!("expose.paths: invalid listener port: {}", path.listener_port));
        }
        if !matches!(&*path.protocol.to_ascii_lowercase(), "" | "http" | "http2") {
            errors.push(format!(
                "protocol '{}' not supported for path: {}, must be in: [http http2]",
                path.protocol, path.path
            ));
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_api::go_json;

    use super::super::tests::service_error;
    use super::*;

    fn proxy_error(proxy: &str) -> String {
        let proxy = format!(r#""DestinationServiceName":"a",{proxy}"#);
        let error = service_error(&format!(r#"{{"Name":"x","Kind":"connect-proxy","Port":5,"Proxy":{{{proxy}}}}}"#));
        error.trim_end().replace("\n\t* ", " | ")
    }

    #[test]
    fn upstreams_must_be_complete_and_different() {
        for (upstreams, words) in [
            (
                r#"{},{"DestinationName":"b"}"#,
                "2 errors occurred: | upstream destination name cannot be empty | upstream local bind port or local socket path must be defined and nonzero",
            ),
            (
                r#"{"DestinationName":"b","LocalBindPort":1},{"DestinationName":"b","LocalBindPort":1}"#,
                r#"1 error occurred: | upstreams cannot contain duplicates of [type="service", name="b", partition="", namespace="", peer="", datacenter=""]"#,
            ),
            (
                r#"{"DestinationName":"b","LocalBindPort":1},{"DestinationName":"c","LocalBindPort":1,"LocalBindAddress":"127.0.0.1"}"#,
                r#"1 error occurred: | upstreams cannot contain duplicates by local bind address and port or unix path; "127.0.0.1:1" is specified twice"#,
            ),
        ] {
            assert_eq!(proxy_error(&format!(r#""Upstreams":[{upstreams}]"#)), format!("Validation failed: {words}"));
        }
    }

    #[test]
    fn gateways_have_no_service_of_their_own() {
        let json = r#"{"Name":"x","Kind":"mesh-gateway","Proxy":{"LocalServicePort":1,"Upstreams":[{}]}}"#;
        assert_eq!(
            service_error(json),
            "Validation failed: 3 errors occurred:\n\t* Port must be non-zero for a mesh-gateway\n\t* The \
             Proxy.LocalServicePort configuration is invalid for a mesh-gateway\n\t* The Proxy.Upstreams \
             configuration is invalid for a mesh-gateway\n\n"
        );
    }

    #[test]
    fn the_type_of_an_upstream_is_filled_in() {
        let json = br#"{"Name":"x","Kind":"connect-proxy","Port":5,"Proxy":{"DestinationServiceName":"a",
            "Upstreams":[{"DestinationName":"b","LocalBindPort":1}]}}"#;
        let mut body: api::ServiceDefinition = go_json::from_slice(json).unwrap();
        complete(&mut body, None).unwrap();
        assert_eq!(body.proxy.part().unwrap().upstreams[0].destination_type, "service");
    }
}
