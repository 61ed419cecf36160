//! The routes of gateways, virtual addresses and peering, none of which is served.
//!
//! - What can't work without them gets a 500. If Consul has words for a feature that is off, the message *ends* with
//!   them: the official web UI looks for those.
//! - What lists their parts is empty. The node is asked all the same, so that these reads have an index and wait like
//!   any other.

use quorate_protocol::{Consistency, FilterText, Query, calls};

use super::{Action, HandlerFuture};
use crate::ask::Ask;
use crate::call::Call;
use crate::options::Options;
use crate::render::Form;
use crate::reply::{Outcome, Refused};

/// A route that needs peering.
pub(super) const NO_PEERING: Action =
    Action::Do(|_| refuse("Quorate does not serve cluster peering: peering must be enabled to use this endpoint"));
/// The services that are exported to peers, or imported from them.
pub(super) const SHARED_SERVICES: Action = Action::Ask(|call| ask_for_nothing(call, call.options()?, Form::MeshList));

/// Whether the servers of the requested datacenter are known to have `connect`.
pub(super) async fn is_enabled(call: &Call) -> bool {
    call.ask(calls::read(Query::ServiceRoots, Consistency::STALE)).await.is_ok()
}

pub(super) async fn virtual_ip(call: Call) -> Result<Outcome, Refused> {
    Err(Refused::internal(match is_enabled(&call).await {
        true => "Quorate does not serve virtual IPs",
        false => "Quorate does not serve the service mesh: Connect must be enabled in order to use this endpoint",
    }))
}

fn refuse(text: &'static str) -> HandlerFuture {
    Box::pin(async move { Err(Refused::internal(text)) })
}

pub(super) fn ask_gateway_services(call: &Call) -> Result<Ask, Refused> {
    let ask = ask_for_nothing(call, call.discovery_options()?, Form::GatewayServices)?;
    call.named("Missing gateway name")?;
    Ok(ask)
}

fn ask_for_nothing(call: &Call, options: Options, form: Form) -> Result<Ask, Refused> {
    call.refuse_namespace()?;
    Ok(Ask { query: Query::nothing(FilterText::default()), options, form })
}
