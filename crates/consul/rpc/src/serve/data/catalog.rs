//! Queries about nodes and services.

use std::ops::Range;
use std::sync::Arc;

use quorate_mesh::remote::Release;
use quorate_protocol::{
    Answer, Answered, Ask, Body, FilterText, NodeMeta, NodeServices, Query, Refusal, TAGS_MAX, Tags, Waiting, calls,
};
use quorate_state::{Service, is_virtual_ip_tag};

use super::results::{self, list};
use crate::fields::Fields;
use crate::serve::arguments::{arguments, refuse_many, required};
use crate::serve::context::{Context, Outcome, Output};
use crate::serve::entries;

/// These agents take a virtual IP for a difference from their own copy, and would register a proxy again at every sync.
const BEFORE_VIRTUAL_IPS: Range<Release> = [1, 0, 0]..[1, 11, 0];

arguments! {
    /// Which instances of a service are wanted.
    pub(super) open struct Lookup {
        service: Box<str> = "ServiceName",
        has_tags: bool = "TagFilter",
        tag: String = "ServiceTag",
        tags: Vec<String> = "ServiceTags",
        meta: NodeMeta = "NodeMetaFilters",
        filter: FilterText = "Filter",
        is_mesh: bool = "Connect",
        wants_defaults: bool = "MergeCentralConfig",
    }
}

impl Lookup {
    /// The tags count only with `TagFilter`: DNS sends an empty one without it. The older field has precedence.
    pub(super) fn tags(&self) -> Result<Tags, Refusal> {
        let tags = match (self.has_tags, &*self.tag) {
            (false, _) => &[],
            (true, "") => &self.tags[..],
            (true, _) => std::slice::from_ref(&self.tag),
        };
        refuse_many("tags", tags.len(), TAGS_MAX)?;
        Ok(Tags::new(tags.iter().map(String::as_str)))
    }
}

pub(super) async fn datacenters(context: &Context) -> Outcome {
    datacenter_names(context).await.map(Output::of)
}

/// This datacenter, then the others by distance.
pub(super) async fn datacenter_names(context: &Context) -> Result<Vec<Box<str>>, Refusal> {
    context.send(calls::datacenters()).await
}

pub(super) async fn nodes(context: &Context, meta: NodeMeta, filter: FilterText) -> Outcome {
    results::ask(context, Query::Nodes { meta, filter }).await
}

pub(super) async fn services(context: &Context, meta: NodeMeta, filter: FilterText) -> Outcome {
    results::ask(context, Query::Services { meta, filter }).await
}

pub(super) async fn service_names(context: &Context, filter: FilterText) -> Outcome {
    let answered = context.ask(Query::Services { meta: NodeMeta::default(), filter }).await?;
    let result = |answer: &Answer| {
        let services = answer.services()?;
        Ok(Fields::new().with("Services", Vec::from_iter(services.keys().map(|name| Fields::new().with("Name", name)))))
    };
    context.encode(answered, result).await
}

pub(super) async fn instances(context: &Context, lookup: Lookup, address: String) -> Outcome {
    let wants_defaults = lookup.wants_defaults;
    results::encode(context, ask_with_defaults(context, instances_query(lookup, address)?, wants_defaults).await?).await
}

fn instances_query(lookup: Lookup, address: String) -> Result<Query, Refusal> {
    let tags = lookup.tags()?;
    let Lookup { service, meta, filter, is_mesh, .. } = lookup;
    let service = required(service, "service name");
    if is_mesh {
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

pub(super) async fn node_services(context: &Context, node: Box<str>, filter: FilterText) -> Outcome {
    services_of_node(context, node, filter, false, |found| {
        let by_id = found.services.iter().fold(Fields::new(), |all, it| all.with(&it.id, entries::service(it)));
        Fields::new().with("Services", by_id)
    })
    .await
}

pub(super) async fn node_service_list(
    context: &Context,
    node: Box<str>,
    filter: FilterText,
    wants_defaults: bool,
) -> Outcome {
    services_of_node(context, node, filter, wants_defaults, |found| {
        match found.has_services && found.services.is_empty() {
            // Clients see the difference between a node without services and one whose services were all left out.
            true => Fields::new().with("Services", Vec::<Fields>::new()),
            false => Fields::new().with("Services", list(&found.services, |it| entries::service(it))),
        }
    })
    .await
}

async fn services_of_node(
    context: &Context,
    node: Box<str>,
    filter: FilterText,
    wants_defaults: bool,
    services: fn(&NodeServices) -> Fields,
) -> Outcome {
    let query = Query::NodeServices { node: required(node, "node")?, filter };
    let datacenter = context.datacenter().to_owned();
    let answered = ask_with_defaults(context, query, wants_defaults).await?;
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
    query: Query,
    wants_defaults: bool,
) -> Result<Answered, Refusal> {
    if !wants_defaults {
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
