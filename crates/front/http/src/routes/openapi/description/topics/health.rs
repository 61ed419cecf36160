//! Health.

use quorate_api::{HealthCheck, HealthEntry};

use super::catalog::SEES_INSTANCES;
use super::prelude::*;

const INTRODUCTION: &str = "
Find the healthy instances of a service, and read the results of checks. A check is `passing`, `warning` or
`critical`. The checks of a node count for all its instances. Every node with an agent has the check `serfHealth`,
which turns critical when the agent stops answering.";

pub(super) fn topic() -> Topic {
    let operations = vec![
        get("/v1/health/service/{service}", "find_instances", "Find the instances of a service")
            .about(
                "This is the route for service discovery. Connect to `Service.Port` at `Service.Address`, or at
                `Node.Address` if that is empty. [DNS](../dns.md) gives the same without a client library.",
            )
            .with(instances),
        get("/v1/health/connect/{service}", "find_mesh_instances", "Find the mesh instances of a service")
            .about("Finds what accepts mutual TLS for the service: its proxies, its native instances, and its terminating gateways.")
            .with(instances),
        get("/v1/health/ingress/{service}", "find_ingress_gateways", "Find the ingress gateways of a service")
            .about("Finds the [gateways](../../operating/gateways.md) that lead to the service from outside the mesh.")
            .with(instances),
        get("/v1/health/checks/{service}", "list_service_checks", "List the checks of a service")
            .about("The checks of the instances' nodes are not included.")
            .path("service", text(), "The service's name.")
            .with(checks),
        get("/v1/health/node/{node}", "list_node_checks", "List the checks on a node")
            .about("The checks of its instances are included.")
            .path("node", text(), "The node's name or id.")
            .with(checks),
        get("/v1/health/state/{status}", "list_checks", "List checks by status")
            .path("status", one_of(&["any", "passing", "warning", "critical"]), "The status.")
            .with(checks),
    ];
    Topic { name: "health", title: "Health", introduction: INTRODUCTION, operations }
}

fn instances(operation: Operation) -> Operation {
    operation
        .needs(SEES_INSTANCES)
        .path("service", text(), "The service's name.")
        .answers(list(answer::<HealthEntry>()), "The instances; an empty list if there is none.")
}

fn checks(operation: Operation) -> Operation {
    operation.needs(SEES_INSTANCES).answers(list(answer::<HealthCheck>()), "The checks.")
}
