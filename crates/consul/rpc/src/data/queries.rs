//! Which call answers which query.

use std::time::Duration;

use quorate_protocol::{Answered, Ask, Query, Refusal, Reply};
use quorate_state::Reach;
use tokio::time::{Instant, sleep_until};

use super::{catalog, coordinates, health, keys, node_watch, operator, prepared, releases, sessions, summaries};
use crate::call::Call;
use crate::error::Error;

/// A wait that brings nothing new takes at least this long. Consul answers some queries immediately whatever their
/// index, such as those for a mesh service that the caller may not read. They would be repeated without a pause.
const WAIT_MIN: Duration = Duration::from_secs(1);

/// Answers a query that is not about ACLs, config entries or the CA.
pub(crate) async fn ask(call: &Call, ask: &Ask) -> Result<Reply, Error> {
    let started = Instant::now();
    let answered = answer(call, ask).await?;
    if let Some(wait) = ask.wait.filter(|wait| answered.answer.index <= wait.seen) {
        sleep_until(started + WAIT_MIN.min(wait.at_most)).await;
    }
    Ok(Reply::Answered(answered))
}

/// Queries that take several steps are boxed, so that the others wait in less memory.
async fn answer(call: &Call, ask: &Ask) -> Result<Answered, Error> {
    let read = match &ask.query {
        Query::Key(key) => keys::get(key),
        Query::Keys(prefix) => keys::under(prefix),
        Query::KeyNames { prefix, separator } => keys::names(prefix, separator),
        Query::Nodes { meta, filter } => catalog::nodes().node_meta(meta).filter(filter),
        Query::Services { meta, filter } if filter.is_empty() || releases::filters_services(call) => {
            catalog::services().node_meta(meta).filter(filter)
        }
        Query::Services { .. } => return Box::pin(summaries::filtered_services(call, ask)).await,
        Query::Instances { service, tags, meta, filter } => {
            catalog::instances(Reach::Direct, service, tags).node_meta(meta).filter(filter)
        }
        Query::MeshInstances { service, tags, meta, filter } => {
            catalog::instances(Reach::Mesh, service, tags).node_meta(meta).filter(filter)
        }
        Query::NodeServices { node, filter } if !releases::reports_removed_nodes(call) => {
            return Box::pin(node_watch::services(call, node, filter, ask)).await;
        }
        Query::NodeServices { node, filter } => catalog::node_services(node, filter),
        Query::NodesAt(address) => catalog::nodes_at(*address),
        Query::InstancesAt(address) => catalog::instances_at(*address),
        Query::NodeChecks { node, filter } => health::node_checks(node).filter(filter),
        Query::ServiceChecks { service, meta, filter } => {
            health::service_checks(service).node_meta(meta).filter(filter)
        }
        Query::ChecksIn { status, meta, filter } => health::checks_in(*status).node_meta(meta).filter(filter),
        Query::Health(query) => health::instances(Reach::Direct, query)?,
        Query::MeshHealth(query) => health::instances(Reach::Mesh, query)?,
        Query::IngressHealth(query) => health::instances(Reach::Ingress, query)?,
        Query::Summary(query) => return Box::pin(summaries::summary(call, query, ask)).await,
        Query::NodeEntries(node) => node_watch::entries(node),
        Query::NodeChange(node) => return Box::pin(node_watch::change(call, node, ask)).await,
        Query::Session(id) => sessions::get(*id),
        Query::NodeSessions(node) => sessions::on_node(node),
        Query::Sessions => sessions::all(),
        Query::Coordinates(segment) => coordinates::all(segment.clone()),
        Query::NodeCoordinate { node, segment } => coordinates::of_node(node, segment.clone()),
        Query::Autopilot => operator::autopilot(),
        Query::AllPrepared => prepared::all(),
        Query::Prepared(id) => return Box::pin(prepared::get(call, *id, ask)).await,
        Query::Changes(_) => return Err(Refusal::no_change_feed().into()),
        Query::Acl(_) | Query::Config(_) | Query::ServiceRoots => return Err(Refusal::wrong_reply().into()),
    };
    read.ask(call, ask).await
}
