//! `watch`: runs a command now and on each change. Without a command, it prints the current answer.

use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use quorate_agent::run::{Guard, Running};
use quorate_api::client::Client;
use quorate_json::whitespace::indented;

use super::hidden;
use super::output::{Failure, note, print_raw};
use crate::flags::WatchFlags;
use quorate_scripts::child::{Script, Shutdown, end_beside, failure};
use quorate_scripts::watch::{NewAnswer, Plan, Question, Subject};

/// Watches until it is interrupted or the command fails.
pub(super) async fn watch(mut flags: WatchFlags) -> Result<(), Failure> {
    let words = std::mem::take(&mut flags.arguments);
    if let known @ ("connect_roots" | "connect_leaf" | "agent_service") = flags.kind.as_str() {
        return Err(Failure::new(format!("Type {known} is not supported in the CLI tool")));
    }
    if words.is_empty() && flags.shell.is_some() {
        return Err(Failure::new("-shell works only with a command"));
    }
    let query = flags.http.query();
    let script = (!words.is_empty()).then(|| Script::new(words, flags.shell.unwrap_or(true)));
    let question = Question::new(&subject(&flags)).map_err(Failure::new)?;
    let client = flags.http.client().await?;
    let mut shutdown = Shutdown::listen().map_err(Failure::of("Error listening to signals"))?;
    tokio::select! {
        outcome = run(Plan::new(client.clone(), question, query), &client, script.as_ref()) => outcome,
        () = shutdown.requested() => Ok(()),
    }
}

/// The start of the message if a query fails.
const QUERY_FAILED: &str = "Error querying Consul agent";

fn subject(flags: &WatchFlags) -> Subject {
    Subject {
        kind: flags.kind.clone(),
        filter: flags.filter.clone(),
        key: flags.key.clone(),
        name: flags.name.clone(),
        passingonly: flags.passingonly,
        prefix: flags.prefix.clone(),
        service: flags.service.clone(),
        state: flags.state.clone(),
        tags: flags.tag.clone(),
        ..Subject::default()
    }
}

async fn run(mut plan: Plan, client: &Client, script: Option<&Script>) -> Result<(), Failure> {
    // Without an agent, or with an unknown datacenter, it would retry forever.
    client.status_leader().await.map_err(Failure::of(QUERY_FAILED))?;
    let Some(script) = script else {
        let news = plan.next().await.map_err(Failure::of(QUERY_FAILED))?;
        hidden::warn_if_reported(client);
        return print_raw(indented(news.json.as_bytes(), usize::MAX));
    };
    let guard = Arc::new(Guard::default());
    let mut has_warned = false;
    loop {
        let again = |problem: &str, wait: Duration| note(format_args!("Retrying in {wait:?}: {problem}"));
        let news = plan.news(again).await;
        has_warned = has_warned || hidden::warn_if_reported(client);
        handle(script, &news, &guard).await?;
    }
}

/// Runs the command with the new answer as its standard input.
async fn handle(script: &Script, news: &NewAnswer, guard: &Arc<Guard>) -> Result<(), Failure> {
    let failed = "Error executing handler";
    let mut command = script.command(Stdio::piped());
    command.env("CONSUL_INDEX", news.index.to_string());
    let mut child = Running::start(command, Some(guard)).map_err(Failure::of("Error starting handler"))?;
    let write = child.write(format!("{}\n", news.json));
    match end_beside(child.wait(), write).await.map_err(Failure::of(failed))? {
        status if status.success() => Ok(()),
        status => Err(Failure::new(format!("{failed}: {}", failure(status).unwrap_or_default()))),
    }
}
