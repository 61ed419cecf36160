//! Summaries of the catalog: `/v1/internal/ui/`, `/v1/internal/federation-state*` and `/v1/operator/usage`.
//!
//! What only peering or federation through mesh gateways could fill is empty, as in [`mesh`], and needs the same permissions as in Consul.

use quorate_protocol::{ConfigQuery, FilterText, Query, SummaryQuery};

use super::narrowing::{self, Instances};
use super::{Action, mesh};
use crate::ask::{Ask, answer};
use crate::call::Call;
use crate::go::quote;
use crate::options::Options;
use crate::render::{Form, SummaryForm};
use crate::reply::{Outcome, Refused};

pub(super) const OVERVIEW: Action =
    Action::Ask(|call| Ok(ask(SummaryQuery::Overview, call.options()?, SummaryForm::Overview)));
/// Only Consul's view of the mesh uses this proxy.
pub(super) const METRICS_PROXY: Action = Action::Refuse(|call| {
    let text = if call.server.settings.ui.is_some() { "Metrics proxy is not enabled" } else { "UI is not enabled" };
    Refused::not_found(text)
});
pub(super) const FEDERATION_STATES: Action =
    Action::Ask(|call| Ok(ask(SummaryQuery::Federation, call.options()?, SummaryForm::FederationStates)));
pub(super) const MESH_GATEWAYS: Action =
    Action::Ask(|call| Ok(ask_for_nothing(call.options()?, SummaryForm::EmptyMap)));

fn ask(query: SummaryQuery, options: Options, form: SummaryForm) -> Ask {
    Ask { query: Query::Summary(query), options, form: Form::Summary(form) }
}

fn ask_for_nothing(options: Options, form: SummaryForm) -> Ask {
    Ask { query: Query::nothing(FilterText::default()), options, form: Form::Summary(form) }
}

pub(super) fn ask_nodes(call: &Call) -> Result<Ask, Refused> {
    Ok(ask(SummaryQuery::Nodes(narrowing::filter(call)), call.options()?, SummaryForm::List))
}

pub(super) fn ask_node(call: &Call) -> Result<Ask, Refused> {
    let options = call.options()?;
    let name = call.named("Missing node name")?;
    match narrowing::instances(call) {
        Instances::Own => Ok(ask(SummaryQuery::Node(name.into()), options, SummaryForm::Node)),
        Instances::Unserved => Ok(ask_for_nothing(options, SummaryForm::Node)),
    }
}

pub(super) fn ask_services(call: &Call) -> Result<Ask, Refused> {
    let options = call.options()?;
    let filter = narrowing::filter(call);
    let query = match narrowing::instances(call) {
        Instances::Own => Query::Summary(SummaryQuery::Services(filter)),
        Instances::Unserved => Query::nothing(filter),
    };
    Ok(Ask { query, options, form: Form::Summary(SummaryForm::List) })
}

/// A page of Consul's web UI about a gateway. It is empty if the gateway has no services, and otherwise refused.
pub(super) async fn of_gateway(call: Call) -> Result<Outcome, Refused> {
    ask_of_gateway(&call)?;
    let links = call.read(ConfigQuery::GatewayServices(call.rest_text().into()).into()).await;
    if links.is_ok_and(|links| links.content().json().is_ok_and(|json| &**json != "[]")) {
        return Err(Refused::internal("Quorate does not serve this summary; use /v1/catalog/gateway-services"));
    }
    Ok(answer(call, &ask_of_gateway, false).await)
}

fn ask_of_gateway(call: &Call) -> Result<Ask, Refused> {
    let options = call.options()?;
    Ok(ask(SummaryQuery::Links(call.named("Missing gateway name")?.into()), options, SummaryForm::List))
}

/// Empty without a mesh. With one that would be wrong, so it is refused.
pub(super) async fn topology(call: Call) -> Result<Outcome, Refused> {
    let query = ask_topology(&call)?.query;
    if !mesh::is_enabled(&call).await {
        return Ok(answer(call, &ask_topology, false).await);
    }
    // A missing permission is reported first.
    call.read(query).await?;
    Err(Refused::internal("Quorate does not serve the topology of services"))
}

fn ask_topology(call: &Call) -> Result<Ask, Refused> {
    let options = call.options()?;
    let service = call.named("Missing service name")?.into();
    if !call.parameters.has("kind") {
        return Err(Refused::bad_request("Missing service kind"));
    }
    match &*call.parameters.first("kind") {
        "" | "ingress-gateway" => Ok(ask(SummaryQuery::Links(service), options, SummaryForm::Topology)),
        kind => Err(Refused::bad_request(format!("Unsupported service kind {}", quote(kind)))),
    }
}

pub(super) fn ask_exported_services(call: &Call) -> Result<Ask, Refused> {
    let options = call.options()?;
    match narrowing::instances(call) {
        Instances::Own => Err(Refused::internal("must provide PeerName")),
        Instances::Unserved => Ok(ask_for_nothing(options, SummaryForm::List)),
    }
}

pub(super) fn ask_federation_state(call: &Call) -> Result<Ask, Refused> {
    let node = &call.server.node;
    let name = call.named("Missing datacenter name")?.to_lowercase();
    let form = if node.is_remote(&name) && node.lacks_datacenter(&name) {
        SummaryForm::NotFound
    } else {
        SummaryForm::FederationState
    };
    Ok(ask(SummaryQuery::Federation, call.options()?, form))
}

pub(super) fn ask_usage(call: &Call) -> Result<Ask, Refused> {
    Ok(ask(SummaryQuery::Usage, call.options()?, SummaryForm::Usage))
}
