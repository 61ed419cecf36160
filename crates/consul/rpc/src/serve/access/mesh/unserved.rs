//! Peering, and the pages of Consul's web UI about the mesh. As on the HTTP routes, what is known to be empty is answered,
//! and the rest is refused.

use quorate_protocol::{Answered, ConfigQuery, FilterText, Query, Refusal, SummaryQuery};

use super::intentions::Match;
use crate::fields::Fields;
use crate::serve::context::{Context, Outcome};

pub(super) async fn gateway_intentions(context: &Context, wanted: Match<'_>) -> Outcome {
    let [gateway] = &wanted.services[..] else {
        return Err(Refusal::Rejected("exactly one gateway must be named".to_owned()));
    };
    let answered = without_services(context, gateway.name.clone()).await?;
    context.encode(answered, |_| Ok(Fields::new().with("Intentions", Vec::<Fields>::new()))).await
}

pub(super) async fn gateway_instances(context: &Context, gateway: String) -> Outcome {
    let answered = without_services(context, gateway).await?;
    context.encode(answered, |_| Ok(Fields::new())).await
}

/// Refuses if a gateway has services.
async fn without_services(context: &Context, gateway: String) -> Result<Answered, Refusal> {
    let answered = context.ask(ConfigQuery::GatewayServices(gateway).into()).await?;
    if &**answered.content().json()? != "[]" {
        return Err(Refusal::Rejected(
            "Quorate does not serve this summary; use /v1/catalog/gateway-services".to_owned(),
        ));
    }
    Ok(answered)
}

/// Empty without a mesh. With one that would be wrong.
pub(super) async fn topology(context: &Context, service: Box<str>) -> Outcome {
    let answered = context.ask(Query::Summary(SummaryQuery::Links(service))).await?;
    match context.without_wait().ask(Query::ServiceRoots).await {
        Ok(_) => return Err(Refusal::Rejected("Quorate does not serve the topology of services".to_owned())),
        Err(Refusal::ConnectDisabled) => {}
        Err(refusal) => return Err(refusal),
    }
    context
        .encode(answered, |_| Ok(Fields::new().with("ServiceTopology", Fields::new().with("MetricsProtocol", "tcp"))))
        .await
}

pub(super) async fn exported_services(context: &Context, peer: &[u8]) -> Outcome {
    let answered = context.ask(Query::nothing(FilterText::default())).await?;
    if peer.is_empty() {
        return Err(Refusal::Rejected("must provide PeerName".to_owned()));
    }
    context.encode(answered, |_| Ok(Fields::new())).await
}

/// Mesh gateways and transparent proxies wait for this, even where peering is off.
pub(super) async fn shared_with_peers(context: &Context) -> Outcome {
    context.encode(context.ask(Query::nothing(FilterText::default())).await?, |_| Ok(Fields::new())).await
}
