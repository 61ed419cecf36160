//! There is no service mesh and no peering. Their routes answer as Consul's do when both are switched off, because
//! clients already cope with that.
//!
//! - What can't work without them gets a 500 that *ends* with Consul's words: the official web UI looks for both.
//! - What lists their parts is empty. The node is asked all the same, so that these reads have an index and wait like
//!   any other. `catalog/connect` and `health/connect` are with their siblings, whose parameters they share.

use quorate_protocol::FilterText;

use super::{Action, HandlerFuture};
use crate::ask::Ask;
use crate::call::Call;
pub(super) use crate::older_servers::nothing;
use crate::options::Options;
use crate::render::Form;
use crate::reply::Refused;

/// A route that needs the mesh.
pub(super) const NO_MESH: Action = Action::Do(|_| {
    refuse("Quorate does not serve the service mesh: Connect must be enabled in order to use this endpoint")
});
/// A route that needs peering.
pub(super) const NO_PEERING: Action =
    Action::Do(|_| refuse("Quorate does not serve cluster peering: peering must be enabled to use this endpoint"));
pub(super) const GATEWAY_SERVICES: Action = Action::Ask(ask_gateway_services);
/// The services that are exported to peers, or imported from them.
pub(super) const SHARED_SERVICES: Action = Action::Ask(|call| ask_for_nothing(call, call.options()?, Form::MeshList));

fn refuse(text: &'static str) -> HandlerFuture {
    Box::pin(async move { Err(Refused::internal(text)) })
}

fn ask_gateway_services(call: &Call) -> Result<Ask, Refused> {
    let ask = ask_for_nothing(call, call.discovery_options()?, Form::GatewayServices)?;
    call.named("Missing gateway name")?;
    Ok(ask)
}

fn ask_for_nothing(call: &Call, options: Options, form: Form) -> Result<Ask, Refused> {
    call.refuse_namespace()?;
    Ok(Ask { query: nothing(FilterText::default()), options, form })
}
