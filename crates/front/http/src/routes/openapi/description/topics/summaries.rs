//! The summaries that web UIs show.

use quorate_api::ui::{
    CatalogOverview, FederationState, FederationStateAnswer, GatewayLinks, NodeInfo, ServiceSummary, Topology,
};

use super::catalog::SEES_INSTANCES;
use super::prelude::*;

const INTRODUCTION: &str = "
Summaries of the catalog, for dashboards and the web UI. While there is no leader, those of nodes and services fall
back to a stale answer.";

pub(super) fn topic() -> Topic {
    let operations = [
        get("/v1/internal/ui/services", "summarize_services", "Sum up all services")
            .needs(SEES_INSTANCES)
            .answers(list(answer::<ServiceSummary<GatewayLinks>>()), "The services."),
        get("/v1/internal/ui/nodes", "summarize_nodes", "List nodes with everything on them")
            .needs(SEES_INSTANCES)
            .answers(list(answer::<NodeInfo>()), "The nodes."),
        get("/v1/internal/ui/node/{node}", "summarize_node", "Read a node with everything on it")
            .needs(SEES_INSTANCES)
            .path("node", text(), "The node's name.")
            .answers(answer::<NodeInfo>(), "The node.")
            .answers_empty(404, "There is no such node."),
        get("/v1/internal/ui/catalog-overview", "summarize_catalog", "Count by status")
            .answers(answer::<CatalogOverview>(), "How many nodes, instances and checks have each status."),
        get("/v1/internal/ui/service-topology/{service}", "read_topology", "Read the topology of a service")
            .path("service", text(), "The service's name.")
            .answers(answer::<Topology>(), "An empty topology.")
            .fails(500, "The servers have `connect.enabled`, so an empty one would be wrong."),
        get("/v1/internal/federation-states", "list_federation_states", "List the datacenters that answer")
            .answers(list(answer::<FederationState>()), "The datacenters."),
        get("/v1/internal/federation-state/{datacenter}", "read_federation_state", "Check that a datacenter answers")
            .path("datacenter", text(), "The datacenter's name.")
            .answers(answer::<FederationStateAnswer>(), "It answers.")
            .answers_empty(404, "It is unknown, or can't be reached."),
    ];
    let operations = operations.into();
    Topic { name: "summaries", title: "Summaries", introduction: INTRODUCTION, operations }
}
