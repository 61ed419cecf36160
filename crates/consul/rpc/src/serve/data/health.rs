//! Queries about checks and healthy instances.

use quorate_archive::structs::field;
use quorate_base::msgpack::Value;
use quorate_protocol::{HealthQuery, Query, Wanted};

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
    let query = Box::new(HealthQuery {
        service: required(arguments, "ServiceName", "service name")?,
        tags: tags(arguments)?,
        only_passing: false,
        is_imported: names_peer(arguments) || field(arguments, "Ingress").is_true(),
        meta: node_meta(arguments)?,
        filter: filter(arguments),
    });
    let query = if field(arguments, "Connect").is_true() { Query::MeshHealth(query) } else { Query::Health(query) };
    results::encode(context, ask_with_defaults(context, arguments, query).await?).await
}
