//! What `debug` can record, where it comes from, and which file it goes to.

use std::io::Write as _;

use anyhow::{Context as _, bail};
use quorate_api::client::{Client, Query};
use tokio::time::{Instant, timeout_at};

use super::bundle::Bundle;
use crate::command::output::note;

/// Something that `-capture` can name.
pub(super) struct Target {
    pub(super) name: &'static str,
    file: &'static str,
    source: Source,
}

enum Source {
    /// A route that is read once.
    Once(&'static str),
    /// A route whose answer does not end, with its parameters.
    Stream(&'static str, &'static [(&'static str, &'static str)]),
}

static TARGETS: [Target; 5] = [
    Target { name: "metrics", file: "metrics.json", source: Source::Stream("/v1/agent/metrics/stream", &[]) },
    // TRACE would add the inner workings of Raft: 1,500 lines a second on a server at rest.
    Target { name: "logs", file: "consul.log", source: Source::Stream("/v1/agent/monitor", &[("loglevel", "DEBUG")]) },
    Target { name: "host", file: "host.json", source: Source::Once("/v1/agent/host") },
    Target { name: "agent", file: "agent.json", source: Source::Once("/v1/agent/self") },
    Target { name: "members", file: "members.json", source: Source::Once("/v1/agent/members") },
];

const NO_PROFILES: &str = "pprof can't be captured: Quorate is not a Go program and has no such profiles";
const NO_ANSWER: &str = "the agent did not answer";

/// The targets with these names, each once; all if there are no names.
pub(super) fn chosen(names: &[String]) -> Result<Vec<&'static Target>, String> {
    if names.is_empty() {
        return Ok(TARGETS.iter().collect());
    }
    let mut targets: Vec<&Target> = Vec::new();
    for name in names.iter().filter(|name| *name != "pprof") {
        // Older releases of Consul say "cluster".
        let name = if name == "cluster" { "members" } else { name };
        let target = TARGETS.iter().find(|target| target.name == name);
        let target = target.ok_or_else(|| format!("target not found: {name}"))?;
        if targets.iter().all(|other| other.name != name) {
            targets.push(target);
        }
    }
    if targets.is_empty() {
        return Err(NO_PROFILES.to_owned());
    }
    if names.iter().any(|name| name == "pprof") {
        note(format_args!("[WARN] {NO_PROFILES}"));
    }
    Ok(targets)
}

impl Target {
    /// Writes this target's file, and returns at `end` at the latest. What arrived before an error stays in the file.
    pub(super) async fn record(&self, client: &Client, bundle: &Bundle, end: Instant) -> anyhow::Result<()> {
        match self.source {
            Source::Once(route) => {
                let answer = timeout_at(end, client.raw_get(route, &[("pretty", "")], &Query::default())).await;
                bundle.write(self.file, &answer.context(NO_ANSWER)??.success()?)?;
            }
            Source::Stream(route, parameters) => {
                let mut stream = timeout_at(end, client.raw_stream(route, parameters)).await.context(NO_ANSWER)??;
                let mut file = bundle.file(self.file)?;
                // The time-out alone would not end a stream that always has more.
                while Instant::now() < end
                    && let Ok(chunk) = timeout_at(end, stream.chunk()).await
                {
                    let Some(chunk) = chunk? else { bail!("the agent stopped sending before the end") };
                    file.write_all(&chunk)?;
                }
            }
        }
        Ok(())
    }
}
