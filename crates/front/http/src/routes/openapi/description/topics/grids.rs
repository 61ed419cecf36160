//! Grids.

use serde_json::Value;

use super::prelude::*;

const INTRODUCTION: &str = "
Watch [grids](../../operating/grid.md), and change their descriptors. These routes read and write the keys below
`quorate-grid/NAME/`, with the same permissions as `quorate grid`. If `http_config.block_endpoints` blocks any part
of `/v1/kv/quorate-grid/`, it blocks them too.

They handle up to 256 grids, each within these limits. Beyond that they answer 422; use the command instead.

| what | at most |
|---|---|
| hosts; places | 256 |
| systems in a schema; subsystems on a host | 1,024 |
| instances of all subsystems; hosts named in all places; troubles | 4,096 |
| the name of a host, a system, a place or an instance | 256 bytes |
| the paths that a schema's links refer to, counted each time | 4 MiB |
| all statuses together | 8 MiB, and 131,072 JSON values |
| builds that run side by side, for a change | 8 |";

const STATES: [&str; 6] = ["in place", "stalled", "stuck", "not in place", "stopped", "unknown"];
const STATE: &str = "`stalled` means too slow, and `stuck` that it needs an operator. `unknown` if it can't be read.";
const VERSION: &str = "The version of its descriptor; `null` without one.";

pub(super) fn topic() -> Topic {
    let by_name = |operation: Operation| operation.path("name", text(), "The grid's name.");
    let operations = [
        get("/v1/grids", "list_grids", "List grids").answers(list(summary()), "The grids."),
        by_name(get("/v1/grid/{name}", "read_grid", "Read a grid"))
            .answers(grid(), "The grid.")
            .fails(404, "There is no such grid."),
        by_name(put("/v1/grid/{name}", "write_grid_descriptor", "Change the descriptor of a grid"))
            .about(
                "Checks the descriptor in the body as `quorate grid apply` does, and writes it.
                It doesn't wait for the hosts.",
            )
            .needs("`key:write`; with `dry-run`, only `key:read`.")
            .body_as(BYTES, bytes())
            .answers(change(), "What changes.")
            .fails(400, "The descriptor is invalid, or doesn't fit the grid.")
            .fails(409, "Somebody else has changed the descriptor."),
    ];
    let operations = operations.map(|operation| operation.fails(422, "A limit is exceeded.")).into();
    Topic { name: "grids", title: "Grids", introduction: INTRODUCTION, operations }
}

fn summary() -> Value {
    object(
        "GridSummary",
        "A grid, summed up.",
        [
            field("Name", text(), "Its name."),
            field("Version", or_null(unsigned()), VERSION),
            field("Hosts", unsigned(), "How many hosts run."),
            field("State", one_of(&STATES), STATE),
            field("Problem", text(), "The first of its problems, or empty."),
            field(
                "Since",
                or_null(time()),
                "It has had its state at least since then; `null` if the hosts can't tell.",
            ),
        ],
    )
}

fn grid() -> Value {
    let ends = [field("From", text(), "The `Name` of the caller."), field("To", text(), "The `Name` of the callee.")];
    let edge = object("GridEdge", "A subsystem calls another.", ends);
    object(
        "Grid",
        "A grid with all its parts.",
        [
            field("Name", text(), "Its name."),
            field("Version", or_null(unsigned()), VERSION),
            field("State", one_of(&STATES), STATE),
            field("Problems", texts(), "What is wrong."),
            field("Notices", texts(), "A line for each subsystem that has set signals aside."),
            field("Descriptor", text(), "The descriptor as it was written; empty without one."),
            field("Index", unsigned(), "The `ModifyIndex` of the descriptor's key; 0 without one."),
            field("Hosts", list(host()), "Its hosts."),
            field("Subsystems", list(subsystem()), "One for each instance of a subsystem."),
            field(
                "Edges",
                list(edge),
                "Who calls whom. They form a tree, since signals pass through the surrounding subsystem.",
            ),
            field("Watermarks", list(watermark()), "The progress of event time."),
            field("Sources", list(source()), "How far its sources are behind."),
        ],
    )
}

fn host() -> Value {
    object(
        "GridHost",
        "A process of a grid.",
        [
            field("Name", text(), "Its name."),
            field("Node", text(), "Its address."),
            field("Build", text(), "The id of its build."),
            field("Version", or_null(unsigned()), "The version of the descriptor that it follows."),
            field("State", one_of(&["alive", "leaving", "missing"]), "`missing` if it has a place, but isn't running."),
        ],
    )
}

fn subsystem() -> Value {
    let trouble = object(
        "GridTrouble",
        "Something that holds a subsystem up.",
        [
            field("Kind", text(), "Its kind, such as `poison`, `journal` or `hung`."),
            field("Message", text(), "A sentence for people."),
            field("Signal", or_null(text()), "The signal that causes it."),
        ],
    );
    let stall =
        "`cause` if it isn't running, hangs, or has more than a second's work queued. `blocked` if that is true of a
        subsystem in it.";
    object(
        "GridSubsystem",
        "An instance of a subsystem. Counters are `null` if unknown, and instances on one host share theirs.",
        [
            field("Name", text(), "The instance, such as `/parser[1]`."),
            field("Path", text(), "Its subsystem."),
            field("Host", text(), "The host that runs it, or empty."),
            field("Place", text(), "Its host in the descriptor."),
            field("State", one_of(&["running", "stuck", "starting", "leaving", "missing"]), "Its state."),
            field("Trouble", or_null(trouble), "The worst that is reported about it."),
            field("Stall", one_of(&["cause", "blocked", "none"]), stall),
            field("Signals", or_null(unsigned()), "How many signals it has got."),
            field("PerSecond", or_null(number()), "How many it gets per second."),
            field("Queue", or_null(unsigned()), "How many wait."),
            field("TickSeconds", or_null(number()), "The mean time of a tick."),
            field("Errors", or_null(unsigned()), "How many errors it has reported."),
        ],
    )
}

fn watermark() -> Value {
    object(
        "GridWatermark",
        "The progress of a clock, a merge, a window, a join or timers. A field is `null` if it does not apply.",
        [
            field("Path", text(), "What it belongs to."),
            field("State", one_of(&["active", "idle", "ended"]), "`idle` if all its inputs are."),
            field(
                "Time",
                or_null(integer()),
                "Results are complete up to this event time, in milliseconds since 1970.",
            ),
            field("WaitsFor", or_null(unsigned()), "The slowest partition of a clock, or the slower side of a merge."),
            field("Open", or_null(unsigned()), "How many windows, timers or events it keeps."),
            field("Outliers", or_null(unsigned()), "How many events were too far ahead to move the clock."),
        ],
    )
}

fn source() -> Value {
    object(
        "GridSource",
        "What a source has not read yet. A field is `null` if it does not apply.",
        [
            field("Name", text(), "Its name."),
            field("LagBytes", or_null(unsigned()), "The unread bytes."),
            field("LagRecords", or_null(unsigned()), "The unread records."),
        ],
    )
}

fn change() -> Value {
    object(
        "GridChange",
        "What a new descriptor changes.",
        [
            field("Version", unsigned(), "Its version."),
            field("Written", boolean(), "False with `dry-run`."),
            field("Steps", texts(), "The steps, for people."),
        ],
    )
}
