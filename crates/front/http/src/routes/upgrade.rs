//! How far an upgrade has come, and finalizing it: `/v1/operator/upgrade`. These routes are Quorate's own.

use hyper::StatusCode;
use quorate_protocol::{Consistency, Refusal, Upgrade, UpgradeStage};
use quorate_state::{Format, Operation, Response};
use serde::Serialize;

use super::status::cluster_status;
use crate::call::Call;
use crate::reply::{self, Outcome, Refused};
use crate::stream::ClientAddress;

/// How far an upgrade has come.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Upgrade"))]
pub(super) struct UpgradeView<'a> {
    /// `complete`: no server reads a newer storage format. `mixed`: only some do. `pending`: all do, and it waits to
    /// be finalized.
    state: &'static str,
    /// The format that is written. A client agent knows it from gossip, so it may be a moment behind.
    active_format: Format,
    /// The newest storage format that any server reads, which finalizing activates.
    newest_format: Format,
    /// The servers.
    servers: Vec<ServerView<'a>>,
    /// The formats that are not active yet.
    waiting: Vec<FormatView>,
}

/// A server during an upgrade.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "UpgradeServer"))]
struct ServerView<'a> {
    /// Its name.
    name: &'a str,
    /// The newest format that it reads; `null` if gossip doesn't know the server.
    newest_format: Option<Format>,
}

/// A format that is not active yet.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "WaitingFormat"))]
struct FormatView {
    /// Its number.
    format: Format,
    /// The features that need it.
    needed_for: &'static str,
}

fn view(upgrade: &Upgrade) -> UpgradeView<'_> {
    UpgradeView {
        state: upgrade.stage().into(),
        active_format: upgrade.active,
        newest_format: upgrade.newest(),
        servers: upgrade.servers.iter().map(|(name, format)| ServerView { name, newest_format: *format }).collect(),
        waiting: upgrade.waiting().map(|(format, needed_for)| FormatView { format, needed_for }).collect(),
    }
}

async fn upgrade(call: &Call, consistency: Consistency) -> Result<Upgrade, Refused> {
    if call.server.node.uses_consul_servers() {
        return Err(Refusal::needs_own_servers("the state of an upgrade").into());
    }
    Ok(call.server.node.upgrade(&cluster_status(call, consistency).await?.servers))
}

pub(super) async fn status(call: Call) -> Result<Outcome, Refused> {
    let consistency = call.options()?.consistency;
    call.server.node.acl().require_operator_read(&call.caller(), consistency).await?;
    Ok(Outcome::Ready(call.json(&view(&upgrade(&call, consistency).await?))))
}

pub(super) async fn finalize(call: Call) -> Result<Outcome, Refused> {
    let mut upgrade = upgrade(&call, Consistency::Default).await?;
    let format = upgrade.newest();
    match upgrade.stage() {
        UpgradeStage::Complete => {}
        UpgradeStage::Mixed => {
            let behind = Vec::from_iter(upgrade.behind());
            let text = format!("these servers are not known to read format {format}; upgrade them first: {behind:?}");
            return Ok(Outcome::Ready(reply::text(StatusCode::CONFLICT, text)));
        }
        UpgradeStage::Pending => {
            tracing::info!(format, client = %ClientAddress(call.peer), "finalizing the upgrade requested over HTTP");
            match super::propose(&call, Operation::ActivateFormat(format)).await? {
                Response::Refused(refusal) => {
                    return Ok(Outcome::Ready(reply::text(StatusCode::CONFLICT, refusal.to_string())));
                }
                _ => upgrade.active = format,
            }
        }
    }
    Ok(Outcome::Ready(call.json(&view(&upgrade))))
}
