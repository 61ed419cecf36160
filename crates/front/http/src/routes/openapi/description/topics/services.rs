//! The services and checks of the agent that is asked.

use quorate_api::{AgentCheck, AgentCheckDefinition, AgentService, AgentServiceHealth, CheckUpdate, ServiceDefinition};
use serde_json::Value;

use super::prelude::*;
use crate::routes::agent_checks::CheckNote;

const INTRODUCTION: &str = "
Register the instances of a service, and their health checks, with the agent on their host. The agent stores them,
runs the checks, and keeps the [catalog](catalog.md) up to date, usually within milliseconds. These routes concern
only the agent that you ask, and work without a leader. [Services and health checks](../../operating/checks.md)
explains each kind of check.";

const OF_CHECK: &str = "`service:write` for the check of an instance, and `node:write` for one of the node.";
const NOT_STORED: &str = "The agent can't write to its disk.";

pub(super) fn topic() -> Topic {
    let operations = [instances(), checks(), reports(), maintenance(), health()].into_iter().flatten().collect();
    Topic { name: "services", title: "Registering services and checks", introduction: INTRODUCTION, operations }
}

fn instance(operation: Operation) -> Operation {
    operation.path("id", text(), "The instance's id, which is not always the service's name.")
}

fn check(operation: Operation) -> Operation {
    operation.needs(OF_CHECK).path("id", text(), "The check's id.")
}

fn deregistering(operation: Operation) -> Operation {
    operation
        .answers_empty(200, "It is gone.")
        .fails(404, "The id is unknown, and either ACLs are on or `must-exist` was given.")
}

fn instances() -> Vec<Operation> {
    vec![
        put("/v1/agent/service/register", "register_service", "Register an instance")
            .about(
                "This replaces an instance with the same `ID`.
                The agent keeps the request's token to write the catalog.",
            )
            .body(request::<ServiceDefinition>())
            .answers_empty(200, "It is registered, and on the agent's disk.")
            .fails(500, "Script checks are off, or no port is left for the sidecar.")
            .fails(500, NOT_STORED),
        put("/v1/agent/service/deregister/{id}", "deregister_service", "Deregister an instance")
            .about("Its checks and its sidecar go with it.")
            .with(instance)
            .with(deregistering),
        get("/v1/agent/services", "list_agent_services", "List the agent's instances")
            .answers(map(answer::<AgentService>()), "The instances by id."),
        get("/v1/agent/service/{id}", "read_agent_service", "Read an instance")
            .with(instance)
            .answers(answer::<AgentService>(), "The instance.")
            .header("X-Consul-ContentHash", "Its `ContentHash`.")
            .fails(404, "The id is unknown."),
    ]
}

fn checks() -> Vec<Operation> {
    vec![
        put("/v1/agent/check/register", "register_check", "Register a check")
            .about("This replaces a check with the same `ID`.")
            .needs(OF_CHECK)
            .body(request::<AgentCheckDefinition>())
            .answers_empty(200, "It is registered, and on the agent's disk.")
            .fails(404, "`ServiceID` is unknown.")
            .fails(500, "Script checks are off.")
            .fails(500, NOT_STORED),
        put("/v1/agent/check/deregister/{id}", "deregister_check", "Deregister a check")
            .with(check)
            .with(deregistering),
        get("/v1/agent/checks", "list_agent_checks", "List the agent's checks")
            .needs("`service:read` for the checks of instances, and `node:read` for the node's. Others are left out.")
            .answers(map(answer::<AgentCheck>()), "The checks by id."),
    ]
}

fn reports() -> Vec<Operation> {
    let report = |operation: Operation| {
        operation
            .with(check)
            .answers_empty(200, "The check has this status, and its `TTL` starts again.")
            .fails(404, "The check is unknown. Register it again.")
            .fails(500, "The check has no `TTL`.")
    };
    let with_note = |operation| report(operation).body(request::<CheckNote>()).or_no_body();
    vec![
        report(put("/v1/agent/check/update/{id}", "update_check", "Report the status of a TTL check"))
            .body(request::<CheckUpdate>()),
        with_note(put("/v1/agent/check/pass/{id}", "pass_check", "Report a TTL check as passing")),
        with_note(put("/v1/agent/check/warn/{id}", "warn_check", "Report a TTL check as warning")),
        with_note(put("/v1/agent/check/fail/{id}", "fail_check", "Report a TTL check as critical")),
    ]
}

fn maintenance() -> Vec<Operation> {
    let switch = |operation: Operation| operation.answers_empty(200, "It has begun or ended.");
    vec![
        put("/v1/agent/service/maintenance/{id}", "set_service_maintenance", "Put an instance into maintenance")
            .about("Adds a critical check, which takes the instance out of DNS and `?passing`. It survives restarts.")
            .with(instance)
            .with(switch)
            .fails(404, "The id is unknown."),
        put("/v1/agent/maintenance", "set_node_maintenance", "Put the node into maintenance")
            .about(
                "Adds a critical check to the agent's node, which takes all its instances out of DNS and `?passing`. For
                a different node, [use the catalog](catalog.md#maintenance-from-any-agent).",
            )
            .with(switch),
    ]
}

fn health() -> Vec<Operation> {
    let by_id = get("/v1/agent/health/service/id/{id}", "read_instance_health", "Check the health of an instance")
        .about("For load balancers: the status code is the worst status of the instance's checks and the node's.")
        .with(instance);
    let by_name = get("/v1/agent/health/service/name/{service}", "read_local_health", "Check the health of a service")
        .about("The status code is that of the worst instance of this service on this agent.")
        .path("service", text(), "The service's name.");
    vec![verdicts(by_id, &answer::<AgentServiceHealth>()), verdicts(by_name, &list(answer::<AgentServiceHealth>()))]
}

fn verdicts(mut operation: Operation, schema: &Value) -> Operation {
    for (status, meaning) in
        [(200, "Passing."), (404, "Unknown."), (429, "Warning."), (503, "Critical, or in maintenance.")]
    {
        operation = operation.answers_as(status, JSON, schema.clone(), meaning).answers_as(status, TEXT, text(), "");
    }
    operation
}
