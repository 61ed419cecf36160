//! `/v1/explain/dns/`: reads the instances with the caller's token, and has this agent's zone judge them.

use quorate_dns::{Excluded, Explanation, Visibility, Zone};
use quorate_node::AgentToken;
use quorate_protocol::{HealthQuery, Query, Refusal};
use serde_json::{Value, json};

use crate::call::Call;
use crate::reply::{Outcome, Refused};

pub(super) async fn explain(call: Call) -> Result<Outcome, Refused> {
    let service = call.named("Missing service name")?;
    let (tags, meta, filter) = Default::default();
    let query =
        HealthQuery { service: service.as_str().into(), tags, only_passing: false, is_imported: false, meta, filter };
    let answered = call.read(Query::Health(query.into())).await?;
    let instances = answered.content().health()?.to_vec();
    let zone =
        Zone::new(call.server.in_force().terms.dns.clone()).map_err(|error| Refused::internal(error.to_string()))?;
    let datacenter = call.remote_datacenter().unwrap_or_else(|| call.server.node.datacenter().into());
    let visibility = visibility(&call).await?;
    call.json_offloaded(answered.freshness, move || {
        render(&zone.explain(&service, &datacenter, instances, &visibility))
    })
    .await
}

async fn visibility(call: &Call) -> Result<Visibility, Refusal> {
    if !call.server.settings.serves_dns {
        return Ok(Visibility::Off);
    }
    match call.permissions_at_servers(&call.server.node.acl().tokens().for_use(AgentToken::Dns)).await {
        Err(Refusal::Denied(_)) => Ok(Visibility::TokenRefused),
        permissions => permissions.map(Visibility::Permitted),
    }
}

fn render(Explanation { name, notes, included, excluded }: &Explanation) -> Value {
    let instance = |it: &Excluded| json!({ "Node": it.node, "ServiceID": it.service_id, "Reasons": it.reasons });
    let excluded = Value::from_iter(excluded.iter().map(instance));
    json!({ "Name": name, "Notes": notes, "Included": included, "Excluded": excluded })
}
