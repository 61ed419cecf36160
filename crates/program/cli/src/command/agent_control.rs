//! The commands that control an agent: `reload`, `leave`, `join`, `force-leave`, `maint` and `monitor`.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::connect::{get, put};
use super::hidden;
use super::output::{Failure, no_arguments, note, note_block, print, print_block, write};
use crate::flags::{BareFlags, ForceLeaveFlags, JoinFlags, MaintFlags, MonitorFlags};
use quorate_base::printable;
use quorate_scripts::child::Shutdown;

/// Makes the agent reload its configuration. Quorate's agents answer with the changes that need a restart, Consul's
/// with nothing.
pub(super) async fn reload(flags: BareFlags) -> Result<(), Failure> {
    no_arguments(&flags.arguments)?;
    let answer = put(&flags.http.local_client().await?, "/v1/agent/reload", &[], Vec::new(), "Error reloading").await;
    let answer = answer.map_err(Failure::multiline)?;
    print("Configuration reload triggered")?;
    if !answer.is_empty() {
        note_block(String::from_utf8_lossy(&answer));
    }
    Ok(())
}

/// Makes the agent leave the cluster and shut down.
pub(super) async fn leave(flags: BareFlags) -> Result<(), Failure> {
    no_arguments(&flags.arguments)?;
    put(&flags.http.local_client().await?, "/v1/agent/leave", &[], Vec::new(), "Error leaving").await?;
    print("Graceful leave complete")
}

/// Makes the agent join a cluster.
pub(super) async fn join(flags: JoinFlags) -> Result<(), Failure> {
    if flags.arguments.is_empty() {
        return Err(Failure::new("At least one address to join must be specified."));
    }
    let client = flags.http.local_client().await?;
    let parameters = if flags.wan.unwrap_or(false) { &[("wan", "1")][..] } else { &[] };
    let mut joined = 0;
    for address in &flags.arguments {
        let path = format!("/v1/agent/join/{address}");
        match put(&client, &path, parameters, Vec::new(), &format!("Error joining address '{address}'")).await {
            Ok(_) => joined += 1,
            Err(failure) => note(failure),
        }
    }
    if joined == 0 {
        return Err(Failure::new("Failed to join any nodes."));
    }
    print(format!("Successfully joined cluster by contacting {joined} nodes."))
}

/// Marks a failed member as left.
pub(super) async fn force_leave(flags: ForceLeaveFlags) -> Result<(), Failure> {
    let [name] = flags.arguments.as_slice() else {
        return Err(Failure::new("A single node name must be specified to force leave."));
    };
    let client = flags.http.local_client().await?;
    let mut parameters = Vec::new();
    parameters.extend(flags.prune.unwrap_or(false).then_some(("prune", "1")));
    parameters.extend(flags.wan.unwrap_or(false).then_some(("wan", "1")));
    let path = format!("/v1/agent/force-leave/{name}");
    put(&client, &path, &parameters, Vec::new(), "Error force leaving").await.map(drop)
}

/// The parts of a check that show maintenance.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Check {
    node: String,
    #[serde(rename = "CheckID")]
    check_id: String,
    #[serde(default)]
    notes: String,
    #[serde(rename = "ServiceID", default)]
    service_id: String,
}

/// Starts or ends maintenance mode, or prints what is in it.
pub(super) async fn maint(flags: MaintFlags) -> Result<(), Failure> {
    let enable = flags.enable.unwrap_or(false);
    let disable = flags.disable.unwrap_or(false);
    if enable && disable {
        return Err(Failure::new("Only one of -enable or -disable may be provided"));
    }
    if !enable && !flags.reason.is_empty() {
        return Err(Failure::new("Reason may only be provided with -enable"));
    }
    if !enable && !disable {
        return match flags.service.is_empty() {
            false => Err(Failure::new("Service requires either -enable or -disable")),
            true => print_maintenance(&flags).await,
        };
    }
    let client = flags.http.local_client().await?;
    let (path, subject) = match flags.service.as_str() {
        "" => ("/v1/agent/maintenance".to_owned(), None),
        service => (format!("/v1/agent/service/maintenance/{service}"), Some(service)),
    };
    let mut parameters = vec![("enable", if enable { "true" } else { "false" })];
    if enable {
        parameters.push(("reason", flags.reason.as_str()));
    }
    let verb = if enable { "enabling" } else { "disabling" };
    let what = if subject.is_some() { "service" } else { "node" };
    put(&client, &path, &parameters, Vec::new(), &format!("Error {verb} {what} maintenance")).await?;
    let state = if enable { "enabled" } else { "disabled" };
    print(match subject {
        Some(service) => format!("Service maintenance is now {state} for {service:?}"),
        None => format!("Node maintenance is now {state}"),
    })
}

async fn print_maintenance(flags: &MaintFlags) -> Result<(), Failure> {
    let client = flags.http.local_client().await?;
    let checks: BTreeMap<String, Check> =
        get(&client, "/v1/agent/checks", &[], &flags.http.query(), "Error getting checks").await?;
    hidden::warn(&client, "service", "").await;
    for check in checks.values() {
        let reason = printable::line(&check.notes);
        if check.check_id == "_node_maintenance" {
            print_block(format!("Node:\n  Name:   {}\n  Reason: {reason}\n", printable::line(&check.node)))?;
        } else if check.check_id.starts_with("_service_maintenance:") {
            print_block(format!("Service:\n  ID:     {}\n  Reason: {reason}\n", printable::line(&check.service_id)))?;
        }
    }
    Ok(())
}

/// The message when the log ends by itself, in Consul's words.
const REMOTE_ENDED: &str =
    "\nRemote side ended the monitor! This usually means that the\nremote side has exited or crashed.";

/// Prints the agent's log until it ends or this program is interrupted.
pub(super) async fn monitor(flags: MonitorFlags) -> Result<(), Failure> {
    let mut shutdown = Shutdown::listen().map_err(Failure::of("Error listening to signals"))?;
    tokio::select! {
        outcome = print_log(&flags) => outcome,
        () = shutdown.requested() => Ok(()),
    }
}

async fn print_log(flags: &MonitorFlags) -> Result<(), Failure> {
    let client = flags.http.local_client().await?;
    let mut parameters = vec![("loglevel", flags.log_level.as_str())];
    parameters.extend(flags.log_json.unwrap_or(false).then_some(("logjson", "true")));
    let failed = "Error starting monitor";
    let mut lines = client.raw_stream("/v1/agent/monitor", &parameters).await.map_err(Failure::of(failed))?;
    // If the agent was killed, the stream breaks off with an error; if it stopped, it ends. Either way the agent is
    // gone.
    while let Ok(Some(chunk)) = lines.chunk().await {
        write(&[&chunk])?;
    }
    Err(Failure::new(REMOTE_ENDED).multiline())
}
