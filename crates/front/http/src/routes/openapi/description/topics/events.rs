//! User events.

use quorate_api::UserEvent;

use super::prelude::*;

const INTRODUCTION: &str = "
An event is a short message that gossip carries to all agents of a datacenter. It is not stored, and may be lost or
arrive out of order. [Watches](../../operating/watches.md) can run a command for it. For anything that must not be
missed, write a key.";

pub(super) fn topic() -> Topic {
    let operations = vec![
        put("/v1/event/fire/{name}", "fire_event", "Fire an event")
            .about("The body is its payload. Name, filters and payload may take about 500 bytes together.")
            .path("name", text(), "The event's name.")
            .body_as(BYTES, bytes())
            .or_no_body()
            .answers(answer::<UserEvent>(), "The event is on its way.")
            .fails(500, "The event is too large, or a filter is invalid."),
        get("/v1/event/list", "list_events", "List recent events")
            .about("Each agent has its own list. Its index is a hash, so wait until it differs, not until it grows.")
            .answers(list(answer::<UserEvent>()), "The last 256 events that this agent got, oldest first."),
    ];
    Topic { name: "events", title: "Events", introduction: INTRODUCTION, operations }
}
