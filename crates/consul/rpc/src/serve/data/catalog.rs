//! Queries about nodes and services.

use std::ops::Range;
use std::sync::Arc;

use quorate_archive::structs::field;
use quorate_base::msgpack::Value;
use quorate_mesh::remote::Release;
use quorate_protocol::{Answer, Answered, Ask, Body, NodeMeta, NodeServices, Query, Refusal, Tags, Waiting, calls};
use quorate_state::{Service, is_virtual_ip_tag};

use super::arguments::{filter, node_meta, required, tags};
use super::results::{self, list};
use crate::fields::Fields;
use crate::serve::context::{Context, Outcome, Output};
use crate::serve::entries;

/// These agents take a virtual IP for a difference from their own copy, and would register a proxy again at every sync.
const BEFORE_VIRTUAL_IPS: Range<Release> = [1, 0, 0]..[1, 11, 0];

pub(super) async fn datacenters(context: &Context, _: &Value<'_>) -> Outcome {
    datacenter_names(context).await.map(Output::of)
}

/// This datacenter, then the others by distance.
pub(super) async fn datacenter_names(context: &Context) -> Result<Vec<Box<str>>, Refusal> {
    context.send(calls::datacenters()).await
}

pub(super) async fn nodes(context: &Context, arguments: &Value<'_>) -> Outcome {
    results::ask(context, Query::Nodes { meta: node_meta(arguments)?, filter: filter(arguments) }).await
}

pub(super) async fn services(context: &Context, arguments: &Value<'_>) -> Outcome {
    results::ask(context, Query::Services { meta: node_meta(arguments)?, filter: filter(arguments) }).await
}

pub(super) async fn service_names(context: &Context, arguments: &Value<'_>) -> Outcome {
    let answered = context.ask(Query::Services { meta: NodeMeta::default(), filter: filter(arguments) }).await?;
    let result = |answer: &Answer| {
        let services = answer.services()?;
        Ok(Fields::new().with("Services", Vec::from_iter(services.keys().map(|name| Fields::new().with("Name", name)))))
    };
    context.encode(answered, result).await
}

pub(super) async fn instances(context: &Context, arguments: &Value<'_>) -> Outcome {
    results::encode(context, ask_with_defaults(context, arguments, instances_query(arguments)?).await?).await
}

fn instances_query(arguments: &Value<'_>) -> Result<Query, Refusal> {
    let tags = tags(arguments)?;
    let meta = node_meta(arguments)?;
    let filter = filter(arguments);
    let service = required(arguments, "ServiceName", "service name");
    let address = field(arguments, "ServiceAddress").text();
    if field(arguments, "Connect").is_true() {
        return Ok(Query::MeshInstances { service: service?, tags, meta, filter });
    }
    if address.is_empty() {
        return Ok(Query::Instances { service: service?, tags, meta, filter });
    }
    // Only reverse lookups in DNS ask by address.
    let address = address.parse().ok().filter(|_| tags == Tags::default() && meta.is_empty() && filter.is_empty());
    let invalid =
        || Refusal::Rejected("ServiceAddress must be an IP address, and can't be combined with filters".to_owned());
    address.map(Query::InstancesAt).ok_or_else(invalid)
}

pub(super) async fn node_services(context: &Context, arguments: &Value<'_>) -> Outcome {
    services_of_node(context, arguments, |found| {
        let by_id = found.services.iter().fold(Fields::new(), |all, it| all.with(&it.id, entries::service(it)));
        Fields::new().with("Services", by_id)
    })
    .await
}

pub(super) async fn node_service_list(context: &Context, arguments: &Value<'_>) -> Outcome {
    services_of_node(context, arguments, |found| match found.has_services && found.services.is_empty() {
        // Clients see the difference between a node without services and one whose services were all left out.
        true => Fields::new().with("Services", Vec::<Fields>::new()),
        false => Fields::new().with("Services", list(&found.services, |it| entries::service(it))),
    })
    .await
}

async fn services_of_node(context: &Context, arguments: &Value<'_>, services: fn(&NodeServices) -> Fields) -> Outcome {
    let query = Query::NodeServices { node: required(arguments, "Node", "node")?, filter: filter(arguments) };
    let datacenter = context.datacenter().to_owned();
    let answered = ask_with_defaults(context, arguments, query).await?;
    let has_virtual_ip = |service: &Arc<Service>| service.tagged_addresses.keys().any(|tag| is_virtual_ip_tag(tag));
    let hides_virtual_ips = answered.content().node_services()?.iter().flat_map(|it| &it.services).any(has_virtual_ip)
        && BEFORE_VIRTUAL_IPS.contains(&context.release());
    let result = move |answer: &Answer| {
        let found = answer.node_services()?.as_ref().map(|found| {
            let fields = if hides_virtual_ips { services(&without_virtual_ips(found)) } else { services(found) };
            fields.with("Node", entries::node(&found.node, &datacenter))
        });
        Ok(Fields::new().with("NodeServices", found))
    };
    context.encode(answered, result).await
}

fn without_virtual_ips(found: &NodeServices) -> NodeServices {
    let mut found = found.clone();
    for service in &mut found.services {
        Arc::make_mut(service).tagged_addresses.retain(|tag, _| !is_virtual_ip_tag(tag));
    }
    found
}

/// Asks for instances, and merges the central defaults into proxies if the call wants that.
pub(super) async fn ask_with_defaults(
    context: &Context,
    arguments: &Value<'_>,
    query: Query,
) -> Result<Answered, Refusal> {
    if !field(arguments, "MergeCentralConfig").is_true() {
        return context.ask_near(query).await;
    }
    let ask = Ask { query, consistency: context.consistency(), wait: context.wait(), near: context.near() };
    let sender = context.clone();
    let send = move |ask| -> Waiting {
        let context = sender.clone();
        Box::pin(async move { context.serve(Body::Ask(ask)).await })
    };
    context.node().ask_with_defaults(ask, Box::new(send)).await.reply().await?.into_answered()
}
