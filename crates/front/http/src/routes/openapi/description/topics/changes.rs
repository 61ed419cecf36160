//! The stream of changes.

use quorate_api::changes::EVENT_STREAM;

use super::prelude::*;

const INTRODUCTION: &str = "
Follow key prefixes and services over one connection, as server-sent events. The stream has a snapshot once, and
then only what was written or deleted. [Streaming changes](../../operating/changes.md) defines the events, and how
to resume.";

pub(super) fn topic() -> Topic {
    let follow = get("/v1/changes", "follow_changes", "Follow keys and services")
        .about("Name at least one prefix or service, and at most 1,024.")
        .needs("`key:read`, or `service:read` and `node:read`. What the token may not read is left out.")
        .request_header("Last-Event-ID", "Like `index`, and takes precedence over it.")
        .answers_as(200, EVENT_STREAM, events(), "The events.")
        .header(INDEX, "The index of the first event.")
        .fails(501, "A server is too old to stream changes. Use blocking queries.")
        .fails(503, "The agent is stopping.");
    Topic { name: "changes", title: "Change stream", introduction: INTRODUCTION, operations: vec![follow] }
}

/// OpenAPI 3.1 doesn't say whether the schema of a stream is that of its text or of each event, and tools differ.
fn events() -> serde_json::Value {
    let event = object(
        "ChangeEvent",
        "A server-sent event.",
        [
            field("event", one_of(&["snapshot", "change", "progress", "reset", "end"]), "Its kind."),
            field("data", text(), "One line of JSON."),
            optional("id", text(), "Where to resume after it."),
        ],
    );
    either([text(), event])
}
