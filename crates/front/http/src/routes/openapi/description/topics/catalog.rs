//! The catalog.

use quorate_api::gateway::{GatewayService, ManualIps, ManualIpsSet};
use quorate_api::{CatalogService, Deregistration, Node, NodeServiceList, NodeServices, Registration};

use super::prelude::*;

const INTRODUCTION: &str = r#"
The catalog lists the nodes of a datacenter, and the instances of services on them. Its lists ignore health: to find
instances that you can use, [ask for the healthy ones](health.md#find-the-instances-of-a-service).

Write to it only for nodes without an agent, such as a managed database. An agent removes the entries of its node
that it doesn't know within two minutes, so [register those with the agent](services.md).

## Maintenance from any agent

To put a different node into maintenance, [register](#register-an-entry) a critical check with the reserved id
`_operator_maintenance`. For one instance, use `_operator_maintenance:SERVICE_ID`. The node's agent leaves those
checks alone. Deregister the check to end it.

- The instances leave DNS and `?passing`. Sessions and their locks stay, unless a session names this check. So
  maintenance doesn't make a leader step down.
- It outlasts a restart of the agent. It ends when the instance is deregistered or the node leaves the cluster,
  which a client agent does by default when it is stopped.
- The node's agent doesn't know about it. `/v1/agent/health` doesn't show it, and `quorate maint` neither lists nor
  ends it."#;

pub(super) const SEES_INSTANCES: &str = "`service:read` and `node:read`. What the token may not read is left out.";

pub(super) fn topic() -> Topic {
    let operations = [services(), nodes(), writes()].into_iter().flatten().collect();
    Topic { name: "catalog", title: "Catalog", introduction: INTRODUCTION, operations }
}

fn services() -> Vec<Operation> {
    let instances = |operation: Operation| {
        operation
            .needs(SEES_INSTANCES)
            .path("service", text(), "The service's name.")
            .answers(list(answer::<CatalogService>()), "The instances; an empty list if there is none.")
    };
    vec![
        get("/v1/catalog/services", "list_services", "List services")
            .answers(map(texts()), "The name of each service, with the tags of all its instances."),
        instances(get("/v1/catalog/service/{service}", "list_instances", "List the instances of a service")),
        instances(get("/v1/catalog/connect/{service}", "list_mesh_instances", "List the mesh instances of a service"))
            .about("Lists what accepts mutual TLS for the service: its proxies, its native instances, and its terminating gateways."),
        get("/v1/catalog/gateway-services/{gateway}", "list_gateway_services", "List the services of a gateway")
            .about("Lists what the entry of an ingress or a terminating gateway names, with its wildcard expanded.")
            .needs("`service:read` on the gateway. Services that the token may not read are left out.")
            .path("gateway", text(), "The gateway's name.")
            .answers(list(answer::<GatewayService>()), "The services, by name and port."),
        put("/v1/internal/service-virtual-ip", "assign_virtual_ips", "Give a service more virtual IPs")
            .about(
                "[Transparent proxies](../../operating/transparent-proxies.md) take these addresses for the service too.
                Any other service loses them.",
            )
            .needs("`mesh:write`.")
            .body(request::<ManualIps>())
            .answers(answer::<ManualIpsSet>(), "Whether the service was found, and who has lost an address.")
            .fails(400, "An address is invalid.")
            .fails(500, "The servers lack `connect.enabled`."),
    ]
}

fn nodes() -> Vec<Operation> {
    let of_node = |operation: Operation| operation.needs(SEES_INSTANCES).path("node", text(), "The node's name or id.");
    vec![
        get("/v1/catalog/nodes", "list_nodes", "List nodes").answers(list(answer::<Node>()), "The nodes."),
        of_node(get("/v1/catalog/node/{node}", "read_node", "Read a node")).answers(
            or_null(answer::<NodeServices>()),
            "The node with its instances; `null` if there is no such node.",
        ),
        of_node(get("/v1/catalog/node-services/{node}", "list_node_services", "List the instances on a node"))
            .answers(answer::<NodeServiceList>(), "The node with its instances."),
        get("/v1/catalog/datacenters", "list_datacenters", "List datacenters")
            .answers(texts(), "The agent's own datacenter, then the others by distance."),
    ]
}

fn writes() -> Vec<Operation> {
    vec![
        put("/v1/catalog/register", "register_in_catalog", "Register an entry")
            .about(
                "Creates or replaces the node, the instance and the checks in the body.
                The node's other entries stay.",
            )
            .needs(
                "`node:write` to change the node or its own checks,
                and `service:write` for an instance or its checks.",
            )
            .body(request::<Registration>())
            .answers(always_true(), "It is in the catalog.")
            .fails(500, "The entry is invalid, such as a node without an address, or a check of an unknown instance."),
        put("/v1/catalog/deregister", "deregister_from_catalog", "Deregister an entry")
            .needs("`node:write`. For an instance or its check, `service:write` is enough.")
            .body(request::<Deregistration>())
            .answers(always_true(), "It is gone.")
            .fails(
                500,
                "`Node` is empty. With ACLs, also if the instance or check is unknown and the token
                can't write the node.",
            ),
    ]
}
