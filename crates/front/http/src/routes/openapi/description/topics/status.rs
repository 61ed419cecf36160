//! Who leads, and whether a server is ready.

use super::prelude::*;

const INTRODUCTION: &str = "
Find the leader, and probe servers from a load balancer or an orchestrator. The probes say what the server knows at
the moment, and never wait.";

pub(super) fn topic() -> Topic {
    let operations = vec![
        get("/v1/status/leader", "read_leader", "Find the leader")
            .answers(text(), "The leader's address for other servers; empty if there is no leader."),
        get("/v1/status/peers", "list_peers", "List the servers").answers(texts(), "Their addresses."),
        get("/v1/status/raft-health", "check_readiness", "Probe whether this server is ready")
            .about("A ready server is in contact with a leader, makes progress, and votes if it is meant to.")
            .answers_as(200, TEXT, text(), "It is ready.")
            .fails(500, "It is not, or it is a client agent. The text says why."),
        get("/v1/status/leader-check", "check_leadership", "Probe whether this server leads")
            .with(leading)
            .fails(404, "It does not lead."),
        get("/v1/status/leader-check/{status}", "check_leadership_with_status", "Probe that with a status of your own")
            .path("status", between(400, 599), "The status for a server that does not lead, from 400 to 599.")
            .with(leading),
    ];
    Topic { name: "status", title: "Status", introduction: INTRODUCTION, operations }
}

fn leading(operation: Operation) -> Operation {
    operation.answers_as(200, TEXT, text(), "It leads, and a majority is behind it.")
}
