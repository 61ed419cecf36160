//! Answers about the whole catalog, from which agents make the pages of the web UI.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_protocol::{
    Answer, Answered, ConfigQuery, FilterText, Indexed, Query, Refusal, Summary, SummaryQuery, Tally, instances_on,
};
use quorate_state::{INGRESS_GATEWAY, TERMINATING_GATEWAY};
use serde_json::Value as Json;

use super::results::{self, list};
use crate::fields::Fields;
use crate::serve::context::{Context, Outcome};

pub(super) async fn nodes(context: &Context, filter: FilterText) -> Outcome {
    results::ask(context, Query::Summary(SummaryQuery::Nodes(filter))).await
}

pub(super) async fn node(context: &Context, node: Box<str>, peer: &[u8]) -> Outcome {
    // There are no peered clusters, so their lists are empty.
    let query =
        if peer.is_empty() { Query::Summary(SummaryQuery::Node(node)) } else { Query::nothing(FilterText::default()) };
    results::ask(context, query).await
}

/// The instances of all services, or of all of one kind.
pub(super) async fn instances(
    context: &Context,
    kind: String,
    has_kind: bool,
    peer: &[u8],
    filter: FilterText,
) -> Outcome {
    let datacenter = context.datacenter().to_owned();
    if !peer.is_empty() {
        return results::ask(context, Query::nothing(filter)).await;
    }
    let Answered { answer: all, freshness, .. } =
        context.ask(Query::Summary(SummaryQuery::Nodes(FilterText::default()))).await?;
    let select = move || {
        let Answer::Summary(Summary::Nodes(nodes)) = &all.answer else { return Err(Refusal::wrong_reply()) };
        let mut instances = instances_on(nodes, &filter, &datacenter)?;
        instances.retain(|it| !has_kind || it.service.kind == kind);
        Ok(Indexed::new(all.index, Answer::Health(instances)).filtered(all.is_filtered))
    };
    let selected = context.node().workers().run(select).await??.counted(context.node().workers().account());
    let links = links_of_gateways(context, &selected.answer).await?;
    let datacenter = context.datacenter().to_owned();
    let result = move |answer: &Answer| Ok(results::usual(answer, &datacenter)?.with("Gateways", links));
    context.encode(Answered::new(Arc::new(selected), freshness), result).await
}

/// The links to services of the gateways among some instances.
async fn links_of_gateways(context: &Context, instances: &Answer) -> Result<Vec<Json>, Refusal> {
    let Answer::Health(instances) = instances else { return Err(Refusal::wrong_reply()) };
    let gateways = instances.iter().filter(|it| [INGRESS_GATEWAY, TERMINATING_GATEWAY].contains(&&*it.service.kind));
    let names = BTreeSet::from_iter(gateways.map(|it| it.service.name.clone()));
    let mut links = Vec::new();
    for name in names {
        let answered = context.without_wait().ask(ConfigQuery::GatewayServices(name).into()).await?;
        links.extend(quorate_json::from_str::<Vec<Json>>(answered.content().json()?).unwrap_or_default());
    }
    Ok(links)
}

pub(super) async fn overview(context: &Context) -> Outcome {
    let answered = context.without_wait().ask(Query::Summary(SummaryQuery::Overview)).await?;
    let result = |answer: &Answer| {
        let Answer::Summary(Summary::Overview(overview)) = answer else { return Err(Refusal::wrong_reply()) };
        Ok(Fields::new()
            .with("Nodes", (overview.nodes.total() > 0).then(|| vec![tally("", overview.nodes)]))
            .and(&by_name("Services", &overview.services))
            .and(&by_name("Checks", &overview.checks)))
    };
    context.encode(answered, result).await
}

fn by_name(kind: &str, tallies: &BTreeMap<String, Tally>) -> Fields {
    Fields::new().with(kind, list(&Vec::from_iter(tallies), |(name, it)| tally(name, **it)))
}

fn tally(name: &str, tally: Tally) -> Fields {
    Fields::new()
        .with("Name", name)
        .with("Total", tally.total())
        .with("Passing", tally.passing)
        .with("Warning", tally.warning)
        .with("Critical", tally.critical)
}
