//! How each part is checked, and what a server takes from it.

use quorate_api::{self as api, Kept, go_json};
use quorate_state::{AiRole, CheckMethod, Connect, Locality, NamedPort, Part, Proxy};
use serde_json::Value;

use super::settings;
use super::shapes::{AI_ROLE, PEER_META, check, set_fields};
use super::{Schema, of};
use crate::error::InvalidEntry;
use crate::model::{AccessLogs, Extension};
use crate::shape::Shape::Record;
use crate::tree::{self, or};

impl Schema for Proxy {
    const FIELD: &'static str = "Proxy";
    type Wire = api::ConnectProxy;

    fn normalize(proxy: &mut Self::Wire) -> Result<bool, InvalidEntry> {
        proxy.envoy_extensions.iter().try_for_each(|it| check(it, Record(Extension::FIELDS), "EnvoyExtensions"))?;
        let Some(given) = proxy.access_logs.take() else { return Ok(false) };
        check(&given, Record(AccessLogs::FIELDS), "AccessLogs")?;
        // In Consul's structs, and so in archives, a setting that is off can't be told from one that is absent.
        proxy.access_logs = set_fields(&given, AccessLogs::FIELDS);
        Ok(proxy.access_logs != Some(given))
    }

    fn from_wire(proxy: Self::Wire) -> Self {
        Self {
            is_transparent: proxy.mode.as_str() == "transparent",
            destination_service: proxy.destination_service_name,
            upstreams: proxy.upstreams.into_iter().map(|upstream| upstream.destination_name).collect(),
        }
    }
}

impl Schema for Connect {
    const FIELD: &'static str = "Connect";
    type Wire = api::ServiceConnect;

    fn normalize(connect: &mut Self::Wire) -> Result<bool, InvalidEntry> {
        connect.peer_meta.iter().try_for_each(|it| check(it, Record(PEER_META), "PeerMeta"))?;
        let Some(given) = &mut connect.sidecar_service else { return Ok(false) };
        let mut sidecar = sidecar(given).map_err(|error| format!("SidecarService: {error}"))?;
        // Checked first, so that reading the sidecar's parts can't lead here again.
        if sidecar.connect.part().is_ok_and(|connect| connect.sidecar_service.is_some()) {
            return Err("A SidecarService cannot have a nested SidecarService".into());
        }
        check_own_parts(&sidecar).map_err(|problem| format!("SidecarService.{problem}"))?;
        // In Consul's structs a sidecar always has a check, so an empty one can't be told from none.
        sidecar.check.take_if(|check| *check == api::ServiceCheckDefinition::default());
        sidecar.proxy = Kept::from_owned_text(of::<Proxy>(sidecar.proxy).json().to_owned());
        *given = serde_json::to_value(sidecar).map_err(|error| error.to_string())?;
        Ok(true)
    }

    fn from_wire(connect: Self::Wire) -> Self {
        Self { is_native: connect.native }
    }
}

impl Schema for Vec<NamedPort> {
    const FIELD: &'static str = "Ports";
    const IS_LIST: bool = true;
    type Wire = Vec<api::ServicePort>;

    fn from_wire(ports: Self::Wire) -> Self {
        ports.into_iter().map(|it| NamedPort { name: it.name, port: it.port, is_default: it.default }).collect()
    }
}

impl Schema for Locality {
    const FIELD: &'static str = "Locality";
    type Wire = Option<api::Locality>;

    fn from_wire(_: Self::Wire) -> Self {
        Self
    }
}

impl Schema for AiRole {
    const FIELD: &'static str = "AI";
    type Wire = Option<Value>;

    fn normalize(role: &mut Self::Wire) -> Result<bool, InvalidEntry> {
        role.iter().try_for_each(|it| check(it, Record(AI_ROLE), "it")).map(|()| false)
    }

    fn from_wire(_: Self::Wire) -> Self {
        Self
    }
}

impl Schema for CheckMethod {
    const FIELD: &'static str = "Definition";
    type Wire = api::CheckDefinition;

    fn from_wire(definition: Self::Wire) -> Self {
        Self { kind: definition.kind(), session_name: definition.session_name }
    }
}

fn sidecar(given: &Value) -> Result<api::ServiceDefinition, go_json::Error> {
    go_json::from_slice(given.to_string().as_bytes())
}

/// Refuses a registration with an agent if a part of it, or of its sidecar, has a problem or a setting that can't work.
/// What else is wrong with a sidecar is for the agent to say.
pub fn check_registration(service: &api::ServiceDefinition) -> Result<(), InvalidEntry> {
    let check = |service: &api::ServiceDefinition, kind: &str| {
        check_own_parts(service)?;
        let proxy = tree::stored(of::<Proxy>(service.proxy.clone()).json());
        let connect = tree::stored(service.connect.text());
        settings::check(kind, &service.name, &proxy, &connect).map_err(|error| InvalidEntry(error.to_string()))
    };
    check(service, &service.kind)?;
    match service.connect.part().ok().and_then(|connect| sidecar(&connect.sidecar_service?).ok()) {
        Some(sidecar) => check(&sidecar, or(&sidecar.kind, "connect-proxy"))
            .map_err(|problem| format!("Connect.SidecarService.{problem}").into()),
        None => Ok(()),
    }
}

fn check_own_parts(service: &api::ServiceDefinition) -> Result<(), InvalidEntry> {
    let connect = api::ServiceConnect { sidecar_service: None, ..service.connect.part().unwrap_or_default() };
    let connect = of::<Connect>(Kept::new(&connect).unwrap_or_default());
    let proxy = of::<Proxy>(service.proxy.clone());
    let role = of::<AiRole>(service.ai.clone());
    proxy.problem().or(connect.problem()).or(role.problem()).map_or(Ok(()), |problem| Err(problem.into()))
}

/// Reads a part that an agent may have stored under an earlier release, without the fields that servers refuse now.
pub fn repaired<T: Schema>(part: Kept<'_, T::Wire>) -> Part<T> {
    let part = of::<T>(part);
    if part.problem().is_some() { super::read(part.json()) } else { part }
}
