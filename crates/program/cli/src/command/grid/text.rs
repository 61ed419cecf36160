//! What `grid` prints. Names and reasons come from the store, and must not control a terminal.

use std::fmt::Write as _;

use jiff::Timestamp;
use quorate_grid_model::deployment::{Phase, Status, subsystem_of};
use quorate_grid_model::picture::{Gauges, Lag, Watermark};

use super::store::Grid;
use crate::command::output::{Failure, columns, print_block};

/// The widest cell of a table, in characters. One long name must not push all rows off the screen.
const CELL_CHARS_MAX: usize = 200;

/// How much of a status is printed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Detail {
    Places,
    Counters,
}

/// Prints lines.
pub(super) fn say(text: &str) -> Result<(), Failure> {
    print_block(without_escapes(text.trim_end_matches('\n')))
}

/// Writes control characters other than line breaks as `\u001b`, which means the same in JSON and HCL. So it does with
/// those that change the direction of text.
pub(super) fn without_escapes(text: &str) -> String {
    let mut safe = String::with_capacity(text.len());
    for it in text.chars() {
        if (it.is_control() && it != '\n') || matches!(it, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}') {
            // Writing to a String can't fail.
            let _ = write!(safe, "\\u{:04x}", u32::from(it));
        } else {
            safe.push(it);
        }
    }
    safe
}

/// A text that can't pass for a line of its own.
fn one_line(text: &str) -> String {
    without_escapes(text).replace('\n', "\\u000a")
}

pub(super) fn table(rows: Vec<Vec<String>>) -> String {
    let cell = |text: &String| one_line(text).chars().take(CELL_CHARS_MAX).collect();
    columns(&Vec::from_iter(rows.iter().map(|row| row.iter().map(cell).collect())), "", 2)
}

pub(super) fn indented(lines: &[String]) -> String {
    Vec::from_iter(lines.iter().map(|line| format!("  {}", one_line(line)))).join("\n")
}

/// The version, the number of hosts, and the state.
pub(super) fn summary(grid: &Grid) -> Vec<String> {
    let state = match grid.pending().is_empty() {
        true => "in place",
        false if grid.overview.hosts.is_empty() => "stopped",
        false if grid.overview.is_stuck() => "stuck",
        false => "not in place",
    };
    vec![
        or_dash(grid.overview.current_descriptor().map(|it| it.version)),
        grid.overview.hosts.len().to_string(),
        state.into(),
    ]
}

pub(super) fn status(grid: &Grid, detail: Detail) -> String {
    let hosts = &grid.overview.hosts;
    let pending = grid.pending();
    let mut parts = Vec::new();
    if !hosts.is_empty() {
        let heading = words(&["Host", "Node", "Build", "Version", "State"]);
        parts.push(table([heading].into_iter().chain(hosts.iter().map(host_row)).collect()));
    }
    let mut rows = Vec::from_iter(hosts.iter().flat_map(|host| subsystem_rows(host, grid)));
    if !rows.is_empty() {
        rows.sort();
        rows.insert(0, words(&["Subsystem", "Host", "Phase", "Signals", "Per second", "Queue", "Tick", "Errors"]));
        if detail == Detail::Places {
            rows.iter_mut().for_each(|row| row.truncate(3));
        }
        parts.push(table(rows));
    }
    if detail == Detail::Counters {
        parts.extend(gauges(&grid.overview.gauges, Timestamp::now()));
    }
    let notices = grid.overview.notices();
    if !notices.is_empty() {
        parts.push(format!("Notices:\n{}", indented(&notices)));
    }
    parts.push(match grid.overview.current_descriptor() {
        Some(descriptor) if pending.is_empty() => format!("Version {} is in place.", descriptor.version),
        _ if grid.overview.is_stuck() => format!("Stuck:\n{}", indented(&pending)),
        _ => format!("Not in place:\n{}", indented(&pending)),
    });
    parts.join("\n\n")
}

fn host_row(host: &Status) -> Vec<String> {
    let state = if host.is_leaving { "leaving" } else { "alive" };
    words(&[&host.name, &host.node, &host.build.to_string(), &or_dash(host.version), state])
}

fn subsystem_rows(host: &Status, grid: &Grid) -> Vec<Vec<String>> {
    let row = |(name, phase): (&String, &Phase)| {
        let is_stuck = grid.overview.troubles.iter().any(|it| it.is_stuck && it.subsystem == *name);
        let load = host.load(subsystem_of(name), grid.schema.as_ref());
        let tick = load.mean_tick_seconds.map(|seconds| format!("{:.1}µs", seconds * 1e6));
        let rate = load.per_second.map(f64::round);
        let counters =
            [or_dash(load.signals), or_dash(rate), or_dash(load.queue_len), or_dash(tick), or_dash(load.errors)];
        [words(&[name, &host.name, if is_stuck { "stuck" } else { phase.word() }]), counters.into()].concat()
    };
    host.subsystems.iter().map(row).collect()
}

/// A table of the watermarks and one of the sources, if there are any.
fn gauges(gauges: &Gauges, now: Timestamp) -> impl Iterator<Item = String> {
    let mut watermarks = vec![words(&["Stream", "State", "Watermark", "Behind", "Waits for", "Open", "Outliers"])];
    watermarks.extend(gauges.watermarks.iter().map(|(path, it)| watermark_row(path, it, now)));
    let source_row = |(name, lag): (&String, &Lag)| vec![name.clone(), or_dash(lag.bytes), or_dash(lag.records)];
    let mut sources = vec![words(&["Source", "Unread bytes", "Unread records"])];
    sources.extend(gauges.sources.iter().map(source_row));
    [watermarks, sources].into_iter().filter(|rows| rows.len() > 1).map(table)
}

fn watermark_row(path: &str, it: &Watermark, now: Timestamp) -> Vec<String> {
    // One that has come of a wrong unit is no date.
    let date = it.time.map(|ms| Timestamp::from_millisecond(ms).map_or_else(|_| ms.to_string(), |it| it.to_string()));
    let behind = it.time.map(|ms| format!("{}s", now.as_millisecond().saturating_sub(ms) / 1_000));
    let figures = [or_dash(date), or_dash(behind), or_dash(it.waits_for), or_dash(it.open), or_dash(it.outliers)];
    [words(&[path, it.word()]), figures.into()].concat()
}

fn words(words: &[&str]) -> Vec<String> {
    words.iter().map(|&word| word.to_owned()).collect()
}

fn or_dash(value: Option<impl ToString>) -> String {
    value.map_or_else(|| "-".to_owned(), |it| it.to_string())
}
