//! `debug`: records what an agent says about itself, in the files that Consul's command writes.
//!
//! People run this when an agent is in trouble. So once the recording has begun, a part that fails is reported and the
//! rest is saved, even if the agent hangs or dies or the command is interrupted.

mod bundle;
mod target;

use std::path::Path;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_api::client::Client;
use quorate_base::duration::GoDuration;
use serde_json::json;
use tokio::time::{Instant, sleep, timeout};

use self::bundle::Bundle;
use self::target::Target;
use super::output::{Failure, no_arguments, note, print};
use crate::flags::DebugFlags;
use quorate_scripts::child::Shutdown;

/// The shortest recording: one interval of the agent's metrics.
const DURATION_MIN: Duration = Duration::from_secs(10);
/// The shortest interval that Consul accepts.
const INTERVAL_MIN: Duration = Duration::from_secs(5);
/// Added to the duration, so that the metrics that are due at its end still arrive.
const GRACE: GoDuration = GoDuration(2 * GoDuration::SECOND.0);
/// How long the agent may take to answer the first request.
const FIRST_ANSWER_TIMEOUT: Duration = Duration::from_secs(30);
/// The version of Consul's layout that the files follow.
const LAYOUT_VERSION: u32 = 1;
/// How each error before the recording begins.
const INVALID: &str = "==> Capture validation failed";

/// Records an agent's metrics, log, host, configuration and members.
pub(super) async fn debug(flags: DebugFlags) -> Result<(), Failure> {
    no_arguments(&flags.arguments)?;
    check_times(&flags).map_err(Failure::of(INVALID))?;
    let targets = target::chosen(&flags.capture).map_err(Failure::of(INVALID))?;
    let client = flags.http.local_client().await?;
    let version = agent_version(&client).await.map_err(Failure::of(INVALID))?;
    let mut shutdown = Shutdown::listen().map_err(Failure::of("Error listening to signals"))?;
    let directory = flags.output.clone().unwrap_or_else(|| default_name().into());
    let bundle = Bundle::create(&directory).map_err(Failure::of(INVALID))?;
    let is_packed = flags.archive.unwrap_or(true);
    let output = if is_packed { bundle.archive_path() } else { directory };

    let names: Vec<_> = targets.iter().map(|target| target.name).collect();
    let duration = GoDuration(flags.duration.0.saturating_add(GRACE.0));
    let index = json!({
        "Version": LAYOUT_VERSION,
        "AgentVersion": version,
        "Interval": flags.interval.to_string(),
        "Duration": duration.to_string(),
        "Targets": names,
    });
    bundle
        .write("index.json", format!("{index:#}\n").as_bytes())
        .map_err(Failure::of("==> Error writing the index"))?;
    print_plan(&flags, &version, &output, &names)?;
    tokio::select! {
        () = record(&client, &targets, &bundle, duration.to_std()) => {}
        () = report_progress(flags.interval.to_std()) => {}
        () = shutdown.requested() => note("==> Interrupted; saving what was captured so far"),
    }
    if is_packed {
        bundle.pack()?;
    }
    print(format!("    Saved debug archive: {}", output.display()))
}

fn check_times(DebugFlags { duration, interval, .. }: &DebugFlags) -> Result<(), String> {
    if duration.to_std() < DURATION_MIN {
        return Err(format!("-duration must be at least {DURATION_MIN:?}"));
    }
    if interval.to_std() < INTERVAL_MIN {
        return Err(format!("-interval must be at least {INTERVAL_MIN:?}"));
    }
    if duration < interval {
        return Err(format!("-duration ({duration}) must be at least as long as -interval ({interval})"));
    }
    Ok(())
}

async fn agent_version(client: &Client) -> Result<String, String> {
    match timeout(FIRST_ANSWER_TIMEOUT, client.agent_self()).await {
        Ok(Ok(agent)) => Ok(agent.config.version.into_owned()),
        Ok(Err(error)) => Err(format!("the agent can't be asked: {error}")),
        Err(_) => Err(format!("the agent did not answer within {FIRST_ANSWER_TIMEOUT:?}")),
    }
}

/// The name that scripts for Consul look for. It has no colons, because tar takes what is before one for a host.
fn default_name() -> String {
    jiff::Timestamp::now().strftime("consul-debug-%Y-%m-%dT%H-%M-%SZ").to_string()
}

fn print_plan(flags: &DebugFlags, version: &str, output: &Path, names: &[&str]) -> Result<(), Failure> {
    print("==> Starting debugger and capturing static information...")?;
    let lines = [
        ("Agent Version", version.to_owned()),
        ("Interval", flags.interval.to_string()),
        ("Duration", flags.duration.to_string()),
        ("Output", output.display().to_string()),
        ("Capture", names.join(", ")),
    ];
    lines.iter().try_for_each(|(label, value)| print(format!("{label:>18}: '{value}'")))
}

/// Records all targets side by side, so that one that hangs holds up no other.
async fn record(client: &Client, targets: &[&Target], bundle: &Bundle, duration: Duration) {
    let end = Instant::now() + duration;
    let recordings = targets.iter().map(|target| async move {
        if let Err(error) = target.record(client, bundle, end).await {
            note(format_args!("==> Error capturing {}: {error}", target.name));
        }
    });
    join_all(recordings).await;
}

/// Prints a line after each interval. Ends only if the output can't be written any more.
async fn report_progress(interval: Duration) {
    let start = Instant::now();
    loop {
        sleep(interval).await;
        if print(format!("==> Capturing for {}s so far", start.elapsed().as_secs())).is_err() {
            return;
        }
    }
}
