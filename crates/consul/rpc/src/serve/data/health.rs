//! Queries about checks and healthy instances.

use quorate_protocol::{FilterText, HealthQuery, NodeMeta, Query, Refusal, Wanted};
use quorate_state::Reach;

use super::catalog::{Lookup, ask_with_defaults};
use super::results;
use crate::serve::arguments::required;
use crate::serve::context::{Context, Outcome};

pub(super) async fn node_checks(context: &Context, node: Box<str>, filter: FilterText) -> Outcome {
    results::ask(context, Query::NodeChecks { node, filter }).await
}

pub(super) async fn service_checks(
    context: &Context,
    service: Box<str>,
    meta: NodeMeta,
    filter: FilterText,
) -> Outcome {
    results::ask(context, Query::ServiceChecks { service, meta, filter }).await
}

pub(super) async fn checks_in(context: &Context, state: String, meta: NodeMeta, filter: FilterText) -> Outcome {
    results::ask(context, Query::ChecksIn { status: Wanted::from_word(&state), meta, filter }).await
}

/// The agent leaves out failing instances itself, and only it looks at `ServiceKind`.
pub(super) async fn instances(context: &Context, lookup: Lookup, is_ingress: bool, peer: &[u8]) -> Outcome {
    let tags = lookup.tags()?;
    let Lookup { service, meta, filter, is_mesh, wants_defaults, .. } = lookup;
    let service = required(service, "service name")?;
    let query = HealthQuery { service, tags, only_passing: false, is_imported: !peer.is_empty(), meta, filter };
    let reach = match (is_mesh, is_ingress) {
        (true, _) => Reach::Mesh,
        (_, true) => Reach::Ingress,
        _ => Reach::Direct,
    };
    results::encode(context, ask_with_defaults(context, Query::health(reach, query), wants_defaults).await?).await
}

/// The instances of a service's gateways of one kind.
pub(super) async fn gateways(context: &Context, service: Box<str>, kind: String) -> Outcome {
    let reach = [Reach::Mesh, Reach::Ingress].into_iter().find(|reach| reach.gateway_kind() == Some(&*kind));
    let reach = reach.ok_or_else(|| Refusal::Rejected(format!("{kind:?} is no kind of gateway with services")))?;
    let service = required(service, "gateway name")?;
    let filter = FilterText::new(format!("Service.Kind == {kind:?}").as_bytes());
    results::ask(context, Query::health(reach, HealthQuery { service, filter, ..HealthQuery::default() })).await
}
