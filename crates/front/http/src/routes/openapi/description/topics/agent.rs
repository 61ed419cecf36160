//! The agent itself.

use quorate_api::acl::AgentToken;
use quorate_api::{AgentSelf, AgentVersion, Member};
use serde_json::{Value, json};

use super::prelude::*;
use crate::routes::agent_metrics::Summary;

const INTRODUCTION: &str = "
Look at the agent that you ask, and control it. Permissions for `agent` go by the name of its node. Its services and
checks have [a page of their own](services.md).";

/// The streams of the log and of metrics name no media type, which HTTP takes to mean this one.
const STREAM: &str = BYTES;

pub(super) fn topic() -> Topic {
    let operations = [inspection(), streams(), membership(), control()].into_iter().flatten().collect();
    Topic { name: "agent", title: "The agent", introduction: INTRODUCTION, operations }
}

fn inspection() -> Vec<Operation> {
    vec![
        get("/v1/agent/self", "read_agent", "Describe the agent").answers(agent(), "The agent."),
        get("/v1/agent/envoys", "list_envoys", "List the agent's Envoys")
            .about("Leaves out those of services that you may not read.")
            .answers(list(envoy()), "The [Envoys](../../operating/envoy.md) that are connected, the oldest first, and then those whose token was revoked."),
        get("/v1/agent/version", "read_version", "Read the version").answers(answer::<AgentVersion>(), "The version."),
        get("/v1/agent/host", "read_host", "Describe the machine").answers(host(), "What Linux reports."),
        get("/v1/agent/metrics", "read_metrics", "Read metrics")
            .about("[Metrics](../metrics.md) lists them. Prometheus gets totals since the start.")
            .answers(answer::<Summary>(), "The metrics.")
            .answers_as(200, TEXT, text(), ""),
        get("/v1/openapi.json", "read_openapi", "Get the OpenAPI document")
            .answers(json!({"type": "object"}), "The description of this agent's API, in OpenAPI 3.1."),
    ]
}

fn agent() -> Value {
    let ports =
        [field("Plaintext", integer(), "`ports.grpc`, or -1."), field("TLS", integer(), "`ports.grpc_tls`, or -1.")];
    let xds = object(
        "XdsSupport",
        "Where Envoy gets its configuration.",
        [
            field(
                "SupportedProxies",
                map(texts()),
                "Under `envoy`, the newest and the oldest release that are tested.",
            ),
            field("Port", integer(), "The first of the two ports that is open."),
            field("Ports", object("XdsPorts", "The ports of gRPC.", ports), "Both ports."),
        ],
    );
    extended(answer::<AgentSelf>(), [optional("xDS", xds, "Present if a port or a socket for gRPC is open.")])
}

fn envoy() -> Value {
    object(
        "Envoy",
        "An Envoy that is connected to the agent.",
        [
            field("ProxyID", text(), "The id of its registration."),
            field("Service", text(), "The service behind it; empty until it is registered."),
            field("Version", text(), "Its release."),
            field("Current", boolean(), "Whether it has answered everything that there is for it."),
            field("Rejections", texts(), "What it has rejected, and why."),
            field("Problems", texts(), "What it can't be given, and why."),
        ],
    )
}

fn streams() -> Vec<Operation> {
    vec![
        get("/v1/agent/metrics/stream", "stream_metrics", "Follow metrics").answers_as(
            200,
            STREAM,
            bytes(),
            "The JSON of `/v1/agent/metrics`, again every ten seconds, without end.",
        ),
        get("/v1/agent/monitor", "stream_log", "Follow the log")
            .about("A reader that is too slow misses lines, and a warning in the stream says how many.")
            .answers_as(200, STREAM, bytes(), "The lines from now on, without end."),
    ]
}

fn membership() -> Vec<Operation> {
    vec![
        get("/v1/agent/members", "list_members", "List the members")
            .about("This is the agent's own view of gossip, so two agents may briefly disagree.")
            .answers(
                or_null(list(answer::<Member>())),
                "The members. With `wan`, `null` if the agent is not in that pool.",
            )
            .fails(500, "`segment` names a segment."),
        put("/v1/agent/join/{address}", "join", "Join a cluster")
            .path("address", text(), "Any member, as `HOST` or `HOST:PORT`. The port is that of gossip.")
            .answers_empty(200, "The agent has joined.")
            .fails(500, "The member can't be reached, or refuses."),
        put("/v1/agent/leave", "leave", "Leave the cluster and stop")
            .answers_empty(200, "The others know that the agent has left. Its process then ends."),
        put("/v1/agent/force-leave/{node}", "force_leave", "Remove a failed member")
            .about("Marks it as having left, which takes its node out of the catalog. If it is running, it comes back.")
            .path("node", text(), "The member's name.")
            .answers_empty(200, "It is marked.")
            .fails(500, "There is no such member."),
    ]
}

fn control() -> Vec<Operation> {
    let purposes = one_of(&Vec::from_iter(quorate_node::AgentToken::ALL.map(|purpose| purpose.word())));
    vec![
        put("/v1/agent/reload", "reload", "Reload the configuration")
            .answers_as(
                200,
                TEXT,
                text(),
                "It was reloaded. The text, if there is any, names changes that need a restart.",
            )
            .fails(500, "The configuration has these errors, and nothing has changed."),
        put("/v1/agent/token/{purpose}", "set_agent_token", "Set one of the agent's tokens")
            .about("It is saved and survives a restart, unless `acl.enable_token_persistence` is false.")
            .path("purpose", purposes, "[What the agent uses it for](../../operating/acl.md).")
            .body(request::<AgentToken>())
            .answers_empty(200, "The agent uses it.")
            .fails(404, "The purpose is unknown."),
    ]
}

fn host() -> Value {
    let facts = || map(either([text(), number(), texts()]));
    object(
        "Host",
        "The machine that an agent runs on. Sizes are in bytes.",
        [
            field("Host", facts(), "The system: `hostname`, `uptime`, `platform`, `kernelVersion` and more."),
            field("CPU", list(facts()), "Each processor: `modelName`, `mhz`, `flags` and more."),
            field("Memory", map(number()), "The memory: `total`, `available`, `used`, `usedPercent` and more."),
            field(
                "Disk",
                or_null(facts()),
                "The disk of the data directory: `path`, `total`, `free`, `used` and more.",
            ),
            field("CollectionTime", unsigned(), "When this was read, in nanoseconds since 1970."),
            field("Errors", or_null(texts()), "What could not be read."),
        ],
    )
}
