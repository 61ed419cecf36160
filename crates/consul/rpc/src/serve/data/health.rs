//! Queries about checks and healthy instances.

use quorate_archive::structs::field;
use quorate_base::msgpack::Value;
use quorate_protocol::{FilterText, HealthQuery, Query, Refusal, Wanted};
use quorate_state::Reach;

use super::arguments::{filter, names_peer, node_meta, required, tags};
use super::catalog::ask_with_defaults;
use super::results;
use crate::serve::context::{Context, Outcome};

pub(super) async fn node_checks(context: &Context, arguments: &Value<'_>) -> Outcome {
    let node = field(arguments, "Node").text().into();
    results::ask(context, Query::NodeChecks { node, filter: filter(arguments) }).await
}

pub(super) async fn service_checks(context: &Context, arguments: &Value<'_>) -> Outcome {
    let service = field(arguments, "ServiceName").text().into();
    let meta = node_meta(arguments)?;
    results::ask(context, Query::ServiceChecks { service, meta, filter: filter(arguments) }).await
}

pub(super) async fn checks_in(context: &Context, arguments: &Value<'_>) -> Outcome {
    let status = Wanted::from_word(&field(arguments, "State").text());
    let meta = node_meta(arguments)?;
    results::ask(context, Query::ChecksIn { status, meta, filter: filter(arguments) }).await
}

/// The agent leaves out failing instances itself, and only it looks at `ServiceKind`.
pub(super) async fn instances(context: &Context, arguments: &Value<'_>) -> Outcome {
    let query = HealthQuery {
        service: required(arguments, "ServiceName", "service name")?,
        tags: tags(arguments)?,
        only_passing: false,
        is_imported: names_peer(arguments),
        meta: node_meta(arguments)?,
        filter: filter(arguments),
    };
    let reach = match ["Connect", "Ingress"].map(|name| field(arguments, name).is_true()) {
        [true, _] => Reach::Mesh,
        [_, true] => Reach::Ingress,
        _ => Reach::Direct,
    };
    results::encode(context, ask_with_defaults(context, arguments, Query::health(reach, query)).await?).await
}

/// The instances of a service's gateways of one kind.
pub(super) async fn gateways(context: &Context, arguments: &Value<'_>) -> Outcome {
    let kind = field(arguments, "ServiceKind").text();
    let reach = [Reach::Mesh, Reach::Ingress].into_iter().find(|reach| reach.gateway_kind() == Some(&*kind));
    let reach = reach.ok_or_else(|| Refusal::Rejected(format!("{kind:?} is no kind of gateway with services")))?;
    let service = required(arguments, "ServiceName", "gateway name")?;
    let filter = FilterText::new(format!("Service.Kind == {kind:?}").as_bytes());
    results::ask(context, Query::health(reach, HealthQuery { service, filter, ..HealthQuery::default() })).await
}
