//! Turns `Connect.SidecarService` into a service of its own, with Consul's defaults.

use quorate_api as api;
use quorate_api::go_json;
use quorate_api::proxy::ConnectProxy;
use quorate_base::duration::GoDuration;

use super::{id_of, wrong};
use crate::definition::{SIDECAR_SUFFIX, ServiceDefinition, Sidecar};
use crate::error::DefinitionError;

const LOOPBACK: &str = "127.0.0.1";

/// How often the default check connects to the proxy, as in Consul.
const CHECK_INTERVAL: GoDuration = GoDuration(10 * GoDuration::SECOND.0);

/// Removes the sidecar from a service, and returns it as it was given.
pub(crate) fn take(body: &mut api::ServiceDefinition) -> Result<Option<api::ServiceDefinition>, DefinitionError> {
    let mut connect = body.connect.part()?;
    let Some(given) = connect.sidecar_service.take() else { return Ok(None) };
    body.connect = api::Kept::new(&connect)?;
    let sidecar = go_json::from_slice(given.to_string().as_bytes());
    sidecar.map(Some).map_err(|error| wrong(format!("Request decode failed: {error}")))
}

impl Sidecar {
    /// Fills in what the sidecar inherits from its service, and validates the result.
    pub(super) fn of(
        parent: &api::ServiceDefinition,
        mut body: api::ServiceDefinition,
    ) -> Result<Box<Self>, DefinitionError> {
        body.id = format!("{}{SIDECAR_SUFFIX}", id_of(parent));
        fill(&mut body.kind, "connect-proxy");
        fill(&mut body.name, &format!("{}{SIDECAR_SUFFIX}", parent.name));
        fill(&mut body.address, &parent.address);
        fill(&mut body.token, &parent.token);
        if body.tags.is_empty() {
            body.tags.clone_from(&parent.tags);
        }
        if body.meta.is_empty() {
            body.meta.clone_from(&parent.meta);
        }
        if body.locality.is_default() {
            body.locality.clone_from(&parent.locality);
        }
        body.proxy = api::Kept::new(&leading_to(parent, body.proxy.part()?))?;
        let sidecar = Self { token: std::mem::take(&mut body.token).as_str().into(), body };
        // The port makes no difference to what is valid.
        sidecar.definition(1).map_err(reworded)?;
        Ok(Box::new(sidecar))
    }

    /// The proxy's registration at a port. Without checks of its own, it is healthy if it listens and its service is
    /// healthy.
    pub(crate) fn body(&self, port: i64) -> api::ServiceDefinition {
        let mut body = api::ServiceDefinition { port, token: self.token.exposed.clone(), ..self.body.clone() };
        if !body.checks.is_empty() || body.check.as_ref().is_some_and(|check| *check != Default::default()) {
            return body;
        }
        let mut host = body.address.clone();
        fill(&mut host, &body.proxy.part().unwrap_or_default().local_service_address);
        fill(&mut host, LOOPBACK);
        let listens = api::ServiceCheckDefinition {
            name: "Connect Sidecar Listening".to_owned(),
            tcp: if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") },
            interval: CHECK_INTERVAL,
            ..Default::default()
        };
        let parent = self.id().strip_suffix(SIDECAR_SUFFIX).unwrap_or_default();
        let follows = api::ServiceCheckDefinition {
            name: format!("Connect Sidecar Aliasing {parent}"),
            alias_service: parent.to_owned(),
            ..Default::default()
        };
        body.checks = vec![listens, follows];
        body
    }

    /// The proxy at a port.
    pub(crate) fn definition(&self, port: i64) -> Result<ServiceDefinition, DefinitionError> {
        Ok(ServiceDefinition { is_sidecar: true, ..ServiceDefinition::within_limits(self.body(port))? })
    }
}

/// Points a proxy at its service, unless it says otherwise.
fn leading_to(parent: &api::ServiceDefinition, mut proxy: ConnectProxy) -> ConnectProxy {
    fill(&mut proxy.destination_service_name, &parent.name);
    fill(&mut proxy.destination_service_id, id_of(parent));
    if proxy.local_service_address.is_empty() || proxy.local_service_port < 1 {
        fill(&mut proxy.local_service_socket_path, &parent.socket_path);
    }
    if proxy.local_service_socket_path.is_empty() {
        fill(&mut proxy.local_service_address, LOOPBACK);
        if proxy.local_service_port < 1 {
            let named = parent.ports.part().unwrap_or_default().into_iter().find(|port| port.default);
            proxy.local_service_port = named.filter(|_| parent.port == 0).map_or(parent.port, |named| named.port);
        }
    }
    proxy
}

fn fill(text: &mut String, default: &str) {
    if text.is_empty() {
        default.clone_into(text);
    }
}

/// Consul words these errors differently if they are about a sidecar.
fn reworded(error: DefinitionError) -> DefinitionError {
    match error {
        DefinitionError::Check(problem) => wrong(format!("Invalid check in sidecar_service: {problem}")),
        DefinitionError::Meta(problem) => wrong(format!("Invalid SidecarService: {problem}")),
        DefinitionError::Mesh(problem) => wrong(format!("Failed Validation: {problem}")),
        DefinitionError::Other(_) => error,
    }
}
