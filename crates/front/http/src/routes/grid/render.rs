//! Grids as the API shows them.

use std::collections::BTreeSet;

use quorate_grid_model::deployment::{Phase, Stall, Status, Subsystem, TroubleKind, subsystem_of};
use quorate_grid_model::picture::{Lag, Watermark};
use serde_json::{Value, json};

use super::store::Grid;
use crate::date;
use crate::encode::text_of;

/// A row has this much of its problem, which may quote a whole key.
const PROBLEM_BYTES_MAX: usize = 4 << 10;

/// A row of the list.
pub(super) fn summary(name: &str, grid: &Grid) -> Value {
    let (state, problems) = condition(grid, &grid.overview.subsystems(grid.schema.as_ref()));
    // Whether a grid is too slow follows from figures, and the hosts can't know whether the store has their schema.
    let since_ms = grid.overview.steady_since_ms.filter(|_| state != "stalled" && grid.schema.is_some());
    json!({
        "Name": name,
        "Version": grid.overview.current_descriptor().map(|it| it.version),
        "Hosts": grid.overview.hosts.len(),
        "Since": since_ms.map(date::json_text),
        "State": state,
        "Problem": problems.first().map_or("", |problem| &problem[..problem.floor_char_boundary(PROBLEM_BYTES_MAX)]),
    })
}

/// The row of a grid that can't be read.
pub(super) fn unknown(name: &str, problem: &str) -> Value {
    json!({ "Name": name, "Version": null, "Hosts": 0, "Since": null, "State": "unknown", "Problem": problem })
}

pub(super) fn detail(name: &str, grid: &Grid) -> Value {
    let hosts = &grid.overview.hosts;
    let subsystems = grid.overview.subsystems(grid.schema.as_ref());
    let (state, problems) = condition(grid, &subsystems);
    let places = BTreeSet::from_iter(subsystems.iter().filter_map(|it| it.place.as_deref()));
    let missing = places.into_iter().filter(|place| hosts.iter().all(|host| host.name != *place));
    let edges = subsystems.iter().filter_map(|it| Some(json!({ "From": it.caller.as_ref()?, "To": it.name })));
    json!({
        "Name": name,
        "Version": grid.overview.current_descriptor().map(|it| it.version),
        "State": state,
        "Problems": problems,
        "Notices": grid.overview.notices(),
        "Descriptor": grid.written.as_ref().map(|entry| text_of(&entry.value)).unwrap_or_default(),
        "Index": grid.overview.index,
        "Hosts": Value::from_iter(hosts.iter().map(host).chain(missing.map(missing_host))),
        "Subsystems": Value::from_iter(subsystems.iter().map(subsystem)),
        "Edges": Value::from_iter(edges),
        "Watermarks": Value::from_iter(grid.overview.gauges.watermarks.iter().map(watermark)),
        "Sources": Value::from_iter(grid.overview.gauges.sources.iter().map(source)),
    })
}

/// The state of a grid, and its problems.
fn condition(grid: &Grid, subsystems: &[Subsystem]) -> (&'static str, Vec<String>) {
    let pending = grid.overview.pending(grid.schema.as_ref());
    let slow = subsystems.iter().filter(|it| it.stall == Some(Stall::Cause) && it.phase == Some(Phase::Running));
    let slow = slow.filter(|it| !it.trouble.as_ref().is_some_and(|it| it.is_stuck || it.kind == TroubleKind::Hung));
    let slow = Vec::from_iter(slow.map(|it| format!("subsystem {} can't keep up with its signals", it.name)));
    let state = match (pending.is_empty(), slow.is_empty()) {
        _ if grid.overview.hosts.is_empty() => "stopped",
        _ if grid.overview.is_stuck() => "stuck",
        (false, _) => "not in place",
        (true, false) => "stalled",
        (true, true) => "in place",
    };
    (state, [pending, slow].concat())
}

fn host(host: &Status) -> Value {
    let build = host.build.to_string();
    let state = if host.is_leaving { "leaving" } else { "alive" };
    json!({ "Name": host.name, "Node": host.node, "Build": build, "Version": host.version, "State": state })
}

fn missing_host(name: &str) -> Value {
    json!({ "Name": name, "Node": "", "Build": "", "Version": null, "State": "missing" })
}

fn watermark((path, it): (&String, &Watermark)) -> Value {
    json!({
        "Path": path,
        "State": it.word(),
        "Time": it.time,
        "WaitsFor": it.waits_for,
        "Open": it.open,
        "Outliers": it.outliers,
    })
}

fn source((name, lag): (&String, &Lag)) -> Value {
    json!({ "Name": name, "LagBytes": lag.bytes, "LagRecords": lag.records })
}

fn subsystem(it: &Subsystem) -> Value {
    let stall = match it.stall {
        Some(Stall::Cause) => "cause",
        Some(Stall::Blocked) => "blocked",
        None => "none",
    };
    let is_stuck = it.trouble.as_ref().is_some_and(|it| it.is_stuck);
    let trouble = it.trouble.as_ref().map(|it| json!({ "Kind": it.kind, "Message": it.message, "Signal": it.signal }));
    json!({
        "Name": it.name,
        "Path": subsystem_of(&it.name),
        "Host": it.host.as_deref().unwrap_or_default(),
        "Place": it.place.as_deref().unwrap_or_default(),
        "State": if is_stuck { "stuck" } else { it.phase.map_or("missing", Phase::word) },
        "Trouble": trouble,
        "Stall": stall,
        "Signals": it.load.signals,
        "PerSecond": it.load.per_second,
        "Queue": it.load.queue_len,
        "TickSeconds": it.load.mean_tick_seconds,
        "Errors": it.load.errors,
    })
}
