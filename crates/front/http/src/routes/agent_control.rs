//! What the surrounding program does on request: reload, leave, and follow the log.

use hyper::StatusCode;
use quorate_protocol::Resource;
use tokio::sync::mpsc;
use tracing::Level;

use crate::call::Call;
use crate::local::Hooks;
use crate::reply::{self, Body, Outcome, Refused, Reply};
use crate::shared::stopping;
use crate::stream::ClientAddress;

/// How many log lines wait here for a slow reader, besides those in the source itself.
const LINES_WAITING: usize = 64;

fn hooks(call: &Call) -> Hooks {
    call.server.local.as_ref().map(|local| local.hooks.clone()).unwrap_or_default()
}

pub(super) async fn reload(call: Call) -> Result<Outcome, Refused> {
    let Some(reload) = hooks(&call).reload else {
        return Err(Refused::internal("this server can't reload its configuration; restart it"));
    };
    tracing::info!(client = %ClientAddress(call.peer), "reload requested over HTTP");
    let needs_restart = reload().await.map_err(Refused::internal)?;
    // Consul's answer has no body, and nor has this one if there is nothing to say.
    Ok(if needs_restart.is_empty() {
        Outcome::empty()
    } else {
        Outcome::Ready(reply::text(StatusCode::OK, needs_restart))
    })
}

/// Answers once the other members know that this agent has left. The caller may then turn the machine off.
pub(super) async fn leave(call: Call) -> Result<Outcome, Refused> {
    let Some(leave) = hooks(&call).leave else {
        return Err(Refused::internal("this server can't be stopped over HTTP"));
    };
    tracing::info!(client = %ClientAddress(call.peer), "leave requested over HTTP");
    leave().await;
    Ok(Outcome::empty())
}

/// The level that a word stands for.
fn level_of(word: &str) -> Option<Level> {
    match word.to_ascii_uppercase().as_str() {
        "TRACE" => Some(Level::TRACE),
        "DEBUG" => Some(Level::DEBUG),
        "INFO" | "" => Some(Level::INFO),
        "WARN" => Some(Level::WARN),
        "ERR" | "ERROR" => Some(Level::ERROR),
        _ => None,
    }
}

pub(super) async fn monitor(call: Call) -> Result<Outcome, Refused> {
    let parameters = &call.parameters;
    let word = parameters.first("loglevel");
    let level = level_of(&word).ok_or_else(|| Refused::bad_request(format!("Unknown log level: {word}")))?;
    let Some(logs) = hooks(&call).logs else {
        return Err(Refused::internal("this server's log can't be followed"));
    };
    let mut lines = logs.follow(level, parameters.has("logjson"));
    let (sender, receiver) = mpsc::channel(LINES_WAITING);
    let server = call.server.clone();
    let mut draining = server.draining.subscribe();
    let mut lost = call.read_permission_lost(Resource::Agent, &server.settings.node_name);
    call.server.node.host().spawn(async move {
        loop {
            let line = tokio::select! {
                line = lines.recv() => line,
                () = sender.closed() => return,
                _ = &mut lost => return,
                () = stopping(&mut draining) => return,
            };
            let Some(line) = line else { return };
            if sender.send(line).await.is_err() {
                return;
            }
        }
    });
    let mut reply = Reply::new(Body::Endless(receiver));
    *reply.status_mut() = StatusCode::OK;
    Ok(Outcome::Ready(reply))
}
