//! The services of gateways, virtual IPs, and the routes of peering, which is not served.
//!
//! - What can't work without peering gets a 500. If Consul has words for a feature that is off, the message *ends* with
//!   them: the official web UI looks for those.
//! - What lists its parts is empty. The node is asked all the same, so that these reads have an index and wait like
//!   any other.

use std::net::IpAddr;

use quorate_api::gateway::{ManualIps, ManualIpsSet, PeeredServiceName, ServiceName};
use quorate_mesh::{Outcome as Answer, Tree as _};
use quorate_protocol::{ConfigQuery, Consistency, FilterText, Query, Refusal, calls, unexpected};
use quorate_state::{Operation, Response, fold};
use serde_json::Value;

use super::Action;
use crate::ask::Ask;
use crate::call::Call;
use crate::config_form::ConfigForm;
use crate::go::quote;
use crate::render::Form;
use crate::reply::{Outcome, Refused};

/// A route that needs peering.
pub(super) const NO_PEERING: Action = Action::Refuse(|_| {
    Refused::internal("Quorate does not serve cluster peering: peering must be enabled to use this endpoint")
});
/// The services that are exported to peers, or imported from them.
pub(super) const SHARED_SERVICES: Action = Action::Ask(|call| {
    Ok(Ask { query: Query::nothing(FilterText::default()), options: call.options()?, form: Form::MeshList })
});

/// Whether the servers of the requested datacenter are known to have `connect`.
pub(super) async fn is_enabled(call: &Call) -> bool {
    call.ask(calls::read(Query::ServiceRoots, Consistency::STALE)).await.is_ok()
}

pub(super) async fn set_virtual_ips(mut call: Call) -> Result<Outcome, Refused> {
    if !is_enabled(&call).await {
        return Err(Refusal::ConnectDisabled.into());
    }
    let ManualIps { service, addresses } = call.take_decoded("Request decode failed").await?;
    let parse = |text: &String| text.parse().map_err(|_| Refused::bad_request(format!("invalid IP {}", quote(text))));
    let addresses: Vec<IpAddr> = addresses.iter().map(parse).collect::<Result<_, _>>()?;
    // This fails until the upgrade is finalized. Otherwise even a write that is refused would finalize it.
    let before = call.read(ConfigQuery::VirtualIps(String::new()).into()).await?;
    let before = match Answer::of(before.content().json()?) {
        Answer::Found(json) => quorate_json::value(json).unwrap_or_default(),
        Answer::Failed(reason) => return Err(Refused::internal(reason)),
        Answer::Missing | Answer::Denied => Value::Null,
    };
    let loses = |other: &&Value| {
        fold(other.text("Name")) != fold(&service)
            && other.texts("VirtualIPs").iter().any(|it| it.parse().is_ok_and(|it| addresses.contains(&it)))
    };
    let named = |other: &Value| PeeredServiceName {
        service_name: ServiceName { name: other.text("Name").to_owned() },
        peer: String::new(),
    };
    let unassigned_from = before.as_array().into_iter().flatten().filter(loses).map(named).collect();
    match super::propose(&call, Operation::SetManualIps(service, addresses)).await? {
        Response::Flag(true) => Ok(Outcome::Ready(call.json(&ManualIpsSet { found: true, unassigned_from }))),
        Response::Flag(false) => Ok(Outcome::Ready(call.json(&ManualIpsSet::default()))),
        Response::Refused(refusal) => Err(Refused::bad_request(refusal.to_string())),
        other => Err(unexpected(&other).into()),
    }
}

pub(super) fn ask_gateway_services(call: &Call) -> Result<Ask, Refused> {
    let options = call.discovery_options()?;
    let query = ConfigQuery::GatewayServices(call.named("Missing gateway name")?).into();
    Ok(Ask { query, options, form: Form::Config(ConfigForm::GatewayServices) })
}
