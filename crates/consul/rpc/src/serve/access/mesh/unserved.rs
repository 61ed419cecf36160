//! Peering, and the pages of Consul's web UI about the mesh. As on the HTTP routes, what is known to be empty is answered,
//! and the rest is refused.

use quorate_archive::structs::field;
use quorate_base::msgpack::Value;
use quorate_protocol::{Answered, ConfigQuery, FilterText, Query, Refusal, SummaryQuery};

use crate::fields::Fields;
use crate::serve::context::{Context, Outcome};

pub(super) async fn gateway_intentions(context: &Context, arguments: &Value<'_>) -> Outcome {
    let [gateway] = field(field(arguments, "Match"), "Entries").items() else {
        return Err(Refusal::Rejected("exactly one gateway must be named".to_owned()));
    };
    let answered = without_services(context, field(gateway, "Name")).await?;
    context.encode(answered, |_| Ok(Fields::new().with("Intentions", Vec::<Fields>::new()))).await
}

pub(super) async fn gateway_instances(context: &Context, arguments: &Value<'_>) -> Outcome {
    let answered = without_services(context, field(arguments, "ServiceName")).await?;
    context.encode(answered, |_| Ok(Fields::new())).await
}

/// Refuses if a gateway has services.
async fn without_services(context: &Context, gateway: &Value<'_>) -> Result<Answered, Refusal> {
    let answered = context.ask(ConfigQuery::GatewayServices(gateway.text()).into()).await?;
    if &**answered.content().json()? != "[]" {
        return Err(Refusal::Rejected(
            "Quorate does not serve this summary; use /v1/catalog/gateway-services".to_owned(),
        ));
    }
    Ok(answered)
}

/// Empty without a mesh. With one that would be wrong.
pub(super) async fn topology(context: &Context, arguments: &Value<'_>) -> Outcome {
    let answered = links(context, field(arguments, "ServiceName")).await?;
    match context.without_wait().ask(Query::ServiceRoots).await {
        Ok(_) => return Err(Refusal::Rejected("Quorate does not serve the topology of services".to_owned())),
        Err(Refusal::ConnectDisabled) => {}
        Err(refusal) => return Err(refusal),
    }
    context
        .encode(answered, |_| Ok(Fields::new().with("ServiceTopology", Fields::new().with("MetricsProtocol", "tcp"))))
        .await
}

async fn links(context: &Context, service: &Value<'_>) -> Result<Answered, Refusal> {
    context.ask(Query::Summary(SummaryQuery::Links(service.text().into()))).await
}

pub(super) async fn exported_services(context: &Context, arguments: &Value<'_>) -> Outcome {
    let answered = context.ask(Query::nothing(FilterText::default())).await?;
    if field(arguments, "PeerName").bytes().is_empty() {
        return Err(Refusal::Rejected("must provide PeerName".to_owned()));
    }
    context.encode(answered, |_| Ok(Fields::new())).await
}

/// Mesh gateways and transparent proxies wait for this, even where peering is off.
pub(super) async fn shared_with_peers(context: &Context, _: &Value<'_>) -> Outcome {
    context.encode(context.ask(Query::nothing(FilterText::default())).await?, |_| Ok(Fields::new())).await
}
