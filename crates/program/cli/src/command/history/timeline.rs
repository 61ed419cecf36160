//! `timeline`: what has happened, with the newest event last, where a terminal leaves the eye.

use quorate_api::acl::Time;
use quorate_api::client::RawAnswer;
use serde::Deserialize;

use super::{Horizon, seconds};
use crate::command::hidden;
use crate::command::output::{Failure, note, print_block, print_raw, table};
use crate::flags::TimelineFlags;

/// How much of a check's output fits on its line.
const OUTPUT_CHARACTERS_MAX: usize = 120;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Timeline {
    events: Vec<Event>,
    next: Option<u64>,
    horizon: Horizon,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Event {
    index: u64,
    time: Time,
    author: String,
    #[serde(default)]
    author_name: String,
    text: String,
    output: String,
    count: usize,
    first_time: Time,
    thinned: bool,
}

pub(in crate::command) async fn timeline(flags: TimelineFlags) -> Result<(), Failure> {
    let failed = "Error reading the timeline";
    let given = [
        ("kind", flags.kind),
        ("service", flags.service),
        ("node", flags.node),
        ("prefix", flags.prefix.map(|prefix| prefix.strip_prefix('/').unwrap_or(&prefix).to_owned())),
        ("since", flags.since),
        ("until", flags.until),
        ("before", flags.before.map(|index| index.to_string())),
        ("limit", Some(flags.limit.to_string())),
        ("pretty", (flags.format == "json").then(String::new)),
    ];
    let parameters = Vec::from_iter(given.iter().filter_map(|(name, value)| Some((*name, value.as_deref()?))));
    let client = flags.http.client().await?;
    let answer = client.raw_get("/v1/history/timeline", &parameters, &flags.http.query()).await;
    let answer = answer.and_then(RawAnswer::success).map_err(Failure::of(failed))?;
    hidden::warn_if_reported(&client);
    if flags.format == "json" {
        return print_raw(answer.trim_ascii_end());
    }
    let Timeline { events, next, horizon } = quorate_json::from_slice(&answer).map_err(Failure::of(failed))?;
    match next {
        Some(index) => note(format_args!("For older events, add -before={index}.")),
        None => note(format_args!("The history reaches back to {horizon}.")),
    }
    print_block(table(&["Time", "Index", "By", "Event"], events.iter().rev().map(row)))
}

fn row(event: &Event) -> Vec<String> {
    let mut text = event.text.clone();
    if event.count > 1 {
        let or_more = if event.thinned { " or more" } else { "" };
        text += &format!(" (the last of {}{or_more} changes since {})", event.count, seconds(event.first_time));
    }
    if let Some(output) = event.output.lines().find(|line| !line.trim().is_empty()) {
        text += ": ";
        text.extend(output.trim().chars().take(OUTPUT_CHARACTERS_MAX));
    }
    let author = match (&*event.author, &*event.author_name) {
        ("", _) => "-".to_owned(),
        (author, "") => author.to_owned(),
        // Names need not be unique, and the commands about tokens take the start of an accessor.
        (accessor, name) => format!("{name:?} ({})", accessor.split('-').next().unwrap_or(accessor)),
    };
    vec![seconds(event.time), event.index.to_string(), author, text]
}
