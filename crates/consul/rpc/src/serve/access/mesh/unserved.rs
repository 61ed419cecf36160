//! Gateways, transparent proxies and peering, none of which Quorate has. As on the HTTP routes, what lists their parts
//! is empty, and the rest is refused.

use quorate_archive::structs::field;
use quorate_base::msgpack::Value;
use quorate_protocol::{Answered, FilterText, Query, Refusal, SummaryQuery};

use crate::fields::Fields;
use crate::serve::context::{Context, Outcome, Output};

pub(super) async fn gateway_intentions(context: &Context, arguments: &Value<'_>) -> Outcome {
    let [gateway] = field(field(arguments, "Match"), "Entries").items() else {
        return Err(Refusal::Other("exactly one gateway must be named".to_owned()));
    };
    let answered = links(context, field(gateway, "Name")).await?;
    context.encode(answered, |_| Ok(Fields::new().with("Intentions", Vec::<Fields>::new()))).await
}

/// Empty without a mesh. With one that would be wrong.
pub(super) async fn topology(context: &Context, arguments: &Value<'_>) -> Outcome {
    let answered = links(context, field(arguments, "ServiceName")).await?;
    match context.without_wait().ask(Query::ServiceRoots).await {
        Ok(_) => return Err(Refusal::Other("Quorate does not serve the topology of services".to_owned())),
        Err(refusal) if refusal.is_without_mesh() => {}
        Err(refusal) => return Err(refusal),
    }
    context
        .encode(answered, |_| Ok(Fields::new().with("ServiceTopology", Fields::new().with("MetricsProtocol", "tcp"))))
        .await
}

async fn links(context: &Context, service: &Value<'_>) -> Result<Answered, Refusal> {
    context.ask(Query::Summary(SummaryQuery::Links(service.text().into()))).await
}

/// No service has one.
pub(super) async fn virtual_ip(context: &Context, arguments: &Value<'_>) -> Outcome {
    links(&context.without_wait(), field(arguments, "ServiceName")).await.map(|_| Output::of(""))
}

pub(super) async fn exported_services(context: &Context, arguments: &Value<'_>) -> Outcome {
    let answered = context.ask(Query::nothing(FilterText::default())).await?;
    if field(arguments, "PeerName").bytes().is_empty() {
        return Err(Refusal::Other("must provide PeerName".to_owned()));
    }
    context.encode(answered, |_| Ok(Fields::new())).await
}

pub(super) async fn envoy(_: &Context, _: &Value<'_>) -> Outcome {
    Err(Refusal::Other("Quorate does not serve gateways or transparent proxies".to_owned()))
}

pub(super) async fn peering(_: &Context, _: &Value<'_>) -> Outcome {
    Err(Refusal::Other(
        "Quorate does not serve cluster peering: peering must be enabled to use this endpoint".to_owned(),
    ))
}
