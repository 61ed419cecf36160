//! Answers about the whole catalog. Where Consul has no call for one, the catalog is fetched and evaluated here.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_archive::structs::field;
use quorate_base::msgpack::Value;
use quorate_protocol::{
    Answer, Answered, Ask, Caller, Evaluator, FilterText, Overview, Permissions, Query, Refusal, ServiceSummary, Site,
    Summary, SummaryQuery, Tally,
};
use quorate_state::{Check, Node, Record, Service, State};

use super::entries::{instance, list, node_entries};
use super::health::not_served;
use super::operator;
use super::read::{Read, derived};
use crate::call::Call;
use crate::error::Error;
use crate::fields::Fields;

pub(super) async fn summary(call: &Call, query: &SummaryQuery, ask: &Ask) -> Result<Answered, Error> {
    let read = match query {
        SummaryQuery::Nodes(filter) => nodes("Internal.NodeDump").filter(filter),
        SummaryQuery::Node(node) => nodes("Internal.NodeInfo").with("Node", &**node),
        SummaryQuery::Services(filter) => {
            let of_all = Query::Summary(SummaryQuery::Services(FilterText::default()));
            let services = evaluate(call, of_all, all_instances().filter(filter), ask).await?;
            return with_gateways(call, &services, ask).await;
        }
        SummaryQuery::Overview => match overview().ask(call, ask).await {
            Err(error) if error.is_unknown_method() => return count(call, ask).await,
            answered => return answered,
        },
        SummaryQuery::Usage => return count(call, ask).await,
        SummaryQuery::Links(service) => {
            Read::new("Catalog.GatewayServices", |result| nothing(list(result, "Services").len()))
                .with("ServiceName", &**service)
        }
        SummaryQuery::Federation => Read::new("FederationState.List", |result| {
            nothing(list(result, "States").map(|state| list(state, "MeshGateways").len()).sum())
        }),
    };
    read.ask(call, ask).await
}

/// Asks for the links of each gateway among the services.
async fn with_gateways(call: &Call, services: &Answered, ask: &Ask) -> Result<Answered, Error> {
    let Answer::Summary(Summary::Services(rows)) = &services.answer.answer else {
        return Err(Refusal::wrong_reply().into());
    };
    let mut links = BTreeMap::new();
    for gateway in rows.iter().filter(|row| row.is_linking()) {
        let arguments = Fields::new().with("ServiceName", &*gateway.name);
        let returned = call.query("Catalog.GatewayServices", arguments, ask.consistency, None).await?;
        let names = |result: &Value<'_>| {
            Ok(Vec::from_iter(list(result, "Services").map(|it| field(field(it, "Service"), "Name").text())))
        };
        links.insert(&*gateway.name, call.decode(returned, names).await?);
    }
    let rows = ServiceSummary::with_gateways(rows.clone(), |gateway| links.get(gateway).cloned().unwrap_or_default());
    Ok(derived(services, Answer::Summary(Summary::Services(rows))))
}

/// The names of services, if the servers may ignore the filter.
pub(super) async fn filtered_services(call: &Call, ask: &Ask) -> Result<Answered, Error> {
    evaluate(call, ask.query.clone(), all_instances(), ask).await
}

fn nodes(method: &'static str) -> Read {
    Read::new(method, |result| Ok(Answer::Summary(Summary::Nodes(list(result, "Dump").map(node_entries).collect()))))
}

fn all_instances() -> Read {
    Read::new("Internal.ServiceDump", |result| Ok(Answer::Health(list(result, "Nodes").map(instance).collect())))
}

/// The empty answer about gateways, if that is the truth.
fn nothing(gateways: usize) -> Result<Answer, Error> {
    if gateways == 0 { Ok(Answer::Summary(Summary::Nothing)) } else { Err(not_served()) }
}

fn overview() -> Read {
    Read::new("Internal.CatalogOverview", |result| {
        let by_name = |name| list(result, name).map(|it| (field(it, "Name").text(), tally(it))).collect();
        let nodes = list(result, "Nodes").next().map(tally).unwrap_or_default();
        let overview = Overview { nodes, services: by_name("Services"), checks: by_name("Checks") };
        Ok(Answer::Summary(Summary::Overview(Box::new(overview))))
    })
}

fn tally(value: &Value<'_>) -> Tally {
    let [passing, warning, critical] =
        ["Passing", "Warning", "Critical"].map(|it| field(value, it).unsigned() as usize);
    Tally { passing, warning, critical }
}

/// Counts the entries that the caller may read. Only operators may ask, which the first call makes sure of.
async fn count(call: &Call, ask: &Ask) -> Result<Answered, Error> {
    operator::autopilot().send(call, ask.consistency, None).await?;
    evaluate(call, ask.query.clone(), nodes("Internal.NodeDump"), ask).await
}

/// Answers a query on the entries that a call returns. The servers have already applied the caller's ACLs.
async fn evaluate(call: &Call, query: Query, entries: Read, ask: &Ask) -> Result<Answered, Error> {
    let compiled = call.host().offload(move || Evaluator::new(query)).await.ok_or_else(Refusal::stopping)?;
    let evaluator = compiled.map_err(|error| Refusal::Filter(error.to_string()))?;
    let entries = entries.ask(call, ask).await?;
    let datacenter = call.datacenter().to_owned();
    let evaluated = call.host().offload(move || {
        let site = Site { datacenter: &datacenter, cluster: None, allows_by_default: false };
        let found = evaluator.evaluate(&state_of(&entries.answer.answer), site, &Permissions::all(Caller::anonymous()));
        found.map(|found| derived(&entries, found.answer)).map_err(|error| Refusal::TooCostly(error.to_string()))
    });
    Ok(evaluated.await.ok_or_else(Refusal::stopping)??)
}

fn state_of(entries: &Answer) -> State {
    let mut builder = State::from_records();
    let mut add = |node: Option<&Arc<Node>>, services: &[Arc<Service>], checks: &[Arc<Check>]| {
        node.into_iter().for_each(|it| builder.push(Record::Node(it.clone())));
        services.iter().for_each(|it| builder.push(Record::Service(it.clone())));
        checks.iter().for_each(|it| builder.push(Record::Check(it.clone())));
    };
    if let Answer::Health(instances) = entries {
        instances.iter().for_each(|it| add(Some(&it.node), std::slice::from_ref(&it.service), &it.checks));
    } else if let Answer::Summary(Summary::Nodes(nodes)) = entries {
        nodes.iter().for_each(|it| add(it.node.as_ref(), &it.services, &it.checks));
    }
    builder.finish()
}
