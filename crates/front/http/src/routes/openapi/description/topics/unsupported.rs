//! The routes that only refuse, or only answer with nothing.

use super::prelude::*;

const INTRODUCTION: &str = "
These routes exist only so that Consul's clients get the answer that they expect. Quorate has no cluster peering, no
federation through mesh gateways, and no ACL system from before Consul 1.4. It doesn't serve the pages of Consul's web UI
about gateways. The empty lists have an index, and support blocking queries.";

pub(super) fn topic() -> Topic {
    let operations =
        [empty(), refused(), legacy_acls()].into_iter().flatten().map(with_name).map(Operation::stub).collect();
    Topic { name: "unsupported", title: "Unsupported routes", introduction: INTRODUCTION, operations }
}

fn with_name(operation: Operation) -> Operation {
    if operation.path.ends_with("{name}") { operation.path("name", text(), "Any name.") } else { operation }
}

fn empty() -> Vec<Operation> {
    let lists = [
        get("/v1/exported-services", "list_exported_services", "List exported services"),
        get("/v1/imported-services", "list_imported_services", "List imported services"),
        get("/v1/internal/ui/gateway-intentions/{name}", "list_gateway_intentions", "List the intentions of a gateway")
            .fails(500, "The gateway has services."),
        get(
            "/v1/internal/ui/gateway-services-nodes/{name}",
            "list_gateway_instances",
            "List the instances behind a gateway",
        )
        .fails(500, "The gateway has services."),
        get("/v1/internal/ui/exported-services", "list_services_for_peer", "List the services for a peer")
            .fails(500, "`peer` is missing."),
    ];
    let gateways = get("/v1/internal/federation-states/mesh-gateways", "list_mesh_gateways", "List mesh gateways");
    let lists = lists.into_iter().map(|operation| operation.answers(empty_list(), "`[]`."));
    lists.chain([gateways.answers(empty_object(), "`{}`.")]).collect()
}

fn refused() -> Vec<Operation> {
    let mut operations = Vec::from_iter(
        [
            get("/v1/peerings", "list_peerings", "List peerings"),
            get("/v1/peering/{name}", "read_peering", "Read a peering"),
            delete("/v1/peering/{name}", "delete_peering", "Delete a peering"),
            post("/v1/peering/token", "create_peering_token", "Create a token for a peering"),
            post("/v1/peering/establish", "establish_peering", "Establish a peering"),
        ]
        .map(|operation| operation.fails(500, "Not served.")),
    );
    operations
        .push(get("/v1/internal/ui/metrics-proxy/{name}", "proxy_metrics", "Proxy metrics").fails(404, "Not served."));
    operations
}

fn legacy_acls() -> Vec<Operation> {
    let operations = [
        put("/v1/acl/create", "legacy_create_token", "Create a legacy token"),
        put("/v1/acl/update", "legacy_update_token", "Update a legacy token"),
        put("/v1/acl/clone/{name}", "legacy_clone_token", "Clone a legacy token"),
        put("/v1/acl/destroy/{name}", "legacy_delete_token", "Delete a legacy token"),
        get("/v1/acl/info/{name}", "legacy_read_token", "Read a legacy token"),
        get("/v1/acl/list", "legacy_list_tokens", "List legacy tokens"),
        post("/v1/acl/rules/translate", "legacy_translate_rules", "Translate legacy rules"),
        get("/v1/acl/rules/translate/{name}", "legacy_translate_token", "Translate the rules of a legacy token"),
    ];
    operations.map(|operation| operation.fails(410, "Removed.")).into()
}
